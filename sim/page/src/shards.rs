//! The same four calls for `shards.html`.

use orrery_base::sharding::{ShardAction, ShardDecision, ShardStatus};
use orrery_sim::shards::interactive::{Bank, Command, account_at};
use std::cell::RefCell;

const DECISION_COUNT: usize = 10;

thread_local! {
    static BANK: RefCell<Option<Bank>> = const { RefCell::new(None) };
    /// The last one, with a zero byte after it.
    static PICTURE: RefCell<String> = const { RefCell::new(String::new()) };
}

// SAFETY: no other symbol of this name is linked into the module.
#[unsafe(no_mangle)]
pub extern "C" fn shards_begin(seed: u64, node_count: u32) {
    BANK.set(Some(Bank::new(seed, node_count.clamp(3, 7) as usize)));
}

// SAFETY: as above.
#[unsafe(no_mangle)]
pub extern "C" fn shards_advance_to(millis: u32) {
    with(|bank| bank.advance_to(u64::from(millis) * 1000));
}

/// The last decimal digit of `target` is a node's place, and the others are a shard's id.
// SAFETY: as above.
#[unsafe(no_mangle)]
pub extern "C" fn shards_act(letter: u32, target: u32) {
    with(|bank| {
        let (shard, place) = (u64::from(target / 10), target as usize % 10 % bank.node_states().len());
        bank.act(match char::from_u32(letter) {
            Some('k') => Command::Kill(place),
            Some('p') => Command::PullPlug(place),
            Some('s') => Command::Start(place),
            Some('c') => Command::CutOff(place),
            Some('d') => Command::ToggleDrain(place),
            Some('h') => Command::RestoreLinks,
            Some('t') => Command::ToggleHotSpot,
            Some('x') => Command::Split(shard),
            Some('m') => Command::MergeLeft(shard),
            Some('v') => Command::MoveTo(shard, place),
            Some('j') => Command::Check,
            _ => return,
        });
    });
}

// SAFETY: as above.
#[unsafe(no_mangle)]
pub extern "C" fn shards_picture() -> *const u8 {
    PICTURE.set(with(|bank| picture(bank)).unwrap_or("null".into()) + "\0");
    PICTURE.with_borrow(|it| it.as_ptr())
}

fn with<T>(work: impl FnOnce(&mut Bank) -> T) -> Option<T> {
    BANK.with_borrow_mut(|bank| bank.as_mut().map(work))
}

/// Nodes are numbered from 1, and 0 is none. Texts are ASCII, whose escapes are JSON's.
fn picture(bank: &Bank) -> String {
    let view = bank.view();
    let shard = |ShardStatus {
                     id, span, replicas, leader, operations_per_second: load, is_changing, ..
                 }: &_| {
        let (start, end, leader) = (account_at(&span.start), account_at(&span.end), leader.unwrap_or(0));
        format!(
            r#"{{"id":{id},"start":{start},"end":{end},"replicas":{replicas:?},"leader":{leader},"load":{load},"isChanging":{is_changing}}}"#
        )
    };
    let fields = [
        ("micros", bank.now().to_string()),
        ("nodes", format!("{:?}", bank.node_states())),
        ("leader", bank.leader().map_or(0, |it| it + 1).to_string()),
        ("draining", format!("{:?}", Vec::from_iter(view.draining.iter().map(|it| it + 1)))),
        ("shards", format!("[{}]", Vec::from_iter(view.shards.iter().map(shard)).join(","))),
        (
            "decisions",
            format!("{:?}", Vec::from_iter(view.decisions.iter().rev().take(DECISION_COUNT).map(words))),
        ),
        ("hasHotSpot", view.has_hot_spot.to_string()),
        ("committed", view.committed_count.to_string()),
        ("unknown", view.unknown_count.to_string()),
        ("verdict", format!("{:?}", view.finding.map_or(view.answer, |it| format!("WRONG: {it}")))),
    ];
    format!("{{{}}}", fields.map(|(name, value)| format!("{name:?}:{value}")).join(","))
}

fn words(ShardDecision { action, reason, .. }: &ShardDecision) -> String {
    let action = match action {
        ShardAction::Split { at } => format!("Split at account {}", account_at(at)),
        ShardAction::Merge { at } => format!("Merge at account {}", account_at(at)),
        ShardAction::Unpin { at } => format!("Allow a merge at account {}", account_at(at)),
        ShardAction::Move { shard, from: Some(from), to } => {
            format!("Move shard {shard} from node {from} to node {to}")
        }
        ShardAction::Move { shard, from: None, to } => format!("Copy shard {shard} to node {to}"),
        ShardAction::Lead { shard, node } => format!("Let node {node} lead shard {shard}"),
        ShardAction::Drain { node, is_on } => {
            format!("{} node {node}", if *is_on { "Drain" } else { "Stop draining" })
        }
        ShardAction::Revert { decision } => format!("Revert decision {decision}"),
        ShardAction::SetReplicaCount { .. } => "Change the number of replicas".to_owned(),
        ShardAction::Remove { shard, node } => format!("Remove shard {shard} from node {node}"),
        ShardAction::Recover { shard, .. } => format!("Recover shard {shard}"),
        ShardAction::Abandon { shard } => format!("Abandon shard {shard}"),
    };
    format!("{action}: {reason}")
}
