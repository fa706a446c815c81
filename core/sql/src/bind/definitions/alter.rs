//! What ALTER TABLE needs of names and types, action by action: each sees the table as the one before left it.

use crate::bind::binder::BindContext;
use crate::bind::definitions::DdlBinder;
use crate::bind::expressions::expr::location;
use crate::bind::names::NameResolver;
use crate::bind::state::Level;
use crate::bind::stored::Place;
use crate::bind::writes::dml::TableScope;
use crate::ddl::{NewColumnSequence, NewIndex, NewTable};
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_parse::ast::{self, Name, SequenceOptions};
use orrery_parse::walk::{Node, walk};
use orrery_plan::Rule;
use orrery_types::catalog::{Bound, Catalog, Column, Definition, Index, IndexColumn, Table};
use orrery_types::datum::Datum;
use orrery_types::text::FormatSettings;
use orrery_types::{CastContext, SqlType};
use std::sync::Arc;

/// A binder over one table.
pub(crate) struct Alter<'a> {
    catalog: &'a Catalog,
    table: &'a Arc<Table>,
    format: FormatSettings,
}

impl<'a> Alter<'a> {
    pub(crate) fn new(catalog: &'a Catalog, table: &'a Arc<Table>) -> Self {
        Alter { catalog, table, format: FormatSettings::default() }
    }

    /// For expressions that the statement itself gives: the session's settings.
    pub(crate) fn under(self, format: FormatSettings) -> Self {
        Alter { format, ..self }
    }

    fn context(&self) -> BindContext<'a> {
        let mut context = BindContext::new(self.catalog, &[], 0);
        (context.reading.format, context.reading.defines) = (self.format, true);
        context
    }

    /// The ordinal of a column. Errors: 42703.
    pub(crate) fn column(&self, name: &Name) -> Result<usize> {
        self.table.column(&name.text).ok_or_else(|| {
            let message =
                format!("column \"{}\" of relation \"{}\" does not exist", name.text, self.table.name);
            Error::new(SqlState::UNDEFINED_COLUMN, message)
        })
    }

    /// The table as one that is being made: what constraints are added to.
    pub(crate) fn as_new(&self) -> NewTable {
        let table = self.table;
        NewTable {
            id: table.id.0,
            name: table.name.clone(),
            columns: table.columns.clone(),
            sequences: Vec::new(),
            primary_key: table.primary_key.clone(),
            primary_key_name: table.primary_key_name.clone(),
            indexes: table
                .indexes
                .iter()
                .map(|index| {
                    let unique = index.unique && index.predicate.is_none();
                    let (name, columns) = (index.name.clone(), index.columns.clone());
                    let plain = NewIndex::plain(name, columns, unique, index.is_constraint);
                    NewIndex {
                        timing: index.timing,
                        kind: index.kind.clone(),
                        declared: index.declared.clone(),
                        ..plain
                    }
                })
                .collect(),
            checks: table.checks.clone(),
            foreign_keys: table.foreign_keys.clone(),
            inheritance: table.inheritance.clone(),
            touched: Vec::new(),
            referred: Vec::new(),
            materialized: None,
            declared: table.declared.clone(),
            ..NewTable::named("", ast::OnCommit::default())
        }
    }

    /// An index of the table as it was before, its expressions resolved anew.
    pub(crate) fn index_again(&self, before: &Table, index: &Index) -> Result<NewIndex> {
        let plain = NewIndex::plain(index.name.clone(), Vec::new(), index.unique, index.is_constraint);
        let predicate = index.predicate.as_ref().map(|it| self.resolved_again(it, None)).transpose()?;
        let (nulls_equal, timing, include) = (index.nulls_equal, index.timing, index.include.clone());
        let (kind, declared) = (index.kind.clone(), index.declared.clone());
        let mut new = NewIndex { nulls_equal, timing, predicate, include, kind, declared, ..plain };
        for (place, column) in index.columns.iter().enumerate() {
            let column = &IndexColumn { ordinal: before.declared_column(column.ordinal), ..*column };
            let known = &before.columns[column.ordinal];
            let Some(generated) = known.generated.as_ref().filter(|_| known.hidden) else {
                new.columns.push(*column);
                continue;
            };
            let (expression, ty) = match &new.predicate {
                Some(predicate) if place == index.key_column_count() => {
                    (predicate.true_or_null(), SqlType::Bool)
                }
                _ => {
                    let tree = orrery_parse::stored::expression(&self.resolved_again(generated, None)?)?;
                    self.context().binder().for_stored_text().index_key(self.table, &tree, &index.kind)?
                }
            };
            let ordinal = super::index::hidden(self.catalog, self.table, &mut new, expression, ty);
            new.columns.push(IndexColumn { ordinal, ..*column });
        }
        super::keys::use_collation_keys(self.catalog, self.table, &mut new)?;
        Ok(new)
    }

    /// An index's expression over the table's columns by ordinal.
    pub(crate) fn index_value(&self, stored: &Definition) -> Result<Expr> {
        let tree = orrery_parse::stored::expression(stored)?;
        self.context().binder().for_stored_text().for_table(self.table).index_expr(&tree, None)
    }

    /// An expression with the implicit casts that the table's columns need now. `default_of`: the type whose default it is.
    pub(crate) fn resolved_again(
        &self,
        stored: &Definition,
        default_of: Option<SqlType>,
    ) -> Result<Definition> {
        let place = default_of.map_or(Place::Row(&self.table.name, &self.table.columns), Place::Default);
        if default_of.is_none() {
            // A literal keeps its type, so that `s > '9'` does not turn into a comparison of numbers.
            let mut typed = orrery_parse::stored::annotated_expression(stored)?;
            walk(Node::Expr(&mut typed), &mut |node| {
                if let Node::Expr(expr) = node
                    && let ast::ExprKind::Coerced { input, ty } = &expr.kind
                {
                    expr.kind = match (&input.kind, &ty.named) {
                        (ast::ExprKind::String(_), None) => {
                            ast::ExprKind::Cast { input: input.clone(), ty: ty.ty }
                        }
                        _ => input.kind.clone(),
                    };
                }
            });
            self.context().binder().for_stored_text().resolve_expression(&typed, place)?;
        }
        self.context()
            .binder()
            .for_stored_text()
            .resolve_expression(&orrery_parse::stored::expression(stored)?, place)
    }

    /// A CHECK as it would be stored.
    pub(crate) fn check(&self, tree: &ast::Expr) -> Result<Definition> {
        Ok(DdlBinder::new(&mut self.context().binder()).check(&self.as_new(), tree)?.0)
    }

    /// Another expression for a generated column.
    pub(crate) fn generation(&self, ordinal: usize, tree: &ast::Expr) -> Result<Definition> {
        DdlBinder::new(&mut self.context().binder()).generated(&self.as_new(), ordinal, tree)
    }

    /// The table with one constraint more.
    pub(crate) fn with_constraint(&self, constraint: &ast::Constraint) -> Result<NewTable> {
        let mut new = self.as_new();
        DdlBinder::new(&mut self.context().binder()).constraint(&mut new, constraint)?;
        if let Some(partitioning) = &new.inheritance.partitioning {
            crate::bind::check_keys(&new, partitioning)?;
            if constraint.no_inherit {
                let shown = orrery_types::names::last(&new.name);
                let message = format!("cannot add NO INHERIT constraint to partitioned table \"{shown}\"");
                return Err(Error::new(SqlState::INVALID_TABLE_DEFINITION, message));
            }
        }
        Ok(new)
    }

    /// A column to be added, with its sequence. Errors: as CREATE TABLE's.
    pub(crate) fn new_column(
        &self,
        definition: &ast::ColumnDef,
    ) -> Result<(Column, Option<NewColumnSequence>)> {
        let mut new = self.as_new();
        let mut context = self.context();
        let binder = &mut context.binder();
        if new.columns.iter().any(|column| !column.hidden && column.name == definition.name.text) {
            let message = format!(
                "column \"{}\" of relation \"{}\" already exists",
                definition.name.text, self.table.name
            );
            return Err(Error::new(SqlState::DUPLICATE_COLUMN, message));
        }
        DdlBinder::new(binder).new_column(&mut new, definition)?;
        if let Some((_, tree)) = &definition.generated {
            let ordinal = new.columns.len() - 1;
            new.columns[ordinal].generated = Some(DdlBinder::new(binder).generated(&new, ordinal, tree)?);
        }
        let mut sequence = new.sequences.pop();
        let column = new.columns.pop().ok_or_else(|| Error::internal("a column was to be added"))?;
        if let Some(new) = &mut sequence {
            new.sequence.name.get_or_insert_with(|| self.sequence_name(&column.name));
        }
        Ok((column, sequence))
    }

    fn sequence_name(&self, column: &str) -> String {
        crate::bind::free_name(&self.table.name, &[column], "seq", |name| self.catalog.is_taken(name))
    }

    /// The sequence of a column that becomes an identity.
    pub(crate) fn identity(&self, ordinal: usize, identity: &ast::IdentityDef) -> Result<NewColumnSequence> {
        let column = &self.table.columns[ordinal];
        let mut sequence =
            DdlBinder::new(&mut self.context().binder()).column_sequence(column.ty, &identity.options, 0)?;
        sequence.name.get_or_insert_with(|| self.sequence_name(&column.name));
        Ok(NewColumnSequence { column: ordinal, identity: Some(identity.always), sequence })
    }

    /// Checked options of an identity's sequence: those that may be set.
    pub(crate) fn identity_options(&self, options: &SequenceOptions) -> Result<()> {
        if options.ty.is_some() || options.owner.is_some() || options.name.is_some() {
            return Err(Error::new(SqlState::SYNTAX_ERROR, "invalid identity option"));
        }
        Ok(())
    }

    /// A DEFAULT as it is kept, checked.
    pub(crate) fn default(&self, ordinal: usize, (_, tree): &(String, ast::Expr)) -> Result<Definition> {
        DdlBinder::new(&mut self.context().binder()).default(&self.table.columns[ordinal], tree)
    }

    /// A value of this type, under the rules for a DEFAULT.
    pub(crate) fn constant(&self, ty: SqlType, tree: &ast::Expr) -> Result<Expr> {
        let mut column = Column::new("value", ty);
        column.default = Some(DdlBinder::new(&mut self.context().binder()).default(&column, tree)?);
        self.default_value(&column)
    }

    /// FOR VALUES of a partition of the table.
    pub(crate) fn bound(&self, bound: &ast::PartitionBound, name: &str) -> Result<Bound> {
        DdlBinder::new(&mut self.context().binder()).partition_bound(self.table, bound, name)
    }

    /// What the column gets when nothing is given.
    pub(crate) fn default_value(&self, column: &Column) -> Result<Expr> {
        self.context().binder().default_alone(column)
    }

    /// The new values of a column whose type changes, over the table's columns by ordinal. Errors: 42804.
    pub(crate) fn retyped(&self, ordinal: usize, ty: SqlType, using: Option<&ast::Expr>) -> Result<Expr> {
        let mut context = self.context();
        let binder = &mut context.binder();
        let scope = TableScope::new(binder, self.table, &self.table.name);
        let column = &self.table.columns[ordinal];
        let failed = |what: &str, hint: String| {
            let message = format!("{what} cannot be cast automatically to type {}", ty.base_name());
            Error::new(SqlState::DATATYPE_MISMATCH, message).with_hint(hint)
        };
        let value = match using {
            None => {
                let value = binder.column_expr(scope.ids[ordinal]);
                let hint = format!("You might need to specify \"USING {}::{}\".", column.name, ty.name());
                let cast = binder.coerce(value, ty, CastContext::Assignment, 0);
                cast.map_err(|error| match error.code() {
                    SqlState::CANNOT_COERCE | SqlState::DATATYPE_MISMATCH => {
                        failed(&format!("column \"{}\"", column.name), hint)
                    }
                    _ => error,
                })?
            }
            Some(tree) => {
                *binder.level = Level::forbidding("transform expressions");
                let value = binder.outside_plans().expr(&scope.scope, tree)?;
                if value.any(&mut |it| matches!(it, Expr::Subquery { .. })) {
                    let message = "cannot use subquery in transform expression";
                    return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message).at(tree.at));
                }
                let hint = "You might need to add an explicit cast.".to_owned();
                binder.coerce(value, ty, CastContext::Assignment, location(tree)).map_err(
                    |error| match error.code() {
                        SqlState::CANNOT_COERCE | SqlState::DATATYPE_MISMATCH => {
                            failed(&format!("result of USING clause for column \"{}\"", column.name), hint)
                        }
                        _ => error,
                    },
                )?
            }
        };
        Ok(scope.by_ordinal(value, self.table))
    }

    /// Whether the column's default may be cast to another type. Errors: 42804.
    pub(crate) fn check_default(&self, column: &Column, ty: SqlType) -> Result<()> {
        let mut context = self.context();
        let binder = &mut context.binder();
        let value = binder.default_value(column)?;
        binder.coerce(value, ty, CastContext::Assignment, 0).map(drop).map_err(|error| match error.code() {
            SqlState::CANNOT_COERCE | SqlState::DATATYPE_MISMATCH => {
                let message = format!(
                    "default for column \"{}\" cannot be cast automatically to type {}",
                    column.name,
                    ty.base_name()
                );
                Error::new(SqlState::DATATYPE_MISMATCH, message)
            }
            _ => error,
        })
    }

    /// The generated columns over the table's columns by ordinal.
    pub(crate) fn generated(&self) -> Result<Vec<(usize, Expr)>> {
        let mut context = self.context();
        let binder = &mut context.binder();
        let scope = TableScope::new(binder, self.table, &self.table.name);
        binder.for_table(self.table).generated(&scope)
    }

    /// What the domain of a column asks of it, over the table's columns by ordinal.
    pub(crate) fn domain_checks(&self, ordinal: usize) -> Result<Vec<(Rule, Expr)>> {
        let mut context = self.context();
        let binder = &mut context.binder();
        let scope = TableScope::new(binder, self.table, &self.table.name);
        binder.for_table(self.table).domain_checks(&scope, ordinal)
    }

    /// The type that a column gets, and the domain over it. Errors: 42704.
    pub(crate) fn column_type(&self, ty: &ast::TypeName) -> Result<(SqlType, Option<u32>)> {
        let mut context = self.context();
        let binder = &mut context.binder();
        let meant = binder.names().meant(ty)?;
        DdlBinder::new(binder).refuse_row_type(meant.ty, 0)?;
        Ok((meant.ty, meant.domain.map(|it| it.id)))
    }

    /// The CHECK constraints over the table's columns by ordinal.
    pub(crate) fn checks(&self) -> Result<Vec<(Rule, Expr)>> {
        let mut context = self.context();
        let binder = &mut context.binder();
        let scope = TableScope::new(binder, self.table, &self.table.name);
        binder.for_table(self.table).checks(&scope)
    }
}

/// A literal NULL.
pub(crate) fn null(ty: SqlType) -> Expr {
    Expr::Literal { value: Datum::Null, ty }
}

/// The tables of ANALYZE: whole ones, as their rows are read anyway. Errors: 42P01, 42703.
pub(crate) fn analyzed_tables(
    resolver: NameResolver<'_>,
    names: &[(ast::Name, Vec<ast::Name>)],
) -> Result<Vec<Arc<Table>>> {
    for (name, columns) in names.iter().filter(|it| !it.1.is_empty()) {
        let table = resolver.table(name)?;
        columns
            .iter()
            .try_for_each(|column| Alter::new(resolver.catalog, &table).column(column).map(drop))?;
    }
    let names: Vec<ast::Name> = names.iter().map(|it| it.0.clone()).collect();
    with_all_descendants(resolver, &names)
}

/// The named tables and all that inherit from them. Errors: 42P01.
pub(crate) fn with_all_descendants(resolver: NameResolver<'_>, names: &[Name]) -> Result<Vec<Arc<Table>>> {
    let names: Vec<(Name, bool)> = names.iter().map(|name| (name.clone(), false)).collect();
    resolver.with_descendants(&names)
}
