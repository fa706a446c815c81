//! The rows of `orrery.cluster`.

use crate::state::database::DatabaseState;
use crate::statement::system_views::{ViewRows, int, opt, text};
use orrery_store::{MemberProgress, MemberStatus};
use orrery_types::datum::Datum;

/// The rows of `orrery.cluster`: one per member, and none without a cluster. Only the leader knows the
/// progress of the others.
pub(crate) fn rows(db: &DatabaseState) -> ViewRows {
    let Some(status) = db.store.member().map(|it| it.status()) else { return Vec::new() };
    let row = |member: &MemberStatus| {
        let is_this = member.number == status.number;
        let role = match member.is_voter {
            true if status.leader == Some(member.number) => "leader",
            true => "follower",
            false => "learner",
        };
        let has =
            member.progress.map(|progress| progress.match_index).or(is_this.then_some(status.durable_index));
        vec![
            Datum::Int4(member.number.into()),
            text(&member.address),
            text(role),
            Datum::Bool(is_this),
            int(status.term),
            has.map_or(Datum::Null, int),
            has.map_or(Datum::Null, |it| int(status.commit_index.saturating_sub(it))),
            opt(member.progress.map(MemberProgress::flow_name)),
            Datum::Bool(member.is_heard),
            opt(member.placement.zone.as_deref()),
            member.published.map_or(Datum::Null, |it| super::timestamp(it.micros())),
            opt(db.server.hooks.get().and_then(|it| it.client_address(member.number))),
        ]
    };
    status.members.iter().map(row).collect()
}
