//! Ways around a partial partition. A shard's leader keeps its majority when only one node cannot reach it, so
//! that node's calls go through another.

use crate::host::TICKS_PER_SECOND;
use orrery_store::NodeNumber;
use std::collections::BTreeMap;

/// The direct way is tried again after this time.
const DETOUR_TICKS: u64 = 5 * TICKS_PER_SECOND;

#[derive(Default)]
pub(crate) struct Paths {
    /// By callee.
    detours: BTreeMap<NodeNumber, Detour>,
    /// By caller: the relay of its last call, if it had one. Answers go back that way.
    pub returns: BTreeMap<NodeNumber, Option<NodeNumber>>,
}

struct Detour {
    relay: NodeNumber,
    last_tick: u64,
}

impl Paths {
    pub fn relay_to(&self, callee: NodeNumber, tick: u64) -> Option<NodeNumber> {
        self.detours.get(&callee).filter(|detour| tick <= detour.last_tick).map(|detour| detour.relay)
    }

    /// Records that a call through `used` had no answer. Direct and relayed attempts take turns.
    pub fn record_silence(
        &mut self,
        callee: NodeNumber,
        used: Option<NodeNumber>,
        candidate: Option<NodeNumber>,
        tick: u64,
    ) {
        // Another call may have changed the way in the meantime.
        if used != self.relay_to(callee, tick) {
            return;
        }
        self.detours.remove(&callee);
        if let (None, Some(relay)) = (used, candidate) {
            self.detours.insert(callee, Detour { relay, last_tick: tick + DETOUR_TICKS });
        }
    }
}
