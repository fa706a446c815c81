//! Our messages and states in the words of the traces.

use crate::script::ACTIONS;
use orrery_raft::{
    Body, Entry, EntryId, Flow, HardState, Membership, Message, NodeId, Payload, Peers, Snapshot,
};
use std::collections::BTreeSet;

/// What an entry of the traces carries.
#[derive(Clone, Debug, Default)]
pub struct Text {
    pub text: String,
    /// A change that was proposed in the library's older form.
    pub is_v1: bool,
}

impl Payload for Text {
    fn byte_count(&self) -> u64 {
        self.text.len() as u64
    }
}

pub fn entry(entry: &Entry<Text>) -> String {
    let EntryId { term, index } = entry.id;
    let Some(change) = &entry.change else {
        return format!("{term}/{index} EntryNormal {:?}", entry.payload.text);
    };
    let letter = |action| ACTIONS.iter().find(|it| it.1 == action).unwrap().0;
    let actions: String =
        change.actions.iter().map(|(action, id)| format!(" {}{id}", letter(*action))).collect();
    format!("{term}/{index} EntryConfChange{}{actions}", if entry.payload.is_v1 { "" } else { "V2" })
}

/// As a field of a message.
pub fn entries(entries: &[Entry<Text>]) -> String {
    match entries {
        [] => String::new(),
        [one] => format!(" Entries:[{}]", entry(one)),
        _ => format!(" Entries:[\n{}\n]", entries.iter().map(entry).collect::<Vec<_>>().join("\n")),
    }
}

/// A field that is left out where it is 0.
pub fn field(name: &str, value: u64) -> String {
    if value == 0 { String::new() } else { format!(" {name}:{value}") }
}

/// The type of a message, where it stands in the log, and its other fields.
pub fn parts(body: &Body<Text>) -> (&'static str, EntryId, String) {
    let at = |index| EntryId { term: 0, index };
    let rejected = |hint: u64| format!(" Rejected (Hint: {hint})");
    let verdict = |is_granted: &bool| if *is_granted { String::new() } else { rejected(0) };
    match body {
        Body::PreVote { last, .. } => ("MsgPreVote", *last, String::new()),
        Body::PreVoteReply { is_granted, .. } => ("MsgPreVoteResp", at(0), verdict(is_granted)),
        Body::Vote { last, .. } => ("MsgVote", *last, String::new()),
        Body::VoteReply { is_granted } => ("MsgVoteResp", at(0), verdict(is_granted)),
        Body::Append { previous, entries: all, commit } => {
            ("MsgApp", *previous, field("Commit", *commit) + &entries(all))
        }
        Body::Appended { index } => ("MsgAppResp", at(*index), String::new()),
        Body::Rejected { index, hint } => {
            ("MsgAppResp", EntryId { index: *index, ..*hint }, rejected(hint.index))
        }
        Body::Heartbeat { commit, .. } => ("MsgHeartbeat", at(0), field("Commit", *commit)),
        Body::HeartbeatReply { .. } => ("MsgHeartbeatResp", at(0), String::new()),
        Body::Snapshot { snapshot: it } => ("MsgSnap", at(0), format!("\nSnapshot: {}", snapshot(it))),
        Body::TimeoutNow => ("MsgTimeoutNow", at(0), String::new()),
        Body::Transfer { .. } => ("MsgTransferLeader", at(0), String::new()),
        Body::Propose { change, payload } => (
            "MsgProp",
            at(0),
            entries(&[Entry { id: at(0), change: change.clone(), payload: payload.clone() }]),
        ),
        Body::ReadIndex { .. } => ("MsgReadIndex", at(0), String::new()),
        Body::ReadIndexReply { index, .. } => ("MsgReadIndexResp", at(*index), String::new()),
    }
}

pub fn message(message: &Message<Text>) -> String {
    let (Message { from, to, term, .. }, (kind, at, rest)) = (message, parts(&message.body));
    // The library names the successor as the sender.
    let from = if let Body::Transfer { to } = &message.body { to } else { from };
    format!("{from}->{to} {kind} Term:{term} Log:{}/{}{rest}", at.term, at.index)
}

pub fn hard_state(state: HardState) -> String {
    format!("HardState Term:{}{} Commit:{}", state.term, field("Vote", state.vote.unwrap_or(0)), state.commit)
}

pub fn snapshot(Snapshot { last, membership: it }: &Snapshot) -> String {
    let [voters, outgoing, learners, next] =
        [&it.voters, &it.outgoing, &it.learners, &it.next_learners].map(ids);
    format!(
        "Index:{} Term:{} ConfState:Voters:[{voters}] VotersOutgoing:[{outgoing}] Learners:[{learners}] LearnersNext:[{next}] AutoLeave:{}",
        last.index, last.term, it.auto_leave
    )
}

pub fn membership(it: &Membership) -> String {
    let part = |name, set: &BTreeSet<NodeId>| {
        if set.is_empty() { String::new() } else { format!("{name}({})", ids(set)) }
    };
    let parts = [
        ("voters=", &it.voters),
        ("&&", &it.outgoing),
        (" learners=", &it.learners),
        (" learners_next=", &it.next_learners),
    ];
    parts.map(|(name, set)| part(name, set)).concat() + if it.auto_leave { " autoleave" } else { "" }
}

pub fn progress(peers: &Peers, window_count_max: usize) -> Vec<String> {
    let line = |(id, it): (&NodeId, &orrery_raft::Progress)| {
        let (state, pending) = match it.flow {
            Flow::Probe => ("Probe", 0),
            Flow::Replicate => ("Replicate", 0),
            Flow::Snapshot(index) => ("Snapshot", index),
        };
        let marks = [
            (peers.membership().learners.contains(id), " learner".to_owned()),
            (it.is_paused(), " paused".to_owned()),
            (pending > 0, format!(" pendingSnap={pending}")),
            (!it.is_active, " inactive".to_owned()),
            (it.in_flight_count() > 0, format!(" inflight={}", it.in_flight_count())),
            (it.in_flight_count() >= window_count_max, "[full]".to_owned()),
        ];
        let marks: String = marks.into_iter().filter(|it| it.0).map(|it| it.1).collect();
        format!("{id}: State{state} match={} next={}{marks}", it.matched, it.next)
    };
    peers.progress().iter().map(line).collect()
}

fn ids(set: &BTreeSet<NodeId>) -> String {
    set.iter().map(u64::to_string).collect::<Vec<_>>().join(" ")
}
