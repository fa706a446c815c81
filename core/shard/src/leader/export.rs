//! A shard's part in continuous backup: all its rows at one time, or the changes that its undo log lists.

use super::Leader;
use super::rows::{self, UNDO, Undo, Version};
use crate::key::{BATCH_BYTES, Key};
use crate::message::{ExportRequest, ReadTime, Reply, Served, Stop, decoded};
use orrery_base::codec::{Bytes, Stored};
use orrery_base::kv::{KeyRange, ReadMode};
use orrery_base::{Cx, Result, Timestamp, TreeId, injected_bug};
use orrery_store::sharded::ShardRow;
use orrery_store::{Txn, read_rows};
use std::collections::BTreeMap;
use std::ops::Bound;

impl Leader {
    pub(super) async fn export(&self, cx: &Cx, request: ExportRequest) -> Served {
        let ExportRequest { ref span, after, through, .. } = request;
        self.confirm(cx, ReadTime { snapshot: through, is_current: false }).await?;
        let snapshot = self.until(|state| {
            if !state.descriptor.span.covers(span) {
                return Err(Stop::Moved);
            }
            state.check_horizon(after.unwrap_or(through))?;
            let has_intents =
                state.locks.has_any_write(through) && !injected_bug!(cx.hooks(), ShardExportSkipsIntents);
            (!has_intents && state.imports.values().all(|it| *it > through)).then(|| self.begin()).transpose()
        });
        let txn = snapshot.await?;
        Ok(match after {
            Some(after) => changes(cx, &txn, after, &request).await?,
            None => all_rows(cx, &txn, &request).await?,
        })
    }
}

async fn all_rows(
    cx: &Cx,
    txn: &Txn,
    ExportRequest { span, through, resume, .. }: &ExportRequest,
) -> Result<Reply> {
    let first = resume.as_ref().map_or(TreeId::FIRST_USER.0, |it| it.0);
    for TreeId(tree) in txn.trees().into_iter().filter(|it| it.0 >= first) {
        let start = resume
            .as_ref()
            .filter(|it| it.0 == tree)
            .map_or(Bound::Unbounded, |it| Bound::Excluded(it.1.0.to_vec()));
        let (mut rows, mut resume) = (Vec::new(), None);
        for (key, value) in
            read_rows(cx, txn, TreeId(tree), &mut KeyRange { start, end: Bound::Unbounded }).await?
        {
            let newest =
                Some(decoded::<Version>(&value)?).filter(|it| span.contains(&it.route.position(&key)));
            let (key, version) = (
                Bytes(key.into()),
                Version::at(cx, txn, newest, *through).await?.filter(|it| it.value.is_some()),
            );
            rows.extend(version.map(|it| ShardRow {
                tree,
                key: key.clone(),
                time: it.time,
                value: it.value,
            }));
            resume = Some((tree, key));
        }
        if resume.is_some() {
            return Ok(Reply::Exported { rows, resume });
        }
    }
    Ok(Reply::Exported { rows: Vec::new(), resume: None })
}

async fn changes(
    cx: &Cx,
    txn: &Txn,
    after: Timestamp,
    ExportRequest { span, through, resume, .. }: &ExportRequest,
) -> Result<Reply> {
    let start = Bound::Excluded(resume.as_ref().map_or(after.next().to_bytes(), |it| it.1.0.to_vec()));
    let mut range = KeyRange { start, end: Bound::Excluded(through.next().to_bytes()) };
    let (mut writes, mut versions, mut bytes, mut resume) =
        (Vec::new(), BTreeMap::<Key, Option<Version>>::new(), 0, None);
    for (undo_key, undo) in read_rows(cx, txn, UNDO, &mut range).await? {
        let key = decoded::<Undo>(&undo)?.key;
        if bytes >= BATCH_BYTES {
            break;
        } else if span.contains(&key.position()) {
            let newest: Option<Version> =
                rows::read(cx, txn, TreeId(key.tree), &key.bytes.0, ReadMode::Snapshot).await?;
            bytes += newest.iter().flat_map(|it| &it.value).map(|it| it.0.len()).sum::<usize>();
            versions.insert(key.clone(), newest);
            writes.push((key, Timestamp::take(&mut &undo_key[..]).unwrap_or_default()));
        }
        resume = Some((UNDO.0, Bytes(undo_key.into())));
    }
    // Backwards, so that the versions of a row that changes often are followed once.
    let mut rows = Vec::new();
    for (key, time) in writes.into_iter().rev() {
        let version = Version::at(cx, txn, versions.remove(&key).flatten(), time).await?;
        rows.extend(version.as_ref().map(|it| ShardRow {
            tree: key.tree,
            key: key.bytes.clone(),
            time: it.time,
            value: it.value.clone(),
        }));
        versions.insert(key, version);
    }
    rows.reverse();
    Ok(Reply::Exported { rows, resume })
}
