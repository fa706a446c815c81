//! Turns logged changes into what a role may see of them: rows in the table's current columns, under its current privileges and policies.

use super::start::Reading;
use super::{Event, Events, Operation, batch_of};
use crate::state::changes::reader::Change;
use crate::statement::result::Rows;
use orrery_base::{Error, Result};
use orrery_plan::Plan;
use orrery_sql::bind::change_stream::{self, CHANGED_ROWS};
use orrery_types::SqlType;
use orrery_types::catalog::{Catalog, Column, Table};
use orrery_types::changes::{ChangeKind, RelationId};
use orrery_types::columns::datum_at;
use orrery_types::datum::Datum;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Rows in one batch of the executor's input.
const BATCH_ROW_COUNT: usize = 1024;

/// For one version of the catalog, as one role sees it.
pub(super) struct Filter {
    catalog: Arc<Catalog>,
    pub(super) table: Arc<Table>,
    plan: Arc<Plan>,
}

/// How the rows of an earlier definition, or of a partition, become rows of the table.
struct Mapping {
    /// For each column its ordinal in the logged row, or else its value.
    columns: Vec<Result<usize, Datum>>,
    /// The role may see the key of any row, which is all that is left of an erased one.
    shows_keys: bool,
}

impl Filter {
    /// Errors: 42P01, 42501.
    pub(super) fn new(reading: &Reading<'_>, table: u32) -> Result<Filter> {
        let (catalog, table) = (reading.catalog.clone(), reading.table(table)?);
        let plan =
            change_stream::visible_rows(&catalog, &table, reading.scope.settings, &reading.scope.governor)?;
        Ok(Filter { catalog, table, plan })
    }

    pub(super) fn is_current(&self, reading: &Reading<'_>) -> bool {
        Arc::ptr_eq(&self.catalog, &reading.catalog)
    }

    /// `None` if the rows no longer fit the table.
    fn mapping(&self, logged: &Table) -> Option<Mapping> {
        let Filter { catalog, table, .. } = self;
        // Ordinals last through renames, and only names connect a partition to its parent.
        let line = catalog.partition_line(logged);
        let has_same_columns =
            || logged.visible().map(|it| (it.0, &it.1.name)).eq(table.visible().map(|it| (it.0, &it.1.name)));
        let current = if line.iter().any(|it| it.id == table.id) {
            &*line[0]
        } else {
            has_same_columns().then_some(logged)?
        };
        let is_text = |ty| matches!(ty, SqlType::Text | SqlType::Varchar(_));
        let source = |column: &Column| {
            if column.hidden {
                return Some(Err(Datum::Null));
            }
            let ordinal = current.column(&column.name)?;
            match logged.columns.get(ordinal).filter(|it| !it.hidden) {
                Some(old) => {
                    (old.ty == column.ty || is_text(old.ty) && is_text(column.ty)).then_some(Ok(ordinal))
                }
                None => Some(Err(current.columns[ordinal].missing.clone())),
            }
        };
        let columns: Vec<_> = table.columns.iter().map(source).collect::<Option<_>>()?;
        let (key, readable) = (logged.identity_key(), change_stream::readable_columns(catalog, table));
        let shows_keys = !key.is_empty()
            && key
                .iter()
                .all(|part| readable.iter().any(|it| columns[*it].as_ref().is_ok_and(|it| it == part)))
            && !catalog.access.has_row_security(catalog.viewer.current, table.id.0);
        Some(Mapping { columns, shows_keys })
    }
}

/// Events whose rows have not passed the filter yet.
pub(super) struct Draft<'a> {
    filter: &'a Filter,
    mappings: BTreeMap<RelationId, Option<Mapping>>,
    /// See [`CHANGED_ROWS`].
    rows: Vec<Vec<Datum>>,
    events: Vec<Event>,
}

impl<'a> Draft<'a> {
    pub(super) fn new(filter: &'a Filter) -> Self {
        Draft { filter, mappings: BTreeMap::new(), rows: Vec::new(), events: Vec::new() }
    }

    /// The events of a record's two steps.
    pub(super) fn events_of(&mut self, change: Change) -> [Option<Event>; 2] {
        let (logged, reset) = (&change.relation.table, Some(Event::new(Operation::Reset)));
        let operation = match change.kind {
            ChangeKind::Insert | ChangeKind::Erased => Operation::Insert,
            ChangeKind::Update => Operation::Update,
            ChangeKind::Delete => Operation::Delete,
            ChangeKind::Truncate if logged.id == self.filter.table.id => {
                return [None, Some(Event::new(Operation::Truncate))];
            }
            ChangeKind::Truncate | ChangeKind::Reset | ChangeKind::DropChunk => return [None, reset],
            // A partition was attached, and its parent has a reset for that.
            ChangeKind::Start => return [None, None],
        };
        let Some(mapping) =
            &*self.mappings.entry(RelationId::of(logged)).or_insert_with(|| self.filter.mapping(logged))
        else {
            return [None, reset];
        };
        let mut add = |row: Vec<Datum>| {
            let values =
                mapping.columns.iter().map(|it| it.as_ref().map_or_else(Datum::clone, |it| row[*it].clone()));
            self.rows.push(values.chain([Datum::Int8(self.rows.len() as i64)]).collect());
            self.rows.len() - 1
        };
        let event = Event { new: change.new.map(&mut add), ..Event::new(operation) };
        if change.kind != ChangeKind::Erased {
            return [None, Some(Event { old: change.old.map(add), ..event })];
        }
        let delete = change.old.and_then(|key| match mapping.shows_keys {
            true => Some(Event { old: Some(add(key)), ..Event::new(Operation::Delete) }),
            false => reset,
        });
        [delete, event.new.is_some().then_some(event)]
    }

    pub(super) fn push(&mut self, event: Event) {
        self.events.pop_if(|last| last.operation == Operation::Reset && event.operation == Operation::Reset);
        self.events.push(event);
    }

    pub(super) async fn finish(self, reading: &mut Reading<'_>) -> Result<Events> {
        let Draft { filter, rows, mut events, .. } = self;
        if rows.is_empty() || events.is_empty() {
            return Ok(Events::without_rows(events, None));
        }
        let types = || filter.table.columns.iter().map(|it| it.ty).chain([SqlType::Int8]);
        let input =
            rows.chunks(BATCH_ROW_COUNT).map(|it| batch_of(it, &mut types())).collect::<Result<_>>()?;
        let (cx, mut running) = (reading.cx, reading.running());
        let mut context = running.context(&filter.catalog, &[], &[])?;
        context.working.push((CHANGED_ROWS, Arc::new(input)));
        let spool = running.spooled(&filter.plan, &context).await?;
        let mut output = Rows::of_spool(spool, Vec::new(), running.link(false));
        let (mut fields, mut visible, mut places) =
            (filter.plan.root.fields.clone(), Vec::new(), vec![None; rows.len()]);
        while let Some(batch) = output.pull(cx).await? {
            for row in 0..batch.row_count {
                let values = batch
                    .columns
                    .iter()
                    .zip(&fields)
                    .map(|(column, field)| datum_at(&**column, field.ty, row));
                let mut values = values.collect::<Result<Vec<_>>>()?;
                let Some(Datum::Int8(number)) = values.pop() else {
                    return Err(Error::internal("a changed row lost its number"));
                };
                places[number as usize] = Some(visible.len());
                visible.push(values);
            }
        }
        fields.pop();
        events.retain_mut(|event| keep_visible(event, &places));
        Ok(Events {
            rows: batch_of(&visible, &mut fields.iter().map(|it| it.ty))?,
            fields,
            ..Events::without_rows(events, None)
        })
    }
}

/// An update into or out of the role's sight becomes an insert or a delete. Returns whether anything is left of the event.
fn keep_visible(event: &mut Event, places: &[Option<usize>]) -> bool {
    let had_rows = event.old.or(event.new).is_some();
    [event.old, event.new] = [event.old, event.new].map(|row| places[row?]);
    event.operation = match (event.old, event.new) {
        (None, None) => return !had_rows,
        (None, Some(_)) => Operation::Insert,
        (Some(_), None) => Operation::Delete,
        (Some(_), Some(_)) => Operation::Update,
    };
    true
}
