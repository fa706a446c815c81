//! The shard map: which shard holds which positions, and where its replicas are to be. Nodes and leaders make
//! that so.

use crate::host::Volume;
use crate::key::{Key, Process};
use orrery_base::sharding::Span;
use orrery_base::time::Micros;
use orrery_base::{Timestamp, stored};
use orrery_store::NodeNumber;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ShardMap {
    /// Version 0 stands for no map.
    pub version: u64,
    /// The last number of a shard, a volume or a transfer.
    pub last_id: u64,
    /// How many trees were made.
    pub tree_count: u32,
    /// The shards in the order of their spans, which cover all positions once there is one.
    pub shards: Vec<Shard>,
    pub transfer: Option<Transfer>,
    /// The target of the transfer, if it is new.
    pub new_shard: Option<Shard>,
    /// The only process that may found the new shard. While this is set, no row has moved and the transfer can
    /// be given up.
    pub founder: Option<Process>,
    pub draining: BTreeSet<NodeNumber>,
    pub extension: MapExtension,
}

stored!(ShardMap { version, last_id, tree_count, shards, transfer, new_shard, founder, draining; extension });

/// The part of the map that release 0.1.0 lacks. It is stored and sent apart, and only if it has content.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct MapExtension {
    /// The number of replicas that a user has asked for.
    pub replica_count: Option<usize>,
    /// The shards that replace lost ones and have not had a leader yet, by id.
    pub recoveries: BTreeMap<u64, Recovery>,
    /// A transfer whose source or target was lost, so that its copy may be incomplete.
    pub broken_transfer: Option<u64>,
    /// The id of the last shard that has replaced a lost one (SHARD10).
    pub last_replacement: Option<u64>,
}

stored!(MapExtension { replica_count, recoveries, broken_transfer, last_replacement });

/// What the first leader of a shard that replaces a lost one writes into its descriptor. The shard has one
/// replica until then, which founds its group with whatever rows its files have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Recovery {
    pub span: Span,
    /// A descriptor with this transfer or a later one is up to date.
    pub last_transfer: u64,
    /// Earlier snapshots would miss the commits that were lost.
    pub horizon: Timestamp,
}

stored!(Recovery { span, last_transfer, horizon });

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Shard {
    pub id: u64,
    pub span: Span,
    /// The replica that was added last comes last.
    pub replicas: Vec<Replica>,
    /// The node that should lead.
    pub preferred: NodeNumber,
    /// A user has split at the shard's start, so the balancer does not merge there.
    pub is_pinned: bool,
    /// The balancer neither splits nor merges the shard before this time.
    pub settled_at: Micros,
    /// The balancer moves the shard only for repair before this time.
    pub held_until: Micros,
}

stored!(Shard { id, span, replicas, preferred, is_pinned, settled_at, held_until });

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Replica {
    pub node: NodeNumber,
    pub volume: Volume,
    /// The replica is removed once all others vote.
    pub is_leaving: bool,
}

stored!(Replica { node, volume, is_leaving });

/// A split or a merge: positions go from one shard to its neighbour.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Transfer {
    pub id: u64,
    /// The first shard has no source.
    pub source: Option<u64>,
    pub target: u64,
    pub span: Span,
}

stored!(Transfer { id, source, target, span });

impl Transfer {
    pub fn involves(&self, shard: u64) -> bool {
        self.source == Some(shard) || self.target == shard
    }
}

impl Shard {
    pub fn nodes(&self) -> Vec<NodeNumber> {
        self.replicas.iter().map(|replica| replica.node).collect()
    }

    /// The nodes whose replicas are not leaving.
    pub fn staying(&self) -> BTreeSet<NodeNumber> {
        self.replicas.iter().filter(|replica| !replica.is_leaving).map(|replica| replica.node).collect()
    }

    pub fn replica_on(&self, node: NodeNumber) -> Option<&Replica> {
        self.replicas.iter().find(|replica| replica.node == node)
    }

    pub fn has_leaving_replica(&self) -> bool {
        self.replicas.iter().any(|replica| replica.is_leaving)
    }
}

impl ShardMap {
    /// The shards, with a new one that has no positions yet.
    pub fn all(&self) -> impl Iterator<Item = &Shard> {
        self.shards.iter().chain(&self.new_shard)
    }

    pub fn shard(&self, id: u64) -> Option<&Shard> {
        self.all().find(|shard| shard.id == id)
    }

    /// Whether a shard was merged away, replaced or given up. Ids are never reused.
    pub fn has_removed(&self, id: u64) -> bool {
        id <= self.last_id && self.shard(id).is_none()
    }

    /// The index of the shard with this position, or the number of shards.
    pub fn shard_index(&self, position: &[u8]) -> usize {
        self.shards.partition_point(|shard| *shard.span.end <= *position)
    }

    /// [`ShardMap::shard_index`] of a key's position.
    pub fn shard_index_of(&self, key: &Key) -> usize {
        self.shards.partition_point(|shard| key.route.compare(&key.bytes, &shard.span.end).is_ge())
    }

    /// The parts of a span that are in one shard each.
    pub fn cut(&self, span: &Span) -> Vec<Span> {
        let from_first = &self.shards[self.shard_index(&span.start)..];
        from_first.iter().map_while(|shard| shard.span.intersection(span)).collect()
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
        // The source of a merge has no positions left.
        for merged in self.shards.extract_if(.., |shard| shard.span.is_empty()) {
            self.extension.recoveries.remove(&merged.id);
        }
        self.shards.sort_by(|left, right| left.span.start.cmp(&right.span.start));
        self.extension.broken_transfer = None;
    }

    /// Panics unless the map is consistent.
    pub fn verify(&self) {
        if !self.shards.is_empty() {
            let covered =
                self.shards.iter().fold(Span::default(), |covered, shard| covered.with(&shard.span));
            assert_eq!(covered, Span::all(), "each position has one shard (SHARD5)");
        }
        let mut ids = BTreeSet::new();
        for shard in self.all() {
            let volumes = shard.replicas.iter().map(|replica| replica.volume);
            for id in volumes.chain([shard.id]) {
                assert!(id <= self.last_id && ids.insert(id), "no id is used twice");
            }
            let nodes = BTreeSet::from_iter(shard.nodes());
            assert_eq!(nodes.len(), shard.replicas.len(), "a node has at most one replica of a shard");
            assert!(
                shard.staying().contains(&shard.preferred),
                "the preferred leader has a replica that stays"
            );
        }
        if let Some(transfer) = &self.transfer {
            let mut shards = transfer.source.into_iter().chain([transfer.target]);
            assert!(shards.all(|id| self.shard(id).is_some()), "a transfer has its shards");
        }
        assert!(
            self.transfer.is_some() || self.new_shard.is_none(),
            "a new shard is the target of a transfer"
        );
        assert!(
            self.extension.recoveries.keys().all(|id| self.shard(*id).is_some()),
            "a recovery has its shard"
        );
    }
}
