//! Applies a statement to batches of its source, table by table. An ordinary table is the case of one. A row whose new values belong to
//! another partition is deleted from the one and inserted into the other.
//!
//! Invariant PRT1: rows are taken in the order of the source, so that RETURNING gives them in that order.

use crate::recheck::Rechecker;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use arrow_array::{Array, ArrayRef, UInt32Array};
use orrery_base::kv::RowLock;
use orrery_base::{Cx, Error, Result};
use orrery_expr::Expr;
use orrery_expr::functions::Volatility;
use orrery_plan::CarriedColumns;
use orrery_plan::Relations;
use orrery_plan::triggers::BoundTrigger;
use orrery_plan::{Arbiters, ConflictUpdate, Insert, MergeAction, PartitionedChange, Returning, Statement};
use orrery_types::catalog::Table;
use orrery_types::catalog::triggers::{Operation, Timing};
use orrery_types::datum::Datum;

use super::change::{LockedRows, RowsToChange, assign, lock_rows};
use super::chunks::ChunkWriter;
use super::conflict::Upsert;
use super::insert::insert_batch;
use super::partitioned::{self, named_columns, own_columns};
use super::writer::{RowWriter, Rules};
use super::{Target, returned};
use crate::partition::take;
use crate::{Batch, ExecContext};

/// What a statement does to one table, over that table's columns.
#[derive(Clone, Copy)]
pub(super) struct TableChange<'a> {
    pub(super) table: &'a Arc<Table>,
    pub(super) rules: Rules<'a>,
    pub(super) skip: Option<&'a Arbiters>,
    pub(super) conflict_update: Option<&'a ConflictUpdate>,
    pub(super) assignments: &'a [(usize, Expr)],
    pub(super) actions: &'a [MergeAction],
    pub(super) returning: Option<&'a Returning>,
    pub(super) carried: &'a CarriedColumns,
}

impl<'a> TableChange<'a> {
    pub(super) fn of_table(table: &'a Arc<Table>) -> Self {
        TableChange {
            table,
            rules: (&[], &[]),
            skip: None,
            conflict_update: None,
            assignments: &[],

            actions: &[],
            returning: None,
            carried: CarriedColumns::none(),
        }
    }

    pub(super) fn of_insert(it: &'a Insert) -> Self {
        TableChange {
            rules: (&it.generated, &it.checks),
            skip: it.skip.as_ref(),
            conflict_update: it.conflict_update.as_ref(),
            returning: it.returning.as_ref(),
            ..TableChange::of_table(&it.table)
        }
    }

    /// The change of the table that a statement names, and the source of its rows.
    pub(super) fn of(statement: &'a Statement) -> Option<(Self, &'a Arc<orrery_plan::Plan>)> {
        let plain =
            TableChange { returning: statement.returning(), ..TableChange::of_table(statement.target()?) };
        Some(match statement {
            Statement::Insert(it) => (TableChange::of_insert(it), &it.source),
            Statement::Update(it) => (
                TableChange {
                    rules: (&it.generated, &it.checks),
                    assignments: &it.assignments,
                    carried: &it.carried,
                    ..plain
                },
                &it.source,
            ),
            Statement::Delete(it) => {
                (TableChange { rules: (&it.generated, &[]), carried: &it.carried, ..plain }, &it.source)
            }
            Statement::Merge(it) => (
                TableChange { rules: (&it.generated, &it.checks), actions: &it.actions, ..plain },
                &it.source,
            ),
            Statement::Query(_) | Statement::With(_) => return None,
        })
    }

    /// Whether each row must be written before the effects for the next one happen.
    pub(super) fn has_ordered_effects(self, relations: Option<&Arc<Relations>>) -> bool {
        let sees_order = |it: &BoundTrigger| {
            it.kind.is_for_row
                && match it.kind.timing {
                    Timing::Before => it.callee.suspends,
                    Timing::After => !self.actions.is_empty(),
                    Timing::InsteadOf => true,
                }
        };
        // A STABLE routine may call a volatile one, which sees the earlier rows.
        let mut may_hide_effects = |expr: &Expr| match expr {
            Expr::Callee(callee) => {
                callee.suspends && callee.routine.function.volatility == Volatility::Stable
            }
            _ => false,
        };
        relations.is_some_and(|it| it.all_triggers().any(sees_order))
// MERGE takes the rows of a batch action by action, but returns them in order (PRT1).
|| !self.actions.is_empty() && self.returning.is_some()
            || self.returning.iter().flat_map(|it| &it.exprs).any(|it| it.effect_count() > 0)
            || self.computed().any(|expr| expr.any(&mut may_hide_effects))
            || self.computed().chain(self.rules.1.iter().map(|it| &it.1)).any(Expr::needs_single_rows)
    }

    /// What the statement may do to its table, in the order of BEFORE STATEMENT triggers, with the columns that it assigns.
    pub(super) fn operations(self, statement: &Statement) -> Vec<(Operation, Vec<usize>)> {
        let of_merge =
            self.actions.iter().flat_map(|it| if let MergeAction::Update(set) = it { &set[..] } else { &[] });
        let assigned: Vec<usize> = self
            .assignments
            .iter()
            .chain(self.conflict_update.iter().flat_map(|it| &it.assignments))
            .chain(of_merge)
            .map(|it| it.0)
            .collect();
        let inserts = matches!(statement, Statement::Insert(_))
            || self.actions.iter().any(|it| matches!(it, MergeAction::Insert(_)));
        let deletes = matches!(statement, Statement::Delete(_))
            || self.actions.iter().any(|it| matches!(it, MergeAction::Delete));
        [
            (inserts, Operation::Insert),
            (!assigned.is_empty(), Operation::Update),
            (deletes, Operation::Delete),
        ]
        .into_iter()
        .filter(|it| it.0)
        .map(|it| (it.1, assigned.clone()))
        .collect()
    }

    /// The expressions whose values are kept for each row.
    pub(super) fn computed(self) -> impl Iterator<Item = &'a Expr> {
        let of_actions = self.actions.iter().flat_map(|action| match action {
            MergeAction::Update(assignments) => assignments.iter().map(|it| &it.1).collect(),
            MergeAction::Insert(values) => values.iter().collect(),
            MergeAction::Nothing | MergeAction::Delete => Vec::new(),
        });
        self.assignments
            .iter()
            .chain(self.rules.0)
            .map(|it| &it.1)
            .chain(of_actions)
            .chain(self.returning.into_iter().flat_map(|it| &it.exprs))
    }
}

/// The tables that a statement writes to, by their places among the members.
pub(super) struct Tables<'a> {
    context: &'a ExecContext,
    named: TableChange<'a>,
    members: Option<&'a PartitionedChange>,
    targets: Vec<OnceLock<Target<'a>>>,
    upserts: BTreeMap<usize, Upsert<'a>>,
    chunks: ChunkWriter,
}

/// How many rows were changed, and RETURNING of them.
#[derive(Default)]
pub(super) struct Changed {
    pub(super) row_count: u64,
    pub(super) returning: Vec<Batch>,
}

impl Changed {
    pub(super) fn add(&mut self, more: Changed) {
        self.row_count += more.row_count;
        self.returning.extend(more.returning);
    }
}

/// Rows of the source that are in one table.
pub(super) struct TableRows {
    pub(super) place: usize,
    pub(super) batch: Batch,
}

impl<'a> Tables<'a> {
    pub(super) fn new(
        context: &'a ExecContext,
        named: TableChange<'a>,
        members: Option<&'a PartitionedChange>,
    ) -> Self {
        let targets = (0..members.map_or(1, |it| it.tables.len())).map(|_| OnceLock::new()).collect();
        Tables { context, named, members, targets, upserts: BTreeMap::new(), chunks: ChunkWriter::default() }
    }

    /// The position of the row's key in the source. Members have the number of the row's table before it.
    pub(super) fn key_column(&self) -> usize {
        self.members.map_or(self.named.table.columns.len(), |it| it.types.len() + 1)
    }

    pub(super) fn change(&self, place: usize) -> TableChange<'a> {
        let Some(it) = self.members.map(|members| &members.tables[place]) else { return self.named };
        TableChange {
            assignments: &it.assignments,

            actions: &it.actions,
            ..TableChange::of_insert(&it.insert)
        }
    }

    pub(super) fn target(&self, place: usize) -> &Target<'a> {
        self.targets[place].get_or_init(|| {
            let change = self.change(place);
            let mut target = Target::for_writing(self.context, change.table, change.rules.0);
            target.carried = change.carried;
            target
        })
    }

    /// Cuts a batch where the table changes (PRT1).
    pub(super) fn runs(&self, batch: Batch) -> Result<Vec<TableRows>> {
        let runs = match self.members {
            Some(members) => partitioned::runs(members, &batch)?,
            None => vec![(0, batch)],
        };
        Ok(runs.into_iter().map(|(place, batch)| TableRows { place, batch }).collect())
    }

    /// Inserts rows with the columns of the named table where they belong. RETURNING reads `beside` after a single row.
    pub(super) async fn insert(
        &mut self,
        cx: &Cx,
        writer: &mut RowWriter<'_>,
        batch: &Batch,
        beside: &[ArrayRef],
    ) -> Result<Changed> {
        assert!(
            beside.is_empty() || batch.row_count == 1,
            "routing and triggers would part rows from what is beside them"
        );
        if self.named.table.is_hypertable() {
            // MERGE has members, and its own RETURNING expects the number of the row's table.
            let whole = self.members.and_then(|members| members.later_chunks.as_ref());
            let named = TableChange {
                returning: whole.map_or(self.named.returning, |whole| whole.insert.returning.as_ref()),
                ..self.named
            };
            return Box::pin(self.chunks.insert(cx, (self.context, named), writer, batch, beside)).await;
        }
        let mut changed = Changed::default();
        for rows in self.route(batch, writer)? {
            let mut upsert = self.upserts.remove(&rows.place).or_else(|| Upsert::of(self.change(rows.place)));
            changed.add(self.insert_into(cx, writer, &rows, upsert.as_mut(), beside).await?);
            self.upserts.extend(upsert.map(|it| (rows.place, it)));
        }
        Ok(changed)
    }

    fn route(&self, batch: &Batch, writer: &RowWriter<'_>) -> Result<Vec<TableRows>> {
        let row_count = batch.row_count;
        if row_count == 0 {
            return Ok(Vec::new());
        }
        let Some(members) = self.members else { return self.runs(batch.clone()) };
        let columns = &batch.columns[..members.types.len()];
        let mut groups: Vec<(usize, Vec<u32>)> = Vec::new();
        for (row, place) in
            partitioned::places(members, columns, row_count, &writer.runtime.eval())?.into_iter().enumerate()
        {
            // In order where RETURNING or a trigger shows it; otherwise each table's rows together.
            let candidates =
                if self.named.returning.is_some() || writer.has_triggers() { 1 } else { groups.len() };
            match groups.iter_mut().rev().take(candidates).find(|it| it.0 == place) {
                Some(group) => group.1.push(row as u32),
                None => groups.push((place, vec![row as u32])),
            }
        }
        groups
            .into_iter()
            .map(|(place, rows)| {
                let columns = own_columns(&members.tables[place], columns, row_count)?;
                Ok(TableRows { place, batch: take(&Batch { columns, row_count }, &UInt32Array::from(rows))? })
            })
            .collect()
    }

    async fn insert_into(
        &self,
        cx: &Cx,
        writer: &mut RowWriter<'_>,
        rows: &TableRows,
        upsert: Option<&mut Upsert<'_>>,
        beside: &[ArrayRef],
    ) -> Result<Changed> {
        let target = self.target(rows.place);
        let after_triggers = match writer.before_insert(cx, target, &rows.batch).await? {
            Some(kept) => {
                self.members.map_or(Ok(()), |it| {
                    partitioned::refuse_moved(it, rows.place, &kept, &writer.runtime.eval())
                })?;
                Some(Batch { columns: super::columns_of(&kept, &target.types)?, row_count: kept.len() })
            }
            None => None,
        };
        let batch = after_triggers.as_ref().unwrap_or(&rows.batch);
        let inserted = insert_batch(cx, target, self.change(rows.place), batch, writer, upsert).await?;
        let beside = [beside, inserted.beside(target)?.as_slice()].concat();
        Ok(Changed {
            row_count: inserted.row_count,
            ..self.returned(cx, writer, rows.place, &inserted.rows, &beside).await?
        })
    }

    /// Locks rows to update them, or without assignments to delete them. `None`: the statement must start again.
    pub(super) async fn lock(
        &self,
        cx: &Cx,
        writer: &RowWriter<'_>,
        rechecker: Option<&mut Rechecker>,
        rows: &TableRows,
        assignments: Option<&[(usize, Expr)]>,
    ) -> Result<Option<Vec<LockedRows>>> {
        let target = self.target(rows.place);
        let batch = &rows.batch;
        let lock = match assignments {
            None => RowLock::Update,
            // The rows of a member are read only under their locks.
            Some(_) if self.members.is_some() => RowLock::NoKeyUpdate,
            Some(assignments) => {
                target.expected_lock(cx, writer.runtime, assignments, &self.inputs(batch)).await?
            }
        };
        self.context.spill_writes(cx).await?;
        // The source gives neither carried columns nor those that only a member has.
        let decoded = match self.members {
            None if target.carried.ordinals.is_empty() => {
                super::rows_of(&batch.columns[..self.key_column()], &target.types, batch.row_count)?
            }
            _ => Vec::new(),
        };
        lock_rows(cx, target, rechecker, batch, self.key_column(), decoded, lock).await
    }

    /// What the source computed beside the rows. It follows their keys, and under MERGE the numbers of their actions.
    pub(super) fn beside<'b>(&self, batch: &'b Batch) -> &'b [ArrayRef] {
        &batch.columns[self.key_column() + 1 + usize::from(!self.named.actions.is_empty())..]
    }

    /// The columns of the source that new values are computed from.
    pub(super) fn inputs(&self, batch: &Batch) -> Batch {
        Batch {
            columns: [&batch.columns[..self.key_column()], self.beside(batch)].concat(),
            row_count: batch.row_count,
        }
    }

    /// Updates locked rows, or without assignments deletes them.
    pub(super) async fn update_or_delete(
        &self,
        cx: &Cx,
        writer: &mut RowWriter<'_>,
        place: usize,
        LockedRows { mut found, source, .. }: LockedRows,
        assignments: Option<&[(usize, Expr)]>,
    ) -> Result<Changed> {
        let target = self.target(place);
        let runtime = writer.runtime;
        let beside = self.beside(&source);
        let Some(assignments) = assignments else {
            let beside =
                &remaining(beside, writer.before_change(cx, target, &mut found, None).await?.as_ref())?;
            if target.has_sharded_unique_index() {
                Box::pin(
                    target.lock_entries_ahead(
                        cx,
                        found.rows.iter().map(|row| [Some(&row[..]), None]).collect(),
                    ),
                )
                .await?;
            }
            for (key, row) in found.keys.iter().zip(&found.rows) {
                writer.delete(cx, target, (key, row), None).await?;
            }
            return self.returned(cx, writer, place, &found.rows, beside).await;
        };
        let mut new_rows = assign(cx, target, assignments, &found.rows, beside, runtime).await?;
        writer.set_assigned(assignments.iter().map(|it| it.0));
        let stay = writer.before_change(cx, target, &mut found, Some(&mut new_rows)).await?;
        // A trigger may have assigned any column.
        let (beside, assignments) =
            (&remaining(beside, stay.as_ref())?, stay.is_none().then_some(assignments));
        let places = self.members.map_or(Ok(Vec::new()), |it| {
            partitioned::new_places(it, place, assignments, &new_rows, &runtime.eval())
        })?;
        match places.iter().all(|it| *it == place) {
            true => self.replace(cx, writer, place, &found, new_rows, beside).await,
            false => {
                Box::pin(self.replace_or_move(cx, writer, place, found, (new_rows, places), beside)).await
            }
        }
    }

    async fn replace(
        &self,
        cx: &Cx,
        writer: &mut RowWriter<'_>,
        place: usize,
        found: &RowsToChange,
        mut new_rows: Vec<Vec<Datum>>,
        beside: &[ArrayRef],
    ) -> Result<Changed> {
        writer.update(cx, self.target(place), self.change(place).rules, found, &mut new_rows).await?;
        self.returned(cx, writer, place, &new_rows, beside).await
    }

    /// Changes rows of which some go to other places. Those are deleted first, which frees their keys.
    async fn replace_or_move(
        &self,
        cx: &Cx,
        writer: &mut RowWriter<'_>,
        from: usize,
        found: RowsToChange,
        (new_rows, places): (Vec<Vec<Datum>>, Vec<usize>),
        beside: &[ArrayRef],
    ) -> Result<Changed> {
        let mut skipped = Vec::new();
        writer.is_moving = true;
        for at in (0..places.len()).filter(|at| places[*at] != from) {
            let mut one = RowsToChange::one(found.keys[at].clone(), found.rows[at].clone());
            writer.before_change(cx, self.target(from), &mut one, None).await?;
            match one.rows.first() {
                Some(old) => {
                    writer.delete(cx, self.target(from), (&found.keys[at], old), Some(&new_rows[at])).await?
                }
                None => skipped.push(at),
            }
        }
        let (mut changed, mut chunks) = (Changed::default(), ChunkWriter::default());
        for (at, ((key, row), new_row)) in found.keys.into_iter().zip(found.rows).zip(new_rows).enumerate() {
            if skipped.contains(&at) {
                continue;
            }
            let beside: Vec<ArrayRef> = beside.iter().map(|column| column.slice(at, 1)).collect();
            changed.add(match self.members.filter(|_| places[at] != from) {
                None => {
                    self.replace(cx, writer, from, &RowsToChange::one(key, row), vec![new_row], &beside)
                        .await?
                }
                Some(members @ PartitionedChange { later_chunks: Some(whole), .. })
                    if places[at] == partitioned::LATER_CHUNK =>
                {
                    let batch = Batch { columns: named_columns(members, from, &[new_row])?, row_count: 1 };
                    chunks
                        .insert(
                            cx,
                            (self.context, TableChange::of_insert(&whole.insert)),
                            writer,
                            &batch,
                            &beside,
                        )
                        .await?
                }
                Some(members) => {
                    let columns = own_columns(
                        &members.tables[places[at]],
                        &named_columns(members, from, &[new_row])?,
                        1,
                    )?;
                    self.insert_into(
                        cx,
                        writer,
                        &TableRows { place: places[at], batch: Batch { columns, row_count: 1 } },
                        None,
                        &beside,
                    )
                    .await?
                }
            });
        }
        writer.is_moving = false;
        Ok(changed)
    }

    /// Moves a locked row if its new values belong to another partition, and returns whether it did.
    pub(super) async fn move_row(
        &self,
        cx: &Cx,
        writer: &mut RowWriter<'_>,
        table: &Table,
        found: &RowsToChange,
        new_row: &[Datum],
    ) -> Result<bool> {
        let Some(members) = self.members else { return Ok(false) };
        let from = members.tables.iter().position(|member| member.table().id == table.id);
        let (from, new_rows) =
            (from.ok_or_else(|| Error::internal("a table that is no partition"))?, vec![new_row.to_vec()]);
        let places = partitioned::places(
            members,
            &named_columns(members, from, &new_rows)?,
            1,
            &writer.runtime.eval(),
        )?;
        if places == [from] {
            return Ok(false);
        }
        if places == [partitioned::LATER_CHUNK] {
            return Err(Error::new(
                orrery_base::SqlState::CHECK_VIOLATION,
                "a foreign key's action cannot move a row to a new chunk",
            ));
        }
        self.replace_or_move(cx, writer, from, found.clone(), (new_rows, places), &[]).await.map(|_| true)
    }

    async fn returned(
        &self,
        cx: &Cx,
        writer: &RowWriter<'_>,
        place: usize,
        rows: &[Vec<Datum>],
        beside: &[ArrayRef],
    ) -> Result<Changed> {
        let (returning, types) = (self.change(place).returning, &self.target(place).types);
        let batch = returned(cx, returning, rows, types, beside, writer.runtime).await?;
        Ok(Changed { row_count: rows.len() as u64, returning: batch.into_iter().collect() })
    }
}

/// What stands beside the rows that no trigger has skipped.
fn remaining(beside: &[ArrayRef], stay: Option<&arrow_array::BooleanArray>) -> Result<Vec<ArrayRef>> {
    beside
        .iter()
        .map(|column| {
            stay.map_or_else(|| Ok(column.clone()), |stay| orrery_types::kernels::filter(column, stay))
        })
        .collect()
}
