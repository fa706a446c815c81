//! What a database audits. It is no part of the catalog: the newest policy applies, whatever a statement's snapshot is.

use super::POLICY;
use super::chain::{read, snapshot};
use super::event::Kind;
use crate::state::database::DatabaseState;
use orrery_base::kv::ReadMode;
use orrery_base::task::lock;
use orrery_base::{Cx, Result, stored};
use orrery_parse::ast::AuditClass;
use orrery_types::catalog::{Catalog, Table};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

pub(super) const POLICY_KEY: &[u8] = &[0];

/// Sets of classes are sums of [`AuditClass`].
#[derive(Clone, PartialEq)]
pub(crate) struct Policy {
    pub(crate) classes: u8,
    /// By the tables' ids.
    pub(crate) tables: BTreeMap<u32, u8>,
    pub(crate) retention_days: u32,
}
stored!(Policy { classes, tables, retention_days });

impl Default for Policy {
    fn default() -> Self {
        Policy { classes: 0, tables: BTreeMap::new(), retention_days: 90 }
    }
}

impl Policy {
    pub(crate) async fn committed(db: &DatabaseState, cx: &Cx) -> Result<Policy> {
        Ok(read(cx, &*snapshot(db)?, POLICY, POLICY_KEY, ReadMode::Snapshot).await?.unwrap_or_default())
    }

    /// Whether all events of this kind are recorded.
    pub(crate) fn covers(&self, kind: Kind) -> bool {
        let class = match kind {
            Kind::Login => AuditClass::Login,
            Kind::Ddl | Kind::Role => AuditClass::Ddl,
            Kind::Read => AuditClass::Read,
            Kind::Write => AuditClass::Write,
            Kind::Other => AuditClass::Other,
            Kind::Commit | Kind::Erase | Kind::Audit | Kind::System => return true,
        };
        self.classes & class as u8 != 0
    }

    /// The classes that were chosen for a table, or for one that it is a partition or a child of.
    pub(crate) fn classes_of(&self, catalog: &Catalog, table: &Table) -> u8 {
        let of = |id: &u32| self.tables.get(id).copied().unwrap_or(0);
        ancestors(catalog, table).iter().fold(of(&table.id.0), |all, id| all | of(id))
    }
}

/// The ids of the tables whose rows include those of this one.
pub(crate) fn ancestors(catalog: &Catalog, table: &Table) -> Vec<u32> {
    let (mut found, mut next) = (Vec::new(), table.inheritance.parents.clone());
    while let Some(id) = next.pop() {
        if !found.contains(&id) {
            found.push(id);
            next.extend(catalog.table_by_id(id).into_iter().flat_map(|it| &it.inheritance.parents));
        }
    }
    found
}

#[derive(Default)]
pub(crate) struct PolicyCache {
    /// Grows after each change of the stored policy.
    version: AtomicU64,
    loaded_version: AtomicU64,
    may_be_on: AtomicBool,
    /// The other fields change only under this lock.
    loaded: Mutex<Option<Arc<Policy>>>,
}

impl PolicyCache {
    /// All that a statement pays where nothing is audited.
    #[inline]
    pub(crate) fn may_be_on(&self) -> bool {
        self.may_be_on.load(Ordering::Acquire)
    }

    #[inline]
    pub(crate) fn version(&self) -> u64 {
        self.version.load(Ordering::Acquire)
    }

    /// The version to load, unless it is loaded.
    pub(crate) fn stale_version(&self) -> Option<u64> {
        Some(self.version()).filter(|it| *it > self.loaded_version.load(Ordering::Acquire))
    }

    pub(crate) fn last_known(&self) -> Option<Arc<Policy>> {
        lock(&self.loaded).clone()
    }

    pub(super) fn invalidate(&self) {
        let _loaded = lock(&self.loaded);
        self.version.fetch_add(1, Ordering::Release);
        self.may_be_on.store(true, Ordering::Release);
    }

    /// Takes a policy that was read after `version` was.
    pub(super) fn offer(&self, version: u64, policy: Policy) {
        let mut loaded = lock(&self.loaded);
        if self.loaded_version.fetch_max(version, Ordering::AcqRel) < version {
            *loaded = (policy.classes != 0 || !policy.tables.is_empty()).then(|| Arc::new(policy));
            self.may_be_on.store(loaded.is_some() || version < self.version(), Ordering::Release);
        }
    }
}
