//! PARTITION BY, the bounds of partitions, and what they ask of rows.

use crate::bind::definitions::DdlBinder;
use crate::bind::expressions::expr::location;
use crate::bind::state::Level;
use crate::bind::stored::{Place, print};
use crate::ddl::NewTable;
use crate::system::collations::{check_declared, rules};
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_expr::functions::collations::{Ties, key_of};
use orrery_expr::functions::{CastContext, partitions};
use orrery_parse::ast::{self, BoundValues, ExprKind, IndexKey, Name};
use orrery_types::catalog::{
    Bound, Catalog, Column, Definition, Edge, HashVersion, IndexKind, PartitionKey, Partitioning, Strategy,
    Table,
};
use orrery_types::datum::Datum;
use orrery_types::{SqlType, names};
use std::rc::Rc;
use std::sync::Arc;

fn wrong(state: SqlState, message: impl Into<String>) -> Error {
    Error::new(state, message.into())
}

impl DdlBinder<'_, '_> {
    /// PARTITION BY of a table that is being made. Errors: 42P17, 42703, 42P16, 0A000.
    pub(crate) fn partitioning(&mut self, table: &NewTable, by: &ast::PartitionBy) -> Result<Partitioning> {
        let ast::PartitionBy { strategy, keys, collations, at } = by;
        if *strategy == Strategy::List && keys.len() > 1 {
            let message = "cannot use \"list\" partition strategy with more than one column";
            return Err(wrong(SqlState::INVALID_OBJECT_DEFINITION, message));
        }
        if table.checks.iter().any(|check| check.no_inherit) {
            let message = format!(
                "cannot add NO INHERIT constraint to partitioned table \"{}\"",
                names::last(&table.name)
            );
            return Err(wrong(SqlState::INVALID_TABLE_DEFINITION, message));
        }
        if table.columns.iter().any(|column| column.declared.not_null.no_inherit) {
            return Err(Error::unsupported("NOT NULL NO INHERIT on a partitioned table").at(*at));
        }
        let mut made = Vec::with_capacity(keys.len());
        for (place, key) in keys.iter().enumerate() {
            let mut key = match key {
                IndexKey::Column(name) => partition_column(&table.columns, name)?,
                IndexKey::Expr(_, tree) => match &tree.kind {
                    // A column in parentheses is a column.
                    ExprKind::Column { table: None, name } => partition_column(&table.columns, name)?,
                    _ => self.partition_expr(table, tree, place + 1)?,
                },
            };
            // A label is stored as its text, which has neither the enum's order nor PostgreSQL's hash.
            if matches!(key.ty, SqlType::Enum(_)) && *strategy != Strategy::List
                || matches!(key.ty, SqlType::Record(_))
                || key.is_column && key.ty.element().is_none() && key.ty.named_objects().is_some()
            {
                return Err(Error::unsupported(format!("partition key of type {}", key.ty.name())).at(*at));
            }
            let scope = self.binder.row_scope(&table.name, &table.columns);
            let value = self
                .binder
                .for_stored_text()
                .expr(&scope, &orrery_parse::stored::expression(&key.expression)?)?;
            key.collation.clone_from(&collations[place]);
            check_declared(self.catalog, key.collation.as_deref(), key.ty)?;
            let rules = key
                .collation
                .as_ref()
                .map_or_else(|| self.binder.rules_of([&value]), |name| rules(self.catalog, name))?;
            key.is_nondeterministic = rules.is_nondeterministic;
            key.language = rules.language.filter(|_| *strategy == Strategy::Range || key.is_nondeterministic);
            if key.is_nondeterministic && key.ty.element().is_some() && *strategy != Strategy::Hash {
                return Err(
                    Error::unsupported("bounds that are arrays under a nondeterministic collation").at(*at)
                );
            }
            made.push(key);
        }
        let hash = if *strategy == Strategy::Hash && !self.binder.reading.legacy_partition_hash {
            HashVersion::Postgres
        } else {
            HashVersion::default()
        };
        let partitioning = Partitioning { strategy: *strategy, keys: made, hash };
        check_keys(table, &partitioning)?;
        if table.foreign_keys.iter().any(|key| key.target == crate::bind::ITSELF) {
            return Err(Error::unsupported("partitioned table that refers to itself").at(*at));
        }
        Ok(partitioning)
    }

    fn partition_expr(&mut self, table: &NewTable, tree: &ast::Expr, number: usize) -> Result<PartitionKey> {
        let scope = self.binder.row_scope(&table.name, &table.columns);
        *self.binder.level = Level::forbidding("partition key expressions");
        let bound = self.binder.expr(&scope, tree)?;
        let refuse = |message: &str| Err(wrong(SqlState::INVALID_OBJECT_DEFINITION, message));
        if bound.any(&mut |it| matches!(it, Expr::Subquery { .. })) {
            let message = "cannot use subquery in partition key expression";
            return Err(wrong(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        if bound.ty() == SqlType::Unknown || matches!(bound.ty(), SqlType::Record(0)) {
            let pseudo = if bound.ty() == SqlType::Unknown { "unknown" } else { "record" };
            return refuse(&format!("partition key column {number} has pseudo-type {pseudo}"));
        }
        if !partitions::is_immutable(&bound) {
            return refuse("functions in partition key expression must be marked IMMUTABLE");
        }
        if !bound.has_columns() {
            return refuse("cannot use constant expression as partition key");
        }
        let expression = self.binder.resolve_expression(tree, Place::Row(&table.name, &table.columns))?;
        if table
            .columns
            .iter()
            .any(|column| !column.hidden && column.generated.is_some() && expression.reads(&column.name))
        {
            return refuse("cannot use generated column in partition key");
        }
        Ok(PartitionKey::new(expression, false, bound.ty().layout()))
    }

    /// FOR VALUES of a partition. Errors: 42P16, 42P17, 42804; 0A000 for what is no constant.
    pub(crate) fn partition_bound(
        &mut self,
        parent: &Arc<Table>,
        bound: &ast::PartitionBound,
        name: &str,
    ) -> Result<Bound> {
        let ast::PartitionBound { values, at } = bound;
        let Some(partitioning) = &parent.inheritance.partitioning else {
            return Err(Error::internal("a partition of a table without any"));
        };
        let definition = |message: &str| wrong(SqlState::INVALID_TABLE_DEFINITION, message);
        let bound = match (values, partitioning.strategy) {
            (BoundValues::Default, Strategy::Hash) => {
                return Err(definition("a hash-partitioned table may not have a default partition"));
            }
            (BoundValues::Default, _) => Bound::Default,
            (BoundValues::In(values), Strategy::List) => {
                let mut known: Vec<Datum> = Vec::with_capacity(values.len());
                for value in values {
                    let value = self.bound_value(&partitioning.keys[0], value)?;
                    if !known.contains(&value) {
                        known.push(value);
                    }
                }
                Bound::List(known)
            }
            (BoundValues::FromTo(from, to), Strategy::Range) => {
                for (values, word) in [(from, "FROM"), (to, "TO")] {
                    if values.len() != partitioning.keys.len() {
                        let message =
                            format!("{word} must specify exactly one value per partitioning column");
                        return Err(definition(&message));
                    }
                }
                Bound::Range(self.edges(partitioning, from)?, self.edges(partitioning, to)?)
            }
            (BoundValues::With(modulus, remainder), Strategy::Hash) => {
                if *modulus <= 0 {
                    let message = "modulus for hash partition must be an integer value greater than zero";
                    return Err(definition(message));
                }
                if *remainder < 0 {
                    let message =
                        "remainder for hash partition must be an integer value greater than or equal to zero";
                    return Err(definition(message));
                }
                if remainder >= modulus {
                    return Err(definition("remainder for hash partition must be less than modulus"));
                }
                let fits = u32::try_from(*modulus).ok().filter(|it| *it <= partitions::MODULUS_MAX);
                let modulus = fits.ok_or_else(|| Error::unsupported("a modulus as large as this").at(*at))?;
                Bound::Hash(modulus, *remainder as u32)
            }
            (_, strategy) => {
                let strategy = strategy.word().to_ascii_lowercase();
                let message = format!("invalid bound specification for a {strategy} partition");
                return Err(definition(&message).at(*at));
            }
        };
        check_bound(self.catalog, parent, &bound, name).map_err(|error| error.at(*at))?;
        Ok(bound)
    }

    fn edges(&mut self, partitioning: &Partitioning, values: &[ast::Expr]) -> Result<Vec<Edge>> {
        let mut edges: Vec<Edge> = Vec::with_capacity(values.len());
        for (value, key) in values.iter().zip(&partitioning.keys) {
            let edge = match &value.kind {
                ExprKind::Column { table: None, name } if name.text == "minvalue" => Edge::Min,
                ExprKind::Column { table: None, name } if name.text == "maxvalue" => Edge::Max,
                _ => match self.bound_value(key, value)? {
                    Datum::Null => {
                        let message = "cannot specify NULL in range bound";
                        return Err(wrong(SqlState::INVALID_TABLE_DEFINITION, message));
                    }

                    value => Edge::Value(value),
                },
            };
            let open = edges.last().filter(|before| !matches!(before, Edge::Value(_)));
            if let Some(open) = open.filter(|open| **open != edge) {
                let word = if *open == Edge::Min { "MINVALUE" } else { "MAXVALUE" };
                let message = format!("every bound following {word} must also be {word}");
                return Err(wrong(SqlState::DATATYPE_MISMATCH, message).at(value.at));
            }
            edges.push(edge);
        }
        Ok(edges)
    }

    fn bound_value(&mut self, key: &PartitionKey, tree: &ast::Expr) -> Result<Datum> {
        *self.binder.level = Level::forbidding("partition bound");
        let is_unknown =
            |error: &Error| [SqlState::UNDEFINED_COLUMN, SqlState::UNDEFINED_TABLE].contains(&error.code());
        let value = self.binder.expr(&Rc::default(), tree).map_err(|error| match is_unknown(&error) {
            true => {
                let message = "cannot use column reference in partition bound expression";
                wrong(SqlState::FEATURE_NOT_SUPPORTED, message).at(error.position().unwrap_or(tree.at))
            }
            false => error,
        })?;
        if value.any(&mut |it| matches!(it, Expr::Subquery { .. })) {
            let message = "cannot use subquery in partition bound";
            return Err(wrong(SqlState::FEATURE_NOT_SUPPORTED, message).at(location(tree)));
        }
        let value =
            self.binder.coerce(value, key.ty, CastContext::Assignment, location(tree)).map_err(|error| {
                if ![SqlState::CANNOT_COERCE, SqlState::DATATYPE_MISMATCH].contains(&error.code()) {
                    return error;
                }
                let message = format!(
                    "specified value cannot be cast to type {} for column \"{}\"",
                    key.ty.name(),
                    key.column().unwrap_or_else(|| print::expression(
                        self.catalog,
                        &key.expression,
                        print::Style::Pretty
                    ))
                );
                wrong(SqlState::DATATYPE_MISMATCH, message).at(location(tree))
            })?;
        match self.binder.computed_now(value)? {
            Expr::Literal { value: Datum::Text(padded), .. }
                if let (Some(language), SqlType::Char(_)) = (&key.language, key.ty) =>
            {
                key_of(&Datum::Text(padded.trim_end_matches(' ').into()), language, Ties::ByBytes)
            }
            Expr::Literal { value, .. } if let Some(language) = &key.language => {
                key_of(&value, language, Ties::ByBytes)
            }
            Expr::Literal { value, .. } => Ok(value),
            _ => Err(Error::unsupported("a partition bound that is no constant").at(location(tree))),
        }
    }
}

/// Whether the call gives this partition.
pub(crate) fn is_partition(call: Expr, id: u32) -> Expr {
    let id = Expr::Literal { value: Datum::Int4(id as i32), ty: SqlType::Int4 };
    Expr::IsNotDistinct(Box::new(call), Box::new(id))
}

fn partition_column(columns: &[Column], name: &Name) -> Result<PartitionKey> {
    let Some(column) = columns.iter().find(|column| !column.hidden && column.name == name.text) else {
        if crate::bind::system_columns::is_one(&name.text) {
            let message = format!("cannot use system column \"{}\" in partition key", name.text);
            return Err(wrong(SqlState::INVALID_OBJECT_DEFINITION, message).at(name.at));
        }
        let message = format!("column \"{}\" named in partition key does not exist", name.text);
        return Err(wrong(SqlState::UNDEFINED_COLUMN, message).at(name.at));
    };
    if column.generated.is_some() {
        let message = "cannot use generated column in partition key";
        let detail = format!("Column \"{}\" is a generated column.", column.name);
        return Err(wrong(SqlState::INVALID_OBJECT_DEFINITION, message).with_detail(detail).at(name.at));
    }
    Ok(PartitionKey::new(Definition::column(&column.name), true, column.ty))
}

/// Errors: 0A000 for keys that do not have all columns of the partition key: no partition alone could hold them.
pub(crate) fn check_keys(table: &NewTable, partitioning: &Partitioning) -> Result<()> {
    let primary = table.primary_key_name.iter().map(|_| ("PRIMARY KEY", table.primary_key.clone()));
    let unique = table.indexes.iter().filter(|index| index.unique || index.kind.is_exclusion());
    let unique = unique.map(|index| {
        if let IndexKind::Exclusion { operators, .. } = &index.kind {
            let equal = index.columns.iter().zip(operators).filter(|(_, operator)| *operator == "=");
            return ("EXCLUDE", equal.map(|(key, _)| key.ordinal).collect());
        }
        let word = if index.is_constraint { "UNIQUE" } else { "UNIQUE INDEX" };
        (word, index.columns.iter().map(|it| it.ordinal).collect())
    });
    for (word, ordinals) in primary.chain(unique) {
        for key in &partitioning.keys {
            if !key.is_column {
                let message = format!("unsupported {word} constraint with partition key definition");
                let detail =
                    format!("{word} constraints cannot be used when partition keys include expressions.");
                return Err(wrong(SqlState::FEATURE_NOT_SUPPORTED, message).with_detail(detail));
            }
            let shown = key.column().unwrap_or_default();
            // An index on a column's collation key serves if the partitions go by the same collation.
            let serves = |held: &Column| match held
                .keyed_column(&table.columns)
                .map(|ordinal| &table.columns[ordinal])
            {
                Some(column) => {
                    column.name == shown
                        && (key.collation.is_none() || key.collation == column.declared.collation)
                }
                None if held.hidden => held.generated.as_ref() == Some(&key.expression),
                None => held.name == shown,
            };
            if !ordinals.iter().any(|&at| serves(&table.columns[at])) {
                let message = "unique constraint on partitioned table must include all partitioning columns";
                let detail = format!(
                    "{word} constraint on table \"{}\" lacks column \"{shown}\" which is part of the partition key.",
                    names::last(&table.name)
                );
                return Err(wrong(SqlState::FEATURE_NOT_SUPPORTED, message).with_detail(detail));
            }
        }
    }
    Ok(())
}

/// Errors: 42P17 for a bound without rows, or one that has rows of another partition, moduli that do not go together.
pub(crate) fn check_bound(catalog: &Catalog, parent: &Table, bound: &Bound, name: &str) -> Result<()> {
    let Some(partitioning) = &parent.inheritance.partitioning else {
        return Err(wrong(SqlState::WRONG_OBJECT_TYPE, format!("\"{}\" is not partitioned", parent.name)));
    };
    let (name, refuse) = (names::last(name), |message| wrong(SqlState::INVALID_OBJECT_DEFINITION, message));
    let others = catalog.children(parent);
    let others = others.into_iter().filter_map(|it| Some((it, it.inheritance.bound.as_ref()?)));
    let others: Vec<(&Arc<Table>, &Bound)> = others.collect();
    if let Bound::Range(from, to) = bound
        && partitioning.edge_key(from)? >= partitioning.edge_key(to)?
    {
        let shown = |edges: &[Edge]| crate::system::edges(partitioning, edges);
        let message = format!("empty range bound specified for partition \"{name}\"");
        return Err(refuse(message).with_detail(format!(
            "Specified lower bound {} is greater than or equal to upper bound {}.",
            shown(from),
            shown(to)
        )));
    }
    if let Bound::Hash(modulus, _) = bound {
        check_modulus(*modulus, &others)?;
    }
    for (other, known) in others {
        let other = names::last(&other.name);
        let overlaps = match (bound, known) {
            (Bound::Default, Bound::Default) => {
                let message =
                    format!("partition \"{name}\" conflicts with existing default partition \"{other}\"");
                return Err(refuse(message));
            }
            (Bound::List(values), Bound::List(known)) => {
                let keys: Vec<Vec<u8>> =
                    known.iter().map(|it| partitioning.list_key(it)).collect::<Result<_>>()?;
                let mut any = false;
                for value in values {
                    any |= keys.contains(&partitioning.list_key(value)?);
                }
                any
            }
            (Bound::Range(from, to), Bound::Range(known_from, known_to)) => {
                partitioning.edge_key(from)? < partitioning.edge_key(known_to)?
                    && partitioning.edge_key(known_from)? < partitioning.edge_key(to)?
            }
            (Bound::Hash(modulus, remainder), Bound::Hash(known, other)) => {
                let smaller = modulus.min(known);
                remainder % smaller == other % smaller
            }
            _ => false,
        };
        if overlaps {
            return Err(refuse(format!("partition \"{name}\" would overlap partition \"{other}\"")));
        }
    }
    Ok(())
}

fn check_modulus(modulus: u32, others: &[(&Arc<Table>, &Bound)]) -> Result<()> {
    let known = |(table, bound): &(&Arc<Table>, &Bound)| match bound {
        Bound::Hash(known, _) => Some((*known, names::last(&table.name).to_owned())),
        _ => None,
    };
    let known: Vec<(u32, String)> = others.iter().filter_map(known).collect();
    let below = known.iter().filter(|it| it.0 <= modulus).max_by_key(|it| it.0);
    let above = known.iter().filter(|it| it.0 >= modulus).min_by_key(|it| it.0);
    let detail = match (below, above) {
        (Some((it, name)), _) if !modulus.is_multiple_of(*it) => format!(
            "The new modulus {modulus} is not divisible by {it}, the modulus of existing partition \"{name}\"."
        ),
        (_, Some((it, name))) if it % modulus != 0 => format!(
            "The new modulus {modulus} is not a factor of {it}, the modulus of existing partition \"{name}\"."
        ),
        _ => return Ok(()),
    };
    let message = "every hash partition modulus must be a factor of the next larger modulus";
    Err(wrong(SqlState::INVALID_OBJECT_DEFINITION, message).with_detail(detail))
}
