//! Which catalog format the other nodes understand, and what follows from it.
//!
//! A node says what it understands in the TLS handshake (ALPN). The first release with clusters says nothing.
//!
//! - FORMAT1: the engine may write a format only while every member is known to understand it.
//! - FORMAT2: once the catalog has that format, nothing is taken from an older node or sent to it. So it is neither admitted nor given
//!   entries that it would misread.
//! - FORMAT3: range tombstones are logged only while every member is known to understand format 7.
//! - FORMAT4: shards use the journal, staged writes and their newer messages only while every member is known to understand format 13.
//!   From then on an older node is treated as in FORMAT2.

use super::ClusterNode;
use crate::database::Database;
use orrery_base::task::lock;
use orrery_store::{ClusterStatus, NodeNumber};
use orrery_types::catalog::CatalogFormat;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};

/// The newest file format that a node is known to understand.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Understood {
    #[default]
    Format3,
    /// Also [`super::calls`].
    Format4,
    Format7,
    Format10,
    Format12,
    Format13,
}

/// In the order of preference.
pub(super) const PROTOCOLS: [(&[u8], Understood); 5] = [
    (b"orrery/7", Understood::Format13),
    (b"orrery/6", Understood::Format12),
    (b"orrery/5", Understood::Format10),
    (b"orrery/4", Understood::Format7),
    (b"orrery/3", Understood::Format4),
];

impl Understood {
    pub(super) fn of(negotiated: Option<&[u8]>) -> Understood {
        PROTOCOLS
            .into_iter()
            .find_map(|(name, understood)| (Some(name) == negotiated).then_some(understood))
            .unwrap_or_default()
    }

    fn catalog(self) -> CatalogFormat {
        match self {
            Understood::Format3 => CatalogFormat::V3,
            Understood::Format4 | Understood::Format7 => CatalogFormat::V4,
            Understood::Format10 => CatalogFormat::V10,
            Understood::Format12 | Understood::Format13 => CatalogFormat::V12,
        }
    }
}

#[derive(Default)]
pub(super) struct Formats(Mutex<Known>);

#[derive(Default)]
struct Known {
    /// What each node's latest handshake said.
    of_nodes: BTreeMap<NodeNumber, Understood>,
    /// The newest that a catalog of the node was seen to have.
    of_catalog: CatalogFormat,
    /// Shards have used the forms of FORMAT4.
    has_upgraded_shards: bool,
    database: Weak<Database>,
}

impl Formats {
    /// The node's database was opened, perhaps with other files than before.
    pub(super) fn set_database(&self, database: &Arc<Database>) {
        let mut known = lock(&self.0);
        (known.database, known.of_catalog) = (Arc::downgrade(database), CatalogFormat::V3);
    }

    fn record_catalog(&self, format: CatalogFormat) {
        let mut known = lock(&self.0);
        known.of_catalog = known.of_catalog.max(format);
    }

    pub(super) fn record_upgraded_shards(&self) {
        lock(&self.0).has_upgraded_shards = true;
    }

    /// Whether a member that has not been heard since this node's start must be upgraded, or would be refused.
    fn rules_out_older_nodes(&self) -> bool {
        let known = lock(&self.0);
        // The catalog keeps every earlier release out from format 10 on.
        let has_met_older = known.of_nodes.values().any(|understood| *understood < Understood::Format13);
        known.has_upgraded_shards || known.of_catalog >= CatalogFormat::V10 && !has_met_older
    }

    /// FORMAT2 and FORMAT4
    pub(super) fn is_too_old(&self, node: NodeNumber) -> bool {
        let known = lock(&self.0);
        known.of_nodes.get(&node).is_some_and(|understood| {
            understood.catalog() < known.of_catalog
                || known.has_upgraded_shards && *understood < Understood::Format13
        })
    }
}

impl ClusterNode {
    /// Records what a handshake with a node has negotiated. Errors: why no link with it may be used.
    pub(super) async fn greet(&self, node: NodeNumber, understood: Understood) -> orrery_base::Result<()> {
        let format = understood.catalog();
        let database = {
            let mut known = lock(&self.formats.0);
            known.of_nodes.insert(node, understood);
            known.database.upgrade()
        };
        if let Some(database) = database.filter(|_| format < CatalogFormat::NEWEST) {
            database.engine.set_members_format(
                format.min(self.understood_by_all(&database.member().status()).catalog()),
            );
            self.read_format(&database).await;
        }
        match self.formats.is_too_old(node) {
            true => Err(orrery_base::Error::denied(format!(
                "node {node} runs an earlier release, which cannot read the catalog or the shards: upgrade it"
            ))),
            false => Ok(()),
        }
    }

    /// The newest catalog format that every member is known to understand.
    pub(crate) fn common_format(&self, status: &ClusterStatus) -> CatalogFormat {
        self.understood_by_all(status).catalog()
    }

    fn understood_by_all(&self, status: &ClusterStatus) -> Understood {
        let known = lock(&self.formats.0);
        let of_node = |number| {
            if number == self.number {
                Understood::Format13
            } else {
                known.of_nodes.get(&number).copied().unwrap_or_default()
            }
        };
        status.members.iter().map(|member| of_node(member.number)).min().unwrap_or_default()
    }

    /// FORMAT1, FORMAT3 and FORMAT4. It is called at each tick.
    pub(super) fn follow_members(&self, database: &Database, status: &ClusterStatus) {
        let understood = self.understood_by_all(status);
        // A release from before format 4 is in no other group than the first.
        let least = if database.name == self.first.name { CatalogFormat::V3 } else { CatalogFormat::V4 };
        database.engine.set_members_format(understood.catalog().max(least));
        database.engine.store().set_members_read_ranges(understood >= Understood::Format7);
        let are_upgraded = understood >= Understood::Format13 || self.formats.rules_out_older_nodes();
        if are_upgraded && database.engine.store().is_sharded() {
            self.formats.record_upgraded_shards();
        }
        database.shard_node().inspect(|node| node.set_members_upgraded(are_upgraded));
        // A schema change may have been under way when an older member came, and any of the databases may have made one.
        if let Some(format) = database.engine.last_known_format() {
            self.formats.record_catalog(format);
        }
    }

    async fn read_format(&self, database: &Database) {
        // A node that cannot read its catalog does not lead, and so admits nobody.
        if let Ok(catalog) = database.runner().run(database.engine.committed_catalog()).await {
            self.formats.record_catalog(catalog.format);
        }
    }
}
