//! The past versions of a sharded tree's rows, for `FOR SYSTEM_TIME` and `ERASE`.

use crate::message::{PastVersion, decoded};
use orrery_base::kv::{Flow, RowRef, RowSink, RowVersion, Scan, Versions};
use orrery_base::{BoxFuture, Cx, Result};

pub(super) struct ShardVersions {
    /// A scan for [`crate::message::ScanOutput::Versions`].
    pub scan: Box<dyn Scan>,
}

#[derive(Default)]
struct Unpacked {
    versions: Vec<RowVersion>,
}

impl Versions for ShardVersions {
    fn next_batch<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Vec<RowVersion>>> {
        Box::pin(async move {
            let mut batch = Unpacked::default();
            while batch.versions.is_empty() && self.scan.next_batch(cx, &mut batch).await? {}
            Ok(batch.versions)
        })
    }
}

impl RowSink for Unpacked {
    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        for row in rows {
            for PastVersion { since, until, value } in decoded::<Vec<_>>(row.value)? {
                let key = [row.key_prefix, row.key_suffix].concat();
                self.versions.push(RowVersion { key, value: value.to_vec(), since, until });
            }
        }
        Ok(Flow::Full)
    }
}
