//! What must hold of the clients' record and the last state:
//!
//! 1. What was acknowledged is there, and nothing of what was refused.
//! 2. No write of a register was lost: their counts are 1, 2, 3, … each once.
//! 3. A reader saw of each register a write that is there, and of the acknowledged commits just those up to its snapshot's time.
//! 4. The history has no cycle: by the order of each register's writes, by what readers saw and did not see, and by real time, which
//!    holds for writers and for readers that had to be up to date.

use super::clients::{Answer, Call, RECEIPTS, REGISTER_COUNT, Receipt};
use orrery_base::codec::Stored;
use orrery_base::hash::hash64;
use orrery_base::kv::{self, Isolation, KeyRange, ReadMode, Transaction};
use orrery_base::{Cx, Error};
use orrery_store::{Store, TxnOptions};
use orrery_types::catalog::trees::TUNING;
use std::collections::BTreeMap;
use std::sync::Arc;

/// What a node holds.
#[derive(PartialEq)]
pub(super) struct Contents {
    /// Of all rows but those that are each node's own.
    pub hash: u64,
    pub receipts: BTreeMap<usize, Receipt>,
}

/// Walks the pages too. Errors: XX001, the disk's.
pub(super) async fn contents(cx: &Cx, store: &Arc<Store>) -> orrery_base::Result<Contents> {
    // A write that failed may have left half a superblock, until the next one.
    store.checkpoint(cx).await?;
    let mut findings = Vec::new();
    store.check(cx, &mut |finding| findings.push(finding)).await?;
    if let Some(finding) = findings.first() {
        return Err(Error::corrupt(format!("{finding:?}")));
    }
    let txn = store.begin(TxnOptions { isolation: Isolation::RepeatableRead, read_only: true })?;
    txn.begin_statement()?;
    let mut contents = Contents { hash: 0, receipts: BTreeMap::new() };
    for tree in txn.trees().into_iter().filter(|it| !orrery_store::pages::is_history(*it) && *it != TUNING) {
        for (key, value) in kv::rows_of(cx, &*txn, tree, KeyRange::all(), ReadMode::Snapshot).await? {
            contents.hash = [&tree.0.to_le_bytes()[..], &key, &value].into_iter().fold(contents.hash, hash64);
            if tree == RECEIPTS {
                let receipt = key.try_into().ok().map(u64::from_be_bytes).zip(Receipt::from_bytes(&value));
                contents.receipts.extend(receipt.map(|(number, it)| (number as usize, it)));
            }
        }
    }
    Ok(contents)
}

/// Errors: what is wrong.
pub(super) fn check(calls: &[Call], receipts: &BTreeMap<usize, Receipt>) -> Result<(), String> {
    for (number, call) in calls.iter().enumerate() {
        match (&call.answer, receipts.contains_key(&number)) {
            (Answer::Committed(_), false) => {
                return Err(format!("the acknowledged commit of client {number} is lost"));
            }
            (Answer::Refused, true) => {
                return Err(format!("client {number} was refused, and its commit is there"));
            }
            _ => {}
        }
    }
    let mut edges = real_time(calls, receipts);
    for key in 0..REGISTER_COUNT {
        let writers = writers_of(key, receipts)?;
        edges.extend(writers.windows(2).map(|it| (it[0], it[1])));
        for (reader, call) in calls.iter().enumerate() {
            let Answer::Read(registers, at, _) = &call.answer else { continue };
            let (count, writer) = registers[usize::from(key)];
            let (seen, next) = (
                (count as usize).checked_sub(1).map(|it| writers.get(it).copied()),
                writers.get(count as usize),
            );
            let time = |writer: &usize| {
                if let Answer::Committed(at) = calls[*writer].answer { Some(at) } else { None }
            };
            if seen.is_some_and(|it| it != Some(writer as usize)) {
                return Err(format!("client {reader} read a write of client {writer} that is not there"));
            }
            if seen.flatten().and_then(|it| time(&it)).is_some_and(|it| it > *at)
                || next.and_then(time).is_some_and(|it| it <= *at)
            {
                return Err(format!("client {reader} read register {key} as it was not at {at}"));
            }
            edges.extend(
                seen.flatten().map(|it| (it, reader)).into_iter().chain(next.map(|it| (reader, *it))),
            );
        }
    }
    match on_a_cycle(2 * calls.len(), &edges) {
        Some(number) => Err(format!("the history has a cycle, before client {}", number % calls.len())),
        None => Ok(()),
    }
}

/// In the order of their counts.
fn writers_of(key: u8, receipts: &BTreeMap<usize, Receipt>) -> Result<Vec<usize>, String> {
    let of_key =
        |(number, receipt): (&usize, &Receipt)| Some((receipt.iter().find(|it| it.0 == key)?.1, *number));
    let mut writes: Vec<(u64, usize)> = receipts.iter().filter_map(of_key).collect();
    writes.sort_unstable();
    match (1..).zip(&writes).find(|(count, it)| it.0 != *count) {
        Some((count, (found, number))) => {
            Err(format!("write {count} of register {key} is that of client {number}, which made it {found}"))
        }
        None => Ok(writes.into_iter().map(|it| it.1).collect()),
    }
}

/// Who has ended comes before who begins later. Node `calls.len() + n` is the point in time at which call n ended; the times form a chain.
fn real_time(calls: &[Call], receipts: &BTreeMap<usize, Receipt>) -> Vec<(usize, usize)> {
    let has_answer = |it: &usize| matches!(calls[*it].answer, Answer::Committed(_) | Answer::Read(..));
    let mut ended: Vec<usize> = (0..calls.len()).filter(has_answer).collect();
    ended.sort_by_key(|it| calls[*it].ended);
    let end_node = |number: usize| calls.len() + number;
    let mut edges: Vec<_> = ended.iter().map(|it| (*it, end_node(*it))).collect();
    edges.extend(ended.windows(2).map(|it| (end_node(it[0]), end_node(it[1]))));
    for (number, call) in calls.iter().enumerate() {
        let before = ended.partition_point(|it| calls[*it].ended < call.begun);
        if before > 0 && (receipts.contains_key(&number) || matches!(call.answer, Answer::Read(.., true))) {
            edges.push((end_node(ended[before - 1]), number));
        }
    }
    edges
}

/// A node that is on a cycle or after one (Kahn's algorithm).
fn on_a_cycle(count: usize, edges: &[(usize, usize)]) -> Option<usize> {
    let (mut waiting, mut successors) = (vec![0; count], vec![Vec::new(); count]);
    for &(from, to) in edges {
        waiting[to] += 1;
        successors[from].push(to);
    }
    let mut free: Vec<usize> = (0..count).filter(|it| waiting[*it] == 0).collect();
    while let Some(node) = free.pop() {
        for &next in &successors[node] {
            waiting[next] -= 1;
            free.extend((waiting[next] == 0).then_some(next));
        }
    }
    waiting.iter().position(|it| *it > 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use orrery_base::Timestamp;

    #[test]
    fn what_is_wrong_is_found() {
        let check_read = |seen: (u64, u64), at, is_newest, receipts: &[(usize, u64)]| {
            let read = Answer::Read(vec![seen, (0, 0), (0, 0), (0, 0)], Timestamp(at), is_newest);
            let calls = [
                Call { begun: 1, ended: 2, answer: Answer::Committed(Timestamp(5)) },
                Call { begun: 3, ended: 4, answer: read },
            ];
            check(&calls, &receipts.iter().map(|it| (it.0, vec![(0, it.1)])).collect())
                .err()
                .unwrap_or_default()
        };
        assert_eq!(check_read((1, 0), 5, true, &[(0, 1)]), "");
        assert_eq!(check_read((0, 0), 4, false, &[(0, 1)]), "");
        assert!(check_read((0, 0), 4, true, &[(0, 1)]).contains("cycle"));
        assert!(check_read((0, 0), 5, false, &[(0, 1)]).contains("as it was not"));
        assert!(check_read((2, 7), 9, false, &[(0, 1)]).contains("not there"));
        assert!(check_read((0, 0), 4, false, &[]).contains("lost"));
        assert!(check_read((0, 0), 4, false, &[(0, 2)]).contains("write 1 of register 0"));
    }
}
