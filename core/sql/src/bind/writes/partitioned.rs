//! Tables whose rows are stored in several: read as one after the other, and changed each by itself.

use crate::bind::binder::Binder;
use crate::bind::definitions::temporary::descendants;
use crate::bind::narrowing::Site;
use crate::bind::system_columns::number_of;
use crate::bind::writes::DmlBinder;
use crate::bind::writes::dml::{TableScope, without_positions};
use crate::system::oids;
use orrery_base::{Error, Result};
use orrery_expr::Expr;
use orrery_plan::logical::{ColumnId, Logical, PartitionLevel, PartitionedScan};
use orrery_plan::{
    Arbiters, ConflictUpdate, Insert, Member, MergeAction, Next, PartitionedChange, Plan, ROW_KEY, Relations,
    Returning, Router, RouterNode, Rule,
};
use orrery_types::catalog::triggers::{Timing, TriggerKind};
use orrery_types::catalog::{Bound, Catalog, Definition, Index, Table};
use orrery_types::{Reg, SqlType};
use std::collections::BTreeMap;
use std::sync::Arc;

/// What a statement does with the rows of a table, over its columns by ordinal, the number of the row's table after them.
#[derive(Default)]
pub(crate) struct Change<'a> {
    pub(crate) assignments: &'a [(usize, Expr)],
    pub(crate) returning: Option<&'a Returning>,
    pub(crate) skip: Option<&'a Arbiters>,
    pub(crate) conflict_update: Option<&'a ConflictUpdate>,
    /// What a view between asks of new rows.
    pub(crate) view_checks: &'a [(Rule, Expr)],
    /// The actions of MERGE.
    pub(crate) actions: &'a [MergeAction],
}

/// A table with those of its descendants that a statement binds.
pub(crate) struct Family<'a> {
    catalog: &'a Catalog,
    root: Arc<Table>,
    /// The root's own partitions, if not all of them.
    narrowed: Option<Vec<Arc<Table>>>,
}

impl<'a> Family<'a> {
    pub(crate) fn whole(catalog: &'a Catalog, root: &Arc<Table>) -> Self {
        Family { catalog, root: root.clone(), narrowed: None }
    }

    pub(crate) fn is_narrowed(&self) -> bool {
        self.narrowed.is_some()
    }

    fn children(&self, parent: &Table) -> Vec<&Arc<Table>> {
        match &self.narrowed {
            Some(children) if parent.id == self.root.id => children.iter().collect(),
            _ => self.catalog.children(parent),
        }
    }

    pub(crate) fn tables_with_rows(&self) -> Vec<Arc<Table>> {
        let Some(children) = &self.narrowed else { return tables_with_rows(self.catalog, &self.root) };
        children.iter().flat_map(|child| tables_with_rows(self.catalog, child)).collect()
    }

    /// The root comes first.
    fn partitioned_tables(&self) -> Vec<Arc<Table>> {
        let Some(children) = &self.narrowed else { return partitioned_tables(self.catalog, &self.root) };
        let below = children.iter().flat_map(|child| partitioned_tables(self.catalog, child));
        [self.root.clone()].into_iter().chain(below).collect()
    }

    /// Whether a trigger may give a row another key before it is stored.
    fn has_before_triggers(&self) -> bool {
        let changes_rows = |kind: &TriggerKind| kind.is_for_row && kind.timing == Timing::Before;
        let has_one = |table: &Arc<Table>| {
            self.catalog.triggers_of(table.id.0).iter().any(|applied| changes_rows(&applied.trigger.kind))
        };
        has_one(&self.root) || self.tables_with_rows().iter().any(has_one)
    }
}

impl<'a> Binder<'a> {
    /// What a scan of the table binds.
    pub(crate) fn family(&self, table: &Arc<Table>) -> Result<Family<'a>> {
        Ok(Family { narrowed: self.narrowed_partitions(table)?, ..Family::whole(self.catalog, table) })
    }

    /// The tables that a change may write. If it `assigns` to the key, or a trigger does, a row may go to any.
    pub(crate) fn written_family(
        &mut self,
        table: &Arc<Table>,
        assigns: &[(usize, Expr)],
    ) -> Result<Family<'a>> {
        let family = self.family(table)?;
        if !family.is_narrowed() {
            return Ok(family);
        }
        let scope = TableScope::new(self, table, &table.name);
        let call =
            scope.by_ordinal(self.partition_call_among(table, &family.children(table), &scope)?, table);
        let keeps_key = call.columns_all(|ordinal| assigns.iter().all(|(assigned, _)| *assigned != ordinal));
        if keeps_key && !family.has_before_triggers() {
            return Ok(family);
        }
        self.shared.limits.narrowing.add(Site::Whole(table.clone()));
        Ok(Family::whole(self.catalog, table))
    }

    /// The rows of all of them, as rows of the one, whose columns are `ids`; with the number of the table that each is in, and its key
    /// there.
    pub(crate) fn whole_table(
        &mut self,
        table: &Arc<Table>,
        ids: &[ColumnId],
        row_table: ColumnId,
        key: Option<ColumnId>,
    ) -> Result<Logical> {
        let visible: Vec<usize> = table.visible().map(|it| it.0).collect();
        let mut columns: Vec<ColumnId> = visible.iter().map(|&ordinal| ids[ordinal]).collect();
        columns.push(row_table);
        columns.extend(key);
        let family = self.family(table)?;
        let members = family.tables_with_rows();
        let mut inputs = Vec::with_capacity(members.len());
        for member in &members {
            let own = self.table_columns(member);
            self.for_table(member).record_hidden(&own)?;
            let mut given = Vec::with_capacity(columns.len());
            for &ordinal in &visible {
                let place = member.column(&table.columns[ordinal].name);
                given.push(own[place.ok_or_else(|| lacks(member, table, ordinal))?]);
            }
            let mut scanned: Vec<(usize, ColumnId)> = own.into_iter().enumerate().collect();
            let number = self.column(SqlType::Reg(Reg::Oid));
            given.push(number);
            if key.is_some() {
                let key = self.column(SqlType::Bytea);
                scanned.push((ROW_KEY, key));
                given.push(key);
            }
            let scan = Logical::Scan { table: member.clone(), columns: scanned };
            let mut exprs = vec![(number, number_of(member.id.0))];
            for (ordinal, expr) in self.overridden_columns(table, member)? {
                let place = |wanted: usize| visible.partition_point(|&earlier| earlier < wanted);
                let value = expr.replace_columns(&|read| Some(self.column_expr(given[place(read)])));
                let id = self.common_column(&[ids[ordinal]]);
                given[place(ordinal)] = id;
                exprs.push((id, value));
            }
            inputs.push((Logical::Extend { input: Box::new(scan), exprs }, given));
        }
        let partitions = match table.is_partitioned() {
            true => Some(Arc::new(self.partitioned_scan(&family, ids, &members)?)),
            false => None,
        };
        if let Some(scan) = partitions.as_ref().filter(|_| family.is_narrowed()) {
            self.shared.limits.narrowing.add(Site::Scan(table.clone(), scan.clone()));
        }
        let mut root = if inputs.is_empty() {
            Logical::no_row(columns)
        } else {
            Logical::Append { inputs, columns, partitions }
        };
        // Columns that were dropped, or hold the values of indexed expressions, are nobody's here.
        let hidden = table.columns.iter().enumerate().filter(|it| it.1.hidden);
        let null = |(ordinal, column): (usize, &orrery_types::catalog::Column)| {
            (ids[ordinal], crate::bind::null(column.ty))
        };
        let exprs: Vec<(ColumnId, Expr)> = hidden.map(null).collect();
        if !exprs.is_empty() && key.is_some() {
            root = Logical::Extend { input: Box::new(root), exprs };
        }
        Ok(root)
    }

    /// The virtual columns that a member stores by another expression, each with the table's own expression by ordinal. That one counts
    /// for a statement that names the table.
    fn overridden_columns(&mut self, table: &Arc<Table>, member: &Table) -> Result<BTreeMap<usize, Expr>> {
        let is_overridden = |ordinal: usize| {
            let column = &table.columns[ordinal];
            column.declared.is_virtual
                && member
                    .column(&column.name)
                    .is_some_and(|place| member.columns[place].generated != column.generated)
        };
        if !(0..table.columns.len()).any(is_overridden) {
            return Ok(BTreeMap::new());
        }
        let scope = TableScope::new(self, table, &table.name);
        let generated = self.for_table(table).generated(&scope)?;
        Ok(generated.into_iter().filter(|(ordinal, _)| is_overridden(*ordinal)).collect())
    }

    /// What the partitioned tables between one and its members say of the members' rows.
    fn partitioned_scan(
        &mut self,
        family: &Family<'_>,
        ids: &[ColumnId],
        members: &[Arc<Table>],
    ) -> Result<PartitionedScan> {
        let table = &family.root;
        let scope = TableScope::new(self, table, &table.name);
        let own = scope.ids.clone();
        let moved = |expr: Expr| {
            expr.replace_columns(&|id| {
                let ordinal = own.iter().position(|it| *it == id)?;
                Some(Expr::Column { id: ids[ordinal], ty: table.columns[ordinal].ty })
            })
        };
        let mut levels = Vec::new();
        for node in family.partitioned_tables() {
            if node.id != table.id {
                self.shared.statement.tables.push(node.clone());
            }
            let call = moved(without_positions(self.partition_call_among(
                &node,
                &family.children(&node),
                &scope,
            )?));
            levels.push((node.id.0, PartitionLevel { call }));
        }
        let mut inputs = Vec::with_capacity(members.len());
        for member in members {
            let (mut way, mut partition) = (Vec::new(), member.clone());
            while partition.id != table.id {
                let parent = self.catalog.partition_parent(&partition).cloned();
                let parent = parent.ok_or_else(|| Error::internal("a partition of no table"))?;
                let level = levels.iter().position(|it| it.0 == parent.id.0);
                let level = level.ok_or_else(|| Error::internal("a partitioned table without a level"))?;
                way.push((
                    level,
                    partition.id.0,
                    partition.inheritance.bound.clone().unwrap_or(Bound::Default),
                ));
                partition = parent;
            }
            inputs.push(way);
        }
        Ok(PartitionedScan { levels: levels.into_iter().map(|it| it.1).collect(), inputs })
    }
}

impl DmlBinder<'_, '_> {
    /// How a change of a table goes into those that have its rows.
    pub(crate) fn members(
        &mut self,
        table: &Arc<Table>,
        change: &Change<'_>,
    ) -> Result<Arc<PartitionedChange>> {
        self.members_of(&Family::whole(self.catalog, table), change)
    }

    /// The same for some of them.
    pub(crate) fn members_of(
        &mut self,
        family: &Family<'_>,
        change: &Change<'_>,
    ) -> Result<Arc<PartitionedChange>> {
        let table = &family.root;
        let router = if table.is_partitioned() { Some(self.router(family)?) } else { None };
        let (router, targets) = match router {
            Some((router, targets)) => (Some(router), targets),
            None => (None, family.tables_with_rows()),
        };
        let decides = |ordinal: &usize| router.as_ref().is_some_and(|it| it.columns.contains(ordinal));
        let updated = change.conflict_update.iter().flat_map(|it| &it.assignments);
        let may_move = updated.into_iter().any(|(ordinal, _)| decides(ordinal));
        let mut tables = Vec::with_capacity(targets.len());
        for member in targets {
            tables.push(self.member_of(table, &member, change, may_move)?);
        }
        let types = table.columns.iter().map(|column| column.ty).collect();
        let later_chunks =
            table.is_hypertable().then(|| self.member_of(table, table, change, false)).transpose()?;
        Ok(Arc::new(PartitionedChange { types, tables, router, later_chunks }))
    }

    fn member_of(
        &mut self,
        table: &Arc<Table>,
        member: &Arc<Table>,
        change: &Change<'_>,
        may_move: bool,
    ) -> Result<Member> {
        let width = table.columns.len();
        let own = ordinals_in(member, table)?;
        let (number, own_width) = (number_of(member.id.0), member.columns.len());
        let stored = |ordinal: usize, shift: usize| match own.get(ordinal) {
            None => number.clone(),
            Some(None) => crate::bind::null(table.columns[ordinal].ty),
            Some(Some(place)) => Expr::Column { id: place + shift, ty: member.columns[*place].ty },
        };
        let overridden = self.binder.overridden_columns(table, member)?;
        let column = |ordinal: usize, shift: usize| match overridden.get(&ordinal) {
            Some(expr) => expr.clone().replace_columns(&|read| Some(stored(read, shift))),
            None => stored(ordinal, shift),
        };
        // After the named table's row and its number come other columns, or a second such row.
        let placed = |expr: &Expr, is_twin: bool| {
            let ty = |id: usize, expr: &Expr| column_type(expr, id);
            expr.clone().replace_columns(&|id| {
                Some(match id.checked_sub(width + 1) {
                    None => column(id, 0),
                    Some(extra) if is_twin => column(extra, own_width),
                    Some(extra) => Expr::Column { id: own_width + extra, ty: ty(id, expr) },
                })
            })
        };
        let assigned = |assignments: &[(usize, Expr)], is_twin: bool| -> Result<Vec<(usize, Expr)>> {
            let one = |(ordinal, value): &(usize, Expr)| {
                let place = own[*ordinal].ok_or_else(|| Error::internal("a hidden column gets a value"))?;
                Ok((place, placed(value, is_twin)))
            };
            assignments.iter().map(one).collect()
        };
        let conflict_update = match change.conflict_update {
            None => None,
            Some(ConflictUpdate { assignments, filter }) => Some(ConflictUpdate {
                assignments: assigned(assignments, true)?,
                filter: filter.as_ref().map(|it| placed(it, true)),
            }),
        };
        let assignments = assigned(change.assignments, false)?;

        // After an upsert's row and its number come `xmax` and the old row.
        let of_upsert = |id: usize| {
            Some(match id.checked_sub(width + 1) {
                None => column(id, 0),
                Some(0) => Expr::Column { id: own_width, ty: SqlType::Reg(Reg::Oid) },
                Some(extra) => column(extra - 1, own_width + 1),
            })
        };
        let returned = |expr: &Expr| match conflict_update {
            Some(_) => expr.clone().replace_columns(&of_upsert),
            None => placed(expr, false),
        };
        let returning = change.returning.map(|it| Returning {
            exprs: it.exprs.iter().map(returned).collect(),
            fields: it.fields.clone(),
            types: it.types.clone(),
        });
        let places = member.columns.iter().map(|column| {
            let is_it = |at: &usize| !table.columns[*at].hidden && table.columns[*at].name == column.name;
            (0..width).find(is_it).filter(|_| !column.hidden)
        });
        let places = places.collect();
        let skip = change.skip.map(|skip| arbiters(table, member, &own, skip)).transpose()?;
        let scope = TableScope::new(self.binder, member, &member.name);
        let generated = self.binder.for_table(member).generated(&scope)?;
        let mut checks = self.binder.for_table(member).own_checks(&scope)?;
        checks.extend(change.view_checks.iter().map(|(name, check)| (name.clone(), placed(check, false))));
        if may_move || change.conflict_update.is_some() && !self.catalog.triggers_of(member.id.0).is_empty() {
            let asked = self.binder.for_table(member).partition_checks(&scope)?;
            checks.extend(asked.into_iter().map(|it| (Rule::PartitionOnConflict, it.1)));
        }
        let mut actions = Vec::with_capacity(change.actions.len());
        for action in change.actions {
            actions.push(match action {
                MergeAction::Update(assignments) => MergeAction::Update(assigned(assignments, false)?),
                other => other.clone(),
            });
        }
        let insert = Insert {
            table: member.clone(),
            source: Arc::new(Plan::empty()),
            generated,
            checks,
            skip,
            conflict_update,
            relations: None,
            returning,
            members: None,
        };
        Ok(Member { number: oids::of(member.id.0), places, insert, assignments, actions })
    }

    /// What tells partitions apart, and the tables that it leads to.
    fn router(&mut self, family: &Family<'_>) -> Result<(Router, Vec<Arc<Table>>)> {
        let table = &family.root;
        let scope = TableScope::new(self.binder, table, &table.name);
        let checks = self.binder.for_table(table).partition_checks(&scope)?;
        let mut targets = Vec::new();
        let tables = family.partitioned_tables();
        let mut nodes = Vec::with_capacity(tables.len());
        let mut columns = Vec::new();
        checks.iter().for_each(|check| check.1.each_column(&mut |ordinal| columns.push(ordinal)));
        for node in &tables {
            let children = family.children(node);
            let call = self.binder.partition_call_among(node, &children, &scope)?;
            let call = scope.by_ordinal(without_positions(call), table);
            call.each_column(&mut |ordinal| columns.push(ordinal));
            let Expr::Call { args, .. } = &call else {
                return Err(Error::internal("partitions that no call tells apart"));
            };
            let key = args[2..].to_vec();
            let mut partitions = BTreeMap::new();
            for child in children {
                let next = match tables.iter().position(|it| it.id == child.id) {
                    Some(place) => Next::Node(place),
                    None => {
                        targets.push(child.clone());
                        Next::Member(targets.len() - 1)
                    }
                };
                partitions.insert(child.id.0 as i32, next);
            }
            let shown_key = crate::system::key_list(self.catalog, node, crate::bind::print::Style::Pretty);
            nodes.push(RouterNode { shown_key, table: node.clone(), key, partition: call, partitions });
        }
        Ok((Router { checks, nodes, columns }, targets))
    }

    pub(crate) fn relations_of(
        &mut self,
        members: &PartitionedChange,
        leaves: bool,
    ) -> Result<Option<Arc<Relations>>> {
        let mut all: Option<Relations> = None;
        // MERGE inserts into chunks under the foreign keys of their hypertable.
        for table in members.all_tables().filter(|it| !it.is_partitioned() || it.is_hypertable()) {
            let Some(own) = self.relations(table, leaves)? else { continue };
            let all = all.get_or_insert_with(Relations::default);
            for (id, related) in &own.tables {
                match all.tables.get(id) {
                    Some(known) if known.is_changed || !related.is_changed => {}
                    _ => drop(all.tables.insert(*id, related.clone())),
                }
            }
        }
        Ok(all.map(Arc::new))
    }
}

/// The tables that have the rows of one: itself unless it is partitioned, and those that inherit from it.
pub(crate) fn tables_with_rows(catalog: &Catalog, table: &Arc<Table>) -> Vec<Arc<Table>> {
    let mut all = vec![table.clone()];
    all.extend(descendants(catalog, table));
    all.retain(|it| !it.is_partitioned());
    all
}

/// The partitioned tables among a table and its descendants, itself first.
fn partitioned_tables(catalog: &Catalog, table: &Arc<Table>) -> Vec<Arc<Table>> {
    let mut all = vec![table.clone()];
    all.extend(catalog.descendants(table));
    all.retain(|it| it.is_partitioned());
    all
}

/// For each visible column of a table, its ordinal in a member.
fn ordinals_in(member: &Table, table: &Table) -> Result<Vec<Option<usize>>> {
    let mut ordinals = vec![None; table.columns.len()];
    for (ordinal, column) in table.visible() {
        ordinals[ordinal] = Some(member.column(&column.name).ok_or_else(|| lacks(member, table, ordinal))?);
    }
    Ok(ordinals)
}

fn lacks(member: &Table, table: &Table, ordinal: usize) -> Error {
    let column = &table.columns[ordinal].name;
    Error::corrupt(format!("table \"{}\" inherits and lacks column \"{column}\"", member.name))
}

/// The type of a column in an expression.
fn column_type(expr: &Expr, id: usize) -> SqlType {
    let mut found = SqlType::Unknown;
    expr.any(&mut |it| match it {
        Expr::Column { id: own, ty } if *own == id => {
            found = *ty;
            true
        }
        _ => false,
    });
    found
}

/// The keys of a member that are those of the named table.
fn arbiters(table: &Table, member: &Table, own: &[Option<usize>], named: &Arbiters) -> Result<Arbiters> {
    let Arbiters::Some { primary, indexes } = named else { return Ok(Arbiters::All) };
    let placed = |ordinals: &mut dyn Iterator<Item = usize>| -> Option<Vec<usize>> {
        ordinals.map(|ordinal| own[ordinal]).collect()
    };
    let mut found = Arbiters::Some { primary: false, indexes: Vec::new() };
    let Arbiters::Some { primary: has_primary, indexes: trees } = &mut found else { return Ok(found) };
    let mut wanted: Vec<(Option<Vec<usize>>, Option<&Definition>)> = Vec::new();
    if *primary {
        wanted.push((placed(&mut table.primary_key.iter().copied()), None));
    }
    for index in table.indexes.iter().filter(|index| indexes.contains(&index.tree)) {
        let key_count = index.columns.len() - usize::from(index.predicate.is_some());
        let key = placed(&mut index.columns[..key_count].iter().map(|it| it.ordinal));
        match member.index_like(table, index).filter(|_| key.is_none()) {
            // An expression has no ordinal in common with the partition.
            Some(place) => trees.push(member.indexes[place].tree),
            None => wanted.push((key, index.predicate.as_ref())),
        }
    }
    for (key, predicate) in wanted {
        let key = key.ok_or_else(|| Error::unsupported("ON CONFLICT by an expression in partitions"))?;
        let is_it = |index: &&Index| {
            let key_count = index.columns.len() - usize::from(index.predicate.is_some());
            let columns = index.columns[..key_count].iter().map(|it| it.ordinal);
            index.unique && index.predicate.as_ref() == predicate && columns.eq(key.iter().copied())
        };
        let before = trees.len();
        trees.extend(member.indexes.iter().filter(is_it).map(|index| index.tree));
        let is_primary = predicate.is_none() && member.primary_key == key;
        *has_primary |= is_primary;
        if !is_primary && trees.len() == before {
            return Err(Error::corrupt(format!("partition \"{}\" lacks a key of its table", member.name)));
        }
    }
    Ok(found)
}
