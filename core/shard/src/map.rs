//! The shard map: which shard holds which positions, and where its replicas are to be. Nodes and leaders make that so.

use crate::host::Volume;
use crate::key::Process;
use orrery_base::sharding::Span;
use orrery_base::stored;
use orrery_base::time::Micros;
use orrery_store::NodeNumber;
use std::collections::BTreeSet;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ShardMap {
    /// 0: there is none.
    pub version: u64,
    /// The last number of a shard, a volume or a transfer.
    pub last_id: u64,
    /// How many trees were made.
    pub tree_count: u32,
    /// In the order of their spans, which cover all positions once there is a shard.
    pub shards: Vec<Shard>,
    pub transfer: Option<Transfer>,
    /// The target of the transfer, if it is new.
    pub new_shard: Option<Shard>,
    /// The only process that may found it. While this is set, no row has moved and the transfer can be given up.
    pub founder: Option<Process>,
    pub draining: BTreeSet<NodeNumber>,
}

stored!(ShardMap { version, last_id, tree_count, shards, transfer, new_shard, founder, draining });

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Shard {
    pub id: u64,
    pub span: Span,
    pub replicas: Vec<Replica>,
    /// The node that should lead.
    pub preferred: NodeNumber,
    /// A user has split at its start, so the balancer does not merge there.
    pub is_pinned: bool,
    /// The balancer neither splits nor merges it before this time,
    pub settled_at: Micros,
    /// and moves it only for repair before this one.
    pub held_until: Micros,
}

stored!(Shard { id, span, replicas, preferred, is_pinned, settled_at, held_until });

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Replica {
    pub node: NodeNumber,
    pub volume: Volume,
    /// It is removed once all others vote.
    pub is_leaving: bool,
}

stored!(Replica { node, volume, is_leaving });

/// A split or a merge: positions go from one shard to its neighbour.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Transfer {
    pub id: u64,
    /// `None` for the first shard.
    pub source: Option<u64>,
    pub target: u64,
    pub span: Span,
}

stored!(Transfer { id, source, target, span });

impl Shard {
    pub fn nodes(&self) -> Vec<NodeNumber> {
        self.replicas.iter().map(|it| it.node).collect()
    }

    pub fn staying(&self) -> BTreeSet<NodeNumber> {
        self.replicas.iter().filter(|it| !it.is_leaving).map(|it| it.node).collect()
    }
}

impl ShardMap {
    pub fn all(&self) -> impl Iterator<Item = &Shard> {
        self.shards.iter().chain(&self.new_shard)
    }

    pub fn shard(&self, id: u64) -> Option<&Shard> {
        self.all().find(|it| it.id == id)
    }

    /// Whether a shard was merged away or given up. Ids are never reused.
    pub fn has_removed(&self, id: u64) -> bool {
        id <= self.last_id && self.shard(id).is_none()
    }

    /// The place of the shard with this position, or the number of shards.
    pub fn place_of(&self, position: &[u8]) -> usize {
        self.shards.partition_point(|it| *it.span.end <= *position)
    }

    /// The parts of a span that are in one shard each.
    pub fn cut(&self, span: &Span) -> Vec<Span> {
        self.shards[self.place_of(&span.start)..].iter().map_while(|it| it.span.intersection(span)).collect()
    }

    pub fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    /// Records that the target of the transfer serves its positions.
    pub fn finish_transfer(&mut self) {
        let Some(Transfer { source, target, span, .. }) = self.transfer.take() else { return };
        self.shards.extend(self.new_shard.take());
        for shard in &mut self.shards {
            if Some(shard.id) == source {
                shard.span = shard.span.without(&span);
            } else if shard.id == target {
                shard.span = shard.span.with(&span);
            }
        }
        self.shards.retain(|it| !it.span.is_empty());
        self.shards.sort_by(|a, b| a.span.start.cmp(&b.span.start));
        assert_eq!(
            self.shards.iter().fold(Span::default(), |all, it| all.with(&it.span)),
            Span::all(),
            "each position has a shard"
        );
    }
}
