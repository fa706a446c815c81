//! An archive's timelines. The first is the archive itself. Each restored server writes one of its own in `timelines/NAME`, with its own
//! manifest and lease, so it never competes with its original.

use super::manifest::{MANIFEST, MANIFEST_COPY, Manifest, OBJECTS, WriterInfo, lacks, unusable_manifest};
use super::objects::{Object, Objects, Version};
use super::writer::is_own_folder;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{BoxFuture, Duty, Error, Result};
use std::sync::{Arc, Mutex};

/// The file of a restored data directory that has the id of its archive, a blank, and the name of its timeline.
pub(super) const TIMELINE_FILE: &str = "archive.timeline";
pub(super) const FIRST: &str = "0";
const FOLDER: &str = "timelines";
/// The ends of two timelines that are both being written differ by less, unless one of their servers is idle.
const SLACK_MICROS: Micros = 10_000_000;

/// The objects of one timeline.
pub(super) struct TimelineObjects {
    pub root: Arc<dyn Objects>,
    name: Mutex<String>,
}

impl TimelineObjects {
    pub fn new(root: Arc<dyn Objects>, name: &str) -> Arc<TimelineObjects> {
        Arc::new(TimelineObjects { root, name: Mutex::new(name.to_owned()) })
    }

    pub fn name(&self) -> String {
        lock(&self.name).clone()
    }

    /// Only while nothing writes through it.
    pub fn switch_to(&self, name: &str) {
        name.clone_into(&mut lock(&self.name));
    }

    fn path(&self, key: &str) -> String {
        match lock(&self.name).as_str() {
            FIRST => key.to_owned(),
            name => format!("{FOLDER}/{name}/{key}"),
        }
    }
}

impl Objects for TimelineObjects {
    fn get<'a>(&'a self, key: &'a str) -> BoxFuture<'a, Result<Option<Object>>> {
        Box::pin(async move { self.root.get(&self.path(key)).await })
    }

    fn put<'a>(&'a self, key: &'a str, bytes: Vec<u8>) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move { self.root.put(&self.path(key), bytes).await })
    }

    fn swap<'a>(
        &'a self,
        key: &'a str,
        expected: Option<Version>,
        bytes: Vec<u8>,
    ) -> BoxFuture<'a, Result<Option<Version>>> {
        Box::pin(async move { self.root.swap(&self.path(key), expected, bytes).await })
    }

    fn folders<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<Vec<String>>> {
        Box::pin(async move { self.root.folders(&self.path(folder)).await })
    }

    fn remove_folder<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move { self.root.remove_folder(&self.path(folder)).await })
    }
}

pub(super) struct Timeline {
    pub name: String,
    pub manifest: Manifest,
    version: Version,
}

impl Timeline {
    /// The last time that can be restored.
    fn end(&self) -> Micros {
        self.manifest.end()
    }

    /// The latest end that it would show now, if its server were still running.
    fn end_if_running(&self) -> Micros {
        self.end() + SLACK_MICROS + self.manifest.writer.idle_time().as_micros() as Micros
    }

    /// Whether it has taken the place of another: that one's server had stopped when this one's began.
    pub fn succeeds(&self, other: &Timeline) -> bool {
        self.name > other.name && other.end() <= self.manifest.created
    }
}

/// A name that sorts after those of earlier timelines.
pub(super) fn new_name() -> String {
    let now = orrery_drivers::wall_clock();
    format!("{:010}-{:05x}{}", now / 1_000_000, now % 1_000_000, &super::random_id()[5..])
}

#[derive(Default)]
pub(super) struct Listing {
    /// The oldest first.
    pub readable: Vec<Timeline>,
    /// Those whose manifest is damaged or lost, by name.
    pub damaged: Vec<(String, Error)>,
}

/// Errors: the storage's.
pub(super) async fn list(root: &Arc<dyn Objects>) -> Result<Listing> {
    let mut names = root.folders(FOLDER).await?;
    names.retain(|name| is_own_folder(name));
    names.push(FIRST.to_owned());
    names.sort();
    let mut all = Listing::default();
    for name in names {
        let objects = TimelineObjects::new(root.clone(), &name);
        match Manifest::read(&*objects).await {
            Ok(Some((manifest, version))) => all.readable.push(Timeline { name, manifest, version }),
            Ok(None) if objects.get(MANIFEST_COPY).await?.is_some() => {
                all.damaged.push((name, unusable_manifest("missing")))
            }
            Ok(None) => {}
            Err(error) if error.duty() == Duty::Corrupt => all.damaged.push((name, error)),
            Err(error) => return Err(error),
        }
    }
    Ok(all)
}

/// Leaves out the timelines that retention has emptied, and the copies that were made before their successors.
pub(super) fn since_last_expiry(mut all: &[Timeline]) -> &[Timeline] {
    while let [first, later @ ..] = all
        && let Some(place) =
            later.iter().position(|timeline| Some(&timeline.name) == first.manifest.successor.as_ref())
    {
        all = &later[place..];
    }
    all
}

/// The timeline to restore when the user names none. A later one counts only if it succeeds the one before.
/// Errors: 22023 if two were written side by side and the later one has outlived the other, since either could be production.
pub(super) fn choose<'a>(
    all: impl Iterator<Item = &'a Timeline>,
    until: Option<Micros>,
) -> Result<Option<&'a Timeline>> {
    let until = until.unwrap_or(Micros::MAX);
    let mut begun = all.filter(|timeline| timeline.manifest.begin().is_some_and(|begin| begin <= until));
    let Some(mut chosen) = begun.next() else { return Ok(None) };
    for later in begun {
        if later.succeeds(chosen) {
            chosen = later;
        } else if later.end().min(until) > chosen.end_if_running() {
            let why = format!(
                "has the timelines {} and {}, which were written side by side",
                chosen.name, later.name
            );
            return Err(
                lacks(&why).with_hint("Choose one with --timeline. --list shows their servers and times.")
            );
        }
    }
    Ok(Some(chosen))
}

/// Empties the timelines that `own` succeeds, once no restore to `horizon` or later needs them. Their own writers are gone.
pub(super) async fn expire_predecessors(own: &TimelineObjects, horizon: Micros) -> Result<()> {
    let name = own.name();
    if name == FIRST {
        return Ok(());
    }
    let all = list(&own.root).await?.readable;
    let is_complete = |manifest: &Manifest| {
        manifest.waiting.is_empty() && manifest.begin().is_some_and(|begin| begin <= horizon)
    };
    let Some(successor) =
        all.iter().find(|timeline| timeline.name == name && is_complete(&timeline.manifest))
    else {
        return Ok(());
    };
    // A copy that runs beside the true successor must not take its place.
    if !choose(since_last_expiry(&all).iter(), None)
        .is_ok_and(|chosen| chosen.is_some_and(|chosen| chosen.name == name))
    {
        return Ok(());
    }
    for earlier in all.iter().filter(|earlier| successor.succeeds(earlier)) {
        let objects = TimelineObjects::new(own.root.clone(), &earlier.name);
        let folders = objects.folders(OBJECTS).await?;
        let Manifest { format, id, sequence, writer, .. } = earlier.manifest.clone();
        let is_taking_first_base = earlier.end() == 0 && !writer.has_stopped;
        let may_be_idle =
            writer.idle_seconds.is_some() && !writer.has_stopped && super::now() < earlier.end_if_running();
        if folders.is_empty() || is_taking_first_base || may_be_idle {
            continue;
        }
        // The swap fails if its writer is back. One that comes back later finds another session, and starts from the empty manifest.
        let writer = WriterInfo { session: super::random_id(), has_stopped: true, ..writer };
        let emptied = Manifest {
            format,
            id,
            sequence: sequence + 1,
            writer,
            successor: Some(name.clone()),
            ..Manifest::default()
        };
        if objects.swap(MANIFEST, Some(earlier.version.clone()), emptied.encode()).await?.is_some() {
            for folder in folders.iter().filter(|folder| is_own_folder(folder)) {
                objects.remove_folder(&format!("{OBJECTS}/{folder}")).await?;
            }
        }
    }
    Ok(())
}
