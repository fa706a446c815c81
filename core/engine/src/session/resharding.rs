//! Shards the tables of a restored database again, once it belongs to a cluster that has enough nodes.

use crate::session::Session;
use crate::state::catalog_cache;
use crate::state::database::DatabaseState;
use crate::state::jobs::{Job, SECOND_MICROS, sleep};
use crate::state::plan_cache::parse_one;
use crate::state::prepared::Prepared;
use crate::state::session::INTERNAL_SESSION_ID;
use crate::statement::shard_layout;
use orrery_base::{Cx, Result, SqlState};
use orrery_store::TxnOptions;
use std::sync::Arc;

/// With fewer nodes, each would have all shards anyway.
const NODE_COUNT_MIN: usize = 3;
/// The errors of a table that users have dropped, renamed or altered since the restore.
const OUTDATED: [SqlState; 5] = [
    SqlState::UNDEFINED_TABLE,
    SqlState::UNDEFINED_COLUMN,
    SqlState::INVALID_TABLE_DEFINITION,
    SqlState::DATATYPE_MISMATCH,
    SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
];

pub(super) struct Reshard;

impl Job for Reshard {
    const NAME: &'static str = "sharding of restored tables";

    async fn due(&mut self, db: &Arc<DatabaseState>, cx: &Cx) {
        let Some(member) = db.store.member().filter(|_| db.has_timer()) else {
            return std::future::pending().await;
        };
        loop {
            sleep(cx, SECOND_MICROS).await;
            let heard_count = || member.status().members.iter().filter(|node| node.is_heard).count();
            if db.store.may_have_former_layout() && db.is_writable() && heard_count() >= NODE_COUNT_MIN {
                return;
            }
        }
    }

    async fn run(&mut self, db: &Arc<DatabaseState>, cx: &Cx) -> Result<()> {
        let txn = db.store.begin(TxnOptions::default())?;
        if let Some(layout) = txn.former_layout(cx).await? {
            let replicas =
                layout.replica_count.map(|count| format!("ALTER SYSTEM SET SHARD REPLICAS TO {count}"));
            let mut statements = Vec::from_iter(replicas);
            statements.extend(shard_layout::statements(&*catalog_cache::newest(db, cx).await?, &layout));
            txn.replace_former_layout(cx, &statements).await?;
        }
        txn.commit(cx).await?;
        let steps = db.store.begin(TxnOptions::default())?.layout_steps(cx).await?;
        for step in steps {
            let session = Session::new(db.clone(), INTERNAL_SESSION_ID);
            let statement = Arc::new(Prepared::new(Arc::new(parse_one(&step.text)?), Vec::new()));
            match cx.run(session.execute(&statement, Vec::new())).await {
                Err(error) if !OUTDATED.contains(&error.code()) => return Err(error),
                outcome => drop(db.best_effort(cx, "sharding of a restored table", outcome)),
            }
            let txn = db.store.begin(TxnOptions::default())?;
            txn.remove_layout_step(&step)?;
            txn.commit(cx).await?;
        }
        Ok(())
    }
}
