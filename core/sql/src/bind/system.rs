//! Relations of `pg_catalog` and `information_schema`, the functions that ask about objects by number, and `regclass` and the like:
//! what they say is the catalog's, so the binder writes it into the plan.

use crate::bind::binder::Binder;
use crate::bind::expressions::expr::{ExprBinder, Located};
use crate::bind::expressions::resolve::no_function;
use crate::bind::names::NameResolver;
use crate::bind::queries::from::named;
use crate::bind::queries::scope::{Scope, no_table};
use crate::bind::stored::record::Meaning;
use crate::system::{self, CatalogView, Lookup, SystemView, dictionary, lookups as functions, oids};
use orrery_base::{Error, Result, SqlState};
use orrery_expr::functions::{CastContext, Scalar};
use orrery_expr::{Expr, SubqueryUse};
use orrery_parse::ast::{self, ExprKind, Name};
use orrery_plan::Field;
use orrery_plan::catalog_rows::CatalogRows;
use orrery_plan::logical::{ColumnId, Logical, Query};
use orrery_plan::virtual_table::VirtualTable;
use orrery_types::blanks::TrimBlanks;
use orrery_types::catalog::{Catalog, Ref};
use orrery_types::datum::Datum;
use orrery_types::{Reg, SqlType, names};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The functions of [`Binder::catalog_call`].
pub(super) const FUNCTIONS: [&str; 35] = [
    "col_description",
    "current_setting",
    "format_type",
    "obj_description",
    "pg_encoding_to_char",
    "pg_get_constraintdef",
    "pg_get_expr",
    "pg_get_function_arguments",
    "pg_get_function_identity_arguments",
    "pg_get_function_result",
    "pg_get_functiondef",
    "pg_function_is_visible",
    "pg_get_indexdef",
    "pg_get_partition_constraintdef",
    "pg_get_partkeydef",
    "pg_get_serial_sequence",
    "pg_get_statisticsobjdef_columns",
    "pg_get_triggerdef",
    "pg_get_userbyid",
    "pg_get_viewdef",
    "pg_is_other_temp_schema",
    "pg_my_temp_schema",
    "pg_restore_attribute_stats",
    "pg_restore_relation_stats",
    "pg_table_is_visible",
    "pg_type_is_visible",
    "shobj_description",
    PARTITION_ANCESTORS,
    "to_regclass",
    "to_regnamespace",
    "to_regproc",
    "to_regprocedure",
    "to_regrole",
    "to_regtype",
    "version",
];

/// What `pg_partition_ancestors` asks: a text of numbers.
const PARTITION_ANCESTORS: &str = "partition ancestors";

/// The argument of `unnest` that `pg_partition_ancestors` stands for.
pub(super) fn ancestors(args: &[ast::Expr], at: u32) -> Result<Vec<ast::Expr>> {
    let expr = |kind| ast::Expr { kind, at };
    let call = |name: &str, args| expr(orrery_parse::call(Name { text: name.to_owned(), at }, args));
    let of_table = |arg: &ast::Expr| match &arg.kind {
        ExprKind::String(_) => {
            expr(ExprKind::Cast { input: Box::new(arg.clone()), ty: SqlType::Reg(Reg::Class) })
        }
        _ => arg.clone(),
    };
    let numbers = call(PARTITION_ANCESTORS, args.iter().map(of_table).collect());
    let comma = expr(ExprKind::String(",".to_owned()));
    let ty = SqlType::Int8.array().ok_or_else(|| Error::internal("bigint has an array type"))?;
    let input = Box::new(call("string_to_array", vec![numbers, comma]));
    Ok(vec![expr(ExprKind::Cast { input, ty })])
}

pub(super) fn text(value: &str) -> Expr {
    Expr::Literal { value: Datum::Text(value.into()), ty: SqlType::Text }
}

fn null(ty: SqlType) -> Expr {
    Expr::Literal { value: Datum::Null, ty }
}

impl ExprBinder<'_, '_> {
    /// Functions that ask sequences, the session or the catalog. `None`: it is another one.
    pub(super) fn system_call(&mut self, name: &Name, args: &[ast::Expr], at: u32) -> Result<Option<Expr>> {
        if name.text == "pg_partition_ancestors" {
            return self.series_call("unnest", &ancestors(args, at)?, at).map(|typed| Some(typed.expr));
        }
        if name.text == "set_config" {
            let bound = self.located(args)?;
            return self.binder.nested_set_config(bound, at).map(Some);
        }
        if let Some(size) = self.size_call(name, args, at)? {
            return Ok(Some(size));
        }
        if crate::bind::definitions::schemas::is_session_function(&name.text) {
            return self.session_call(name, args, at).map(Some);
        }
        if name.text == "pg_has_role" || name.text.starts_with("has_") && name.text.ends_with("_privilege") {
            let bound = self.located(args)?;
            return self.binder.privilege_call(name, bound, at).map(Some);
        }
        if FUNCTIONS.contains(&name.text.as_str()) {
            let bound = self.located(args)?;
            return self.binder.catalog_call(name, bound, at).map(Some);
        }
        self.sequence_call(name, args, at)
    }
}

impl NameResolver<'_> {
    /// The relation of a system schema that a name means. Errors: 42P01.
    pub(super) fn catalog_view(&self, name: &Name) -> Result<Option<&'static CatalogView>> {
        match names::split_written(&name.text) {
            Some((schema @ ("pg_catalog" | "information_schema"), own)) => match system::view(schema, own) {
                Some(view) => Ok(Some(view)),
                None if own.starts_with("pg_") || schema == "information_schema" => {
                    Err(Error::unsupported(format!("relation \"{schema}.{own}\"")).at(name.at))
                }
                None => Err(no_table(name)),
            },
            None if name.text.starts_with("pg_") => match system::view("pg_catalog", &name.text) {
                None if !self.catalog.is_taken(&self.stored(&name.text))
                    && !name.text.starts_with("pg_temp") =>
                {
                    Err(Error::unsupported(format!("relation \"{}\"", name.text)).at(name.at))
                }
                found => Ok(found),
            },
            _ => Ok(None),
        }
    }

    /// A text as the number of an object. Errors: 42P01, 42704, 3F000, 42602.
    pub(super) fn reg_literal(&self, text: &str, kind: Reg, at: u32) -> Result<Expr> {
        let literal = |number| Expr::Literal { value: Datum::Int8(number), ty: SqlType::Reg(kind) };
        if let Some(Ref::Object(id)) = Ref::of(text) {
            return Ok(literal(oids::of(id)));
        }
        if kind == Reg::Oid || text.trim_blanks().parse::<i64>().is_ok() {
            let value =
                orrery_types::text::parse(text, SqlType::Reg(Reg::Oid)).map_err(|error| error.at(at))?;
            return Ok(Expr::Literal { value, ty: SqlType::Reg(kind) });
        }
        let found = match kind {
            Reg::Oid => None,
            _ if text == "-" => Some(0),
            Reg::Class => {
                let name =
                    Name { text: orrery_parse::relation_name(text, self.catalog.database_name())?, at };
                let found = self.relation_number(&name.text);
                return found.map(literal).ok_or_else(|| no_table(&name));
            }
            Reg::Type => return self.type_number(text, at).map(literal),
            Reg::Namespace => match text {
                "public" if !self.catalog.lacks_public => Some(oids::PUBLIC),
                "pg_catalog" => Some(oids::PG_CATALOG),
                "information_schema" => Some(oids::INFORMATION_SCHEMA),
                system::SYSTEM_VIEW_SCHEMA => Some(oids::SYSTEM_VIEWS_SCHEMA),
                name => {
                    let parsed = orrery_parse::relation_name(name, self.catalog.database_name()).ok();
                    let of_parsed = || {
                        parsed.and_then(|it| {
                            if it == "public" {
                                Some(oids::PUBLIC)
                            } else {
                                self.catalog.schema(&it).map(oids::of)
                            }
                        })
                    };
                    self.catalog.schema(name).map(oids::of).or_else(of_parsed)
                }
            },
            Reg::Proc | Reg::Procedure | Reg::Role | Reg::Operator => {
                let all = system::known_names(self.catalog, kind);
                let find = |key: &str| Ok(all.iter().find(|it| it.0 == key).map(|it| it.1));
                system::named(kind, text, self.catalog.database_name(), &find)
                    .map_err(|error| error.at(at))?
            }
        };
        found.map(literal).ok_or_else(|| {
            let (_, word, code) = functions::kind(kind);
            Error::new(code, format!("{word} \"{text}\" does not exist")).at(at)
        })
    }

    fn relation_number(&self, name: &str) -> Option<i64> {
        let own = names::last(name);
        if names::split_written(name).is_none_or(|it| it.0 == "pg_catalog")
            && let Some(known) = system::SYSTEM_RELATIONS.iter().find(|it| it.1 == own)
        {
            return Some(known.0);
        }
        if let Some((system::SYSTEM_VIEW_SCHEMA, own)) = names::split_written(name) {
            return oids::system_views().find(|it| it.1.name == own).map(|it| it.0);
        }
        if let Some(table) = self.catalog.table(&self.stored(name)) {
            return Some(oids::of(table.id.0));
        }
        let by_name = self.catalog.memoized("relations by name", || {
            let all = oids::relations(self.catalog).into_iter().rev();
            Ok(Arc::new(BTreeMap::from_iter(all.map(|(number, name)| (name.to_owned(), number)))))
        });
        by_name.ok()?.get(&*self.stored(name)).copied()
    }

    /// Errors: 42704, 42601.
    fn type_number(&self, text: &str, at: u32) -> Result<i64> {
        if let Some(number) = system::pseudo_type(text) {
            return Ok(number);
        }
        let cast = orrery_parse::expression(&format!("NULL::{text}")).map_err(|error| error.at(at))?;
        let place = |error: Error| Error::new(error.code(), error.message()).at(at);
        match &cast.kind {
            ExprKind::Cast { ty, .. } => Ok(system::type_oid(*ty)),
            ExprKind::NamedCast { named, .. } => {
                let meant = self.named_type(named).map_err(place)?;
                Ok(system::declared_oid(self.catalog, meant.ty, meant.domain.map(|it| it.id)))
            }
            _ => {
                Err(Error::new(SqlState::SYNTAX_ERROR, format!("syntax error at or near \"{text}\"")).at(at))
            }
        }
    }

    fn serial_sequence_name(&self, table: &str, column: &str, at: u32) -> Result<Expr> {
        let name = Name { text: orrery_parse::relation_name(table, self.catalog.database_name())?, at };
        let table = self.catalog.table(&self.stored(&name.text)).ok_or_else(|| no_table(&name))?;
        let ordinal = table.column(column).ok_or_else(|| {
            let message =
                format!("column \"{column}\" of relation \"{}\" does not exist", names::last(&table.name));
            Error::new(SqlState::UNDEFINED_COLUMN, message)
        })?;
        let sequences = self.catalog.sequences.values();
        let found =
            sequences.filter(|it| it.owner == Some((table.id.0, ordinal))).find_map(|it| it.name.as_deref());
        Ok(found.map_or_else(|| null(SqlType::Text), |name| text(&system::full_name(self.catalog, name))))
    }
}

impl Binder<'_> {
    pub(super) fn bind_system_view(
        &mut self,
        view: &'static SystemView,
        shown: &Name,
        renamed: &[Name],
    ) -> Result<(Logical, Scope)> {
        let ids: Vec<ColumnId> = view.columns.iter().map(|it| self.column(it.1)).collect();
        let columns = view.columns.iter().zip(&ids).map(|((name, ty), id)| (*name, *id, *ty));
        let scope = named(shown, columns, renamed)?;
        Ok((Logical::VirtualScan { source: VirtualTable::View(view), columns: ids }, scope))
    }

    pub(super) fn bind_catalog_view(
        &mut self,
        view: &'static CatalogView,
        shown: &Name,
        renamed: &[Name],
    ) -> Result<(Logical, Scope)> {
        self.record_catalog_read();
        let ids: Vec<ColumnId> = view.columns.iter().map(|it| self.column(it.1)).collect();
        let actor = &self.actor;
        if view.name == system::AUTHID && actor.is_checked && !self.catalog.access.is_superuser(actor.reader)
        {
            return Err(Error::denied(format!("permission denied for table {}", view.name)));
        }
        let shown_catalog = || {
            let mut shown = crate::candidates::without_hidden(self.catalog);
            if shown.has_time_series() && !system::shows_chunks(view) {
                shown.to_mut().fold_hypertables();
            }
            shown
        };
        let keyed = system::keyed(view.name).filter(|_| view.schema == "pg_catalog");
        let rows = if self.reading.describes_view {
            Arc::new(CatalogRows::new(view.name, view.columns, &[])?)
        } else if let Some((keyed, ids)) = keyed.zip(self.described_tables(view.name)) {
            let rows = if ids.is_empty() { Vec::new() } else { keyed.rows_of(&shown_catalog(), &ids) };
            let rows = Arc::new(CatalogRows::new(view.name, view.columns, &rows)?);
            self.shared.limits.narrowing.add(super::narrowing::Site::Catalog(rows.clone()));
            rows
        } else {
            self.catalog.memoized((view.schema, view.name), || {
                CatalogRows::new(view.name, view.columns, &(view.rows)(&shown_catalog())).map(Arc::new)
            })?
        };
        let columns = view.columns.iter().zip(&ids).map(|((name, ty), id)| (*name, *id, *ty));
        let scope = named(shown, columns, renamed)?;
        Ok((Logical::VirtualScan { source: VirtualTable::Catalog(rows), columns: ids }, scope))
    }

    /// See [`NameResolver::reg_literal`]. In a definition the constant stays with its object, whatever that is called later.
    pub(super) fn reg_constant(&self, text: &str, kind: Reg, at: u32) -> Result<Expr> {
        let constant = self.names().reg_literal(text, kind, at)?;
        self.record(at, |recorder| {
            if let Expr::Literal { value: Datum::Int8(number), .. } = constant
                && let Some(id) = super::stored::named_object(self.catalog, kind, number)
            {
                recorder.meanings.insert(at, Meaning::Object(id));
            }
        });
        Ok(constant)
    }

    /// A value as the number of an object. Errors: 42846; 0A000 for texts that are not known when the statement is bound.
    pub(super) fn coerce_reg(&mut self, expr: Expr, kind: Reg, at: u32) -> Result<Expr> {
        let ty = SqlType::Reg(kind);
        match expr {
            Expr::Literal { value: Datum::Null, .. } => Ok(null(ty)),
            Expr::Literal { value: Datum::Text(text), .. } => self.reg_constant(&text, kind, at),
            expr => {
                let from = expr.ty();
                // A parameter of no type may be a name as well as digits.
                if from.base() == SqlType::Text
                    || kind != Reg::Oid && self.shared.parameters.untyped(&expr).is_some()
                {
                    return self.number_of_text(expr, kind, false, at);
                }
                if let SqlType::Reg(_) = from {
                    return Ok(match expr {
                        Expr::Literal { value, .. } => Expr::Literal { value, ty },
                        number => call(&functions::RETYPE, vec![number], ty, at),
                    });
                }
                match self.coerce(expr, SqlType::Int8, CastContext::Implicit, at)? {
                    Expr::Literal { value: Datum::Int8(number), .. } => {
                        let value =
                            Datum::Int8(orrery_types::text::oid(number).map_err(|error| error.at(at))?);
                        Ok(Expr::Literal { value, ty })
                    }
                    number => Ok(call(&functions::OID, vec![number], ty, at)),
                }
            }
        }
    }

    /// The number of an object as a value of a type that is none: its name for texts, or the number.
    pub(super) fn plain_reg(&mut self, expr: Expr, kind: Reg, target: SqlType) -> Result<Expr> {
        let is_text = target.base() == SqlType::Text || matches!(target, SqlType::Char(_));
        let Some(what) = name_lookup(kind).filter(|_| is_text) else {
            return Ok(match expr {
                Expr::Literal { value, .. } => Expr::Literal { value, ty: SqlType::Int8 },
                expr => call(&functions::RETYPE, vec![expr], SqlType::Int8, 0),
            });
        };
        self.looked_up(&functions::NAME, expr, what)
    }

    /// A value as `regclass[]` or the like.
    pub(super) fn coerce_reg_array(
        &mut self,
        expr: Expr,
        kind: Reg,
        context: CastContext,
        at: u32,
    ) -> Result<Expr> {
        let ty = SqlType::Array(orrery_types::Element::of_reg(kind));
        let from = expr.ty();
        if from == SqlType::Unknown || from.element().unwrap_or(from).base() == SqlType::Text {
            let names = self.coerce(expr, text_array(), CastContext::Explicit, at)?;
            if let (SqlType::Unknown, Expr::Literal { value: Datum::Array(names), .. }) = (from, &names) {
                self.record_named_objects(names, kind, at);
            }
            self.record_catalog_read();
            return super::expressions::composite::read_text(self.catalog, names, ty, at);
        }
        Ok(call(&functions::RETYPE, vec![self.coerce(expr, ty.base(), context, at)?], ty, at))
    }

    /// [`Binder::plain_reg`] for each element.
    pub(super) fn plain_reg_array(&mut self, array: Expr, kind: Reg, target: SqlType) -> Result<Expr> {
        let numbers = array.ty().base();
        Ok(
            match name_lookup(kind).filter(|_| {
                matches!(target.element().unwrap_or(target).base(), SqlType::Text | SqlType::Char(_))
            }) {
                Some(what) => call(
                    &functions::CONVERT,
                    vec![array, known_objects(self.whole_catalog(), what)?],
                    text_array(),
                    0,
                ),
                None => call(&functions::RETYPE, vec![array], numbers, 0),
            },
        )
    }

    /// The catalog, for a plan that depends on objects which the statement does not name.
    pub(super) fn whole_catalog(&self) -> &Catalog {
        self.record_catalog_read();
        self.catalog
    }

    pub(super) fn record_catalog_read(&self) {
        self.shared.limits.reads_catalog.set(true);
    }

    fn looked_up(&mut self, function: &'static Scalar, number: Expr, what: Lookup) -> Result<Expr> {
        let known = known_objects(self.whole_catalog(), what)?;
        let number = match number.ty() {
            SqlType::Int8 => number,
            _ => self.coerce(number, SqlType::Int8, CastContext::Implicit, 0)?,
        };
        Ok(call(function, vec![number, known], SqlType::Text, 0))
    }

    /// `pg_get_expr`
    fn expression_text(&mut self, first: Located, rest: &[Located], at: u32) -> Result<Expr> {
        let text = self.coerce(first.0, SqlType::Text, CastContext::Implicit, first.1)?;
        Ok(match rest.get(1).is_some_and(|it| is_constant(&it.0, true)) {
            true => call(&system::PRETTY_EXPRESSION, vec![text], SqlType::Text, at),
            false => text,
        })
    }

    /// A function that asks the catalog. Errors: 42883, and those of names in literals.
    fn catalog_call(&mut self, name: &Name, args: Vec<Located>, at: u32) -> Result<Expr> {
        self.record_catalog_read();
        let types: Vec<SqlType> = args.iter().map(|it| it.0.ty()).collect();
        let wrong = || no_function(&name.text, &types, at);
        let mut args = args.into_iter();
        let Some((first, at_first)) = args.next() else {
            return match name.text.as_str() {
                "version" => {
                    Ok(text(&format!("PostgreSQL {}", self.catalog.viewer.postgres_version.server_version())))
                }
                "pg_my_temp_schema" => self.coerce_reg(text("0"), Reg::Oid, at),
                _ => Err(wrong()),
            };
        };
        let rest: Vec<Located> = args.collect();
        let looked_up = match (name.text.as_str(), rest.len()) {
            ("pg_get_indexdef", 2) => return self.index_part(first, rest, at),
            ("pg_get_indexdef", 0) => Lookup::Index,
            ("pg_get_constraintdef", 1) if is_constant(&rest[0].0, true) => Lookup::PrettyConstraint,
            ("pg_get_constraintdef", 0 | 1) => Lookup::Constraint,
            ("pg_get_viewdef", 1) if !is_constant(&rest[0].0, false) => Lookup::PrettyView,
            ("pg_get_viewdef", 0 | 1) => Lookup::View,
            ("pg_get_triggerdef", 1) if is_constant(&rest[0].0, true) => Lookup::PrettyTrigger,
            ("pg_get_triggerdef", 0 | 1) => Lookup::Trigger,
            ("pg_get_partkeydef", 0) => Lookup::PartitionKey,
            ("pg_get_partition_constraintdef", 0) => Lookup::PartitionConstraint,
            (PARTITION_ANCESTORS, 0) => Lookup::Ancestors,
            ("pg_get_userbyid", 0) => Lookup::Role,
            ("pg_encoding_to_char", 0) => Lookup::Encoding,
            ("pg_function_is_visible", 0) => Lookup::VisibleRoutine,
            ("pg_get_function_arguments", 0) => Lookup::RoutineArguments,
            ("pg_get_function_identity_arguments", 0) => Lookup::RoutineIdentity,
            ("pg_get_function_result", 0) => Lookup::RoutineResult,
            ("pg_get_functiondef", 0) => Lookup::RoutineDefinition,
            ("pg_table_is_visible", 0) => Lookup::Visible,
            ("pg_type_is_visible", 0) => Lookup::VisibleType,
            ("current_setting", 0 | 1) => return self.current_setting((first, at_first), rest, at),
            ("pg_get_expr", 1 | 2) => return self.expression_text((first, at_first), &rest, at),
            ("pg_get_statisticsobjdef_columns", 0 | 1) | ("shobj_description", 1) => {
                return Ok(null(SqlType::Text));
            }
            ("obj_description", 0) => Lookup::Comment(0),
            ("obj_description", 1) => match comments_class(&rest[0].0, at)? {
                Some(class) => Lookup::Comment(class),
                None => return Ok(null(SqlType::Text)),
            },
            ("col_description", 1) => return self.column_comment((first, at_first), rest, at),
            // Statistics come from the rows here, and the result says that none were restored.
            ("pg_restore_attribute_stats" | "pg_restore_relation_stats", _) => return Ok(Expr::bool(false)),
            ("pg_is_other_temp_schema", 0) => return Ok(Expr::bool(false)),
            ("format_type", 1) => {
                let number = self.coerce(first, SqlType::Int8, CastContext::Implicit, at_first)?;
                let (modifier, at_second) = rest.into_iter().next().ok_or_else(wrong)?;
                let modifier = self.coerce(modifier, SqlType::Int4, CastContext::Implicit, at_second)?;
                let known = known_objects(self.whole_catalog(), Lookup::Type)?;
                let args = vec![number, modifier, known];
                return Ok(call(&functions::FORMAT_TYPE, args, SqlType::Text, at));
            }
            (function, 0)
                if let Some(kind) = function.strip_prefix("to_").and_then(functions::kind_named) =>
            {
                return self.reg_or_null(first, kind, at);
            }
            ("pg_get_serial_sequence", 1) => {
                let column = rest.into_iter().next().ok_or_else(wrong)?.0;
                return match (&first, &column) {
                    (
                        Expr::Literal { value: Datum::Text(table), .. },
                        Expr::Literal { value: Datum::Text(column), .. },
                    ) => self.names().serial_sequence_name(table, column, at),
                    _ => self.sequence_of_column(first, column, at),
                };
            }
            _ => return Err(wrong()),
        };
        let number = match first {
            // A view may be named.
            Expr::Literal { value: Datum::Text(_), .. }
                if matches!(looked_up, Lookup::View | Lookup::PrettyView) =>
            {
                self.coerce_reg(first, Reg::Class, at_first)?
            }
            first => self.coerce(first, SqlType::Int8, CastContext::Implicit, at_first)?,
        };
        let found = self.looked_up(&functions::LOOKUP, number, looked_up)?;
        Ok(match looked_up {
            Lookup::Visible | Lookup::VisibleType | Lookup::VisibleRoutine => {
                Expr::Not(Box::new(Expr::IsNull(Box::new(found))))
            }
            _ => found,
        })
    }

    /// `to_regclass` and the like: NULL for a name that means nothing.
    fn reg_or_null(&mut self, name: Expr, kind: Reg, at: u32) -> Result<Expr> {
        let is_text = name.ty().base() == SqlType::Text || self.shared.parameters.untyped(&name).is_some();
        if is_text && !matches!(name, Expr::Literal { .. }) {
            return self.number_of_text(name, kind, true, at);
        }
        let missing = [
            SqlState::UNDEFINED_TABLE,
            SqlState::UNDEFINED_OBJECT,
            SqlState::UNDEFINED_SCHEMA,
            SqlState::UNDEFINED_FUNCTION,
            SqlState::AMBIGUOUS_FUNCTION,
        ];
        match self.coerce_reg(name, kind, at) {
            Err(error) if missing.contains(&error.code()) => Ok(null(SqlType::Reg(kind))),
            // Programs probe for a type with this function, so one that is not built is a missing one.
            Err(error) if kind == Reg::Type && error.code() == SqlState::FEATURE_NOT_SUPPORTED => {
                Ok(null(SqlType::Reg(kind)))
            }
            found => found,
        }
    }

    /// `current_setting(name, missing_ok)`: what SHOW gives when the statement runs.
    fn current_setting(&mut self, name: Located, mut rest: Vec<Located>, at: u32) -> Result<Expr> {
        let (flag, at_flag) = rest.pop().unwrap_or((Expr::bool(false), at));
        let mut flag = self.coerce(flag, SqlType::Bool, CastContext::Implicit, at_flag)?;
        if let Expr::Literal { value: Datum::Bool(is_lax), .. } = flag {
            return self.setting(name, is_lax, at);
        }
        self.shared.limits.check_copies(&name.0, 2, at)?;
        self.shared.limits.check_copies(&flag, 2, at)?;
        let (shared, ty) = (self.share(&mut flag), SqlType::Text);
        let branches = vec![
            (flag.clone(), self.setting(name.clone(), true, at)?),
            (Expr::Not(Box::new(flag)), self.setting(name, false, at)?),
        ];
        Ok(shared.within(Expr::Case { branches, otherwise: Box::new(null(ty)), ty }))
    }

    fn setting(&mut self, name: Located, is_lax: bool, at: u32) -> Result<Expr> {
        if self.shared.inlines_nothing
            || self.shared.with.uses.may_change_settings.get()
                && self.views.is_empty()
                && !self.reading.is_stored
        {
            return self.changing_setting(name, is_lax, at);
        }
        let name = self.coerce(name.0, SqlType::Text, CastContext::Implicit, name.1)?;
        if name.has_columns() || self.shared.parameters.sees_outside(&name) {
            let found = self.written_call("pg_session_setting", vec![(name.clone(), at)], at)?;
            return Ok(if is_lax {
                found
            } else {
                call(&functions::SETTING, vec![found, name], SqlType::Text, at)
            });
        }
        let view = system::system_view(system::SYSTEM_VIEW_SCHEMA, "current_settings");
        let view = view.ok_or_else(|| Error::internal("no relation of settings"))?;
        let columns: Vec<ColumnId> = view.columns.iter().map(|it| self.column(it.1)).collect();
        let lower = Name { text: "lower".to_owned(), at };
        let wanted = self.plain_call(&lower, vec![(name.clone(), at)], at)?;
        let is_it = self.operator("=", vec![(self.column_expr(columns[0]), at), (wanted, at)], at)?;
        let output = vec![columns[1]];
        let root = Logical::Filter {
            input: Box::new(Logical::VirtualScan { source: VirtualTable::View(view), columns }),
            predicates: vec![is_it],
        };
        let fields = vec![Field { name: "current_setting".to_owned(), ty: SqlType::Text }];
        let index = self.subquery(Query { root, output, fields });
        let ty = SqlType::Text;
        let found = Expr::Subquery { index, kind: SubqueryUse::Scalar, args: Vec::new(), ty, position: at };
        Ok(if is_lax { found } else { call(&functions::SETTING, vec![found, name], ty, at) })
    }

    /// `pg_get_indexdef(index, column, pretty)`: column 0 is the whole. Both forms are the same here.
    fn index_part(&mut self, index: Expr, rest: Vec<Located>, at: u32) -> Result<Expr> {
        let index = self.coerce(index, SqlType::Int8, CastContext::Implicit, at)?;
        let Some((column, at_column)) = rest.into_iter().next() else {
            return Err(Error::internal("an index's part without a column"));
        };
        let column = self.coerce(column, SqlType::Int8, CastContext::Implicit, at_column)?;
        let factor = Expr::Literal { value: Datum::Int8(system::PARTS), ty: SqlType::Int8 };
        let product = self.operator("*", vec![(index, at), (factor, at)], at)?;
        let part = self.operator("+", vec![(product, at), (column, at)], at)?;
        self.looked_up(&functions::LOOKUP, part, Lookup::IndexPart)
    }

    /// `col_description(table, column)`
    fn column_comment(&mut self, table: Located, rest: Vec<Located>, at: u32) -> Result<Expr> {
        let table = self.coerce(table.0, SqlType::Int8, CastContext::Implicit, table.1)?;
        let Some((column, at_column)) = rest.into_iter().next() else {
            return Err(Error::internal("a comment on a column without a column"));
        };
        let column = self.coerce(column, SqlType::Int8, CastContext::Implicit, at_column)?;
        let factor = Expr::Literal { value: Datum::Int8(system::COLUMNS), ty: SqlType::Int8 };
        let product = self.operator("*", vec![(table, at), (factor, at)], at)?;
        let key = self.operator("+", vec![(product, at), (column, at)], at)?;
        self.looked_up(&functions::LOOKUP, key, Lookup::ColumnComment)
    }
}

/// The relation of the running database that a name means.
pub(super) fn system_view(name: &Name) -> Option<&'static SystemView> {
    match names::split_written(&name.text) {
        Some((schema, own)) => system::system_view(schema, own),
        None => system::system_view("pg_catalog", &name.text),
    }
}

/// The answers by number, as a [`dictionary`].
pub(super) fn known_objects(catalog: &Catalog, what: Lookup) -> Result<Expr> {
    catalog.memoized(what, || {
        let answers = system::lookup(catalog, what).into_iter();
        dictionary::literal(answers.map(|(number, text)| (number.to_be_bytes(), text)))
    })
}

/// The number of a catalog's relation that a literal names; `None`: nothing of it has comments. Errors: 0A000.
fn comments_class(name: &Expr, at: u32) -> Result<Option<i64>> {
    match name {
        Expr::Literal { value: Datum::Text(name), .. } => {
            Ok(system::SYSTEM_RELATIONS.iter().find(|it| it.1 == &**name).map(|it| it.0))
        }
        Expr::Literal { value: Datum::Null, .. } => Ok(None),
        _ => Err(Error::unsupported("obj_description with a name that is no literal").at(at)),
    }
}

fn call(function: &'static Scalar, args: Vec<Expr>, ty: SqlType, position: u32) -> Expr {
    Expr::Call { function, args, ty, position }
}

fn text_array() -> SqlType {
    SqlType::Text.array().expect("text has arrays")
}

fn is_constant(expr: &Expr, wanted: bool) -> bool {
    matches!(expr, Expr::Literal { value: Datum::Bool(value), .. } if *value == wanted)
}

pub(super) fn name_lookup(kind: Reg) -> Option<Lookup> {
    Some(match kind {
        Reg::Oid => return None,
        Reg::Class => Lookup::Relation,
        Reg::Proc => Lookup::Routine,
        Reg::Procedure => Lookup::Procedure,
        Reg::Role => Lookup::Role,
        Reg::Operator => Lookup::Operator,
        Reg::Type => Lookup::Type,
        Reg::Namespace => Lookup::Schema,
    })
}
