//! The key-value interface: ordered bytes, beside the tables and in the same log.

#[cfg(unix)]
mod guest;
mod long_value;
#[cfg(unix)]
mod served;

pub use long_value::{ValueReader, ValueWriter};
#[cfg(unix)]
pub(crate) use served::ServedPairs;

use crate::database::Shared;
use crate::kv::RowSink;
use crate::timestamps;
use orrery_base::kv::{Flow, Isolation, KeyRange, Lookup, Period, ReadMode, RowRef, RowVersion, Transaction};
use orrery_base::prefetch::Ahead;
use orrery_base::{Cx, Result, Timestamp, TreeId};
use orrery_store::kv::Map;
use orrery_store::kv::long::{LongMap, Stub};
use orrery_store::{Store, Txn, TxnOptions};
use std::sync::Arc;
use std::time::SystemTime;

/// Where the pairs are: fixed trees, so that every program finds them. Long values are in the second in parts, which take whole
/// pages: less than 256 KiB by a page's header and the key's first bytes.
const PAIRS: LongMap = LongMap { values: TreeId(900), parts: TreeId(901), part_bytes: (256 << 10) - 256 };

/// Both trees.
pub(crate) const TREES: [TreeId; 2] = [PAIRS.values, PAIRS.parts];

/// Keys and values of bytes in the database's key-value tree. Every call is a transaction of its own.
pub struct KeyValue {
    shared: Arc<Shared>,
    /// Set where an owner writes for a guest.
    durability: Option<crate::Durability>,
    /// Set in a guest.
    #[cfg(unix)]
    owner: Option<guest::Pairs>,
}

impl KeyValue {
    pub(crate) fn new(shared: Arc<Shared>) -> Self {
        KeyValue {
            durability: None,
            #[cfg(unix)]
            owner: shared.owners().map(guest::Pairs::new),
            shared,
        }
    }

    fn store(&self) -> Result<&Arc<Store>> {
        Ok(self.shared.engine("the key-value interface")?.store())
    }

    fn begin(&self, read_only: bool) -> Result<Arc<Txn>> {
        let txn = self.store()?.begin(TxnOptions { isolation: Isolation::ReadCommitted, read_only })?;
        self.durability.inspect(|durability| txn.set_durability(*durability));
        Ok(txn)
    }

    fn run<T: Send + 'static, F>(
        &self,
        read_only: bool,
        body: impl FnOnce(Cx, Arc<Txn>) -> F + Send + 'static,
    ) -> Result<T>
    where
        F: Future<Output = Result<T>> + Send + 'static,
    {
        let txn = self.begin(read_only)?;
        self.shared.run(move |cx| async move {
            let answer = body(cx.clone(), txn.clone()).await?;
            if !read_only {
                txn.commit(&cx).await?;
            }
            Ok(answer)
        })
    }

    /// The value of a key.
    pub fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        #[cfg(unix)]
        if let Some(owner) = &self.owner {
            return owner.get(key);
        }
        let key = key.to_vec();
        self.run(true, move |cx, txn| async move { PAIRS.get(&cx, &txn, &key).await })
    }

    /// Reads the value of a key bit by bit, whatever its length; `None`: there is none. What others write meanwhile changes nothing.
    ///
    /// ```
    /// # fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let db = orrerydb::Database::in_memory()?;
    /// let pairs = db.key_value();
    /// let mut film = pairs.writer(b"film")?;
    /// std::io::copy(&mut std::io::repeat(7).take(1_000_000), &mut film)?;
    /// film.finish()?;
    /// let mut film = pairs.reader_of(b"film")?.ok_or("it was just written")?;
    /// assert_eq!(std::io::copy(&mut film, &mut std::io::sink())?, 1_000_000);
    /// # use std::io::Read;
    /// # Ok(())
    /// # }
    /// ```
    pub fn reader_of(&self, key: &[u8]) -> Result<Option<ValueReader>> {
        #[cfg(unix)]
        if let Some(owner) = &self.owner {
            return owner.reader_of(&self.shared, key);
        }
        let key = key.to_vec();
        let value = self.run(true, move |cx, txn| async move { PAIRS.read(&cx, &txn, &key).await })?;
        Ok(value.map(|value| ValueReader::new(self.shared.clone(), Place::Here(value))))
    }

    /// Writes the value of a key bit by bit, up to 1 GiB, in memory that does not grow with it. It is there once
    /// [`ValueWriter::finish`] answers; a writer that is dropped before changes nothing.
    pub fn writer(&self, key: &[u8]) -> Result<ValueWriter> {
        #[cfg(unix)]
        if let Some(owner) = &self.owner {
            return owner.writer(&self.shared, key);
        }
        let txn = self.begin(false)?;
        let key = key.to_vec();
        let opened =
            self.shared.run(move |cx| async move { Ok((PAIRS.write(&cx, &txn, &key).await?, txn)) })?;
        Ok(ValueWriter::new(self.shared.clone(), Place::Here(opened)))
    }

    /// Whether a key is there.
    pub fn exists(&self, key: &[u8]) -> Result<bool> {
        #[cfg(unix)]
        if let Some(owner) = &self.owner {
            return owner.exists(key);
        }
        let (map, key): (Map<Vec<u8>, Vec<u8>>, _) = (Map::new(PAIRS.values), key.to_vec());
        self.run(true, move |cx, txn| async move { map.exists(&cx, &txn, &key).await })
    }

    /// Sets a key. Errors: 54000 for a key over 2 KiB or a value over 1 GiB.
    pub fn set(&self, key: &[u8], value: &[u8]) -> Result<()> {
        #[cfg(unix)]
        if let Some(owner) = &self.owner {
            return owner.set(key, value);
        }
        let (key, value) = (key.to_vec(), value.to_vec());
        self.run(false, move |cx, txn| async move { PAIRS.put(&cx, &txn, &key, &value).await })
    }

    /// Sets many keys in one transaction.
    pub fn set_all(&self, pairs: impl Iterator<Item = (Vec<u8>, Vec<u8>)> + Send + 'static) -> Result<()> {
        #[cfg(unix)]
        if let Some(owner) = &self.owner {
            return owner.set_all(pairs);
        }
        self.run(false, move |cx, txn| async move {
            for (key, value) in pairs {
                PAIRS.put(&cx, &txn, &key, &value).await?;
            }
            Ok(())
        })
    }

    /// Removes a key; whether it was there.
    pub fn delete(&self, key: &[u8]) -> Result<bool> {
        #[cfg(unix)]
        if let Some(owner) = &self.owner {
            return owner.delete(key);
        }
        let key = key.to_vec();
        self.run(false, move |cx, txn| async move { PAIRS.delete(&cx, &txn, &key).await })
    }

    /// The keys that begin with `prefix` and their values, in order, `limit` at most.
    pub fn list(&self, prefix: &[u8], limit: usize) -> Result<Vec<(Vec<u8>, Vec<u8>)>> {
        #[cfg(unix)]
        if let Some(owner) = &self.owner {
            return owner.list(prefix, limit);
        }
        let (map, prefix): (Map<Vec<u8>, Vec<u8>>, _) = (Map::new(PAIRS.values), prefix.to_vec());
        self.run(true, move |cx, txn| async move {
            let mut pairs = map.prefix(&cx, &txn, &prefix, limit).await?;
            for (_, value) in &mut pairs {
                complete(&cx, &txn, value).await?;
            }
            Ok(pairs)
        })
    }

    /// From when on [`KeyValue::versions`] knows all of them. Errors: 0A000 for a database that keeps no history.
    pub fn history_since(&self) -> Result<SystemTime> {
        #[cfg(unix)]
        if let Some(owner) = &self.owner {
            return owner.history_since();
        }
        self.run(true, |_, txn| async move { Ok(timestamps::time_of(txn.versions_since(PAIRS.values)?)) })
    }

    /// Every value that the keys which begin with `prefix` had at some time from `from` to `to`: by key, the oldest first. Errors:
    /// 72000 when `from` is before [`KeyValue::history_since`].
    ///
    /// ```
    /// # fn main() -> orrerydb::Result<()> {
    /// # let db = orrerydb::Database::in_memory()?;
    /// let pairs = db.key_value();
    /// let before = std::time::SystemTime::now();
    /// pairs.set(b"user:1", b"Ada")?;
    /// pairs.set(b"user:1", b"Grace")?;
    /// pairs.delete(b"user:1")?;
    /// let versions = pairs.versions(b"user:", before, std::time::SystemTime::now())?;
    /// let values: Vec<&[u8]> = versions.iter().map(|version| &*version.value).collect();
    /// assert_eq!(values, [&b"Ada"[..], b"Grace"]);
    /// assert_eq!(versions[0].until, Some(versions[1].since));
    /// # Ok(())
    /// # }
    /// ```
    pub fn versions(&self, prefix: &[u8], from: SystemTime, to: SystemTime) -> Result<Vec<ValueVersion>> {
        #[cfg(unix)]
        if let Some(owner) = &self.owner {
            return owner.versions(prefix, from, to);
        }
        let (store, range) = (self.store()?.clone(), KeyRange::prefix(prefix));
        let period = Period { from: timestamps::end_of(from)?, to: timestamps::end_of(to)? };
        self.run(true, move |cx, txn| async move {
            let mut versions = txn.versions(PAIRS.values, range, period)?;
            let mut all = Vec::new();
            loop {
                let batch = versions.next_batch(&cx).await?;
                if batch.is_empty() {
                    return Ok(all);
                }
                for mut version in batch {
                    if Stub::is_one(&version.value) {
                        // Its parts are those of a time when it was current, as late as the history may need.
                        let at = version.since.max(period.from).min(txn.snapshot_timestamp());
                        let then = store.begin_at(&cx, at).await?;
                        complete(&cx, &then, &mut version.value).await?;
                    }
                    all.push(ValueVersion::of(version));
                }
            }
        })
    }

    /// A reader: one snapshot, any number of reads that copy nothing.
    pub fn reader(&self) -> Result<Reader> {
        #[cfg(unix)]
        if let Some(owner) = &self.owner {
            return owner.reader(&self.shared);
        }
        let options = TxnOptions { isolation: Isolation::RepeatableRead, read_only: true };
        let txn = self.store()?.begin(options)?;
        Ok(Reader { shared: self.shared.clone(), snapshot: Place::Here(txn) })
    }
}

/// Puts a long value in its stub's place.
async fn complete(cx: &Cx, txn: &Arc<Txn>, value: &mut Vec<u8>) -> Result<()> {
    if Stub::is_one(value) {
        *value = PAIRS.reader(txn, std::mem::take(value))?.all(cx).await?;
    }
    Ok(())
}

/// A value that a key had.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValueVersion {
    /// The key.
    pub key: Vec<u8>,
    /// The value.
    pub value: Vec<u8>,
    /// When it was committed.
    pub since: SystemTime,
    /// When it was replaced or removed; `None`: it is there still.
    pub until: Option<SystemTime>,
}

impl ValueVersion {
    fn of(version: RowVersion) -> ValueVersion {
        let RowVersion { key, value, since, until } = version;
        let until = (until != Timestamp::MAX).then(|| timestamps::time_of(until));
        ValueVersion { key, value, since: timestamps::time_of(since), until }
    }
}

/// Reads in one snapshot.
pub struct Reader {
    shared: Arc<Shared>,
    snapshot: Place<Arc<Txn>>,
}

/// Where a snapshot or a long value is open.
enum Place<T> {
    Here(T),
    #[cfg(unix)]
    InOwner(guest::Open),
}

impl Reader {
    /// Hands the value of a key to `found`, in place (a long one in memory); whether there is one.
    pub fn get_with(&self, key: &[u8], mut found: impl FnMut(&[u8])) -> Result<bool> {
        #[allow(clippy::infallible_destructuring_match, reason = "Unix has a second arm")]
        let txn = match &self.snapshot {
            Place::Here(txn) => txn,
            #[cfg(unix)]
            Place::InOwner(open) => return Ok(open.get(key)?.inspect(|value| found(value)).is_some()),
        };
        let mut stub = None;
        let mut take = |value: &[u8]| match Stub::is_one(value) {
            false => found(value),
            true => stub = Some(value.to_vec()),
        };
        let is_there = loop {
            match txn.get(PAIRS.values, key, ReadMode::Snapshot, &mut take)? {
                Lookup::Found { .. } => break true,
                Lookup::Absent { .. } => break false,
                Lookup::Missing(page) => {
                    let txn = txn.clone();
                    self.shared.run(move |cx| async move { txn.load(&cx, page).await })?;
                }
            }
        };
        if let Some(stub) = stub {
            let value = PAIRS.reader(txn, stub)?;
            found(&self.shared.run(move |cx| async move { value.all(&cx).await })?);
        }
        Ok(is_there)
    }

    /// The value of a key.
    pub fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        let mut value = None;
        self.get_with(key, |bytes| value = Some(bytes.to_vec()))?;
        Ok(value)
    }

    /// Hands the pairs of a range to `sink` in key order and in place, many a call; answers the sink. Errors: the sink's
    /// and the disk's.
    pub fn scan<S: RowSink + 'static>(&self, range: KeyRange, sink: S) -> Result<S> {
        let txn = match &self.snapshot {
            Place::Here(txn) => txn.clone(),
            #[cfg(unix)]
            Place::InOwner(open) => return open.scan(range, sink),
        };
        self.shared.run(move |cx| async move {
            let mut scan = txn.scan(PAIRS.values, range, ReadMode::Snapshot, false)?;
            let mut sink = Completing { sink, held: Vec::new() };
            loop {
                let has_more = scan.next_batch(&cx, &mut sink).await?;
                for (key, mut value) in std::mem::take(&mut sink.held) {
                    complete(&cx, &txn, &mut value).await?;
                    match sink.sink.wants_keys() {
                        true => {
                            sink.sink.rows(&[RowRef { key_prefix: &[], key_suffix: &key, value: &value }])?
                        }
                        false => sink.sink.values(&[&value], Ahead::default())?,
                    };
                }
                if !has_more {
                    return Ok(sink.sink);
                }
            }
        })
    }
}

/// Gives rows on up to the first with a long value, and holds that and those that came with it.
struct Completing<S> {
    sink: S,
    held: Vec<(Vec<u8>, Vec<u8>)>,
}

impl<S: RowSink> orrery_base::kv::RowSink for Completing<S> {
    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        let Some(first) = rows.iter().position(|row| Stub::is_one(row.value)) else {
            return self.sink.rows(rows);
        };
        let copy = |row: &RowRef<'_>| ([row.key_prefix, row.key_suffix].concat(), row.value.to_vec());
        self.held.extend(rows[first..].iter().map(copy));
        if first > 0 {
            self.sink.rows(&rows[..first])?;
        }
        Ok(Flow::Full)
    }

    fn values(&mut self, values: &[&[u8]], ahead: Ahead) -> Result<Flow> {
        let Some(first) = values.iter().position(|value| Stub::is_one(value)) else {
            return self.sink.values(values, ahead);
        };
        self.held.extend(values[first..].iter().map(|value| (Vec::new(), value.to_vec())));
        if first > 0 {
            self.sink.values(&values[..first], ahead)?;
        }
        Ok(Flow::Full)
    }

    fn wants_keys(&self) -> bool {
        self.sink.wants_keys()
    }

    fn wanted_bytes(&self) -> usize {
        self.sink.wanted_bytes()
    }

    fn wanted_rows(&self) -> usize {
        self.sink.wanted_rows()
    }
}
