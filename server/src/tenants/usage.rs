//! `orrery.usage`: counters for each database, saved each minute in one file for each hour. The files are this server's own, so a
//! follower can write them, and reading them opens no database.
//!
//! ```text
//! file  "ORRERYUS", u8 format = 1, list ((name, token), the fields of `Usage`), 8 bytes XXH3 of all before
//! ```

use crate::auth::SECOND;
use crate::platform::{Platform, Storage};
use orrery_base::codec::Stored;
use orrery_base::gauge::Gauge;
use orrery_base::hash::hash64;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Error, Result};
use orrery_engine::{HourOfUsage, Usage};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

const FILE_START: &[u8] = b"ORRERYUS\x01";
const MINUTE: Micros = 60 * SECOND;
const HOUR: Micros = 60 * MINUTE;
const KEPT_HOUR_COUNT: u64 = 90 * 24;

/// A database's name and its token in the list of roles, which tells it from an earlier one of that name. The token is 0 in a cluster
/// that has one database.
pub(crate) type TenantId = (String, u64);
type Rows = BTreeMap<TenantId, Usage>;

/// What the sessions of an open database count together. The counters hold what the ledger has not taken yet.
#[derive(Default)]
pub(crate) struct Meter {
    pub(crate) sessions: AtomicU64,
    pub(super) statements: AtomicU64,
    pub(super) failed: AtomicU64,
    pub(super) throttled: AtomicU64,
    pub(super) busy_micros: AtomicU64,
    /// What counts against its quota of memory.
    pub(crate) memory: Arc<Gauge>,
}

/// See the module. [`Ledger::open`], [`Ledger::save`] and [`Ledger::hour`] may block.
pub(crate) struct Ledger {
    storage: Arc<dyn Storage>,
    meters: Mutex<BTreeMap<TenantId, Arc<Meter>>>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// Since 1970.
    hour: u64,
    rows: Rows,
    is_unsaved: bool,
    /// This hour, and those that may have a file.
    hours: BTreeSet<u64>,
}

impl Ledger {
    pub(crate) fn open(storage: Arc<dyn Storage>, now: Micros) -> Ledger {
        let state = State { hours: storage.usage_hours().into_iter().collect(), ..State::default() };
        let ledger = Ledger { storage, meters: Mutex::default(), state: Mutex::new(state) };
        ledger.begin_hour(&mut lock(&ledger.state), now / HOUR);
        ledger
    }

    pub(crate) fn meter(&self, tenant: TenantId) -> Arc<Meter> {
        lock(&self.meters).entry(tenant).or_default().clone()
    }

    /// Saves at each full minute, and so at each full hour.
    pub(crate) async fn keep_saving(&self, platform: &dyn Platform) {
        loop {
            platform.sleep(Duration::from_micros(MINUTE - platform.now() % MINUTE)).await;
            platform.blocking(|| self.save(platform.now()));
        }
    }

    pub(crate) fn save(&self, now: Micros) {
        let mut state = lock(&self.state);
        self.collect(&mut state);
        if state.is_unsaved {
            let mut bytes = [FILE_START, &state.rows.to_bytes()].concat();
            bytes.extend(hash64(0, &bytes).to_le_bytes());
            // The hour then lasts until it is saved, so that nothing is lost.
            if let Err(error) = self.storage.write_usage(state.hour, Some(&bytes)) {
                return tracing::warn!(%error, "could not save the usage of the databases");
            }
            state.is_unsaved = false;
        }
        if state.hour != now / HOUR {
            self.begin_hour(&mut state, now / HOUR);
        }
    }

    /// See [`orrery_engine::ServerHooks::usage`]. Errors: XX001, the disk's.
    pub(crate) fn hour(&self, place: u64, only: Option<TenantId>) -> Result<Option<HourOfUsage>> {
        let mut state = lock(&self.state);
        let Some(&hour) = state.hours.iter().nth(place as usize) else { return Ok(None) };
        let rows = if hour == state.hour {
            self.collect(&mut state);
            state.rows.clone()
        } else {
            self.read(hour)?
        };
        let is_shown = |id: &TenantId| {
            only.as_ref().is_none_or(|only| if id.1 == 0 { id.0 == only.0 } else { id.1 == only.1 })
        };
        Ok(Some((
            hour * HOUR,
            rows.into_iter().filter(|it| is_shown(&it.0)).map(|(id, it)| (id.0, it)).collect(),
        )))
    }

    fn collect(&self, state: &mut State) {
        let mut taken = Vec::new();
        lock(&self.meters).retain(|id, meter| {
            let is_open = Arc::strong_count(meter) > 1;
            let Meter { sessions, statements, failed, throttled, busy_micros, .. } = &**meter;
            let counts = [sessions, statements, failed, throttled, busy_micros]
                .map(|it| it.swap(0, Ordering::Relaxed));
            taken.extend((counts != [0; 5]).then(|| (id.clone(), counts)));
            is_open
        });
        for (id, counts) in taken {
            let size = self.storage.size(&id.0).unwrap_or(0);
            let Usage { sessions, statements, failed, throttled, busy_micros, disk_bytes } =
                state.rows.entry(id).or_default();
            for (sum, count) in [sessions, statements, failed, throttled, busy_micros].into_iter().zip(counts)
            {
                *sum += count;
            }
            (*disk_bytes, state.is_unsaved) = (size.max(*disk_bytes), true);
        }
    }

    fn begin_hour(&self, state: &mut State, hour: u64) {
        let rows =
            self.read(hour).inspect_err(|error| tracing::warn!(%error, "this hour's usage starts again"));
        (state.hour, state.rows) = (hour, rows.unwrap_or_default());
        state.hours.insert(hour);
        let oldest = hour.saturating_sub(KEPT_HOUR_COUNT);
        state.hours.retain(|it| *it >= oldest || self.storage.write_usage(*it, None).is_err());
    }

    fn read(&self, hour: u64) -> Result<Rows> {
        let Some(bytes) = self.storage.read_usage(hour)? else { return Ok(Rows::new()) };
        let body = bytes.split_last_chunk().filter(|(body, hash)| hash64(0, body).to_le_bytes() == **hash);
        body.and_then(|it| Rows::from_bytes(it.0.strip_prefix(FILE_START)?)).ok_or_else(|| {
            Error::corrupt(format!("the file \"usage/{hour}\" of the data directory is damaged"))
                .with_hint("Remove it.")
        })
    }
}
