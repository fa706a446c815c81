//! The past versions of a sharded tree's rows, for `FOR SYSTEM_TIME` and `ERASE`.

use crate::message::{PastVersion, decoded};
use orrery_base::kv::{Flow, RowRef, RowSink, RowVersion, Scan, Versions};
use orrery_base::{BoxFuture, Cx, Result};

/// Over a scan for [`crate::message::ScanOutput::Versions`].
pub(super) struct ShardVersions(pub Box<dyn Scan>);

struct Unpacked(Vec<RowVersion>);

impl Versions for ShardVersions {
    fn next_batch<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Vec<RowVersion>>> {
        Box::pin(async move {
            let mut batch = Unpacked(Vec::new());
            while batch.0.is_empty() && self.0.next_batch(cx, &mut batch).await? {}
            Ok(batch.0)
        })
    }
}

impl RowSink for Unpacked {
    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        for row in rows {
            for PastVersion { since, until, value } in decoded::<Vec<_>>(row.value)? {
                self.0.push(RowVersion {
                    key: [row.key_prefix, row.key_suffix].concat(),
                    value: value.0.to_vec(),
                    since,
                    until,
                });
            }
        }
        Ok(Flow::Full)
    }
}
