//! Turns tables into hypertables, and keeps chunks like them (HYP1).
//!
//! Both happen at the end of every schema change, from what it wrote. So `CREATE TABLE … WITH`, `ALTER TABLE … SET` and the functions in
//! `time_series.sql` share one way in, and no kind of statement can leave a chunk different.

use super::alter::At;
use super::change::Change;
use super::rewrite::{Rows, has_rows, validate};
use super::{NewIndex, STATISTICS, SchemaChange};
use crate::bind::{Alter, check_keys, free_name};
use orrery_base::{Error, Result, SqlState, TreeId};
use orrery_types::catalog::TableOperation;
use orrery_types::catalog::access::{Acl, Grant, ObjectKind, Privileges, RoleId, schema_id};
use orrery_types::catalog::full_name;
use orrery_types::catalog::hypertable::{self as own, CHUNK_SCHEMA, is_integer, time_of};
use orrery_types::catalog::options::{Parameter, ParameterScope, ParameterType};
use orrery_types::catalog::{Column, Definition, IndexColumn, PartitionKey, Partitioning, Strategy, Table};
use orrery_types::datum::{Datum, Interval};
use orrery_types::text::{self, FormatSettings};
use orrery_types::{SqlType, civil, encode, names};
use std::collections::BTreeSet;
use std::sync::Arc;

/// These say how a table becomes a hypertable, and are not stored.
const FOR_CONVERSION: [Parameter; 3] =
    [Parameter::PartitionColumn, Parameter::DefaultIndexes, Parameter::MigrateData];

fn invalid(message: String) -> Error {
    Error::new(SqlState::INVALID_PARAMETER_VALUE, message)
}

impl Change {
    /// Errors: those of [`Change::convert`]; 0A000 for what a hypertable or a chunk cannot have; 2BP01.
    pub(super) async fn keep_hypertables(&mut self, at: At<'_>) -> Result<()> {
        self.keep_chunk_schema(at).await?;
        let mut hypertables = BTreeSet::new();
        for id in self.txn.redefined() {
            let was_one = self.before.table_by_id(id).is_some_and(|it| it.is_hypertable());
            match self.catalog.table_by_id(id).cloned() {
                Some(table) if was_one && !table.declared.options.is_on(Parameter::Hypertable) => {
                    return Err(Error::unsupported("turning a hypertable back into an ordinary table"));
                }
                Some(table) if was_one => self.check_options(at.ctx.format, &table)?,
                Some(table) if table.declared.options.is_on(Parameter::Hypertable) => {
                    Box::pin(self.convert(at, &table)).await?
                }
                table => {
                    hypertables.extend(self.check_other_object(id, table.as_deref())?);
                    continue;
                }
            }
            hypertables.insert(id);
        }
        for id in hypertables {
            Box::pin(self.check_chunks(at, id)).await?;
        }
        self.follow_owners();
        self.follow_renamed_clocks()
    }

    /// Dumps load the option by name, so it is renamed with its function or that function's schema.
    fn follow_renamed_clocks(&mut self) -> Result<()> {
        if self.before.functions.difference(&self.catalog.functions).next().is_none()
            && self.before.schemas.difference(&self.catalog.schemas).next().is_none()
        {
            return Ok(());
        }
        for table in Vec::from_iter(self.catalog.hypertables().cloned()) {
            let Some(name) = table.declared.options.text(Parameter::IntegerNow) else { continue };
            let old = self.before.functions.values().find(|function| {
                function.inputs().is_empty() && full_name(&self.before, &function.name) == name
            });
            let new_name = old
                .and_then(|old| self.catalog.functions.get(&old.id))
                .map(|new| full_name(&self.catalog, &new.name));
            if let Some(new_name) = new_name.filter(|new_name| new_name != name) {
                let mut table = Table::clone(&table);
                table.declared.options.set(Parameter::IntegerNow, Some(&new_name));
                self.put_table(table)?;
            }
        }
        Ok(())
    }

    /// The schema of chunks comes and goes with the extension.
    async fn keep_chunk_schema(&mut self, at: At<'_>) -> Result<()> {
        let (was, is) = (self.before.schema(CHUNK_SCHEMA), self.catalog.schema(CHUNK_SCHEMA));
        match (self.before.has_time_series(), self.catalog.has_time_series()) {
            (false, true) => {
                self.change_schema(at, SchemaChange::Create(CHUNK_SCHEMA.to_owned(), RoleId::BUILT_IN))
                    .await?;
                let mut acl = Acl::initial(ObjectKind::Schema, RoleId::BUILT_IN);
                acl.add(Grant::plain(RoleId::PUBLIC, RoleId::BUILT_IN, Privileges::USAGE));
                self.catalog
                    .schema(CHUNK_SCHEMA)
                    .into_iter()
                    .for_each(|id| self.catalog.access.update(id, |it| it.acl = Some(acl.clone())));
                Ok(())
            }
            (true, false) if self.catalog.hypertables().next().is_none() => {
                self.drop_ids(at, Vec::from_iter(is), false).await
            }
            (true, true) if was == is => Ok(()),
            (true, _) => Err(Error::new(
                SqlState::DEPENDENT_OBJECTS_STILL_EXIST,
                "the extension timescaledb and its schema are still needed",
            )
            .with_hint("Use DROP EXTENSION timescaledb CASCADE to drop the hypertables too.")),
            (false, false) => Ok(()),
        }
    }

    /// For an object that is no hypertable. Returns the hypertable if it is a chunk.
    fn check_other_object(&self, id: u32, table: Option<&Table>) -> Result<Option<u32>> {
        let is_chunk =
            |id| self.before.table_by_id(id).is_some_and(|it| self.before.hypertable_of(it).is_some());
        let parent = table.and_then(|it| self.catalog.hypertable_of(it));
        if let Some(table) = table.filter(|it| {
            parent.is_none()
                && !it.is_continuous()
                && it.declared.options.iter().any(|option| option.name.is_for(ParameterScope::TimeSeries))
        }) && !is_chunk(id)
        {
            return Err(Error::new(
                SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
                format!("table \"{}\" is not a hypertable", table.name),
            ));
        }
        let Some(name) = self.catalog.name_by_id(id).filter(|_| self.catalog.has_time_series()) else {
            return Ok(None);
        };
        let is_in_schema = schema_id(name).is_some_and(|it| Some(it) == self.catalog.schema(CHUNK_SCHEMA));
        if is_in_schema != is_chunk(id) || parent.is_some() != is_chunk(id) {
            return Err(Error::unsupported(format!(
                "adding a partition to a hypertable, taking one away, or another use of the schema {CHUNK_SCHEMA}"
            )));
        }
        // Dumps have no chunks, and a retention policy must be able to drop them.
        if self.catalog.dependencies_of(id).iter().any(|it| it.on.object() != id && is_chunk(it.on.object()))
        {
            return Err(Error::unsupported("an object that depends on a chunk"));
        }
        Ok(parent.map(|it| it.id.0))
    }

    /// HYP1. Builds the indexes that a chunk lacks.
    async fn check_chunks(&mut self, at: At<'_>, id: u32) -> Result<()> {
        let parent = self.newest(id)?;
        if !parent.columns[parent.time_column()?].not_null {
            let message = "cannot drop not-null constraint from a time-partitioned column";
            return Err(Error::new(SqlState::INVALID_TABLE_DEFINITION, message));
        }
        if parent.indexes.iter().any(|it| it.timing.0) {
            return Err(Error::unsupported("a deferrable unique constraint on a hypertable"));
        }
        let redefined = self.txn.redefined();
        for chunk in self
            .catalog
            .chunks(id)
            .0
            .iter()
            .filter(|it| redefined.contains(&id) || redefined.contains(&it.id.0))
        {
            if parent.indexes.iter().any(|it| chunk.index_like(&parent, it).is_none()) {
                self.complete_keys(at, &parent, chunk.id.0).await?;
            }
            let chunk = self.newest(chunk.id.0)?;
            let is_same = |(a, b): (&Column, &Column)| {
                (a.ty, a.hidden, a.not_null, &a.generated) == (b.ty, b.hidden, b.not_null, &b.generated)
                    && (a.hidden || a.name == b.name)
            };
            let counts = |it: &Table| {
                (it.columns.len(), it.checks.len(), it.foreign_keys.len(), it.primary_key.clone())
            };
            if counts(&chunk) != counts(&parent)
                || !chunk.columns.iter().zip(&parent.columns).all(is_same)
                || chunk.indexes.iter().any(|it| it.timing.0)
                || !self.catalog.access.of(chunk.id.0).triggers.is_empty()
            {
                return Err(Error::unsupported("a change that makes a chunk differ from its hypertable")
                    .with_hint("Change the hypertable instead."));
            }
        }
        Ok(())
    }

    /// After chunks were dropped. Errors: 23503 if a row elsewhere refers to one of theirs.
    pub(super) async fn check_referrers(&self, at: At<'_>, id: TreeId) -> Result<()> {
        let refers = |table: &Arc<Table>| table.foreign_keys.iter().any(|it| it.target == id.0);
        let referrers = Vec::from_iter(self.catalog.tables.values().filter(|it| refers(it)));
        let Some(hypertable) = self.catalog.table_by_id(id.0).filter(|_| !referrers.is_empty()) else {
            return Ok(());
        };
        // For a hypertable the check would ask the engine, which still knows the dropped chunks.
        let (mut catalog, mut partitioned) = (self.catalog.clone(), Table::clone(hypertable));
        partitioned.declared.options.set(Parameter::Hypertable, None);
        catalog.insert_table(partitioned);
        for table in referrers {
            for key in table.foreign_keys.iter().filter(|it| it.target == id.0) {
                orrery_exec::check_foreign_key(at.cx, at.ctx, &catalog, table, key).await.map_err(
                    |error| {
                        if error.code() != SqlState::FOREIGN_KEY_VIOLATION {
                            return error;
                        }
                        let name = names::last(&key.name);
                        Error::new(
                            error.code(),
                            format!("dropping a chunk violates foreign key constraint \"{name}\""),
                        )
                    },
                )?;
            }
        }
        Ok(())
    }

    /// Chunks belong to the owner of their hypertable.
    fn follow_owners(&mut self) {
        if !self.catalog.has_time_series() {
            return;
        }
        for id in Vec::from_iter(self.catalog.hypertables().map(|it| it.id.0)) {
            let owner = self.catalog.access.of(id).owner;
            if owner != self.before.access.of(id).owner {
                self.catalog
                    .chunks(id)
                    .0
                    .iter()
                    .for_each(|it| self.catalog.access.update(it.id.0, |it| it.owner = owner));
            }
        }
    }

    /// Errors: 42703, 22023, 42809, 23502; 0A000 if it has rows and is not told to migrate them, or a key without the time column.
    async fn convert(&mut self, at: At<'_>, old: &Arc<Table>) -> Result<()> {
        let time = self.time_column_of_new(old)?;
        let mut table = Table::clone(old);
        let Column { name, ty, .. } = &old.columns[time];
        let key = PartitionKey::new(Definition::column(name), true, *ty);
        let partitioning =
            Partitioning { strategy: Strategy::Range, keys: vec![key], hash: Default::default() };
        let mut keys = Alter::new(&self.catalog, old).as_new();
        keys.indexes.iter_mut().zip(&old.indexes).for_each(|(new, old)| new.unique = old.unique);
        check_keys(&keys, &partitioning)?;
        let options = &mut table.declared.options;
        let migrates = options.is_on(Parameter::MigrateData);
        let adds_index = options.switch(Parameter::DefaultIndexes).unwrap_or(true);
        FOR_CONVERSION.into_iter().for_each(|parameter| options.set(parameter, None));
        if !migrates && has_rows(at.cx, at.ctx, old).await? {
            return Err(Error::new(
                SqlState::FEATURE_NOT_SUPPORTED,
                format!("table \"{}\" is not empty", old.name),
            )
            .with_hint(
                "You can migrate data by specifying 'migrate_data => true' when calling this function.",
            ));
        }
        validate(at.cx, at.ctx, old, &[time], &[]).await?;
        (table.columns[time].not_null, table.inheritance.partitioning, table.statistics) =
            (true, Some(partitioning), None);
        table.tree = TreeId(self.next_id()?);
        for index in &mut table.indexes {
            index.tree = TreeId(self.next_id()?);
        }
        let mut first_keys = old
            .indexes
            .iter()
            .filter(|it| it.kind.is_ordered() && it.predicate.is_none())
            .map(|it| it.columns[0].ordinal);
        if adds_index && old.primary_key.first() != Some(&time) && !first_keys.any(|it| it == time) {
            let name = free_name(&old.name, &[name], "idx", |it| self.catalog.is_taken(it));
            let key = IndexColumn { descending: true, ..IndexColumn::new(time) };
            table.indexes.push(self.new_index(NewIndex::plain(name, vec![key], false, false))?);
        }
        self.txn.delete(STATISTICS, &old.id.0.to_be_bytes())?;
        self.put_altered(table)?;
        self.check_options(at.ctx.format, &*self.newest(old.id.0)?)?;
        self.migrate(at, old, time).await?;
        self.drop_trees(old)?;
        // Plans that look for its rows must look in the chunks now.
        let referrers = Vec::from_iter(
            self.catalog
                .tables_around([old.id])
                .iter()
                .filter(|it| it.foreign_keys.iter().any(|it| it.target == old.id.0))
                .map(|it| it.id.0),
        );
        referrers.into_iter().try_for_each(|id| self.touch(id))
    }

    /// Checks that a table can become a hypertable.
    fn time_column_of_new(&self, table: &Table) -> Result<usize> {
        let id = table.id.0;
        if !self.catalog.has_time_series() {
            return Err(Error::new(SqlState::UNDEFINED_OBJECT, "extension \"timescaledb\" does not exist")
                .with_hint("Run CREATE EXTENSION timescaledb first."));
        }
        if table.is_partitioned() || !table.inheritance.parents.is_empty() || self.catalog.has_children(table)
        {
            return Err(Error::new(
                SqlState::WRONG_OBJECT_TYPE,
                format!("table \"{}\" is already partitioned", table.name),
            )
            .with_detail("A table that has partitions or children, or is one, cannot become a hypertable."));
        }
        if !self.catalog.supports(table, TableOperation::BecomeHypertable) {
            return Err(Error::unsupported("a hypertable that is temporary or a materialized view"));
        }
        if table.foreign_keys.iter().any(|it| it.target == id) {
            return Err(Error::unsupported("a hypertable that refers to itself"));
        }
        let time = match table.declared.options.text(Parameter::PartitionColumn) {
            Some(name) => table.column(name).ok_or_else(|| {
                Error::new(SqlState::UNDEFINED_COLUMN, format!("column \"{name}\" does not exist"))
            })?,
            None => {
                let first =
                    table.visible().find(|it| matches!(it.1.ty, SqlType::Timestamp | SqlType::Timestamptz));
                first
                    .ok_or_else(|| {
                        invalid(
                            "the table has no timestamp column, and no partition column is named".to_owned(),
                        )
                    })?
                    .0
            }
        };
        let column = &table.columns[time];
        if own::finite_times(column.ty).is_none() || column.generated.is_some() {
            return Err(invalid(format!("invalid type for dimension \"{}\"", column.name))
                .with_hint("Use an integer, timestamp, or date column that is not generated."));
        }
        Ok(time)
    }

    /// Moves the rows of a table that has just become a hypertable into chunks. They keep their keys, and no trigger fires.
    async fn migrate(&mut self, at: At<'_>, old: &Table, time: usize) -> Result<()> {
        let (At { cx, ctx }, parent) = (at, self.newest(old.id.0)?);
        let last_row_id = match old.row_id_sequence.and_then(|id| self.catalog.sequences.get(&id)) {
            Some(sequence) => ctx.environment.position(cx, sequence).await?.0,
            None => 0,
        };
        let (layout, types, mut bytes) = (encode::layout(old), encode::types(old), Vec::new());
        let (mut source, mut chunks) = (Rows::open(cx, ctx, old).await?, own::Chunks::default());
        while let Some((keys, rows)) = source.next(cx).await? {
            ctx.spill_writes(cx).await?;
            for (key, row) in keys.iter().zip(&rows) {
                let time = time_of(&row[time]).ok_or_else(|| Error::internal("a row without a time"))?;
                let tree = match chunks.at(time) {
                    Some(chunk) => chunk.tree,
                    None => {
                        let chunk = self.new_chunk(cx, ctx, &parent, time, last_row_id + 1).await?;
                        chunks = self.catalog.chunks(parent.id.0);
                        chunk.tree
                    }
                };
                encode::row(&layout, &types, row, &mut bytes)?;
                orrery_base::kv::insert_row(&*ctx.txn, tree, key, &bytes, layout.variable_fields())?;
            }
        }
        for chunk in chunks.0.iter() {
            for index in &chunk.indexes {
                self.txn.begin_statement()?;
                self.build_index(at, chunk, index).await?;
            }
        }
        Ok(())
    }

    /// Checks a hypertable's options, and stores lengths and ages so that no session's settings change their meaning. Errors: 22023, 22007.
    fn check_options(&mut self, format: FormatSettings, table: &Table) -> Result<()> {
        let (mut new, ty) = (table.clone(), table.columns[table.time_column()?].ty);
        let (before, options) = (self.before.table_by_id(table.id.0), &mut new.declared.options);
        if let Some(name) =
            FOR_CONVERSION.into_iter().find(|&parameter| options.has(parameter)).map(Parameter::name)
        {
            return Err(invalid(format!("\"{name}\" cannot be set on a table that is a hypertable already")));
        }
        if !options.has(Parameter::ChunkInterval) {
            options.set(Parameter::ChunkInterval, Some(&chunk_interval(None, ty, format)?));
        }
        for option in table.declared.options.iter() {
            let Some(parameter) = option.name.parameter() else { continue };
            if before.and_then(|before| before.declared.options.text(parameter)) == Some(&option.text) {
                continue;
            }
            let normalised = |ty: SqlType| {
                text::parse_with(&option.text, ty, format)
                    .map(|value| text::format(&value, ty, FormatSettings::default()))
            };
            let stored = match parameter.ty() {
                ParameterType::Span if parameter == Parameter::ChunkInterval => {
                    chunk_interval(Some(&option.text), ty, format)?
                }
                ParameterType::Span if is_integer(ty) => normalised(SqlType::Int8)?,
                ParameterType::Span | ParameterType::Interval if matches!(text::parse(&option.text, SqlType::Interval), Ok(Datum::Interval(length)) if !length.is_finite()) =>
                {
                    return Err(invalid("a storage parameter cannot be an infinite interval".to_owned()));
                }
                ParameterType::Span | ParameterType::Interval => normalised(SqlType::Interval)?,
                ParameterType::Timestamp => normalised(SqlType::Timestamptz)?,
                ParameterType::Columns => {
                    check_columns(table, &option.text)?;
                    continue;
                }
                ParameterType::Switch
                | ParameterType::Number
                | ParameterType::Duration
                | ParameterType::Text => continue,
            };
            options.set(parameter, Some(&stored));
        }
        // The same settings give the same dump, in whatever order they were made.
        new.declared.options.sort();
        self.put_table(new)
    }
}

/// Checks a list such as `device, time DESC`. Errors: 42703.
fn check_columns(table: &Table, list: &str) -> Result<()> {
    for item in list.split(',').filter_map(|item| item.split_whitespace().next()) {
        let name =
            if item.starts_with('"') { item.trim_matches('"').to_owned() } else { item.to_lowercase() };
        if table.visible().all(|(_, column)| column.name.split_whitespace().next() != Some(&name)) {
            let message = format!("column \"{}\" does not exist", names::shown(&name));
            return Err(Error::new(SqlState::UNDEFINED_COLUMN, message));
        }
    }
    Ok(())
}

/// The length of chunks as it is stored. For a time that is no integer, a number means microseconds, and a month has 30 days.
fn chunk_interval(given: Option<&str>, ty: SqlType, format: FormatSettings) -> Result<String> {
    let length = match (given, given.and_then(|it| it.trim().parse::<i128>().ok())) {
        (_, Some(number)) => number,
        (None, _) => match ty {
            SqlType::Int2 => 10_000,
            SqlType::Int4 => 100_000,
            SqlType::Int8 => 1_000_000,
            _ => (7 * civil::DAY).into(),
        },
        (Some(_), None) if is_integer(ty) => {
            return Err(invalid(format!("invalid interval type for {} dimension", ty.name()))
                .with_hint("Use an interval of type integer."));
        }
        (Some(given), None) => match text::parse_with(given, SqlType::Interval, format)? {
            Datum::Interval(length) => civil::interval_key(length),
            _ => 0,
        },
    };
    let most = if is_integer(ty) { ty.integer_max() } else { i64::MAX };
    let length = i64::try_from(length).ok().filter(|it| (1..=most).contains(it));
    let length = length.ok_or_else(|| invalid(format!("invalid interval: must be between 1 and {most}")))?;
    if is_integer(ty) {
        return Ok(length.to_string());
    }
    if ty == SqlType::Date && length % civil::DAY != 0 {
        return Err(invalid("invalid interval for date dimension".to_owned())
            .with_hint("Use an interval that is a multiple of one day."));
    }
    let length = Interval { months: 0, days: (length / civil::DAY) as i32, micros: length % civil::DAY };
    Ok(text::format(&Datum::Interval(length), SqlType::Interval, FormatSettings::default()))
}
