//! A shard's part in continuous backup: all its rows at one time, or the changes that its undo log lists.

use super::Leader;
use super::rows::{self, UNDO, Undo, Version};
use crate::key::{BATCH_BYTES, Key, value_bytes};
use crate::message::{Export, ExportCursor, ExportPage, ReadTime, ShardResult, Stop, decoded};
use orrery_base::codec::{Bytes, Stored};
use orrery_base::kv::KeyRange;
use orrery_base::{Cx, Result, Timestamp, TreeId, injected_bug};
use orrery_store::sharded::ShardRow;
use orrery_store::{Txn, read_rows};
use std::collections::BTreeMap;
use std::ops::Bound;

impl Leader {
    pub(super) async fn export(&self, cx: &Cx, request: Export) -> ShardResult<ExportPage> {
        let Export { ref span, after, through, .. } = request;
        self.confirm(cx, ReadTime::at(through)).await?;
        let snapshot = self.until(|state| {
            if !state.descriptor.span.covers(span) {
                return Err(Stop::Moved);
            }
            state.check_horizon(after.unwrap_or(through))?;
            let has_intents = state.locks.prepared_writes().any(|(_, write)| write.time <= through)
                || state.staged.has_unapplied(through);
            let must_wait = has_intents && !injected_bug!(cx.hooks(), ShardExportSkipsIntents)
                || state.imports.values().any(|logged_at| *logged_at <= through);
            (!must_wait).then(|| self.begin()).transpose()
        });
        let txn = snapshot.await?;
        Ok(match after {
            Some(after) => changes(cx, &txn, after, &request).await?,
            None => all_rows(cx, &txn, &request).await?,
        })
    }
}

async fn all_rows(cx: &Cx, txn: &Txn, Export { span, through, resume, .. }: &Export) -> Result<ExportPage> {
    let first_tree = resume.as_ref().map_or(0, |cursor| cursor.tree);
    for tree in rows::user_trees(txn).filter(|tree| *tree >= first_tree) {
        let cursor = resume.as_ref().filter(|cursor| cursor.tree == tree);
        let start = cursor.map_or(Bound::Unbounded, |cursor| Bound::Excluded(cursor.key.to_vec()));
        let mut page = ExportPage { rows: Vec::new(), resume: None };
        for (key, value) in
            read_rows(cx, txn, TreeId(tree), &mut KeyRange { start, end: Bound::Unbounded }).await?
        {
            let key = Bytes::from(key);
            let newest = Some(decoded::<Version>(&value)?).filter(|newest| newest.route.is_in(&key, span));
            if let Some(Version { time, value: value @ Some(_), .. }) =
                Version::at(cx, txn, newest, *through).await?
            {
                page.rows.push(ShardRow { tree, key: key.clone(), time, value });
            }
            page.resume = Some(ExportCursor { tree, key });
        }
        if page.resume.is_some() {
            return Ok(page);
        }
    }
    Ok(ExportPage { rows: Vec::new(), resume: None })
}

async fn changes(cx: &Cx, txn: &Txn, after: Timestamp, request: &Export) -> Result<ExportPage> {
    let Export { span, through, resume, .. } = request;
    let start =
        Bound::Excluded(resume.as_ref().map_or(after.next().to_bytes(), |cursor| cursor.key.to_vec()));
    let mut range = KeyRange { start, end: Bound::Excluded(through.next().to_bytes()) };
    let mut page = ExportPage { rows: Vec::new(), resume: None };
    let mut writes = Vec::new();
    let mut versions = BTreeMap::<Key, Option<Version>>::new();
    let mut bytes = 0;
    for (undo_key, undo) in read_rows(cx, txn, UNDO, &mut range).await? {
        let key = decoded::<Undo>(&undo)?.key;
        if bytes >= BATCH_BYTES {
            break;
        } else if key.is_in(span) {
            let newest: Option<Version> = rows::read(cx, txn, TreeId(key.tree), &key.bytes).await?;
            bytes += newest.as_ref().map_or(0, |newest| value_bytes(&newest.value));
            versions.insert(key.clone(), newest);
            writes.push((key, Timestamp::take(&mut &undo_key[..]).unwrap_or_default()));
        }
        let TreeId(tree) = UNDO;
        page.resume = Some(ExportCursor { tree, key: undo_key.into() });
    }
    // Going backwards follows the versions of a row that changes often only once.
    for (key, time) in writes.into_iter().rev() {
        let version = Version::at(cx, txn, versions.remove(&key).flatten(), time).await?;
        if let Some(Version { time, value, .. }) = &version {
            page.rows.push(ShardRow {
                tree: key.tree,
                key: key.bytes.clone(),
                time: *time,
                value: value.clone(),
            });
        }
        versions.insert(key, version);
    }
    page.rows.reverse();
    Ok(page)
}
