//! The checker of `--workload erasure`: searches the durable bytes of all files and objects after a recovery.

use super::{Run, Slot, Stop};
use crate::workload::erasure::{self, MARKER};
use orrery_base::task::{Task, lock};
use orrery_engine::Database;
use std::collections::BTreeSet;

impl Run {
    /// What was called done before the crash must be gone. All else must be done, and gone, after one scrub.
    pub(super) fn judge_erasures(&mut self, db: &Database) -> Result<(), Stop> {
        for finishes in [false, true] {
            let slot: Slot<BTreeSet<u64>> = Slot::default();
            let (into, db) = (slot.clone(), db.clone());
            let task = Task::new(self.hooks.clone(), move |cx| async move {
                let erased = erasure::erased_people(&cx, &db, finishes).await;
                *lock(&into) = Some(erased);
            });
            let actor = self.sim.spawn("erasure check", task);
            self.finish(actor, "the check of erasures")?;
            let erased = lock(&slot).take().expect("the task has ended");
            let erased = erased.map_err(|error| Stop::Wrong(format!("erasures: {error:?}")))?;
            self.count("erasure: people searched for", erased.len() as u64);
            self.search_disk(|person| self.knobs.store.encryption.is_some() || erased.contains(&person))?;
        }
        Ok(())
    }

    fn search_disk(&self, is_forbidden: impl Fn(u64) -> bool) -> Result<(), Stop> {
        let disk = &self.sim.disk;
        let files = disk
            .file_ids()
            .into_iter()
            .map(|it| (format!("{it:?}"), disk.durable(it).unwrap_or_default().to_vec()));
        for (file, bytes) in files.chain(lock(&self.objects.0).contents.clone()) {
            for (at, window) in
                bytes.windows(MARKER.len() + 6).enumerate().filter(|it| it.1[0] == MARKER.as_bytes()[0])
            {
                let person = str::from_utf8(window).ok().and_then(|it| it.strip_prefix(MARKER)?.parse().ok());
                if let Some(person) = person.filter(|it| is_forbidden(*it))
                    && (self.knobs.store.encryption.is_some()
                        || !erasure::is_neighbours_fingerprint(person, &bytes[at + window.len() - 1..]))
                {
                    let around = bytes[at.saturating_sub(48)..bytes.len().min(at + 64)].escape_ascii();
                    return Err(Stop::Wrong(format!(
                        "person {person} can be read in {file} at {at}: {around}"
                    )));
                }
            }
        }
        Ok(())
    }
}
