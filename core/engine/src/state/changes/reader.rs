//! Decodes the change log.

use orrery_base::kv::{self, ReadMode};
use orrery_base::{Cx, Error, Result};
use orrery_store::{ChangeCursor, LoggedCommit, Lsn, Txn};
use orrery_types::catalog::trees::CHANGE_RELATIONS;
use orrery_types::changes::{ChangeKind, Record, Relation, RelationId};
use orrery_types::datum::Datum;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Each TRUNCATE makes a new one.
const RELATION_COUNT_MAX: usize = 1024;

/// Rows have a value for each column of `relation.table`, hidden ones too.
pub(crate) struct Change {
    pub(crate) kind: ChangeKind,
    pub(crate) relation: Arc<Relation>,
    pub(crate) old: Option<Vec<Datum>>,
    pub(crate) new: Option<Vec<Datum>>,
}

/// Changes of one commit, in the order in which they were made; perhaps none. A large commit has several batches.
pub(crate) struct ChangeBatch {
    pub(crate) commit: LoggedCommit,
    pub(crate) changes: Vec<Change>,
    pub(crate) is_last: bool,
}

/// Chooses the tables whose changes are decoded.
pub(crate) type Wanted<'a> = &'a (dyn Fn(&Relation) -> bool + Sync);

#[derive(Clone)]
pub(crate) struct ChangeReader {
    cursor: ChangeCursor,
    relations: RelationCache,
}

#[derive(Clone, Default)]
pub(crate) struct RelationCache(BTreeMap<RelationId, Arc<Relation>>);

impl ChangeReader {
    /// Before the first commit that ends after `position`.
    pub(crate) fn after(position: Lsn) -> ChangeReader {
        ChangeReader { cursor: ChangeCursor::after(position), relations: RelationCache::default() }
    }

    /// The end of the last commit that was read whole.
    pub(crate) fn position(&self) -> Lsn {
        self.cursor.position()
    }

    /// Reads a few hundred KB, and no batch at the end of what `txn` sees. Each call may have a newer snapshot. It moves only if it
    /// succeeds. Errors: 72000 if the position is too old; XX001.
    pub(crate) async fn read(
        &mut self,
        cx: &Cx,
        txn: &Txn,
        is_wanted: Wanted<'_>,
    ) -> Result<Vec<ChangeBatch>> {
        let (mut cursor, mut batches) = (self.cursor.clone(), Vec::new());
        for block in cursor.read(cx, txn).await? {
            let changes = self.decode(cx, txn, &block.records, is_wanted).await?;
            batches.push(ChangeBatch { commit: block.commit, changes, is_last: block.is_last });
        }
        self.cursor = cursor;
        Ok(batches)
    }

    async fn decode(
        &mut self,
        cx: &Cx,
        txn: &Txn,
        mut records: &[u8],
        is_wanted: Wanted<'_>,
    ) -> Result<Vec<Change>> {
        cx.charge(records.len()).await?;
        let mut changes = Vec::new();
        while let Some(record) = Record::take(&mut records)? {
            let relation = self.relations.get(cx, txn, record.relation).await?;
            if is_wanted(relation) {
                let (old, new) = (relation.decode(record.old)?, relation.decode(record.new)?);
                changes.push(Change { kind: record.kind, relation: relation.clone(), old, new });
            }
        }
        Ok(changes)
    }
}

impl RelationCache {
    /// Errors: XX001.
    pub(crate) async fn get(&mut self, cx: &Cx, txn: &Txn, id: RelationId) -> Result<&Arc<Relation>> {
        if !self.0.contains_key(&id) {
            Box::pin(self.load(cx, txn, id)).await?;
        }
        Ok(&self.0[&id])
    }

    async fn load(&mut self, cx: &Cx, txn: &Txn, id: RelationId) -> Result<()> {
        if self.0.len() >= RELATION_COUNT_MAX {
            self.0.clear();
        }
        let mut bytes = kv::value_of(cx, txn, CHANGE_RELATIONS, &id.to_key(), ReadMode::Snapshot).await?;
        if bytes.is_none() {
            // A transaction writes under the newest definition, which its snapshot may lack.
            bytes = kv::value_of(cx, txn, CHANGE_RELATIONS, &id.to_key(), ReadMode::Current).await?;
        }
        let bytes =
            bytes.ok_or_else(|| Error::corrupt(format!("the change log lacks a definition of {}", id.0)))?;
        self.0.insert(id, Arc::new(Relation::from_bytes(&bytes)?));
        Ok(())
    }
}
