//! The manifest: the one object of an archive that changes. It names the writer, and lists everything that can be
//! restored. Its bytes are a line of JSON and a line with that line's CRC-32.

use super::objects::{Objects, Version};
use super::time_text;
use orrery_base::hash::checksum;
use orrery_base::time::Micros;
use orrery_base::{Error, Result, SqlState};
use orrery_store::TailPosition;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

pub(super) const MANIFEST: &str = "manifest";
/// An earlier manifest, for an operator who has lost the current one.
pub(super) const MANIFEST_COPY: &str = "manifest.copy";
/// The folder of all other objects, with a folder for each generation and each upload of roles.
pub(super) const OBJECTS: &str = "objects";
pub(super) const FORMAT: u64 = 1;

#[derive(Clone, Default, Deserialize, Serialize)]
pub(super) struct Manifest {
    pub format: u64,
    /// Identifies the archive. A data directory that may write to it has this id.
    pub id: String,
    /// When its first writer began; 0 if that was release 0.1.0.
    #[serde(default)]
    pub created: Micros,
    /// The timeline whose retention has emptied this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub successor: Option<String>,
    /// Grows with each write, so that no two versions have the same bytes.
    pub sequence: u64,
    pub writer: WriterInfo,
    /// Retention has removed something that was needed before this time.
    pub retained_from: Micros,
    /// By name, oldest first.
    pub databases: BTreeMap<String, Vec<Generation>>,
    /// Databases that have no base yet, and since when.
    pub waiting: BTreeMap<String, Micros>,
    pub roles: Vec<RoleUpload>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub erasures: Vec<ErasureUpload>,
}

#[derive(Clone, Default, Deserialize, Serialize)]
pub(super) struct WriterInfo {
    /// New each time that a server becomes the writer.
    pub session: String,
    /// Its data directory, on its machine since that was booted.
    pub place: String,
    /// For messages.
    pub name: String,
    pub default_database: String,
    /// The ids of its Raft groups.
    pub groups: BTreeSet<u64>,
    pub has_stopped: bool,
    /// It has nothing to archive, and stores its next manifest after this many seconds unless that changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub idle_seconds: Option<u64>,
}

impl WriterInfo {
    /// How much longer than usual it may be silent.
    pub fn idle_time(&self) -> Duration {
        Duration::from_secs(self.idle_seconds.unwrap_or(0))
    }
}

/// A base and the log after it. It can be restored to any time from `from` through `through`.
#[derive(Clone, Default, Deserialize, Serialize)]
pub(super) struct Generation {
    pub id: String,
    pub from: Micros,
    pub through: Micros,
    /// Since when the database had been without a base, if this is its first.
    pub waited_from: Option<Micros>,
    /// When the database ceased to exist under this name.
    pub dropped: Option<Micros>,
    pub base: Series,
    pub log: Vec<Series>,
    #[serde(with = "Position")]
    pub end: TailPosition,
    /// The timestamp up to which it has both the log and the changes of shards. With shards, no restore goes beyond it.
    #[serde(default)]
    pub complete_through: u64,
    #[serde(default)]
    pub has_shards: bool,
    /// When the schedule of trial restores began, and when the last one succeeded. Both pass to the next generation.
    pub trials_from: Micros,
    pub verified: Option<Micros>,
}

/// Objects that are numbered from 0. After a restart or a failed upload a new series begins (ARCHIVE1).
#[derive(Clone, Default, Deserialize, Serialize)]
pub(super) struct Series {
    pub id: String,
    pub count: u64,
    pub bytes: u64,
}

/// An object with versions of the roles' file.
#[derive(Clone, Deserialize, Serialize)]
pub(super) struct RoleUpload {
    pub id: String,
    /// The time of its first version, and the hash of its last.
    pub from: Micros,
    pub hash: u64,
}

/// One object with erasures of a database, which a restore to an earlier time applies again.
#[derive(Clone, Deserialize, Serialize)]
pub(super) struct ErasureUpload {
    pub id: String,
    /// The id of the database's log, and the number of the last erasure in it.
    pub log: u64,
    pub through: u64,
    /// The generations that may have the erased rows.
    pub generations: BTreeSet<String>,
}

#[derive(Deserialize, Serialize)]
#[serde(remote = "TailPosition")]
struct Position {
    log: u64,
    index: u64,
    check: u64,
    place: [u64; 3],
}

impl Manifest {
    /// Errors: XX001; 0A000 for a newer format; the storage's.
    pub async fn read(objects: &dyn Objects) -> Result<Option<(Manifest, Version)>> {
        let found = objects.get(MANIFEST).await?;
        found.map(|(bytes, version)| Ok((Manifest::decode(&bytes)?, version))).transpose()
    }

    pub fn encode(&self) -> Vec<u8> {
        let json = serde_json::to_string(self).expect("its keys are strings");
        format!("{json}\n{:08x}\n", checksum(json.as_bytes())).into_bytes()
    }

    fn decode(bytes: &[u8]) -> Result<Manifest> {
        #[derive(Deserialize)]
        struct Head {
            format: u64,
        }
        let lines = str::from_utf8(bytes).ok().and_then(|it| it.split_once('\n'));
        let lines = lines.filter(|(json, sum)| *sum == format!("{:08x}\n", checksum(json.as_bytes())));
        let (json, _) = lines.ok_or_else(|| unusable_manifest("damaged"))?;
        if serde_json::from_str::<Head>(json).is_ok_and(|it| it.format > FORMAT) {
            return Err(Error::unsupported("an archive of a newer version of Orrery"));
        }
        serde_json::from_str(json).map_err(|_| unusable_manifest("damaged"))
    }

    pub fn newest(&self, name: &str) -> Option<&Generation> {
        self.databases.get(name)?.last()
    }

    /// The newest generation of each database that still exists.
    pub fn current(&self) -> impl Iterator<Item = (&String, &Generation)> {
        self.databases
            .iter()
            .filter_map(|(name, all)| Some((name, all.last().filter(|it| it.dropped.is_none())?)))
    }

    /// The last time that can be restored.
    pub fn end(&self) -> Micros {
        self.databases.values().flatten().map(|generation| generation.through).max().unwrap_or(0)
    }

    /// Whether the two differ in more than the time up to which nothing has happened.
    pub fn has_news_over(&self, earlier: &Manifest) -> bool {
        let timeless = |manifest: &Manifest| {
            let mut manifest = Manifest { sequence: 0, ..manifest.clone() };
            manifest.writer.idle_seconds = None;
            for newest in manifest.databases.values_mut().filter_map(|generations| generations.last_mut()) {
                newest.through = 0;
                newest.complete_through = 0;
            }
            manifest.encode()
        };
        timeless(self) != timeless(earlier)
    }

    /// The first time that can be restored.
    pub fn begin(&self) -> Option<Micros> {
        self.databases.values().flatten().map(|it| it.from.max(self.retained_from)).min()
    }

    /// Returns the generation that has a database at a time, or `None` if it did not exist then. Errors: 22023.
    pub fn generation_at(&self, name: &str, time: Micros) -> Result<Option<&Generation>> {
        let all = self.databases.get(name).map_or(&[][..], Vec::as_slice);
        let Some(place) = all.iter().rposition(|it| it.from <= time) else { return Ok(None) };
        let (found, end) = (&all[place], time_text(all[place].through));
        match found.dropped.or(all.get(place + 1).map(|it| it.from)) {
            _ if time <= found.through => Ok(Some(found)),
            Some(dropped) if dropped <= time => Ok(None),
            Some(next) => Err(lacks(&format!(
                "has a gap at that time: it lacks database \"{name}\" from {end} to {}",
                time_text(next)
            ))
            .with_hint("Choose another time, or restore other databases with --database.")),
            None => Err(ends_early(name, found.through)),
        }
    }

    /// Since when a database that waits has had no base. If it was renamed, that is since the end of its log's
    /// generation under the former name.
    pub fn without_base_since(&self, name: &str, log: u64) -> Option<Micros> {
        let noticed = *self.waiting.get(name)?;
        let of_log = self.databases.values().flatten().filter(|generation| generation.end.log == log);
        Some(of_log.map(|generation| generation.through).max().map_or(noticed, |end| end.min(noticed)))
    }

    /// The databases that existed at a time, and had no base yet.
    pub fn waiting_at(&self, time: Micros) -> BTreeSet<String> {
        let was_awaited =
            |it: &Generation| it.waited_from.is_some_and(|since| (since..it.from).contains(&time));
        let earlier = self.databases.iter().filter(|it| it.1.iter().any(was_awaited)).map(|it| it.0);
        self.waiting.iter().filter(|it| *it.1 <= time).map(|it| it.0).chain(earlier).cloned().collect()
    }

    /// Forgets what no restore to `horizon` or later needs.
    pub fn expire(&mut self, horizon: Micros) {
        for all in self.databases.values_mut() {
            while let Some(end) = all.first().and_then(|it| it.dropped.or(all.get(1).map(|it| it.from)))
                && end <= horizon
            {
                all.remove(0);
                self.retained_from = self.retained_from.max(end);
            }
        }
        self.databases.retain(|_, all| !all.is_empty());
        self.erasures
            .retain(|upload| self.databases.values().flatten().any(|it| upload.generations.contains(&it.id)));
        while self.roles.get(1).is_some_and(|it| it.from <= self.retained_from) {
            self.roles.remove(0);
        }
    }

    /// The folders below [`OBJECTS`] that it needs.
    pub fn folders(&self) -> BTreeSet<String> {
        let generations = self.databases.values().flatten().map(|it| &it.id);
        generations
            .chain(self.roles.iter().map(|it| &it.id))
            .chain(self.erasures.iter().map(|it| &it.id))
            .cloned()
            .collect()
    }
}

impl Generation {
    /// The names of its objects, in the order of a restore.
    pub fn keys(&self) -> Vec<String> {
        let all = std::iter::once(&self.base).chain(&self.log);
        all.flat_map(|series| (0..series.count).map(|number| series.key(&self.id, number))).collect()
    }

    pub fn log_bytes(&self) -> u64 {
        self.log.iter().map(|it| it.bytes).sum()
    }
}

impl Series {
    pub fn key(&self, generation: &str, number: u64) -> String {
        format!("{OBJECTS}/{generation}/{}-{number:08}", self.id)
    }
}

impl RoleUpload {
    pub fn key(&self) -> String {
        format!("{OBJECTS}/{}/roles", self.id)
    }
}

/// 22023
pub(super) fn lacks(why: &str) -> Error {
    Error::new(SqlState::INVALID_PARAMETER_VALUE, format!("the archive {why}"))
}

/// 22023
pub(super) fn ends_early(name: &str, end: Micros) -> Error {
    lacks(&format!("ends before that time: it has database \"{name}\" until {}", time_text(end)))
        .with_hint("Leave out --to to restore all that it has.")
}

/// XX001
pub(super) fn unusable_manifest(state: &str) -> Error {
    Error::corrupt(format!("the archive's manifest is {state}"))
        .with_hint(format!("Put \"{MANIFEST_COPY}\" in the place of \"{MANIFEST}\"."))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Database `a` has a gap from 30 to 40. Database `b` is dropped at 25.
    fn example() -> Manifest {
        let generation =
            |from, through, dropped| Generation { from, through, dropped, ..Generation::default() };
        let a = vec![generation(10, 22, None), generation(20, 30, None), generation(40, 50, None)];
        let databases = [("a".to_owned(), a), ("b".to_owned(), vec![generation(15, 25, Some(25))])].into();
        Manifest { databases, ..Manifest::default() }
    }

    fn found(manifest: &Manifest, name: &str, time: Micros) -> Result<Option<Micros>, String> {
        let found = manifest.generation_at(name, time).map(|it| it.map(|it| it.from));
        found.map_err(|error| error.message().to_owned())
    }

    #[test]
    fn a_time_picks_its_generation() {
        for (name, time, from) in
            [("a", 9, None), ("a", 19, Some(10)), ("a", 21, Some(20)), ("b", 25, Some(15)), ("b", 26, None)]
        {
            assert_eq!(found(&example(), name, time), Ok(from), "{name} at {time}");
        }
        assert!(found(&example(), "a", 31).unwrap_err().contains("has a gap"));
        assert!(found(&example(), "a", 51).unwrap_err().contains("ends before"));
    }

    #[test]
    fn retention_changes_no_restore_that_it_allows() {
        for horizon in 10..60 {
            let mut expired = example();
            expired.expire(horizon);
            let begin = expired.begin().unwrap();
            assert!(begin <= horizon);
            for (name, time) in (begin + 1..60).flat_map(|time| [("a", time), ("b", time)]) {
                assert_eq!(found(&expired, name, time), found(&example(), name, time));
            }
            assert_eq!(expired.databases.values().flatten().count() == 1, horizon >= 40);
        }
    }

    #[test]
    fn any_damage_is_noticed() {
        let bytes = example().encode();
        assert_eq!(Manifest::decode(&bytes).unwrap().encode(), bytes);
        for place in 0..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[place] ^= 1;
            assert!(Manifest::decode(&damaged).is_err() && Manifest::decode(&bytes[..place]).is_err());
        }
    }
}
