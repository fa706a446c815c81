//! Binds only what a statement needs of a table with many partitions, and of a system relation in a catalog with many tables.
//!
//! A first pass binds one partition, and no system rows. The conditions that reach those scans then say what a second pass binds
//! ([`orrery_plan::optimize::pruning`]).
//!
//! Invariant NAR1: if a pass has narrowed something that is not found again in the plan's own queries, the statement is bound whole.

use super::binder::Binder;
use super::logical::LogicalPlan;
use crate::system::{self, oids};
use orrery_base::{Error, Result};
use orrery_expr::Expr;
use orrery_expr::functions::partitions::Directory;
use orrery_plan::PartitionedChange;
use orrery_plan::catalog_rows::CatalogRows;
use orrery_plan::logical::{ColumnId, PartitionedScan};
use orrery_plan::optimize::pruning::{
    KeyTest, NarrowedScan, PartitionChoice, PartitionRequest, PartitionTests, narrowed_scans,
};
use orrery_types::catalog::{Catalog, Table};
use orrery_types::datum::Datum;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

/// With fewer partitions, or fewer tables in the catalog, a second pass would cost more than it saves.
const PARTITION_COUNT_MIN: usize = 16;
const TABLE_COUNT_MIN: usize = 32;

/// One pass of the binder. The default narrows nothing.
#[derive(Default)]
pub(super) struct Narrowing {
    pass: Pass,
    /// See [`orrery_plan::optimize::Methods::for_many`].
    for_many: bool,
    sites: RefCell<Vec<Site>>,
}

#[derive(Default)]
enum Pass {
    #[default]
    Whole,
    First,
    Second {
        partitions: Arc<PartitionChoice>,
        /// The ids of the tables whose rows a system relation has, by its name. One that is not named is bound whole.
        described: BTreeMap<&'static str, Vec<u32>>,
    },
}

/// Something that was narrowed.
pub(super) enum Site {
    Scan(Arc<Table>, Arc<PartitionedScan>),
    Insert(Arc<Table>, Arc<PartitionedChange>),
    /// A change that needs all partitions for a reason which a pass with other partitions might not see.
    Whole(Arc<Table>),
    Catalog(Arc<CatalogRows>),
}

/// What follows a pass.
pub(super) enum Verdict {
    Done,
    /// See [`PartitionRequest::Deferred`].
    Deferred(PartitionTests),
    Again(Narrowing),
}

/// The direct partitions of a table.
struct Partitions {
    directory: Arc<Directory>,
    /// By id: where each stands in the order of their bounds.
    places: BTreeMap<u32, usize>,
    /// The id of the first in that order.
    first: u32,
    descendant_count: usize,
}

impl Partitions {
    /// `None` unless the table has several.
    fn of(catalog: &Catalog, table: &Table) -> Result<Option<Arc<Partitions>>> {
        let Some(partitioning) = &table.inheritance.partitioning else { return Ok(None) };
        catalog.memoized_for_family(table, || {
            let tables = catalog.children(table);
            let bounds = Vec::from_iter(
                tables.iter().filter_map(|child| Some((child.id.0, child.inheritance.bound.as_ref()?))),
            );
            let directory = Arc::new(Directory::new(partitioning, &bounds)?);
            let places = tables.iter().map(|child| child.id.0).zip(0..).collect();
            let descendant_count = tables.iter().map(|child| 1 + catalog.descendants(child).len()).sum();
            let [first, _, ..] = tables[..] else { return Ok(None) };
            Ok(Some(Arc::new(Partitions { directory, places, first: first.id.0, descendant_count })))
        })
    }
}

impl Narrowing {
    pub(super) fn new(request: &PartitionRequest, for_many: bool) -> Narrowing {
        let pass = match request {
            PartitionRequest::ByLiterals | PartitionRequest::Deferred => Pass::First,
            PartitionRequest::Only(choice) => {
                Pass::Second { partitions: choice.clone(), described: BTreeMap::new() }
            }
        };
        Narrowing { pass, for_many, sites: RefCell::default() }
    }

    pub(super) fn add(&self, site: Site) {
        self.sites.borrow_mut().push(site);
    }

    /// The binder starts over within the pass.
    pub(super) fn restart(&self) {
        self.sites.borrow_mut().clear();
    }

    /// `plan` is `None` for a statement that has none.
    pub(super) fn verdict(
        &self,
        catalog: &Catalog,
        plan: Option<&LogicalPlan>,
        request: &PartitionRequest,
    ) -> Result<Verdict> {
        let sites = self.sites.take();
        if sites.is_empty() {
            return Ok(Verdict::Done);
        }
        // If the plan does not show what a site needs, the statement is bound again with nothing left out.
        let Some(needs) = plan.map(|plan| Needs::of(catalog, plan, &sites)).transpose()?.flatten() else {
            return Ok(Verdict::Again(Narrowing::default()));
        };
        Ok(match (&self.pass, request) {
            (Pass::First, PartitionRequest::Deferred) if needs.tests.need_values() => {
                Verdict::Deferred(needs.tests)
            }
            (Pass::First, _) => {
                let described =
                    needs.described.into_iter().filter_map(|(name, tables)| Some((name, tables?))).collect();
                let pass = Pass::Second { partitions: Arc::new(needs.tests.choose(None)), described };
                Verdict::Again(Narrowing { pass, for_many: self.for_many, sites: RefCell::default() })
            }
            _ => Verdict::Done,
        })
    }
}

/// What the conditions at the sites ask for.
#[derive(Default)]
struct Needs {
    tests: PartitionTests,
    /// `None` for a system relation of which all rows are needed.
    described: BTreeMap<&'static str, Option<Vec<u32>>>,
}

impl Needs {
    /// `None` if a site is missing from the plan (NAR1).
    fn of(catalog: &Catalog, plan: &LogicalPlan, sites: &[Site]) -> Result<Option<Needs>> {
        let Some(parts) = plan.parts() else { return Ok(None) };
        let scans = Vec::from_iter(
            parts.iter().flat_map(|part| part.queries()).flat_map(|query| narrowed_scans(&query.root)),
        );
        let (mut needs, param_count) = (Needs::default(), plan.param_types.len());
        for site in sites {
            let (table, tests) = match site {
                Site::Scan(table, own) => {
                    let is_own = |scan: &NarrowedScan| matches!(scan, NarrowedScan::Partitions(scan) if Arc::ptr_eq(scan, own));
                    let found = scans.iter().filter(|(scan, _)| is_own(scan));
                    (
                        table,
                        Vec::from_iter(
                            found.map(|(_, predicates)| KeyTest::of_scan(own, predicates, param_count)),
                        ),
                    )
                }
                Site::Insert(table, members) => {
                    let Some(router) = &members.router else { return Ok(None) };
                    let sources = parts.iter().filter_map(|part| part.source_of_insert(members));
                    let key = &router.nodes[0].key;
                    (
                        table,
                        sources
                            .map(|source| KeyTest::of_insert(key, &source.root, &source.output, param_count))
                            .collect(),
                    )
                }
                Site::Whole(table) => (table, vec![KeyTest::Unknown]),
                Site::Catalog(own) if needs.add_system_rows(catalog, own, &scans) => continue,
                Site::Catalog(_) => return Ok(None),
            };
            let Some(partitions) = Partitions::of(catalog, table)?.filter(|_| !tests.is_empty()) else {
                return Ok(None);
            };
            let (_, known) =
                needs.tests.0.entry(table.id.0).or_insert_with(|| (partitions.directory.clone(), Vec::new()));
            known.extend(tests);
        }
        Ok(Some(needs))
    }

    /// Returns whether any scan reads these rows.
    fn add_system_rows(
        &mut self,
        catalog: &Catalog,
        own: &Arc<CatalogRows>,
        scans: &[(NarrowedScan, Vec<Expr>)],
    ) -> bool {
        let mut is_found = false;
        for (scan, predicates) in scans {
            let NarrowedScan::Catalog(rows, columns) = scan else { continue };
            let Some(keyed) = system::keyed(own.name).filter(|_| Arc::ptr_eq(rows, own)) else { continue };
            let key =
                own.columns.iter().position(|(name, _)| *name == keyed.key).map(|ordinal| columns[ordinal]);
            let tables = predicates.iter().find_map(|predicate| named_tables(catalog, predicate, key?));
            let known = self.described.entry(own.name).or_insert(Some(Vec::new()));
            *known = known.take().zip(tables).map(|(known, tables)| [known, tables].concat());
            is_found = true;
        }
        is_found
    }
}

/// The ids of the tables that `key = number` or `key IN (numbers)` names; `None` if one of them is something else.
fn named_tables(catalog: &Catalog, predicate: &Expr, key: ColumnId) -> Option<Vec<u32>> {
    let is_key = |expr: &Expr| matches!(expr, Expr::Column { id, .. } if *id == key);
    let numbers = match predicate {
        Expr::InList { input, list } if is_key(input) => &list[..],
        Expr::Call { function, args, .. } if function.is_equality() => match args.as_slice() {
            [column, Expr::Literal { value, .. }] | [Expr::Literal { value, .. }, column]
                if is_key(column) =>
            {
                std::slice::from_ref(value)
            }
            _ => return None,
        },
        _ => return None,
    };
    let table = |number: &Datum| match number {
        Datum::Int8(number) => oids::id_of(*number).filter(|id| catalog.table_by_id(*id).is_some()),
        _ => None,
    };
    numbers.iter().map(table).collect()
}

impl Binder<'_> {
    /// The direct partitions of a table that this pass binds, at least one; `None` for all. Whoever relies on it adds a [`Site`].
    pub(super) fn narrowed_partitions(&self, table: &Table) -> Result<Option<Vec<Arc<Table>>>> {
        let narrowing = &self.shared.limits.narrowing;
        let ids = match &narrowing.pass {
            Pass::First => &[][..],
            Pass::Second { partitions, .. } if let Some(ids) = partitions.get(&table.id.0) => ids,
            _ => return Ok(None),
        };
        let is_large =
            |all: &Arc<Partitions>| narrowing.for_many || all.descendant_count >= PARTITION_COUNT_MIN;
        let Some(all) = Partitions::of(self.catalog, table)?.filter(is_large) else { return Ok(None) };
        let mut ids = Vec::from_iter(ids.iter().copied().filter(|id| all.places.contains_key(id)));
        ids.sort_unstable_by_key(|id| all.places[id]);
        // Without any, the scan would vanish from the plan.
        if ids.is_empty() {
            ids.push(all.first);
        }
        let partition = |id| {
            self.catalog.table_by_id(id).cloned().ok_or_else(|| Error::internal("a partition is missing"))
        };
        ids.into_iter().map(partition).collect::<Result<_>>().map(Some)
    }

    /// The ids of the tables whose rows in a system relation this pass binds; `None` for all.
    pub(super) fn described_tables(&self, relation: &str) -> Option<Vec<u32>> {
        let narrowing = &self.shared.limits.narrowing;
        let mut ids = match &narrowing.pass {
            Pass::First if narrowing.for_many || self.catalog.tables.len() >= TABLE_COUNT_MIN => Vec::new(),
            Pass::Second { described, .. } => described.get(relation)?.clone(),
            _ => return None,
        };
        ids.sort_unstable();
        ids.dedup();
        Some(ids)
    }
}
