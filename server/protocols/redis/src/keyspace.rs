//! The keys as a transaction sees them. Rows of `redis.keys` are cached and written back before the commit, so many commands on one key
//! cost one read and one write of its row.

use crate::counts::{Counts, Point};
use crate::fault::{Step, WRONG_TYPE};
use crate::hub::{Effects, Hub};
use crate::sql::{Output, Row, Sql, bytea, check_size};
use crate::{Bytes, DbKey};
use orrery_base::hash::hash64;
use orrery_base::rng::Rng;
use orrery_base::{Error, Result, SqlState};
use orrery_types::datum::Datum::{self, Int8};
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;

/// A longer name does not go into an index whole. Three names must fit one index key, even if each byte is escaped.
pub(crate) const SHORT_BYTES_MAX: usize = 256;
/// Other connections get the thread after so many commands and statements, since the fast path never suspends.
const YIELD_STEP_COUNT: usize = 1024;

const SELECT: &str =
    "SELECT type, value, expires_ms, length, head FROM redis.keys WHERE db = $1 AND key = $2";
const INSERT: &str = "INSERT INTO redis.keys VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9)";
const UPDATE: &str = "UPDATE redis.keys SET type = $3, value = $4, expires_ms = $5, length = $6, head = $7 WHERE db = $1 AND key = $2";
/// It changes no row if the key has elements, which must be deleted.
const UPSERT_STRING: &str = "INSERT INTO redis.keys AS old VALUES ($1, $2, 'string', $3, $4, 0, 0, $5, $6) ON CONFLICT (db, key) \
    DO UPDATE SET value = excluded.value, expires_ms = excluded.expires_ms WHERE old.type = 'string'";
const DELETE: &str = "DELETE FROM redis.keys WHERE db = $1 AND key = $2";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    String,
    Hash,
    List,
    Set,
    SortedSet,
    Stream,
}

/// The statements that treat a table's rows for a key, or for a logical database, as a whole.
pub(crate) struct Table {
    pub(crate) copy: &'static str,
    pub(crate) size: &'static str,
    delete: &'static str,
    flush: &'static str,
}

macro_rules! tables {
    ($($name:literal: $columns:literal, $size:literal),*) => {
        &[$(Table {
            size: concat!("SELECT sum(length(key) + ", $size, ")::bigint FROM redis.", $name, " WHERE db = $1 AND key = $2"),
            copy: concat!(
                "INSERT INTO redis.", $name, " SELECT $3::bigint, $4::bytea, ", $columns, " FROM redis.", $name, " WHERE db = $1 AND key = $2"
            ),
            delete: concat!("DELETE FROM redis.", $name, " WHERE db = $1 AND key = $2"),
            flush: concat!("DELETE FROM redis.", $name, " WHERE db BETWEEN $1 AND $2"),
        }),*]
    };
}

impl Kind {
    const ALL: [Kind; 6] = [Kind::String, Kind::Hash, Kind::List, Kind::Set, Kind::SortedSet, Kind::Stream];

    pub(crate) fn name(self) -> &'static str {
        ["string", "hash", "list", "set", "zset", "stream"][self as usize]
    }

    /// Its letter in `notify-keyspace-events`.
    pub(crate) fn class(self) -> char {
        ['$', 'h', 'l', 's', 'z', 't'][self as usize]
    }

    pub(crate) fn tables(self) -> &'static [Table] {
        match self {
            Kind::String => &[],
            Kind::Hash => {
                tables!("hashes": "hash, field, long_field, value", "length(coalesce(long_field, field)) + length(value)")
            }
            Kind::List => tables!("lists": "place, value", "length(value)"),
            Kind::Set => {
                tables!("sets": "hash, member, long_member", "length(coalesce(long_member, member))")
            }
            Kind::SortedSet => {
                tables!("sorted_sets": "hash, member, long_member, score", "length(coalesce(long_member, member))")
            }
            Kind::Stream => tables!(
                "streams": "id, id_text, fields", "(SELECT sum(length(f)) FROM unnest(fields) AS f)",
                "stream_groups": "group_name, last_id", "length(group_name)",
                "stream_consumers": "group_name, consumer, seen_ms, active_ms", "length(consumer)",
                "stream_pending": "group_name, id, consumer, delivered_ms, deliveries", "length(consumer)"
            ),
        }
    }
}

/// A row of `redis.keys`.
#[derive(Clone)]
pub(crate) struct Object {
    pub(crate) key: Bytes,
    pub(crate) kind: Kind,
    /// A string's bytes; a stream's marks.
    pub(crate) value: Bytes,
    pub(crate) expires_ms: Option<i64>,
    /// The number of elements.
    pub(crate) length: i64,
    /// The place of a list's first element; the number of entries ever added to a stream.
    pub(crate) head: i64,
}

impl Object {
    pub(crate) fn new(key: &Bytes, kind: Kind) -> Object {
        Object { key: key.clone(), kind, value: Bytes::default(), expires_ms: None, length: 0, head: 0 }
    }

    fn read(key: &Bytes, row: &Row) -> Result<Object> {
        let (length, head) = (row.integer(3), row.integer(4));
        let is_sound = (0..1 << 60).contains(&length) && head.unsigned_abs() < 1 << 60;
        let kind =
            Kind::ALL.into_iter().find(|it| is_sound && it.name() == row.text(0)).ok_or_else(inconsistent)?;
        Ok(Object {
            key: key.clone(),
            kind,
            value: row.bytes(1),
            expires_ms: row.optional_integer(2),
            length,
            head,
        })
    }

    /// Lets WATCH notice expiry, FLUSHDB, and SQL's changes of this row.
    pub(crate) fn fingerprint(&self) -> i64 {
        let numbers = [self.kind as i64, self.expires_ms.unwrap_or(-1), self.length, self.head];
        hash64(hash64(0, &self.value), numbers.map(i64::to_le_bytes).as_flattened()) as i64
    }
}

pub(crate) fn inconsistent() -> Error {
    Error::new(
        SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
        "rows of this key were changed by SQL, or a policy withholds them",
    )
}

/// A name as indexes have it.
pub(crate) fn short(name: &Bytes) -> Datum {
    match name.len() {
        ..=SHORT_BYTES_MAX => bytea(name),
        _ => Datum::Bytea([&name[..SHORT_BYTES_MAX], &Sha256::digest(name)[..]].concat().into()),
    }
}

/// The whole name, unless [`short`] is.
pub(crate) fn long(name: &Bytes) -> Datum {
    if name.len() > SHORT_BYTES_MAX { bytea(name) } else { Datum::Null }
}

/// Scans go in the order of hashes, so a cursor is a number and needs no state. Some clients keep it in a double.
pub(crate) const HASH_END: u64 = 1 << 52;

pub(crate) fn hash(name: &[u8]) -> i64 {
    (hash64(0, name) % HASH_END) as i64
}

struct Cached {
    object: Option<Object>,
    is_stored: bool,
    is_dirty: bool,
}

pub(crate) struct Txn<'a> {
    pub(crate) hub: &'a Hub,
    pub(crate) rng: &'a mut Rng,
    pub(crate) now_ms: i64,
    pub(crate) effects: Effects,
    /// See REDIS4.
    pub(crate) needs_queue: bool,
    /// The running command's logical database.
    pub(crate) db: i64,
    pub(crate) is_writing: bool,
    /// The running command was blocked.
    pub(crate) is_retry: bool,
    /// The running command may write a key or an element without reading it. Its second attempt does not, since that takes more privileges.
    pub(crate) may_upsert: bool,
    /// `None` outside the queue.
    counts: Option<&'a mut Counts>,
    sql: &'a mut dyn Sql,
    cache: BTreeMap<DbKey, Cached>,
    byte_count: usize,
    step_count: usize,
}

impl<'a> Txn<'a> {
    pub(crate) fn new(
        sql: &'a mut dyn Sql,
        hub: &'a Hub,
        rng: &'a mut Rng,
        counts: Option<&'a mut Counts>,
        now_ms: i64,
    ) -> Self {
        let (effects, cache) = Default::default();
        Txn {
            hub,
            rng,
            now_ms,
            effects,
            needs_queue: false,
            db: 0,
            is_writing: false,
            is_retry: false,
            may_upsert: false,
            counts,
            sql,
            cache,
            byte_count: 0,
            step_count: 0,
        }
    }

    /// Errors: 54000.
    pub(crate) fn charge(&mut self, byte_count: usize) -> Result<()> {
        self.byte_count += byte_count;
        crate::sql::check_memory(self.byte_count, self.sql.memory_limit_bytes())?;
        check_size(self.byte_count)
    }

    pub(crate) fn memory_limit_bytes(&self) -> Option<usize> {
        self.sql.memory_limit_bytes()
    }

    pub(crate) async fn count_step(&mut self) {
        self.step_count += 1;
        if self.step_count.is_multiple_of(YIELD_STEP_COUNT) {
            crate::transaction::yield_now().await;
        }
    }

    pub(crate) async fn query(&mut self, text: &'static str, params: Vec<Datum>) -> Result<Output> {
        self.count_step().await;
        let output = self.sql.run(text, params).await?;
        self.charge(output.byte_count).map(|()| output)
    }

    /// Runs a statement whose first two parameters are the logical database and the key.
    pub(crate) async fn run(&mut self, text: &'static str, key: &Bytes, more: &[Datum]) -> Result<Output> {
        self.query(text, [Int8(self.db), short(key)].into_iter().chain(more.iter().cloned()).collect()).await
    }

    /// [`Txn::run`] for a small result that is dropped before the next statement.
    pub(crate) async fn run_uncharged(
        &mut self,
        text: &'static str,
        key: &Bytes,
        more: &[Datum],
    ) -> Result<Output> {
        let output = self.run(text, key, more).await?;
        self.byte_count -= output.byte_count;
        Ok(output)
    }

    /// Outside the queue it ends the transaction, which then joins it (REDIS4).
    pub(crate) fn counts(&mut self) -> Result<&mut Counts> {
        self.needs_queue |= self.counts.is_none();
        self.counts
            .as_deref_mut()
            .ok_or_else(|| Error::internal("only the queue has the counts of sorted sets"))
    }

    /// Whether it runs outside the queue, and must join it.
    pub(crate) fn lacks_counts(&self) -> bool {
        self.needs_queue && self.counts.is_none()
    }

    pub(crate) fn has_valid_counts(&self) -> bool {
        self.counts.as_ref().is_some_and(|counts| counts.is_valid())
    }

    pub(crate) fn counts_members_of(&self, key: &Bytes) -> bool {
        self.counts.as_ref().is_some_and(|counts| counts.has(&(self.db, key.clone())))
    }

    /// Counts a member that was added to a sorted set, with 1, or removed from it, with -1.
    pub(crate) fn adjust_counts(&mut self, key: &Bytes, name: &Bytes, score: f64, change: i64) {
        if let Some(blocks) =
            self.counts.as_mut().and_then(|counts| counts.of_written_set(&(self.db, key.clone())))
        {
            blocks.adjust(&Point { score, member: crate::sql::bytes_of(&short(name)) }, change);
        }
    }

    /// Writes a string with one statement, where the old key does not matter. Returns false, and changes nothing, if it does.
    pub(crate) async fn upsert_string(
        &mut self,
        key: &Bytes,
        value: &Bytes,
        expires_ms: Option<i64>,
    ) -> Result<bool> {
        let tells_of_old_key = ['n', 'x'].into_iter().any(|class| self.hub.config.notifies(class));
        if !self.may_upsert || tells_of_old_key || self.cache.contains_key(&(self.db, key.clone())) {
            return Ok(false);
        }
        let params = vec![
            Int8(self.db),
            short(key),
            bytea(value),
            expires_ms.map_or(Datum::Null, Int8),
            Int8(hash(key)),
            long(key),
        ];
        if self.query(UPSERT_STRING, params).await?.count == 0 {
            return Ok(false);
        }
        self.effects.first_expiry_ms = self.effects.first_expiry_ms.into_iter().chain(expires_ms).min();
        self.changed(Kind::String.class(), "set", key);
        Ok(true)
    }

    /// [`Txn::run`] for a query of one number.
    pub(crate) async fn count(&mut self, text: &'static str, key: &Bytes, more: &[Datum]) -> Result<i64> {
        Ok(self.run(text, key, more).await?.rows.first().map_or(0, |it| it.integer(0)))
    }

    /// A key of any type, unless it has expired.
    pub(crate) async fn find(&mut self, key: &Bytes) -> Result<Option<Object>> {
        let id = (self.db, key.clone());
        let object = match self.cache.get(&id) {
            Some(cached) => cached.object.clone(),
            None => {
                let object = self
                    .run(SELECT, key, &[])
                    .await?
                    .rows
                    .first()
                    .map(|it| Object::read(key, it))
                    .transpose()?;
                self.cache.insert(
                    id,
                    Cached { is_stored: object.is_some(), object: object.clone(), is_dirty: false },
                );
                object
            }
        };
        let Some(expired) = object.as_ref().filter(|it| self.is_past(it.expires_ms)) else {
            return Ok(object);
        };
        self.needs_queue = true;
        // A reader may lack the privilege to delete.
        if self.is_writing {
            self.remove(expired).await?;
            self.notify('x', "expired", key);
        }
        Ok(None)
    }

    /// Channels and scripts are for those who may read the keys. Errors: 42501.
    pub(crate) async fn check_privilege(&mut self) -> Result<()> {
        self.find(&Bytes::default()).await.map(drop)
    }

    /// In microseconds. Unlike `now_ms`, it advances.
    pub(crate) fn clock(&self) -> u64 {
        self.sql.now()
    }

    pub(crate) fn is_past(&self, at_ms: Option<i64>) -> bool {
        at_ms.is_some_and(|it| it <= self.now_ms)
    }

    pub(crate) async fn typed(&mut self, key: &Bytes, kind: Kind) -> Step<Option<Object>> {
        match self.find(key).await? {
            Some(object) if object.kind != kind => Err(WRONG_TYPE),
            found => Ok(found),
        }
    }

    /// A missing key is an empty object.
    pub(crate) async fn open(&mut self, key: &Bytes, kind: Kind) -> Step<Object> {
        Ok(self.typed(key, kind).await?.unwrap_or_else(|| Object::new(key, kind)))
    }

    /// An empty object that is to replace whatever the key has.
    pub(crate) async fn overwrite(&mut self, key: &Bytes, kind: Kind) -> Result<Object> {
        if let Some(old) = self.find(key).await? {
            self.remove_elements(&old).await?;
        }
        Ok(Object::new(key, kind))
    }

    /// Stores a changed object. A collection without elements ceases to exist.
    pub(crate) fn save(&mut self, object: &Object, event: &str) {
        let key = &object.key;
        if object.length > 0 || matches!(object.kind, Kind::String | Kind::Stream) {
            self.put(object);
            self.changed(object.kind.class(), event, key);
        } else if self.replace(key, None) {
            // Another set may be moved to this key.
            self.counts.iter_mut().for_each(|counts| drop(counts.take(&(self.db, key.clone()))));
            self.changed(object.kind.class(), event, key);
            self.notify('g', "del", key);
        }
    }

    pub(crate) fn put(&mut self, object: &Object) {
        self.effects.first_expiry_ms =
            self.effects.first_expiry_ms.into_iter().chain(object.expires_ms).min();
        if !self.replace(&object.key, Some(object.clone())) {
            self.notify('n', "new", &object.key);
        }
    }

    pub(crate) async fn remove(&mut self, object: &Object) -> Result<()> {
        self.replace(&object.key, None);
        self.remove_elements(object).await
    }

    /// Tells watchers, blocked clients and subscribers, after the commit.
    pub(crate) fn changed(&mut self, class: char, event: &str, key: &Bytes) {
        self.effects.changed.insert((self.db, key.clone()));
        self.notify(class, event, key);
    }

    /// Tells only subscribers.
    pub(crate) fn notify(&mut self, class: char, event: &str, key: &Bytes) {
        let (config, db) = (&self.hub.config, self.db);
        if config.notifies(class) && config.notifies('K') {
            let channel = [format!("__keyspace@{db}__:").as_bytes(), key].concat();
            self.effects.messages.push((channel.into(), event.as_bytes().into()));
        }
        if config.notifies(class) && config.notifies('E') {
            self.effects.messages.push((format!("__keyevent@{db}__:{event}").as_bytes().into(), key.clone()));
        }
    }

    /// Empties the logical databases from `first` to `last`.
    pub(crate) async fn flush(&mut self, first: i64, last: i64) -> Result<()> {
        self.write_back().await?;
        self.effects.has_flushed = true;
        self.counts.iter_mut().for_each(|counts| counts.clear());
        for kind in Kind::ALL {
            for table in kind.tables() {
                self.query(table.flush, vec![Int8(first), Int8(last)]).await?;
            }
        }
        self.query("DELETE FROM redis.keys WHERE db BETWEEN $1 AND $2", vec![Int8(first), Int8(last)])
            .await
            .map(drop)
    }

    /// Empties the cache. It must precede a commit, and any scan of `redis.keys`.
    pub(crate) async fn write_back(&mut self) -> Result<()> {
        while let Some(((db, key), Cached { object, is_stored, is_dirty })) = self.cache.pop_first() {
            if !is_dirty || !is_stored && object.is_none() {
                continue;
            }
            let (mut text, mut params) = (DELETE, Vec::with_capacity(9));
            params.extend([Int8(db), short(&key)]);
            if let Some(Object { kind, value, expires_ms, length, head, .. }) = object {
                let (kind, expiry) = (Datum::Text(kind.name().into()), expires_ms.map_or(Datum::Null, Int8));
                params.extend([kind, Datum::Bytea(value), expiry, Int8(length), Int8(head)]);
                text = UPDATE;
            }
            if !is_stored {
                params.extend([Int8(hash(&key)), long(&key)]);
                text = INSERT;
            }
            self.query(text, params).await?.expect_count(1)?;
        }
        Ok(())
    }

    /// Returns whether the key existed.
    fn replace(&mut self, key: &Bytes, object: Option<Object>) -> bool {
        let cached = self.cache.get_mut(&(self.db, key.clone())).expect("a key is read before it is written");
        cached.is_dirty = true;
        std::mem::replace(&mut cached.object, object).is_some()
    }

    async fn remove_elements(&mut self, object: &Object) -> Result<()> {
        if let Some(counts) = self.counts.as_mut().filter(|_| object.kind == Kind::SortedSet) {
            counts.take(&(self.db, object.key.clone()));
        }
        for table in object.kind.tables() {
            self.run(table.delete, &object.key, &[]).await?;
        }
        Ok(())
    }
}
