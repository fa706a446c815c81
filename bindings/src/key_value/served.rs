//! Answers a guest's requests of the key-value interface in the file's owner.

use super::guest::{since_1970, time_of};
use super::{KeyValue, PAIRS, Place, Reader, ValueReader, ValueWriter, complete};
use crate::Durability;
use crate::database::Shared;
use orrery_base::kv::{Flow, KeyRange, ReadMode, RowRef, RowSink, Transaction};
use orrery_base::{Error, Result, SqlState};
use orrery_store::Txn;
use orrery_wire::attach::encoded;
use orrery_wire::attach::sharing::{KeyValueRequest, Pair};
use std::sync::Arc;

/// A page of a scan ends with the value that takes it beyond this.
const PAGE_BYTES: usize = 1 << 20;

/// See the module.
pub(crate) struct ServedPairs {
    pairs: KeyValue,
    open: Option<Open>,
}

enum Open {
    Transaction(Arc<Txn>),
    Snapshot(Reader),
    Reading(ValueReader),
    Writing(ValueWriter),
}

impl ServedPairs {
    pub(crate) fn new(shared: Arc<Shared>, durability: Option<Durability>) -> ServedPairs {
        ServedPairs { pairs: KeyValue { durability, ..KeyValue::new(shared) }, open: None }
    }

    pub(crate) fn holds_nothing(&self) -> bool {
        self.open.is_none()
    }

    /// Returns the encoded value.
    pub(crate) fn answer(&mut self, request: KeyValueRequest) -> Result<Vec<u8>> {
        let pairs = &self.pairs;
        match (request, &mut self.open) {
            (KeyValueRequest::Get { key }, None) => pairs.get(&key).map(encoded),
            (KeyValueRequest::Exists { key }, None) => pairs.exists(&key).map(encoded),
            (KeyValueRequest::Delete { key }, None) => pairs.delete(&key).map(encoded),
            (KeyValueRequest::List { prefix, limit }, None) => pairs.list(&prefix, limit).map(encoded),
            (KeyValueRequest::HistorySince, None) => pairs.history_since().map(since_1970).map(encoded),
            (KeyValueRequest::Versions { prefix, from, to }, None) => {
                let versions = pairs.versions(&prefix, time_of(from), time_of(to))?.into_iter();
                Ok(encoded(Vec::from_iter(versions.map(|version| {
                    ((version.key, version.value), (since_1970(version.since), version.until.map(since_1970)))
                }))))
            }
            (KeyValueRequest::Set { pairs, commits }, None | Some(Open::Transaction(_))) => {
                self.set(pairs, commits).map(encoded)
            }
            (KeyValueRequest::OpenSnapshot, open @ None) => {
                pairs.reader().map(|reader| *open = Some(Open::Snapshot(reader))).map(encoded)
            }
            (KeyValueRequest::Get { key }, Some(Open::Snapshot(reader))) => reader.get(&key).map(encoded),
            (
                KeyValueRequest::Scan { start, end },
                Some(Open::Snapshot(Reader { shared, snapshot: Place::Here(txn) })),
            ) => first_page(shared, txn.clone(), KeyRange { start, end }).map(encoded),
            (KeyValueRequest::OpenValue { key }, open @ None) => {
                *open = pairs.reader_of(&key)?.map(Open::Reading);
                Ok(encoded(open.is_some()))
            }
            (KeyValueRequest::ReadValue, Some(Open::Reading(reader))) => reader.next_part().map(encoded),
            (KeyValueRequest::CreateValue { key }, open @ None) => {
                pairs.writer(&key).map(|writer| *open = Some(Open::Writing(writer))).map(encoded)
            }
            (KeyValueRequest::WriteValue { bytes }, Some(Open::Writing(writer))) => {
                writer.append(bytes).map(encoded)
            }
            (request, open) => match (request, open.take()) {
                (KeyValueRequest::FinishValue, Some(Open::Writing(writer))) => writer.finish().map(encoded),
                _ => Err(Error::new(
                    SqlState::PROTOCOL_VIOLATION,
                    "the request does not fit what the session has open",
                )),
            },
        }
    }

    fn set(&mut self, pairs: Vec<Pair>, commits: bool) -> Result<()> {
        let txn = match self.open.take() {
            Some(Open::Transaction(txn)) => txn,
            _ => self.pairs.begin(false)?,
        };
        self.open = self.pairs.shared.run(move |cx| async move {
            for (key, value) in pairs {
                PAIRS.put(&cx, &txn, &key, &value).await?;
            }
            if commits { txn.commit(&cx).await.map(|_| None) } else { Ok(Some(Open::Transaction(txn))) }
        })?;
        Ok(())
    }
}

fn first_page(shared: &Shared, txn: Arc<Txn>, range: KeyRange) -> Result<Vec<Pair>> {
    shared.run(move |cx| async move {
        let mut scan = txn.scan(PAIRS.values, range, ReadMode::Snapshot, false)?;
        let mut found = Found::default();
        while scan.next_batch(&cx, &mut found).await? && found.pairs.is_empty() {}
        let mut page = Vec::new();
        let mut byte_count = 0;
        for (key, mut value) in found.pairs {
            complete(&cx, &txn, &mut value).await?;
            byte_count += value.len();
            page.push((key, value));
            if byte_count > PAGE_BYTES {
                break;
            }
        }
        Ok(page)
    })
}

#[derive(Default)]
struct Found {
    pairs: Vec<Pair>,
}

impl RowSink for Found {
    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        self.pairs
            .extend(rows.iter().map(|row| ([row.key_prefix, row.key_suffix].concat(), row.value.to_vec())));
        Ok(Flow::Full)
    }
}
