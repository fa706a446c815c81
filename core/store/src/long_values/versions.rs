//! Gives each version of a row the long values that it had.

use std::collections::VecDeque;

use orrery_base::kv::{ReadMode, RowVersion, Versions};
use orrery_base::limits::BATCH_BYTES;
use orrery_base::long_values::ColumnSet;
use orrery_base::task::BoxFuture;
use orrery_base::{Cx, Result, Timestamp, TreeId};

use super::join::{Joined, Joiner};
use crate::Txn;
use crate::txn::read::ReadPoint;
use crate::txn::versions::VersionScan;

pub(crate) struct JoinedVersions {
    heads: VersionScan,
    waiting: VecDeque<RowVersion>,
    joiner: Joiner,
}

impl JoinedVersions {
    pub(crate) fn new(txn: &Txn, table: TreeId, heads: VersionScan) -> Result<JoinedVersions> {
        let point = ReadPoint { own: None, ..txn.read_point(ReadMode::Snapshot)? };

        Ok(JoinedVersions {
            heads,
            waiting: VecDeque::new(),
            joiner: Joiner::new(txn.store.clone(), table, point, true),
        })
    }
}

impl Versions for JoinedVersions {
    fn next_batch<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Vec<RowVersion>>> {
        Box::pin(async move {
            if self.waiting.is_empty() {
                self.waiting = self.heads.next_batch(cx).await?.into();
            }
            let mut batch = Vec::new();
            let mut byte_count = 0;
            while let Some(version) = self.waiting.front_mut().filter(|_| byte_count < BATCH_BYTES) {
                // The history may not reach back to the version's beginning, and a restore commits a head before its parts.
                self.joiner.point.at =
                    Timestamp(version.until.0.saturating_sub(1)).min(self.joiner.point.snapshot);
                match self.joiner.join(&version.key, &version.value, ColumnSet::ALL)? {
                    Joined::Missing(page) => self.joiner.load(cx, page).await?,
                    Joined::Row(row) => {
                        byte_count += row.len();
                        version.value = row;
                        batch.extend(self.waiting.pop_front());
                    }
                }
            }
            Ok(batch)
        })
    }
}
