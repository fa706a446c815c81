//! The commands about majorities and configurations.

use crate::script::Command;
use crate::show;
use orrery_raft::{Change, ChangeError, Index, Membership, NodeId, Peers, Transition};

pub fn quorum(command: &Command) -> String {
    let (new, old) = (command.numbers("cfg"), command.numbers("cfgj"));
    let members = Membership { outgoing: old.iter().copied().collect(), ..Membership::of(new.clone()) };
    // Values are given to the nodes in the order in which those are first named.
    let order: Vec<NodeId> = new.iter().chain(old.iter().filter(|it| !new.contains(it))).copied().collect();
    let value = |key, id| command.values(key)[order.iter().position(|it| *it == id).unwrap()].as_str();
    match command.name.as_str() {
        "vote" => format!(
            "Vote{:?}",
            members.tally(|id| Some(value("votes", id)).filter(|it| *it != "_").map(|it| it == "y"))
        ),
        _ => match members.reached(|id| value("idx", id).parse().unwrap_or(0)) {
            u64::MAX => "∞".to_owned(),
            index => index.to_string(),
        },
    }
}

pub fn change(peers: &mut Peers, last: Index, command: &Command) -> Vec<String> {
    let transition = match command.name.as_str() {
        "simple" => Transition::Direct,
        "leave-joint" => Transition::Leave,
        _ if command.is_on("autoleave") => Transition::Joint,
        _ => Transition::EnterJoint,
    };
    match peers.membership().changed(&Change { transition, actions: command.actions() }) {
        Ok(members) => peers.configure(members, last),
        Err(error) => return vec![words(error).to_owned()],
    }
    [vec![show::membership(peers.membership())], show::progress(peers, usize::MAX)].concat()
}

fn words(error: ChangeError) -> &'static str {
    match error {
        ChangeError::AlreadyJoint => "config is already joint",
        ChangeError::DirectWhileJoint => "can't apply simple config change in joint config",
        ChangeError::NotJoint => "can't leave a non-joint config",
        ChangeError::JointWithoutVoters => "can't make a zero-voter config joint",
        ChangeError::NoVoterLeft => "removed all voters",
        ChangeError::TooManyAtOnce => "more than one voter changed without entering joint config",
    }
}
