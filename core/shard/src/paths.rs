//! Ways around a partial partition. A shard's leader keeps its majority when only one node cannot reach it, so that node's calls go through another.

use crate::host::TICKS_PER_SECOND;
use orrery_store::NodeNumber;
use std::collections::BTreeMap;

/// The direct way is tried again after this time.
const DETOUR_TICKS: u64 = 5 * TICKS_PER_SECOND;

#[derive(Default)]
pub(crate) struct Paths {
    /// By callee: the relay, and the last tick at which it is used.
    detours: BTreeMap<NodeNumber, (NodeNumber, u64)>,
    /// By caller: the relay of its last call, if any. Answers go back that way.
    pub returns: BTreeMap<NodeNumber, Option<NodeNumber>>,
}

impl Paths {
    pub fn relay_to(&self, callee: NodeNumber, tick: u64) -> Option<NodeNumber> {
        self.detours.get(&callee).filter(|it| tick <= it.1).map(|it| it.0)
    }

    /// A call by `used` had no answer. Direct and relayed attempts take turns.
    pub fn record_silence(
        &mut self,
        callee: NodeNumber,
        used: Option<NodeNumber>,
        candidate: Option<NodeNumber>,
        tick: u64,
    ) {
        if used == self.relay_to(callee, tick) {
            self.detours.remove(&callee);
            self.detours
                .extend(candidate.filter(|_| used.is_none()).map(|it| (callee, (it, tick + DETOUR_TICKS))));
        }
    }
}
