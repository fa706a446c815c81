//! Foreign keys: what a change of rows must find, and what it brings with it.
//!
//! Invariants:
//! - FK1: a referencing row is written, then its referenced key is locked (`KeyShare`) and looked up in its newest version; a
//!   referenced key is locked (`Update`) before it goes, then referencing rows are looked for in their newest versions. So of
//!   two transactions that meet, the later one waits, and sees what the first did.
//! - FK2: checks and actions run after the statement's own changes, first come first served, as PostgreSQL's queue of triggers:
//!   rows of one statement may refer to each other.
//! - FK3: an action on a row that the snapshot of a transaction above READ COMMITTED does not see is 40001.
//! - FK4: a check that waits for the end of the transaction (`deferred`) asks the same of what the tables hold then.

use super::check::of_constraint;
use super::check::shown_key;
use super::deferred::Deferred;
use super::inexact_keys::{Periods, indexed_values};
use super::moved_checks::MovedCheck;
use super::referrers::Referrers;
use super::triggers::QueuedTrigger;

use super::target::Target;
use crate::ExecContext;
use crate::build::CopiedColumns;
use crate::calls::ChunkRequest;
use crate::entries::{EntryScan, may_have_long_keys};
use crate::methods::{IndexAccess, exclusion};
use orrery_base::kv::{KeyRange, Lookup, ReadMode, RowLock, Scan, Wait};
use orrery_base::long_values::ColumnSet;
use orrery_base::{Cause, Cx, Error, Result, SqlState, TreeId};
use orrery_expr::functions::cast::cast_datum;
use orrery_expr::functions::text_backed_casts;
use orrery_plan::{Referrer, Related, Relations};
use orrery_types::SqlType;
use orrery_types::catalog::hypertable::time_of;
use orrery_types::catalog::{Action, Catalog, ForeignKey, KeyComparison, Table};
use orrery_types::datum::Datum;
use orrery_types::encode;
use orrery_types::text::FormatSettings;
use std::collections::VecDeque;
use std::sync::Arc;

/// What is to be done after the statement's own changes.
#[derive(Clone)]
pub(crate) enum Event {
    /// An AFTER trigger fires.
    Trigger(Box<QueuedTrigger>),
    /// A row has these values in a foreign key's columns: number `key` of the table's. Of a hypertable, the row is in `chunk`.
    Refers { table: u32, key: usize, values: Vec<Datum>, chunk: Option<Arc<Table>> },
    /// A referenced row had these values in the columns of referrer number `referrer`, and has others now, or is gone.
    Left { table: u32, referrer: usize, old: Vec<Datum>, new: Option<Vec<Datum>> },
    /// A row has these values in the columns of a deferrable UNIQUE constraint: that of index number `index`.
    Repeats { table: u32, index: usize, values: Vec<Datum> },
}

/// What an event is about.
pub(crate) struct Constraint<'a> {
    /// The table that has it.
    pub(super) table: u32,
    /// The table that it refers to; of a UNIQUE constraint its own.
    pub(super) target: u32,
    pub(super) name: &'a str,
    /// DEFERRABLE, INITIALLY DEFERRED
    pub(super) timing: (bool, bool),
    /// Whether it looks at rows only: actions do not wait.
    pub(super) may_wait: bool,
}

impl<'a> Constraint<'a> {
    pub(super) fn of_moved(MovedCheck { table, target, name, .. }: &'a MovedCheck) -> Self {
        Constraint { table: *table, target: *target, name, timing: (true, true), may_wait: true }
    }

    fn of_key(table: u32, key: &'a ForeignKey, may_wait: bool) -> Self {
        let ForeignKey { name, target, deferrable, deferred, .. } = key;
        Constraint { table, target: *target, name, timing: (*deferrable, *deferred), may_wait }
    }
}

impl QueuedTrigger {
    /// It does not wait among the checks, which may be made twice, but in a list of its own.
    pub(crate) fn constraint(&self) -> Constraint<'_> {
        let it = &self.trigger;
        Constraint {
            table: it.owner,
            target: it.table,
            name: &it.description.name,
            timing: it.kind.constraint.unwrap_or_default(),
            may_wait: false,
        }
    }
}

impl Event {
    /// The constraint that it is about.
    pub(crate) fn constraint<'a>(&'a self, relations: &'a Relations) -> Result<Constraint<'a>> {
        Ok(match self {
            Event::Trigger(queued) => queued.constraint(),
            Event::Refers { table, key, .. } => {
                Constraint::of_key(*table, &related(relations, *table)?.table.foreign_keys[*key], true)
            }
            Event::Left { table, referrer, new, .. } => {
                let Referrer { table, key } = &related(relations, *table)?.referrers[*referrer];
                let action = if new.is_some() { key.on_update } else { key.on_delete };
                Constraint::of_key(*table, key, action == Action::NoAction)
            }
            Event::Repeats { table, index, .. } => {
                let index = &related(relations, *table)?.table.indexes[*index];
                Constraint {
                    table: *table,
                    target: *table,
                    name: &index.name,
                    timing: index.timing,
                    may_wait: true,
                }
            }
        })
    }

    /// Whether the table has the constraint, or is referred to by it.
    pub(super) fn is_of(&self, relations: &Relations, table: u32) -> bool {
        matches!(self, Event::Refers { chunk: Some(chunk), .. } if chunk.id.0 == table)
            || self.constraint(relations).is_ok_and(|it| it.table == table || it.target == table)
    }

    /// Looks at what the tables hold now, long after the change (FK4). With a `catalog`, indexes and partitions may have come and gone
    /// since. Errors: 23503, 23505.
    pub(super) async fn check_late(
        &self,
        cx: &Cx,
        context: &ExecContext,
        relations: &Relations,
        catalog: Option<&Catalog>,
    ) -> Result<()> {
        // A chunk may be newer than the catalog of a transaction's snapshot.
        let current = |then: &Arc<Table>| {
            catalog.and_then(|catalog| catalog.table_by_id(then.id.0)).unwrap_or(then).clone()
        };
        // DROP INDEX … CASCADE takes foreign keys with it.
        let has_key = |child: &Table, key: &ForeignKey| {
            child.foreign_keys.iter().any(|own| own.target == key.target && own.columns == key.columns)
        };
        match self {
            Event::Refers { table, key, values, chunk } => {
                let child_then = &related(relations, *table)?.table;
                let foreign = &child_then.foreign_keys[*key];
                let child = current(child_then);
                if !has_key(&child, foreign) {
                    return Ok(());
                }
                let target_then = related(relations, foreign.target)?;
                let target = current(&target_then.table);
                let current_parts =
                    catalog.filter(|_| target.is_partitioned()).map(|catalog| catalog.leaves(&target));
                let parts = current_parts.as_ref().unwrap_or(&target_then.parts);
                let outcome = must_refer(cx, context, &child, foreign, (&target, parts), values).await;
                let is_violated =
                    outcome.as_ref().is_err_and(|error| error.code() == SqlState::FOREIGN_KEY_VIOLATION);
                let holder = chunk.as_ref().map_or(child, current);
                if is_violated && referring(cx, context, &holder, &foreign.columns, values).await?.is_empty()
                {
                    // The row that referred to nothing is gone, or refers to another by now.
                    return Ok(());
                }
                outcome
            }
            Event::Trigger(_) => Err(Error::internal("a trigger among the deferred checks")),
            Event::Left { table, referrer, old, .. } => {
                let parent = related(relations, *table)?;
                let Referrer { table, key } = &parent.referrers[*referrer];
                let child = current(&related(relations, *table)?.table);
                if !has_key(&child, key) {
                    return Ok(());
                }
                must_be_free(cx, context, &current(&parent.table), (&child, key), Action::NoAction, old).await
            }
            Event::Repeats { table, index, values } => {
                let table_then = &related(relations, *table)?.table;
                let table = current(table_then);
                match table.indexes.iter().position(|own| own.tree == table_then.indexes[*index].tree) {
                    Some(place) => must_be_one(cx, context, &table, place, values).await,
                    None => Ok(()),
                }
            }
        }
    }
}

pub(super) fn related(relations: &Relations, table: u32) -> Result<&Related> {
    relations.tables.get(&table).ok_or_else(|| Error::internal("a table without its foreign keys"))
}

/// The queue of one statement.
pub(super) struct Referential<'a> {
    pub(super) relations: &'a Arc<Relations>,
    pub(super) queue: VecDeque<Event>,
}

impl<'a> Referential<'a> {
    pub(super) fn new(relations: &'a Arc<Relations>) -> Self {
        Referential { relations, queue: VecDeque::new() }
    }

    fn related(&self, table: u32) -> Result<&'a Related> {
        related(self.relations, table)
    }

    /// Whether DISABLE TRIGGER ALL or `session_replication_role` has switched the event's foreign key off. Errors: 42501.
    pub(super) fn is_skipped(&self, context: &ExecContext, event: &Event) -> Result<bool> {
        let is_disabled = match event {
            Event::Refers { table, key, .. } => self.related(*table)?.table.foreign_keys[*key].skips_check,
            Event::Left { table, referrer, .. } => {
                self.related(*table)?.referrers[*referrer].key.skips_actions
            }
            Event::Trigger(_) | Event::Repeats { .. } => return Ok(false),
        };
        Ok(is_disabled || context.environment.is_replica()?)
    }

    /// Whether a check is left for the end of the transaction: it was taken then.
    pub(super) fn waits(&self, deferred: Option<&Deferred>, event: &Event) -> Result<bool> {
        let Some(deferred) = deferred else { return Ok(false) };
        let constraint = event.constraint(self.relations)?;
        let waits = constraint.may_wait && deferred.is_deferred(&constraint);
        if waits {
            deferred.push(self.relations.clone(), event.clone());
        }
        Ok(waits)
    }

    /// A row came.
    pub(super) fn inserted(&mut self, table: &Table, row: &[Datum]) -> Result<()> {
        for key in 0..self.related(table.id.0)?.table.foreign_keys.len() {
            let values = pick(row, &table.foreign_keys[key].columns);
            self.queue.push_back(Event::Refers { table: table.id.0, key, values, chunk: None });
        }
        self.repeats(table, None, row);
        Ok(())
    }

    /// A row has new values in the columns of deferrable UNIQUE constraints.
    fn repeats(&mut self, table: &Table, old: Option<&[Datum]>, new: &[Datum]) {
        for (place, index) in table.indexes.iter().enumerate().filter(|it| it.1.timing.0) {
            let ordinals: Vec<usize> = index.columns.iter().map(|it| it.ordinal).collect();
            let values = pick(new, &ordinals);
            let is_new = old.is_none_or(|old| !same(&pick(old, &ordinals), &values));
            if is_new
                && (index.nulls_equal && index.predicate.is_none() || !values.iter().any(Datum::is_null))
            {
                self.queue.push_back(Event::Repeats { table: table.id.0, index: place, values });
            }
        }
    }

    /// A row changed.
    pub(super) fn updated(&mut self, table: &Table, old: &[Datum], new: &[Datum]) -> Result<()> {
        let related = self.related(table.id.0)?;
        for (referrer, Referrer { key, .. }) in related.referrers.iter().enumerate() {
            let (before, after) = (pick(old, &key.target_columns), pick(new, &key.target_columns));
            if !same(&before, &after) && !before.iter().any(Datum::is_null) {
                let new = Some(after);
                self.queue.push_back(Event::Left { table: table.id.0, referrer, old: before, new });
            }
        }
        for (key, foreign) in table.foreign_keys.iter().enumerate() {
            let (before, after) = (pick(old, &foreign.columns), pick(new, &foreign.columns));
            if !same(&before, &after) {
                self.queue.push_back(Event::Refers { table: table.id.0, key, values: after, chunk: None });
            }
        }
        self.repeats(table, Some(old), new);
        Ok(())
    }

    /// A row went.
    pub(super) fn deleted(&mut self, table: &Table, row: &[Datum]) -> Result<()> {
        let related = self.related(table.id.0)?;
        for (referrer, Referrer { key, .. }) in related.referrers.iter().enumerate() {
            let old = pick(row, &key.target_columns);
            if !old.iter().any(Datum::is_null) {
                self.queue.push_back(Event::Left { table: table.id.0, referrer, old, new: None });
            }
        }
        Ok(())
    }

    /// A row went into another partition: to what refers to the partition alone it is gone, to what refers to their table it has changed.
    /// `new`: laid out as the old one.
    pub(super) fn moved(&mut self, table: &Table, old: &[Datum], new: &[Datum]) -> Result<()> {
        let related = self.related(table.id.0)?;
        for (referrer, Referrer { key, .. }) in related.referrers.iter().enumerate() {
            let (before, after) = (pick(old, &key.target_columns), pick(new, &key.target_columns));
            let is_of_partition = key.target == table.id.0;
            if before.iter().any(Datum::is_null) || !is_of_partition && same(&before, &after) {
                continue;
            }
            let new = (!is_of_partition).then_some(after);
            self.queue.push_back(Event::Left { table: table.id.0, referrer, old: before, new });
        }
        Ok(())
    }

    /// Whether all waits that a batch of new rows brought may be settled before the next batch: none refers to the table itself.
    pub(super) fn is_apart(&self, table: &Table) -> bool {
        table.foreign_keys.iter().all(|key| key.target != table.id.0)
    }
}

/// Errors: 23503 when a row refers to a key that went, and, without RESTRICT, did not come back.
pub(super) async fn must_be_free(
    cx: &Cx,
    context: &ExecContext,
    parent: &Arc<Table>,
    (child, key): (&Arc<Table>, &ForeignKey),
    action: Action,
    old: &[Datum],
) -> Result<()> {
    if key.comparison == KeyComparison::Period {
        let periods = Periods { context, table: parent, columns: &key.target_columns };
        let is_needed = Box::pin(periods.leave_uncovered(cx, child, key, old)).await?;
        return if is_needed { Err(still_referenced(context, parent, child, key, old)) } else { Ok(()) };
    }
    let indexed = indexed_values(key, old.to_vec())?;
    if action == Action::NoAction && find(cx, context, parent, &key.target_columns, &indexed, None).await? {
        return Ok(());
    }
    let may_be_in_chunk = action == Action::NoAction && parent.is_hypertable();
    if may_be_in_chunk && find_any(cx, context, parent, &[], &key.target_columns, &indexed).await? {
        return Ok(());
    }
    let Some(wanted) = converted(old, parent, &key.target_columns, child, &key.columns) else {
        return Ok(());
    };
    let target = Target::new(context, child);
    match Referrers::new(&target, key, &wanted, RowLock::KeyShare).next(cx).await? {
        Some(_) => Err(still_referenced(context, parent, child, key, old)),
        None => Ok(()),
    }
}

pub(super) fn pick(row: &[Datum], ordinals: &[usize]) -> Vec<Datum> {
    ordinals.iter().map(|&ordinal| row[ordinal].clone()).collect()
}

/// Whether a row equals these values in these columns, as their types compare.
pub(super) fn has_values(table: &Table, row: &[Datum], columns: &[usize], values: &[Datum]) -> bool {
    columns.iter().zip(values).all(|(&at, value)| {
        row[at].is_null() == value.is_null() && row[at].order_as(value, table.columns[at].ty).is_eq()
    })
}

/// Equal values need not be identical, and ON UPDATE CASCADE passes the difference on.
fn same(one: &[Datum], other: &[Datum]) -> bool {
    one.iter().zip(other).all(|(left, right)| left.identical(right))
}

/// The values as those of other columns; `None` where one does not fit: then no row there has it.
pub(super) fn converted(
    values: &[Datum],
    from: &Table,
    from_columns: &[usize],
    to: &Table,
    to_columns: &[usize],
) -> Option<Vec<Datum>> {
    let types = from_columns.iter().zip(to_columns);
    let types = types.map(|(&from_at, &to_at)| (from.columns[from_at].ty, to.columns[to_at].ty));
    values.iter().zip(types).map(|(value, (from, to))| convert(value, from, to)).collect()
}

fn convert(value: &Datum, from: SqlType, to: SqlType) -> Option<Datum> {
    let settings = FormatSettings::default();
    match (value, to) {
        (Datum::Text(_), SqlType::TextBacked(_)) if from != to => {
            let cast = |value, from, to| text_backed_casts::cast(value, from, to, false, settings).ok();
            let there = cast(value, from, to)?;
            (cast(&there, to, from)? == *value).then(|| there.clone())
        }
        (Datum::Text(text), _) => convert_text(text, from, to).map(|it| Datum::Text(it.into())),
        _ if from == to || value.is_null() => Some(value.clone()),
        // Only a value that comes back as it was equals one of the other type.
        _ => {
            let there = cast_datum(value, to, false, settings).ok()?;
            cast_datum(&there, from.base(), false, settings).ok()?.order(value).is_eq().then_some(there)
        }
    }
}

/// Between `char(n)` and other texts: with blanks at its end a text is no `char`'s, as nobody would find it again.
fn convert_text(value: &str, from: SqlType, to: SqlType) -> Option<String> {
    let is_char = |ty: SqlType| matches!(ty, SqlType::Char(_));
    let unpadded = value.trim_end_matches(' ');
    match to {
        SqlType::Char(limit) => {
            let (limit, len) = (limit.map_or(0, |it| it as usize), unpadded.chars().count());
            let fits = (is_char(from) || unpadded.len() == value.len()) && (limit == 0 || len <= limit);
            fits.then(|| format!("{unpadded}{}", " ".repeat(limit.saturating_sub(len))))
        }
        _ if is_char(from) => Some(unpadded.to_owned()),
        _ => Some(value.to_owned()),
    }
}

/// Errors: 23503 unless the values are NULL or a row of `target` has them; its key is locked then (FK1).
pub(super) async fn must_refer(
    cx: &Cx,
    context: &ExecContext,
    table: &Arc<Table>,
    key: &ForeignKey,
    (target, parts): (&Arc<Table>, &[Arc<Table>]),
    values: &[Datum],
) -> Result<()> {
    let null_count = values.iter().filter(|value| value.is_null()).count();
    if null_count == values.len() || null_count > 0 && !key.match_full {
        return Ok(());
    }
    let message = format!(
        "insert or update on table \"{}\" violates foreign key constraint \"{}\"",
        table.name, key.name
    );
    let violated = |detail: String| {
        of_constraint(
            Error::new(SqlState::FOREIGN_KEY_VIOLATION, message.clone()).with_detail(detail),
            table,
            &key.name,
        )
    };
    if null_count > 0 {
        return Err(violated("MATCH FULL does not allow mixing of null and nonnull key values.".to_owned()));
    }
    if is_present(cx, context, table, key, (target, parts), values).await? {
        return Ok(());
    }
    let shown = shown_key(context, table, &key.columns, values);
    Err(violated(format!("Key {shown} is not present in table \"{}\".", target.name)))
}

/// Whether a row of `target` has these values, of which none is NULL.
async fn is_present(
    cx: &Cx,
    context: &ExecContext,
    table: &Table,
    key: &ForeignKey,
    (target, parts): (&Arc<Table>, &[Arc<Table>]),
    values: &[Datum],
) -> Result<bool> {
    let Some(wanted) = converted(values, table, &key.columns, target, &key.target_columns) else {
        return Ok(false);
    };
    if key.comparison == KeyComparison::Period {
        let periods = Periods { context, table: target, columns: &key.target_columns };
        return Box::pin(periods.cover(cx, parts, &wanted)).await;
    }
    find_any(cx, context, target, parts, &key.target_columns, &indexed_values(key, wanted)?).await
}

/// Whether a row of a table has these values in the columns of a key; it is locked then. A partitioned table's row is in one of `parts`.
async fn find_any(
    cx: &Cx,
    context: &ExecContext,
    table: &Arc<Table>,
    parts: &[Arc<Table>],
    columns: &[usize],
    values: &[Datum],
) -> Result<bool> {
    let lock = Some(RowLock::KeyShare);
    if !table.is_partitioned() {
        return find(cx, context, table, columns, values, lock).await;
    }
    if table.is_hypertable() {
        let ordinal = table.time_column()?;
        let time = columns.iter().zip(values).find(|it| *it.0 == ordinal).and_then(|it| time_of(it.1));
        let Some(time) = time else { return Ok(false) };
        let chunk = match parts.iter().find(|it| it.time_range().contains(&time.into())) {
            Some(known) => Some(known.clone()),
            // It may be newer than the plan.
            None => {
                context.chunk(ChunkRequest { hypertable: table.clone(), time, is_for_writing: false }).await?
            }
        };
        let Some(chunk) = chunk else { return Ok(false) };
        return find(cx, context, &chunk, columns, values, lock).await;
    }
    for part in parts {
        let own = part.columns_like(table, columns);
        let own = own.ok_or_else(|| Error::corrupt("a partition lacks a column of its table"))?;
        if find(cx, context, part, &own, values, lock).await? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Errors: 23505 when more than one row has these values in the columns of an index. They are locked first, as a key, so of two
/// transactions with one value each the later one waits, and sees both.
pub(super) async fn must_be_one(
    cx: &Cx,
    context: &ExecContext,
    table: &Arc<Table>,
    place: usize,
    values: &[Datum],
) -> Result<()> {
    let index = &table.indexes[place];
    if index.kind.is_exclusion() {
        let at = IndexAccess { cx, txn: &*context.txn, table, index };
        return Box::pin(exclusion::conflict(at, values, exclusion::Checked::Deferred))
            .await?
            .map_or(Ok(()), |it| Err(it.0));
    }
    let mut key = Vec::new();
    for (column, value) in index.columns.iter().zip(values) {
        encode::push_key(&mut key, value, table.columns[column.ordinal].ty, column.descending)?;
    }
    context.spill_writes(cx).await?;
    if !context.txn.try_lock(index.tree, &key, RowLock::Update)? {
        context.txn.lock(cx, index.tree, &key, RowLock::Update, Wait::Block).await?;
    }
    let ordinals: Vec<usize> = index.columns.iter().map(|it| it.ordinal).collect();
    // Another index on these columns may keep its NULLs elsewhere.
    let is_single = if values.iter().any(Datum::is_null) {
        let at = IndexAccess { cx, txn: &*context.txn, table, index };
        at.first(KeyRange::prefix(&key), false).await? == at.first(KeyRange::prefix(&key), true).await?
    } else {
        referring(cx, context, table, &ordinals, values).await?.len() < 2
    };
    if is_single {
        return Ok(());
    }
    let message = format!("duplicate key value violates unique constraint \"{}\"", index.name);
    let detail = format!("Key {} already exists.", shown_key(&context.format, table, &ordinals, values));
    Err(of_constraint(
        Error::new(SqlState::UNIQUE_VIOLATION, message).with_detail(detail),
        table,
        &index.name,
    ))
}

/// Whether a row has these values in the columns of a key of the table. With a lock: the key is locked first.
async fn find(
    cx: &Cx,
    context: &ExecContext,
    table: &Arc<Table>,
    columns: &[usize],
    values: &[Datum],
    lock: Option<RowLock>,
) -> Result<bool> {
    let (tree, key) = place_of_key(table, columns, values)?;
    context.spill_writes(cx).await?;
    if let Some(lock) = lock
        && !context.txn.try_lock(tree, &key, lock)?
    {
        context.txn.lock(cx, tree, &key, lock, Wait::Block).await?;
    }
    let found = crate::find_key(cx, context, tree, &key, ReadMode::Current).await?;
    Ok(matches!(found, Lookup::Found { .. }))
}

/// Where the row is found that has these values in the columns of a key.
pub(super) fn place_of_key(table: &Table, columns: &[usize], values: &[Datum]) -> Result<(TreeId, Vec<u8>)> {
    let (tree, order) = key_tree(table, columns)?;
    let mut key = Vec::new();
    for (ordinal, descending) in order {
        let place = columns.iter().position(|column| *column == ordinal);
        let place = place.ok_or_else(|| Error::internal("a key of other columns"))?;
        encode::push_key(&mut key, &values[place], table.columns[ordinal].ty, descending)?;
    }
    Ok((tree, key))
}

/// The tree whose keys are exactly these columns, and their order in it.
pub(crate) fn key_tree(table: &Table, columns: &[usize]) -> Result<KeyPath> {
    let is_same =
        |other: &[usize]| other.len() == columns.len() && other.iter().all(|it| columns.contains(it));
    if is_same(&table.primary_key) {
        return Ok((table.tree, table.primary_key.iter().map(|&ordinal| (ordinal, false)).collect()));
    }
    let fitting = table
        .indexes
        .iter()
        .filter(|index| index.unique && index.is_referable() && is_same(&table.declared_keys(index)));
    // Under a nondeterministic collation, an index that names another one does not hold the keys.
    if let Some(index) = fitting
        .rev()
        .max_by_key(|index| index.columns.iter().filter(|key| table.columns[key.ordinal].hidden).count())
    {
        return Ok((
            index.tree,
            index.columns.iter().map(|key| (table.declared_column(key.ordinal), key.descending)).collect(),
        ));
    }
    Err(Error::internal("a foreign key without the key that it refers to"))
}

/// A tree, and the ordinal and direction of each of its key columns.
pub(crate) type KeyPath = (TreeId, Vec<(usize, bool)>);

/// A tree of all rows whose keys begin with these columns.
pub(crate) fn prefix_tree(table: &Table, columns: &[usize]) -> Option<KeyPath> {
    let primary: KeyPath = (table.tree, table.primary_key.iter().map(|&ordinal| (ordinal, false)).collect());
    let indexes = table.ordered_indexes().map(|it| &table.indexes[it]).filter(|it| it.predicate.is_none());
    let indexes = indexes
        .map(|index| (index.tree, index.columns.iter().map(|it| (it.ordinal, it.descending)).collect()));
    let has_all =
        |first: &[(usize, bool)]| columns.iter().all(|column| first.iter().any(|it| it.0 == *column));
    [primary].into_iter().chain(indexes).find(|it| it.1.get(..columns.len()).is_some_and(has_all))
}

/// The tree through which the rows that refer to a key by these columns are found; `None` if all rows are read.
pub fn referrer_tree(table: &Table, columns: &[usize]) -> Option<orrery_base::TreeId> {
    prefix_tree(table, columns).map(|(tree, _)| tree)
}

/// The keys of the rows that have these values in these columns, in their newest versions: through an index that begins with the
/// columns, if there is one, else by looking at all rows.
pub(super) async fn referring(
    cx: &Cx,
    context: &ExecContext,
    table: &Arc<Table>,
    columns: &[usize],
    values: &[Datum],
) -> Result<Vec<Vec<u8>>> {
    let scan = scan_for_referring(context, table, columns, values)?;
    referring_in(cx, context, table, columns, values, scan).await
}

/// The first half of [`referring`].
pub(super) fn scan_for_referring(
    context: &ExecContext,
    table: &Table,
    columns: &[usize],
    values: &[Datum],
) -> Result<Box<dyn Scan>> {
    let Some((tree, order)) = prefix_tree(table, columns) else {
        return context.txn.scan(table.tree, KeyRange::all(), ReadMode::Current, false);
    };
    let mut prefix = Vec::new();
    for &(ordinal, descending) in &order[..columns.len()] {
        let place = columns.iter().position(|column| *column == ordinal).unwrap_or(0);
        encode::push_key(&mut prefix, &values[place], table.columns[ordinal].ty, descending)?;
    }
    let range = KeyRange::prefix(&prefix);
    match may_have_long_keys(table, tree) {
        true => Ok(EntryScan::open(&context.txn, tree, range, ReadMode::Current, false)),
        false => context.txn.scan(tree, range, ReadMode::Current, false),
    }
}

/// The second half.
pub(super) async fn referring_in(
    cx: &Cx,
    context: &ExecContext,
    table: &Arc<Table>,
    columns: &[usize],
    values: &[Datum],
    mut scan: Box<dyn Scan>,
) -> Result<Vec<Vec<u8>>> {
    let path = prefix_tree(table, columns);
    let tree = path.as_ref().map_or(table.tree, |(tree, _)| *tree);
    let target = Target::new(context, table);
    let (mut found, mut more) = (Vec::new(), true);
    while more {
        let mut pairs = CopiedColumns::new(if tree == table.tree {
            columns.iter().copied().collect()
        } else {
            ColumnSet::ALL
        });
        more = scan.next_batch(cx, &mut pairs).await?;
        for (key, value) in pairs.copied.0 {
            cx.charge(value.len() + 64).await?;
            match &path {
                Some((tree, _)) if *tree != table.tree => found.push(value),
                Some(_) => found.push(key),
                None if has_values(table, &target.decode(&value)?, columns, values) => found.push(key),
                None => {}
            }
        }
    }
    Ok(found)
}

/// Holds the rows of a table against a foreign key that it is about to get. Errors: 23503.
pub async fn check_foreign_key(
    cx: &Cx,
    context: &ExecContext,
    catalog: &Catalog,
    table: &Arc<Table>,
    key: &ForeignKey,
) -> Result<()> {
    let target = catalog.table_by_id(key.target).cloned();
    let target =
        target.ok_or_else(|| Error::new(SqlState::UNDEFINED_TABLE, "the referenced table is gone"))?;
    let parts = catalog.leaves(&target);
    let rows = Target::new(context, table);
    let mut scan = context.txn.scan(table.tree, KeyRange::all(), ReadMode::Current, false)?;
    let mut more = true;
    while more {
        let mut pairs = CopiedColumns::new(key.columns.iter().copied().collect());
        more = scan.next_batch(cx, &mut pairs).await?;
        for (_, value) in pairs.copied.0 {
            cx.charge(value.len() + 64).await?;
            let row = rows.decode(&value)?;
            must_refer(cx, context, table, key, (&target, &parts), &pick(&row, &key.columns)).await?;
        }
    }
    Ok(())
}

/// Whether a row of a table refers to a row of `target`, whose partitions are `parts`.
pub async fn has_referring_row(
    cx: &Cx,
    context: &ExecContext,
    table: &Arc<Table>,
    key: &ForeignKey,
    (target, parts): (&Arc<Table>, &[Arc<Table>]),
) -> Result<bool> {
    let rows = Target::new(context, table);
    let mut scan = context.txn.scan(table.tree, KeyRange::all(), ReadMode::Current, false)?;
    let mut more = true;
    while more {
        let mut pairs = CopiedColumns::new(key.columns.iter().copied().collect());
        more = scan.next_batch(cx, &mut pairs).await?;
        for (_, value) in pairs.copied.0 {
            cx.charge(value.len() + 64).await?;
            let values = pick(&rows.decode(&value)?, &key.columns);
            let has_null = values.iter().any(Datum::is_null);
            if !has_null && is_present(cx, context, table, key, (target, parts), &values).await? {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

fn still_referenced(
    context: &ExecContext,
    parent: &Table,
    child: &Table,
    key: &ForeignKey,
    old: &[Datum],
) -> Error {
    let message = format!(
        "update or delete on table \"{}\" violates foreign key constraint \"{}\" on table \"{}\"",
        parent.name, key.name, child.name
    );
    let shown = shown_key(context, parent, &key.target_columns, old);
    let detail = format!("Key {shown} is still referenced from table \"{}\".", child.name);
    of_constraint(
        Error::new(SqlState::FOREIGN_KEY_VIOLATION, message)
            .caused_by(Cause::StillReferenced)
            .with_detail(detail),
        child,
        &key.name,
    )
}
