//! Locks a row of the statement's snapshot, and finds what has become of it (DML2).

use super::changed_concurrently;
use super::target::{Newest, Target};
use orrery_base::kv::{Isolation, ReadMode, RowFate, RowLock, Wait};
use orrery_base::{Cause, Cx, Error, Result, SqlState};
use std::borrow::Cow;
use std::sync::atomic::Ordering;

pub(crate) enum Latest {
    /// Another transaction holds it under SKIP LOCKED, or another part of the statement has changed it (CTE1).
    Skipped,
    Unchanged(Vec<u8>),
    Changed {
        key: Vec<u8>,
        bytes: Vec<u8>,
    },
    Deleted,
    /// It was deleted or got another key. Only a new snapshot can tell.
    Missing,
}

impl Target<'_> {
    /// Errors: 40001 if the row went to another partition, or the statement must restart to find it; those of locks.
    pub(crate) async fn lock_latest(
        &self,
        cx: &Cx,
        seen_key: &[u8],
        lock: RowLock,
        wait: Wait,
    ) -> Result<Latest> {
        let txn = &self.context.txn;
        let tree = self.table.tree;
        let follows =
            txn.isolation() == Isolation::ReadCommitted && !self.context.environment.restarts_statements();
        let mut key = Cow::Borrowed(seen_key);
        let mut last_step = 0;
        let if_absent = loop {
            if !txn.try_lock(tree, &key, lock)? && !txn.lock(cx, tree, &key, lock, wait).await? {
                return Ok(Latest::Skipped);
            }
            if !follows {
                break Latest::Missing;
            }
            match txn.row_fate(tree, &key, last_step) {
                RowFate::Stayed => break Latest::Deleted,
                RowFate::Untracked => break Latest::Missing,
                RowFate::Replaced => return Ok(Latest::Deleted),
                RowFate::Forgotten => return Err(changed_concurrently("update")),
                RowFate::LeftTree => return Err(left_partition()),
                RowFate::Moved { key: next, step } => {
                    key = Cow::Owned(next);
                    last_step = step;
                }
            }
            cx.charge(256).await?;
        };
        if self.is_touched(&key) {
            return Ok(Latest::Skipped);
        }
        Ok(match self.newest(cx, tree, &key, ReadMode::Current).await? {
            Newest::Gone => if_absent,
            Newest::Row(bytes, true) => Latest::Changed { key: key.into_owned(), bytes },
            // A row that has moved is newer than the snapshot, so this is one that the transaction has written itself.
            Newest::Row(..) if last_step > 0 => Latest::Skipped,
            Newest::Row(bytes, false) if self.is_moved_in(cx, &key, &bytes).await? => if_absent,
            Newest::Row(bytes, false) => Latest::Unchanged(bytes),
        })
    }

    /// Whether the statement itself has put this row there, after another transaction had freed the key.
    async fn is_moved_in(&self, cx: &Cx, key: &[u8], bytes: &[u8]) -> Result<bool> {
        // With nested writes, `check_unchanged` refuses such a row.
        if !self.has_moved_rows.load(Ordering::Relaxed) || self.context.has_nested_writes() {
            return Ok(false);
        }
        let Newest::Row(seen, _) = self.newest(cx, self.table.tree, key, ReadMode::Snapshot).await? else {
            return Ok(true);
        };
        // A checkpoint may have encoded the same values in another way.
        Ok(seen != bytes
            && !self.decode(&seen)?.iter().zip(&self.decode(bytes)?).all(|(old, new)| old.identical(new)))
    }
}

fn left_partition() -> Error {
    let message = "tuple to be locked was already moved to another partition due to concurrent update";
    Error::new(SqlState::SERIALIZATION_FAILURE, message).caused_by(Cause::RowLeftPartition)
}
