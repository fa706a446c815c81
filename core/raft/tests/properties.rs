//! Properties of quorums and membership changes, on generated configurations. The seed is fixed, and failures shrink.

use orrery_raft::{Action, Change, Membership, NodeId, Tally, Transition};
use proptest::collection::{btree_set, vec};
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::{Config, RngSeed};
use std::collections::BTreeSet;

/// Ids are below this, so a set of nodes is a bit mask and all sets can be enumerated.
const NODE_COUNT: u64 = 6;
const ALL_NODES: u64 = (1 << NODE_COUNT) - 1;

fn config() -> Config {
    Config { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Config::default() }
}

fn change() -> impl Strategy<Value = Change> {
    let transitions = [Transition::Direct, Transition::Joint, Transition::EnterJoint, Transition::Leave];
    let actions = [Action::AddVoter, Action::AddLearner, Action::Remove, Action::Update];
    (select(transitions.to_vec()), vec((select(actions.to_vec()), 0..NODE_COUNT), 0..4))
        .prop_map(|(transition, actions)| Change { transition, actions })
}

/// The configurations that a group goes through under random changes. Refused changes are left out.
fn history() -> impl Strategy<Value = Vec<Membership>> {
    (btree_set(0..NODE_COUNT, 1..=5), vec(change(), 0..12)).prop_map(|(voters, changes)| {
        let mut history = vec![Membership::of(voters)];
        for change in changes {
            history.extend(history[history.len() - 1].changed(&change).ok());
        }
        history
    })
}

fn membership() -> impl Strategy<Value = Membership> {
    history().prop_map(|mut history| history.swap_remove(history.len() - 1))
}

fn is_quorum(members: &Membership, nodes: u64) -> bool {
    members.tally(|id| Some(nodes >> id & 1 == 1)) == Tally::Won
}

/// The textbook rule: sort the voters' values and take the median.
fn median(voters: &BTreeSet<NodeId>, values: &[u64]) -> Option<u64> {
    let mut sorted: Vec<u64> = voters.iter().map(|id| values[*id as usize]).collect();
    sorted.sort_unstable_by(|a, b| b.cmp(a));
    sorted.get(voters.len() / 2).copied()
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn the_commit_index_is_the_lower_median_of_both_halves(
        members in membership(),
        matched in vec(0..8u64, NODE_COUNT as usize),
    ) {
        let medians = [median(&members.voters, &matched), median(&members.outgoing, &matched)];
        prop_assert_eq!(Some(members.reached(|id| matched[id as usize])), medians.into_iter().flatten().min());
    }

    #[test]
    fn an_index_is_committed_exactly_when_its_holders_could_win_a_vote(
        members in membership(),
        matched in vec(0..8u64, NODE_COUNT as usize),
        index in 0..9u64,
    ) {
        let is_won = members.tally(|id| Some(matched[id as usize] >= index)) == Tally::Won;
        prop_assert_eq!(index <= members.reached(|id| matched[id as usize]), is_won);
    }

    #[test]
    fn a_vote_is_pending_exactly_while_missing_replies_can_decide_it(
        members in membership(),
        votes in vec(any::<Option<bool>>(), NODE_COUNT as usize),
    ) {
        let completed = |missing| members.tally(|id| votes[id as usize].or(Some(missing)));
        let expected = if completed(true) == completed(false) { completed(true) } else { Tally::Pending };
        prop_assert_eq!(members.tally(|id| votes[id as usize]), expected);
    }

    /// The safety argument of membership changes (§4.1, §4.3): no two disjoint sets of nodes can both decide.
    #[test]
    fn quorums_of_consecutive_configurations_overlap(history in history()) {
        for (before, after) in history.iter().zip(&history[1..]) {
            for nodes in 0..=ALL_NODES {
                prop_assert!(!(is_quorum(before, nodes) && is_quorum(after, ALL_NODES & !nodes)), "{:b}", nodes);
            }
        }
    }

    #[test]
    fn changes_keep_a_configuration_well_formed_and_with_a_voter(history in history()) {
        for members in history {
            prop_assert!(members.is_well_formed() && !members.voters.is_empty(), "{:?}", members);
        }
    }

    #[test]
    fn a_joint_change_ends_where_its_actions_lead_one_by_one(
        voters in btree_set(0..NODE_COUNT, 1..=5),
        change in change(),
    ) {
        let mut expected = Membership::of(voters.clone());
        for &(action, id) in change.actions.iter().filter(|it| it.0 != Action::Update) {
            expected.voters.remove(&id);
            expected.learners.remove(&id);
            expected.voters.extend((action == Action::AddVoter).then_some(id));
            expected.learners.extend((action == Action::AddLearner).then_some(id));
        }
        let joint = Membership::of(voters).changed(&Change { transition: Transition::Joint, ..change });
        let left = joint.and_then(|it| it.changed(&Change::LEAVE)).ok();
        prop_assert_eq!(left, Some(expected).filter(|it| !it.voters.is_empty()));
    }
}
