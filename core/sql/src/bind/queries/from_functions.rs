//! Functions in FROM: their rows, several side by side (ROWS FROM), and numbered (WITH ORDINALITY).

use crate::bind::binder::Binder;
use crate::bind::expressions::coerce::common_type;
use crate::bind::expressions::composite::{Shape, shape_by_id};
use crate::bind::expressions::logical_types::Arguments;
use crate::bind::queries::from::named;
use crate::bind::queries::scope::Scope;
use crate::bind::queries::set_returning::SetPart;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::{Expr, WindowFunction};
use orrery_parse::ast::{self, Alias, FunctionCall, Name, SqlJson, TableExpr};
use orrery_plan::SeriesCall;
use orrery_plan::logical::{ColumnId, Logical};
use orrery_types::{CastContext, SqlType};
use std::rc::Rc;

/// Columns of a function's rows: names, ids and types.
pub(crate) type Columns = Vec<(String, ColumnId, SqlType)>;

impl Binder<'_> {
    pub(crate) fn bind_from_function(
        &mut self,
        call: &FunctionCall,
        ordinality: bool,
        alias: Option<&Alias>,
        definitions: &[(Name, ast::TypeName)],
    ) -> Result<(Logical, Scope)> {
        let FunctionCall { name, args, .. } = call;
        self.count_relation(name.at)?;
        if let Some(found) = self.users_from_function(call, ordinality, alias, definitions)? {
            return Ok(found);
        }
        if let Some(SqlJson::Table { input, rows, raises_errors }) = call.json.as_deref()
            && !ordinality
            && definitions.is_empty()
        {
            let (root, columns) = self.json_table(call, input, rows, *raises_errors)?;
            let columns = columns.iter().map(|(name, id, ty)| (name.as_str(), *id, *ty));
            let renamed: &[Name] = alias.map_or(&[], |alias| &alias.columns);
            return Ok((root, named(alias.map_or(name, |alias| &alias.name), columns, renamed)?));
        }
        // Dumps name the schema that an extension was made in.
        let own = name.own();
        let name = if orrery_expr::functions::is_of_extension(&own.text) { &own } else { name };
        if orrery_parse::FILE_FUNCTIONS.contains(&name.text.as_str()) {
            return self.bind_files(call, ordinality, alias, definitions);
        }
        if name.text == "pg_partition_ancestors" {
            let (text, args) = ("unnest".to_owned(), crate::bind::system::ancestors(args, name.at)?);
            let call = FunctionCall { name: Name { text, at: name.at }, args, ..call.clone() };
            let own = |text: &str| Name { text: text.to_owned(), at: name.at };
            // The column is called so whatever the table is called.
            let given =
                alias.cloned().unwrap_or_else(|| Alias { name: own(&name.text), columns: Vec::new() });
            let columns = if given.columns.is_empty() { vec![own("relid")] } else { given.columns };
            let alias = Alias { columns, ..given };
            return self.bind_from_function(&call, ordinality, Some(&alias), definitions);
        }
        let is_record = crate::bind::queries::record::is_record_function(&name.text);
        let populates = name.text.contains("_populate_");
        if is_record && definitions.is_empty() && !populates {
            return Err(crate::bind::queries::record::needs_definitions(name.at));
        }
        if !is_record && let Some((first, _)) = definitions.first() {
            let message = "a column definition list is only allowed for functions returning \"record\"";
            return Err(Error::new(SqlState::SYNTAX_ERROR, message).at(first.at));
        }
        if is_record && ordinality {
            return Err(Error::unsupported("WITH ORDINALITY with a column definition list").at(name.at));
        }
        if !is_record && !orrery_expr::functions::sets::is_set_function(&name.text) {
            let kind = ast::ExprKind::Function(Box::new(call.clone()));
            return self.value_in_from(&ast::Expr { kind, at: name.at }, ordinality, alias);
        }
        let arguments = self.arguments_in_from(args)?;
        let domains = Vec::from_iter(
            (0..args.len()).map(|column| arguments.set_domain(self.catalog, &name.text, column)),
        );
        let bound = arguments.values;
        let shown = alias.map_or(name, |alias| &alias.name);
        if is_record {
            let row_type = bound.first().filter(|_| populates).map_or(SqlType::Unknown, |it| it.0.ty());
            let (root, columns) = self.record_function(name, args, bound, definitions)?;
            let columns = columns.iter().map(|(name, id, ty)| (name.as_str(), *id, *ty));
            let renamed: &[Name] = if populates { alias.map_or(&[], |alias| &alias.columns) } else { &[] };
            let scope = named(shown, columns, renamed)?;
            return Ok((root, self.of_row_type(scope, row_type, renamed)));
        }
        // Without column names the column is called as the alias.
        let parts = self.set_function(&name.text, bound, name.at)?;
        let is_named = parts.len() > 1 || parts.iter().any(|part| part.label != name.text);
        let renamed: &[Name] = alias.map_or(&[], |alias| &alias.columns);
        let (mut series, mut columns) = (Vec::with_capacity(parts.len()), Vec::with_capacity(parts.len()));
        for SetPart { function, label, args, ty } in parts {
            let column = self.column(ty);
            self.inherit_type(column, &args);
            self.shared.statement.columns[column].domain = domains.get(columns.len()).copied().flatten();
            series.push(Logical::series(SeriesCall { function, args, position: name.at }, column));
            let label = alias.filter(|_| !is_named).map_or(label, |alias| alias.name.text.as_str());
            columns.push((label, column, ty));
        }
        let part_count = columns.len();
        let row_type =
            columns.first().filter(|_| part_count == 1 && !ordinality).map_or(SqlType::Unknown, |it| it.2);
        let is_composite = columns.iter().any(|it| matches!(it.2, SqlType::Record(_)));
        let (mut root, mut all) = (self.in_lockstep(series)?, Columns::new());
        for (label, id, ty) in columns {
            let shape = if let SqlType::Record(of) = ty { shape_by_id(self.catalog, of) } else { None };
            let fields;
            (root, fields) = self.fields_as_columns(root, (label, id, ty), shape)?;
            all.extend(fields);
        }
        if ordinality {
            all.push(("ordinality".to_owned(), self.number_rows(&mut root), SqlType::Int8));
        }
        let is_value = part_count == 1 && !is_composite;
        let scope = named(shown, all.iter().map(|(name, id, ty)| (name.as_str(), *id, *ty)), renamed)?;
        Ok((root, self.of_row_type(scope, row_type, renamed).of_values(is_value)))
    }

    /// The columns of a function that gives rows of a table or a composite type are that one's, whatever it gains or loses later.
    pub(crate) fn of_row_type(&self, scope: Scope, ty: SqlType, renamed: &[Name]) -> Scope {
        let (SqlType::Record(id @ 1..), []) = (ty, renamed) else { return scope };
        let places = self.catalog.attributes(id);
        match places.len() == scope.columns.len() {
            true => scope.of_object(id, places.into_iter().map(|it| it.0 as usize)),
            false => scope,
        }
    }

    /// The arguments of a function in FROM.
    pub(crate) fn arguments_in_from(&mut self, args: &[ast::Expr]) -> Result<Arguments> {
        self.in_clause("functions in FROM", |binder| binder.in_scope(&Rc::default()).arguments(args))
    }

    /// integer, bigint, numeric, or timestamps with an interval step.
    pub(crate) fn series_args(&mut self, args: Vec<(Expr, u32)>, at: u32) -> Result<(Vec<Expr>, SqlType)> {
        let types: Vec<SqlType> = args.iter().map(|(arg, _)| arg.ty().base()).collect();
        if !(2..=3).contains(&args.len()) {
            return Err(crate::bind::expressions::resolve::no_function("generate_series", &types, at));
        }
        let bounds: Vec<(SqlType, u32)> = args.iter().take(2).map(|(arg, at)| (arg.ty(), *at)).collect();
        let over_time = types == [SqlType::Unknown, SqlType::Unknown, SqlType::Interval]
            || types[..2].iter().any(|ty| {
                crate::bind::expressions::coerce::category(*ty)
                    == crate::bind::expressions::coerce::Category::DateTime
            });
        let element = if over_time {
            // Dates become the preferred one of the two.
            let zoned =
                types[..2].contains(&SqlType::Timestamptz) || !types[..2].contains(&SqlType::Timestamp);
            if zoned { SqlType::Timestamptz } else { SqlType::Timestamp }
        } else {
            let all: Vec<(SqlType, u32)> = args.iter().map(|(arg, at)| (arg.ty(), *at)).collect();
            match common_type(self.catalog, "generate_series", &all)?.base() {
                SqlType::Int2 | SqlType::Int4 => SqlType::Int4,
                SqlType::Int8 => SqlType::Int8,
                SqlType::Numeric => SqlType::Numeric,
                SqlType::Text if types.iter().all(|ty| *ty == SqlType::Unknown) => {
                    return Err(crate::bind::expressions::resolve::ambiguous("generate_series", &types, at));
                }
                _ => {
                    return Err(crate::bind::expressions::resolve::no_function(
                        "generate_series",
                        &types,
                        at,
                    ));
                }
            }
        };
        if over_time && (args.len() < 3 || bounds.len() < 2) {
            return Err(crate::bind::expressions::resolve::no_function("generate_series", &types, at));
        }
        let mut cast = Vec::with_capacity(args.len());
        for (index, (arg, at)) in args.into_iter().enumerate() {
            let target = if over_time && index == 2 { SqlType::Interval } else { element };
            cast.push(self.coerce(arg, target, CastContext::Implicit, at)?);
        }
        Ok((cast, element))
    }

    /// A column with the numbers of the rows.
    pub(crate) fn number_rows(&mut self, root: &mut Logical) -> ColumnId {
        let number = self.column(SqlType::Int8);
        if let Logical::Series { series, columns } = root
            && series.is_extensible()
        {
            series.has_ordinality = true;
            columns.push(number);
            return number;
        }
        let calls = vec![(number, crate::bind::queries::select::ranking(WindowFunction::RowNumber))];
        let input = Box::new(std::mem::replace(root, Logical::one_row()));
        *root = Logical::Window { input, partition: Vec::new(), order: Vec::new(), calls, row_limit: None };
        number
    }

    /// ROWS FROM (…): the n-th rows of all functions in one row.
    pub(crate) fn rows_from(
        &mut self,
        calls: &[TableExpr],
        ordinality: bool,
        alias: Option<&Alias>,
    ) -> Result<(Logical, Scope)> {
        let (mut parts, mut columns) = (Vec::with_capacity(calls.len()), Vec::new());
        let mut is_value = false;
        for call in calls {
            let TableExpr::Function { call, definitions, .. } = call else {
                return Err(Error::internal("ROWS FROM of anything but functions"));
            };
            let (root, scope) = self.bind_from_function(call, false, None, definitions)?;
            parts.push(root);
            is_value = !scope.values.is_empty();
            columns.extend(scope.columns);
        }
        let mut root = self.in_lockstep(parts)?;
        let mut columns: Columns =
            columns.into_iter().map(|column| (column.name.to_string(), column.id, column.ty)).collect();
        if ordinality {
            columns.push(("ordinality".to_owned(), self.number_rows(&mut root), SqlType::Int8));
        }
        let is_value = calls.len() == 1 && is_value;
        let first = calls.first().map_or(0, TableExpr::at);
        let unnamed = Name { text: String::new(), at: first };
        let shown = alias.map_or(&unnamed, |alias| &alias.name);
        let renamed: &[Name] = alias.map_or(&[], |alias| &alias.columns);
        let scope = named(shown, columns.iter().map(|(name, id, ty)| (name.as_str(), *id, *ty)), renamed)?;
        Ok((root, scope.of_values(is_value)))
    }

    /// A function that gives one value, or what looks like one, as a row.
    pub(crate) fn value_in_from(
        &mut self,
        value: &ast::Expr,
        ordinality: bool,
        alias: Option<&Alias>,
    ) -> Result<(Logical, Scope)> {
        let at = value.at;
        self.count_relation(at)?;
        let bound = self.in_clause("functions in FROM", |binder| binder.expr(&Rc::default(), value));
        let own = Name { text: crate::bind::expressions::names::output_name(value), at };
        let value = self.known(bound?, at)?;

        let label = alias.map_or(&own.text, |alias| &alias.name.text);
        let shape = self.shape_of(&value);
        let ty = value.ty();
        let is_composite = matches!(ty, SqlType::Record(_));
        let (mut root, mut columns) = self.value_columns(value, label, shape)?;
        if ordinality {
            columns.push(("ordinality".to_owned(), self.number_rows(&mut root), SqlType::Int8));
        }
        let shown = alias.map_or(&own, |alias| &alias.name);
        let renamed: &[Name] = alias.map_or(&[], |alias| &alias.columns);
        let scope = named(shown, columns.iter().map(|(name, id, ty)| (name.as_str(), *id, *ty)), renamed)?;
        Ok((root, self.of_row_type(scope, ty, renamed).of_values(!is_composite)))
    }

    /// One row of a value: of a row value, its fields.
    pub(crate) fn value_columns(
        &mut self,
        value: Expr,
        label: &str,
        shape: Option<Shape>,
    ) -> Result<(Logical, Columns)> {
        let (id, ty) = (self.column_of(&value), value.ty());
        let root = Logical::Extend { input: Box::new(Logical::one_row()), exprs: vec![(id, value)] };
        self.fields_as_columns(root, (label, id, ty), shape)
    }

    /// In place of a column of row values, their fields.
    pub(crate) fn fields_as_columns(
        &mut self,
        root: Logical,
        (label, id, ty): (&str, ColumnId, SqlType),
        shape: Option<Shape>,
    ) -> Result<(Logical, Columns)> {
        let Some(shape) = shape.filter(|_| matches!(ty, SqlType::Record(_))) else {
            return Ok((root, vec![(label.to_owned(), id, ty)]));
        };
        let (mut exprs, mut columns) = (Vec::new(), Vec::new());
        for (place, (name, _)) in shape.iter().enumerate() {
            let field = self.field_at(Expr::Column { id, ty }, &shape, place, 0)?;
            let own = self.column_of(&field);
            columns.push((name.clone(), own, field.ty()));
            exprs.push((own, field));
        }
        Ok((Logical::Extend { input: Box::new(root), exprs }, columns))
    }
}
