//! Which catalog format the other nodes understand, and what follows from it.
//!
//! A node that understands format 4 and [`super::calls`] says so in the TLS handshake (ALPN), which an earlier release ignores.
//!
//! - FORMAT1: the engine may write format 4 only while every member is known to understand it.
//! - FORMAT2: once the catalog has that format, nothing is taken from an older node or sent to it. So it is neither admitted nor given
//!   entries that it would misread.
//! - FORMAT3: range tombstones are logged only while every member is known to understand format 7.

use super::ClusterNode;
use crate::database::Database;
use orrery_base::task::lock;
use orrery_store::{ClusterStatus, NodeNumber};
use orrery_types::catalog::CatalogFormat;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};

/// See the module.
pub(super) const PROTOCOL: &[u8] = b"orrery/3";
/// The same calls, from a release that also understands format 7.
pub(super) const FORMAT_7_PROTOCOL: &[u8] = b"orrery/4";

#[derive(Default)]
pub(super) struct Formats(Mutex<Known>);

#[derive(Default)]
struct Known {
    /// What each node's latest handshake said.
    of_nodes: BTreeMap<NodeNumber, CatalogFormat>,
    knows_format_7: BTreeMap<NodeNumber, bool>,
    /// That of the catalog, when it was last looked at.
    of_catalog: CatalogFormat,
    database: Weak<Database>,
}

impl Formats {
    /// The node's database was opened, perhaps with other files than before.
    pub(super) fn set_database(&self, database: &Arc<Database>) {
        let mut known = lock(&self.0);
        (known.database, known.of_catalog) = (Arc::downgrade(database), CatalogFormat::V3);
    }

    /// FORMAT2
    pub(super) fn is_too_old(&self, node: NodeNumber) -> bool {
        let known = lock(&self.0);
        known.of_nodes.get(&node).is_some_and(|it| *it < known.of_catalog)
    }
}

impl ClusterNode {
    /// Records what a handshake with a node has negotiated. Errors: why no link with it may be used.
    pub(super) async fn greet(
        &self,
        node: NodeNumber,
        is_current: bool,
        knows_format_7: bool,
    ) -> orrery_base::Result<()> {
        let format = if is_current { CatalogFormat::V4 } else { CatalogFormat::V3 };
        let database = {
            let mut known = lock(&self.formats.0);
            known.of_nodes.insert(node, format);
            known.knows_format_7.insert(node, knows_format_7);
            known.database.upgrade()
        };
        if let Some(database) = database.filter(|_| format < CatalogFormat::NEWEST) {
            database.engine.set_members_are_current(false);
            self.read_format(&database).await;
        }
        match self.formats.is_too_old(node) {
            true => Err(orrery_base::Error::denied(format!(
                "node {node} runs an earlier release, which cannot read the catalog (format 4): upgrade it"
            ))),
            false => Ok(()),
        }
    }

    /// Whether every member is known to run this release.
    pub(crate) fn are_current(&self, status: &ClusterStatus) -> bool {
        let known = lock(&self.formats.0);
        let is_current =
            |number| number == self.number || known.of_nodes.get(&number) == Some(&CatalogFormat::NEWEST);
        !status.members.is_empty() && status.members.iter().all(|it| is_current(it.number))
    }

    fn all_know_format_7(&self, status: &ClusterStatus) -> bool {
        let known = lock(&self.formats.0);
        let knows = |number| number == self.number || known.knows_format_7.get(&number) == Some(&true);
        !status.members.is_empty() && status.members.iter().all(|it| knows(it.number))
    }

    /// FORMAT1 and FORMAT3. It is called at each tick.
    pub(super) fn follow_members(&self, database: &Database, status: &ClusterStatus) {
        // An earlier release is in no other group than the first.
        let are_current = database.name != self.first.name || self.are_current(status);
        database.engine.set_members_are_current(are_current);
        database.engine.store().set_members_read_ranges(self.all_know_format_7(status));
        // A schema change may have been under way when an older member came.
        if !are_current && let Some(format) = database.engine.last_known_format() {
            lock(&self.formats.0).of_catalog = format;
        }
    }

    async fn read_format(&self, database: &Database) {
        // A node that cannot read its catalog does not lead, and so admits nobody.
        if let Ok(catalog) = database.runner().run(database.engine.committed_catalog()).await {
            lock(&self.formats.0).of_catalog = catalog.format;
        }
    }
}
