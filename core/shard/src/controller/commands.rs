//! The changes of the map that users ask for.

use super::actions::Edit;
use super::{Author, Controller, Record};
use crate::map::ShardMap;
use crate::message::{NewTreeNumber, ShardResult, Stop};
use orrery_base::sharding::ShardAction;
use orrery_base::{Cx, SqlState, TreeId};

impl Controller {
    /// The first tree makes the map, and waits for the first shard.
    pub(super) async fn new_tree(&self, cx: &Cx) -> ShardResult<NewTreeNumber> {
        let TreeId(first_number) = TreeId::FIRST_USER;
        let number = first_number + self.update(cx, |map| map.tree_count += 1).await?.tree_count - 1;
        self.until(|map, _| map.shards.first().map(drop)).await?;
        Ok(NewTreeNumber { number })
    }

    pub(super) async fn change(&self, cx: &Cx, mut action: ShardAction) -> ShardResult<()> {
        if !self.metadata.is_sharded() && !matches!(action, ShardAction::SetReplicaCount { .. }) {
            return Err(Stop::fail(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "the database has no shards"));
        }
        let mut reason = "a user asked for it".to_owned();
        if let ShardAction::Revert { decision: id } = action
            && let Some(reverted) = self.history(cx).await?.into_iter().find(|decision| decision.id == id)
            && let Some(inverse) = reverted.inverse
        {
            action = inverse;
            reason = format!("a user reverted decision {id}");
        }
        self.router.check_members_know(&action).map_err(Stop::Fail)?;
        if self.metadata.is_sharded() {
            self.until_informed().await?;
        }
        if let ShardAction::Recover { shard, .. } | ShardAction::Abandon { shard } = action {
            return self.replace_lost_shard(cx, shard, &action, &reason).await;
        }
        // A transfer of another action, or one that was given up, leaves this one to do.
        while self.act(cx, &action, &reason, Author::User).await? {
            self.until(|map, _| map.transfer.is_none().then_some(())).await?;
        }
        Ok(())
    }

    /// Returns whether the action is a split or a merge, and a transfer is under way.
    pub(super) async fn act(
        &self,
        cx: &Cx,
        action: &ShardAction,
        reason: &str,
        author: Author,
    ) -> ShardResult<bool> {
        let must_wait = |map: &ShardMap| {
            matches!(action, ShardAction::Split { .. } | ShardAction::Merge { .. }) && map.transfer.is_some()
        };
        let apply = |edit: &mut Edit<'_>| {
            if must_wait(&edit.map) {
                return Ok(None);
            }
            // The inverse is stored too, so an earlier release must be able to read it.
            let inverse =
                edit.apply(action)?.filter(|inverse| self.router.check_members_know(inverse).is_ok());
            Ok(Some(Record { action: action.clone(), reason: reason.to_owned(), inverse }))
        };
        self.edit(cx, author, apply).await.map(|map| must_wait(&map))
    }
}
