//! Row values: `ROW(…)`, a table's name as a value, fields. A row value says at run time what it is made of; here its fields'
//! names and types are known, if they can be.

use super::logical_types::field_type;
use super::object_names::with_numbers;
use crate::bind::binder::Binder;
use crate::bind::expressions::comparable::is_enum;
use crate::bind::expressions::enums::labels;
use crate::bind::expressions::expr::{ExprBinder, location};
use crate::bind::queries::scope::{Scope, SourceColumn};
use crate::bind::queries::select::Output;
use crate::bind::stored::record::{ColumnUse, Expansion, FieldUse, Meaning};
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_expr::functions::{self, CastContext, records};
use orrery_expr::shared_value::SharedValue;
use orrery_parse::ast::{self, ExprKind, Name};
use orrery_plan::logical::{ColumnId, Logical};
use orrery_types::array::ArrayValue;
use orrery_types::catalog::{Catalog, Ref, UserType, UserTypeKind};
use orrery_types::datum::Datum;
use orrery_types::record::{Field, RecordValue};
use orrery_types::text::FormatSettings;
use orrery_types::{Reg, RowFields, SqlType};
use std::rc::Rc;
use std::sync::Arc;

/// The fields of a row value: names and types.
pub(crate) type Shape = Vec<(String, SqlType)>;

/// A table's name used as a value: the column of its rows, to be put where the table's columns come from (after an outer join a
/// made-up row is NULL, not a row of NULLs).
pub(crate) struct WholeRow {
    column: ColumnId,
    parts: Vec<ColumnId>,
    /// The columns that are all there first where the row is: a subquery's are more than its parts, which may come from one side of
    /// an outer join in it.
    beside: Vec<ColumnId>,
    shape: Shape,
    /// What stands there in place of the row.
    value: Option<Expr>,
}

impl ExprBinder<'_, '_> {
    /// `ROW(…)`. `t.*` in it stands for all of its fields.
    pub(crate) fn row_value(&mut self, parts: &[ast::Expr], at: u32) -> Result<Expr> {
        let mut values = Vec::with_capacity(parts.len());
        for part in parts {
            if let ExprKind::AllFields(input) = &part.kind {
                values.extend(self.all_fields(input)?.into_iter().map(|it| it.1));
                continue;
            }
            let value = self.expr(part)?;
            values.push(self.binder.known(value, location(part))?);
        }
        let names = (1..=values.len()).map(|place| format!("f{place}")).collect();
        self.binder.make_row(names, values, 0, at)
    }

    /// A table's name as a value. `None`: there is no such table in this scope or outside.
    pub(crate) fn whole_row(&mut self, name: &Name) -> Result<Option<Expr>> {
        let scope = self.scope;
        let name = &*self.binder.qualifier(scope, name)?;
        if scope.has_table(&name.text) {
            return self.binder.own_row(scope, name).map(Some);
        }
        let Some(depth) = self.binder.scope_with_table(&name.text) else { return Ok(None) };
        let outer = self.binder.outer[depth].scope.clone();
        Ok(Some(match self.binder.own_row(&outer, name)? {
            Expr::Column { id, ty } => self.binder.capture(depth, id, ty, name),
            _ => return Err(Error::unsupported("row of a table outside").at(name.at)),
        }))
    }

    /// `t.*` outside of a list is the row of `t`, even if a column has that name too.
    pub(crate) fn row_of_star(&mut self, input: &ast::Expr) -> Result<Expr> {
        if let ExprKind::Column { table: None, name } = &input.kind
            && let Some(row) = self.whole_row(name)?
        {
            return Ok(row);
        }
        self.expr(input)
    }

    /// `(input).name`
    pub(crate) fn field(&mut self, input: &ast::Expr, name: &Name) -> Result<Expr> {
        let scope = self.scope;
        // `(t).a` is `t.a`.
        if let ExprKind::Column { table: None, name: table } = &input.kind
            && scope.find(None, table)?.is_none()
            && scope.has_table(&table.text)
        {
            let column = ExprKind::Column { table: Some(table.clone()), name: name.clone() };
            return self.expr(&ast::Expr { kind: column, at: input.at });
        }
        let row = self.expr(input)?;
        let at = location(input);
        let ty = row.ty();
        if !matches!(ty, SqlType::Record(_)) {
            let message = format!(
                "column notation .{} applied to type {}, which is not a composite type",
                name.text,
                ty.base_name()
            );
            return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message).at(at));
        }
        let unknown = || {
            let message = format!("could not identify column \"{}\" in record data type", name.text);
            Error::new(SqlState::UNDEFINED_COLUMN, message).at(at)
        };
        let shape = self
            .binder
            .shape_of(&row)
            .ok_or_else(|| Error::unsupported("a field of an anonymous row here").at(at))?;
        let wanted = match Ref::of(&name.text) {
            Some(Ref::Attribute { of, place }) => self.binder.catalog.attribute_name(of, place),
            _ => Some(name.text.as_str()),
        };
        let place = shape.iter().position(|field| Some(&*field.0) == wanted).ok_or_else(unknown)?;
        self.binder
            .record_meaning(name.at, || Meaning::Field(field_use(self.binder.catalog, ty, &shape[place].0)));
        self.binder.field_at(row, &shape, place, name.at)
    }

    /// `name(row)` is `(row).name` where no function is meant: a cast of a row to a text is none. `None`: it is another call.
    pub(crate) fn field_called(&mut self, name: &Name, row: &ast::Expr) -> Result<Option<Expr>> {
        let may_be_row =
            matches!(row.kind, ExprKind::Column { .. } | ExprKind::Field { .. } | ExprKind::Cast { .. })
                || matches!(row.kind, ExprKind::NamedCast { .. } | ExprKind::Subscript { .. });
        let makes_text = crate::bind::expressions::plain_calls::cast_function(&name.text)
            .is_some_and(|ty| ty.base() == SqlType::Text);
        let is_function = functions::scalars(&name.text).iter().any(|function| !function.is_recent)
            || crate::bind::queries::set_returning::is_series(&name.text);
        if !may_be_row || is_function && !makes_text {
            return Ok(None);
        }
        let value = self.expr(row)?;
        let shape =
            if matches!(value.ty(), SqlType::Record(_)) { self.binder.shape_of(&value) } else { None };
        match shape.is_some_and(|shape| shape.iter().any(|field| field.0 == name.text)) {
            true => self.field(row, name).map(Some),
            false => Ok(None),
        }
    }

    /// All fields of what stands before `.*`, with their names.
    pub(crate) fn all_fields(&mut self, input: &ast::Expr) -> Result<Vec<(String, Expr)>> {
        let scope = self.scope;
        if let ExprKind::Column { table: None, name } = &input.kind
            && let name = self.binder.qualifier(scope, name)?
            && scope.has_table(&name.text)
        {
            let own = scope.columns_of_star(Some(&name));
            self.binder
                .record_star(input.at, || Expansion::Columns(own.clone().map(ColumnUse::from).collect()));
            own.clone().try_for_each(|it| self.binder.read_column(it.id))?;
            return Ok(own.map(|it| (it.name.to_string(), Expr::Column { id: it.id, ty: it.ty })).collect());
        }
        let at = location(input);
        let row = self.expr(input)?;
        if !matches!(row.ty(), SqlType::Record(_)) {
            let message = format!("type {} is not composite", row.ty().base_name());
            return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message).at(at));
        }
        let Some(shape) = self.binder.shape_of(&row) else {
            let message = "record type has not been registered";
            return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message).at(at));
        };
        // As in PostgreSQL, the row is computed once for each field.
        let all = || shape.iter().map(|it| field_use(self.binder.catalog, row.ty(), &it.0)).collect();
        self.binder.record_star(input.at, || Expansion::Fields(all()));
        let mut fields = Vec::with_capacity(shape.len());
        for place in 0..shape.len() {
            fields.push((shape[place].0.clone(), self.binder.field_at(row.clone(), &shape, place, at)?));
        }
        Ok(fields)
    }

    /// `(row).*` in the SELECT list.
    pub(crate) fn expand_fields(&mut self, input: &ast::Expr, outputs: &mut Vec<Output>) -> Result<()> {
        for (name, expr) in self.all_fields(input)? {
            outputs.push(Output {
                domain: self.binder.logical_type(&expr).domain,
                expr,
                name,
                at: location(input),
                cast: None,
                keeps_precision: true,
            });
        }
        Ok(())
    }
}

impl Binder<'_> {
    /// A row of these values; `id`: of which type.
    pub(crate) fn make_row(
        &mut self,
        names: Vec<String>,
        values: Vec<Expr>,
        id: u32,
        at: u32,
    ) -> Result<Expr> {
        if values.len() > 1600 {
            let message = "ROW expressions can have at most 1664 entries";
            return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message).at(at));
        }
        let names = names.into_iter().map(|name| Datum::Text(name.into())).collect();
        let ty = SqlType::Text.array().ok_or_else(|| Error::internal("text has an array type"))?;
        let value = Datum::Array(ArrayValue::of(SqlType::Text, names).into());
        let mut args = vec![Expr::Literal { value, ty }];
        args.extend(values);
        let row = Expr::Call { function: &records::ROW, args, ty: SqlType::Record(id), position: at };
        self.fold(row)
    }

    /// Whether a row value says this type of a field. It does not say which enum or kind of object that is.
    pub(in crate::bind) fn row_value_tells(&self, ty: SqlType) -> bool {
        !(is_enum(ty)
            || self.catalog.names_objects(ty)
            || matches!(ty.element().unwrap_or(ty), SqlType::TextBacked(_)))
    }

    fn own_row(&mut self, scope: &Scope, name: &Name) -> Result<Expr> {
        let name = &Name { text: scope.local_name(&name.text).to_owned(), at: name.at };
        self.record_meaning(name.at, || Meaning::Row(scope.range(&name.text)));
        let is_own = |table: &Option<Rc<str>>| table.as_deref() == Some(name.text.as_str());
        if scope.values.iter().any(|table| **table == *name.text)
            && let Some(column) = scope.columns.iter().find(|column| is_own(&column.table))
        {
            let (id, ty) = (column.id, column.ty);
            if !self.level.in_aggregate && !self.level.references.iter().any(|it| it.0 == id) {
                self.level.references.push((id, name.clone()));
            }
            return Ok(Expr::Column { id, ty });
        }
        let (mut parts, mut shape) = (Vec::new(), Shape::new());
        for column in scope.columns.iter().filter(|column| is_own(&column.table)) {
            self.read_column(column.id)?;
            parts.push(column.id);
            shape.push((column.name.to_string(), column.ty));
        }
        if let Some((_, id)) = scope.row_values.iter().find(|(row, _)| **row == *name.text) {
            return Ok(self.column_expr(*id));
        }
        if let Some((_, names)) = scope.row_names.iter().find(|it| *it.0 == *name.text) {
            shape.iter_mut().zip(names).for_each(|(field, name)| field.0.clone_from(name));
        }
        let origin = |id: &ColumnId| self.shared.statement.columns[*id].origin.map(|it| it.0);
        let id = match parts.first().and_then(origin) {
            Some(occurrence) if parts.iter().all(|part| origin(part) == Some(occurrence)) => {
                let table = &self.shared.statement.tables[occurrence];
                let names = self.catalog.access.shown_columns(table).map(|(_, column)| &column.name);
                let is_whole = names.eq(shape.iter().map(|it| &it.0));
                if is_whole { table.id.0 } else { 0 }
            }
            _ => 0,
        };
        let inline = self.inlines_rows && self.outer.is_empty()
            || matches!(self.level.forbidden, Some("RETURNING" | "ON CONFLICT"));
        if parts.is_empty() || inline {
            let values = parts.iter().map(|id| self.column_expr(*id)).collect();
            return self.make_row(shape.into_iter().map(|it| it.0).collect(), values, id, name.at);
        }
        let ty = SqlType::Record(id);
        if let Some(known) = self.whole_rows.iter().find(|it| it.parts == parts && it.value.is_none()) {
            return Ok(Expr::Column { id: known.column, ty });
        }
        let column = self.column(ty);
        if !self.level.in_aggregate {
            self.level.references.push((column, name.clone()));
        }
        let names = shape.iter().map(|(name, _)| name.as_str());
        self.shared.statement.columns[column].fields = RowFields::new(names.zip(self.column_types(&parts)));
        self.shared.row_parts.push((column, parts.clone()));
        let subquery = self.shared.subqueries.iter().rfind(|it| parts.iter().all(|part| it.contains(part)));
        let beside = subquery.unwrap_or(&parts).clone();
        self.whole_rows.push(WholeRow { column, parts, beside, shape, value: None });
        Ok(Expr::Column { id: column, ty })
    }

    /// A value that stands beside these columns of a table, and is NULL where an outer join makes them up.
    pub(crate) fn beside_columns(&mut self, parts: Vec<ColumnId>, value: Expr) -> Expr {
        let ty = value.ty();
        let known = self.whole_rows.iter().find(|it| it.parts == parts && it.value.is_some());
        if let Some(known) = known {
            return Expr::Column { id: known.column, ty };
        }
        let column = self.column(ty);
        let beside = parts.clone();
        self.whole_rows.push(WholeRow { column, parts, beside, shape: Shape::new(), value: Some(value) });
        Expr::Column { id: column, ty }
    }

    /// Puts the rows that were asked for where their tables are. What is not found belongs to a query outside.
    pub(crate) fn place_whole_rows(&mut self, mut root: Logical) -> Result<Logical> {
        for row in std::mem::take(self.whole_rows) {
            let columns = root.columns();
            if !row.beside.iter().all(|part| columns.contains(part)) {
                self.whole_rows.push(row);
                continue;
            }
            if let Some(value) = row.value {
                insert(&mut root, &row.beside, (row.column, value));
                continue;
            }
            let values = row.parts.iter().map(|id| self.column_expr(*id)).collect();
            let SqlType::Record(id) = self.shared.statement.columns[row.column].ty else { continue };
            let value = self.make_row(row.shape.into_iter().map(|it| it.0).collect(), values, id, 0)?;
            insert(&mut root, &row.beside, (row.column, value));
        }
        Ok(root)
    }

    pub(crate) fn field_at(&mut self, row: Expr, shape: &Shape, place: usize, at: u32) -> Result<Expr> {
        // A part or a constant no longer tells which field it was, so it is given the field's collation.
        let collation =
            field_type(self.catalog, row.ty(), place).map(|field| field.collation).unwrap_or_default();
        // Of a row that is put together here, the part itself.
        if let Expr::Call { function, args, .. } = &row
            && std::ptr::eq(*function, &records::ROW)
            && !row.is_volatile()
        {
            return Ok(self.with_collation(&collation, args[place + 1].clone()));
        }
        let number = Expr::Literal { value: Datum::Int4(place as i32), ty: SqlType::Int4 };
        let ty = shape[place].1.layout();
        let field = self.reference(Expr::Call {
            function: &records::FIELD,
            args: vec![row, number],
            ty,
            position: at,
        });
        Ok(match self.fold(field.expr)? {
            constant @ Expr::Literal { .. } => self.with_collation(&collation, constant),
            computed => computed,
        })
    }

    /// A value as a row of the type `id`: field by field. Errors: 42846, 22P02.
    pub(crate) fn coerce_row(
        &mut self,
        mut expr: Expr,
        id: u32,
        context: CastContext,
        at: u32,
    ) -> Result<Expr> {
        let (from, target, mut shared) = (expr.ty(), SqlType::Record(id), SharedValue::default());
        let is_made = matches!(&expr, Expr::Call { function, .. } if std::ptr::eq(*function, &records::ROW));
        let cannot = |detail: &str| {
            let message = format!("cannot cast type {} to a composite type", from.base_name());
            Error::new(SqlState::CANNOT_COERCE, message).with_detail(detail.to_owned()).at(at)
        };
        let Some(shape) = shape_by_id(self.catalog, id) else {
            return Err(Error::internal("a composite type without fields"));
        };
        let given: Vec<Expr> = match &expr {
            Expr::Literal { value: Datum::Null, .. } => {
                return Ok(Expr::Literal { value: Datum::Null, ty: target });
            }
            Expr::Literal { value: Datum::Text(text), ty: SqlType::Unknown } => {
                let malformed = |detail: &str| {
                    let message = format!("malformed record literal: \"{text}\"");
                    Error::new(SqlState::INVALID_TEXT_REPRESENTATION, message)
                        .with_detail(detail.to_owned())
                        .at(at)
                };
                let fields = orrery_types::record::parse(text, shape.len()).map_err(malformed)?;
                let literal = |field: Option<String>| Expr::Literal {
                    value: field.map_or(Datum::Null, |text| Datum::Text(text.into())),
                    ty: SqlType::Unknown,
                };
                fields.into_iter().map(literal).collect()
            }
            _ if matches!(from, SqlType::Record(_)) => {
                let Some(own) = self.shape_of(&expr) else {
                    return Err(Error::unsupported("cast of a row of unknown fields").at(at));
                };
                let places = source_places(self.catalog, (from, &own), (id, &shape));
                if places.len() != shape.len() {
                    let few = places.len() < shape.len();
                    return Err(cannot(if few {
                        "Input has too few columns."
                    } else {
                        "Input has too many columns."
                    }));
                }
                if !is_made {
                    shared = self.share(&mut expr);
                }
                let mut fields = Vec::with_capacity(places.len());
                for place in places {
                    fields.push(match &expr {
                        Expr::Call { args, .. } if is_made => args[place + 1].clone(),
                        row => self.field_at(row.clone(), &own, place, at)?,
                    });
                }
                fields
            }
            Expr::Param { index, ty: SqlType::Unknown } if self.shared.signature.is_some() => {
                self.shared.parameters.read.push((*index, target));
                let text = self.coerce(expr, SqlType::Text, context, at)?;
                return self.read_row(text, id, at);
            }
            other if other.ty().base() == SqlType::Text && context == CastContext::Explicit => {
                return self.read_row(expr, id, at);
            }
            _ => return Err(cannot("")),
        };

        let is_literal = matches!(&expr, Expr::Literal { .. });
        let (mut names, mut values) = (Vec::new(), Vec::new());
        let domains = field_domains(self.catalog, id);
        for (place, (value, (name, ty))) in given.into_iter().zip(shape).enumerate() {
            // ROW has made a text of each literal without a type, and only an explicit cast would convert a text.
            let value = match value {
                Expr::Literal { value, ty: SqlType::Text }
                    if from == SqlType::Record(0) && context != CastContext::Explicit =>
                {
                    Expr::Literal { value, ty: SqlType::Unknown }
                }
                other => other,
            };
            let mut value = self.coerce(value, ty, context, at)?;
            if let Some(domain) = domains.get(place).cloned().flatten() {
                value = self.checked(value, &domain, at)?;
            }
            values.push(value);
            names.push(name);
        }
        let row = self.make_row(names, values, id, at)?;
        if is_made || is_literal {
            return Ok(row);
        }
        // A row that is NULL stays so.
        let null = Expr::Literal { value: Datum::Null, ty: target };
        let branches = vec![(Expr::IsNull(Box::new(expr)), null)];
        Ok(shared.within(Expr::Case { branches, otherwise: Box::new(row), ty: target }))
    }

    /// A text that is known when the statement runs as a row of the type `id`, its fields checked against their domains.
    pub(super) fn read_row(&mut self, text: Expr, id: u32, at: u32) -> Result<Expr> {
        if field_domains(self.catalog, id).iter().all(Option::is_none) {
            return read_text(self.catalog, text, SqlType::Record(id), at);
        }
        let value = row_made_of(self.catalog, id, &mut 0).map_err(|error| error.at(at))?;
        let of = Expr::Literal { ty: value.natural_type(), value };
        let row = Expr::Call {
            function: &records::READ,
            args: vec![text, of],
            ty: SqlType::Record(id),
            position: at,
        };
        self.coerce_row(with_numbers(self.catalog, row, SqlType::Record(id))?, id, CastContext::Explicit, at)
    }

    /// The text of an array, or an array of texts, as an array of a user's type. Errors: 22P02, and what an element's text gives.
    pub(crate) fn coerce_texts(&mut self, expr: Expr, element: SqlType, at: u32) -> Result<Expr> {
        let array = |ty: SqlType| ty.array().ok_or_else(|| Error::internal("no type of a column's elements"));
        let ty = array(element)?;
        let text = match expr {
            Expr::Literal { value: Datum::Text(text), ty: SqlType::Unknown } => {
                let parsed = ArrayValue::parse(&text, SqlType::Text, FormatSettings::default());
                let mut parsed = parsed.map_err(|error| error.at(at))?;
                let mut items = Vec::with_capacity(parsed.items.len());
                for item in parsed.items {
                    let item = Expr::Literal { value: item, ty: SqlType::Unknown };
                    items.push(self.coerce(item, element, CastContext::Implicit, at)?);
                }
                let constant = |item| if let Expr::Literal { value, .. } = item { Some(value) } else { None };
                if let Some(items) = items.into_iter().map(constant).collect() {
                    (parsed.items, parsed.element) = (items, element.base());
                    return Ok(Expr::Literal { value: Datum::Array(parsed.into()), ty });
                }
                Expr::Literal { value: Datum::Text(text), ty: SqlType::Text }
            }
            // Programs give lists.
            Expr::Param { ty: SqlType::Unknown, .. } => {
                self.coerce(expr, array(SqlType::Text)?, CastContext::Implicit, at)?
            }
            text => text,
        };
        read_text(self.catalog, text, ty, at)
    }

    /// What users get of row values: their texts.
    pub(crate) fn shown(&mut self, expr: Expr) -> Result<Expr> {
        match self.shown_as(&expr, expr.ty()) {
            Some(shown) => self.coerce(expr, shown, CastContext::Explicit, 0),
            None => Ok(expr),
        }
    }

    /// The same for the columns of a query.
    pub(crate) fn show_rows(&mut self, query: &mut orrery_plan::logical::Query) -> Result<()> {
        let mut exprs = Vec::new();
        for (output, field) in query.output.iter_mut().zip(&mut query.fields) {
            let value = self.column_expr(*output);
            if let Some(shown) = self.shown_as(&value, field.ty) {
                let value = self.shown(value)?;
                field.ty = shown;
                *output = self.column(shown);
                exprs.push((*output, value));
            }
        }
        if !exprs.is_empty() {
            let none = Logical::Values { columns: Vec::new(), rows: Vec::new() };
            let input = Box::new(std::mem::replace(&mut query.root, none));
            query.root = Logical::Extend { input, exprs };
        }
        Ok(())
    }

    /// As what users get values of types that only the binder knows.
    fn shown_as(&self, value: &Expr, ty: SqlType) -> Option<SqlType> {
        // A routine takes values as they are.
        if self.shared.called.is_some() {
            return None;
        }
        let keeps_types = self.reading.keeps_types;
        match ty.element().unwrap_or(ty) {
            SqlType::VOID => Some(SqlType::Text),
            SqlType::Record(_) if self.catalog.names_objects(ty) || self.has_names(value) => {
                Some(SqlType::Text)
            }
            // The row of a function's OUT parameters has no type in the catalog.
            SqlType::Record(id)
                if keeps_types
                    && (id == 0
                        || self.catalog.types.contains_key(&id)
                        || self.catalog.relation_name(id).is_some()) =>
            {
                None
            }
            SqlType::Enum(_) | SqlType::Reg(Reg::Oid) if keeps_types => None,
            SqlType::Record(_) | SqlType::Enum(_) => Some(SqlType::Text),
            SqlType::Reg(Reg::Oid) => Some(SqlType::Int8),
            SqlType::Reg(_) if ty.element().is_some() => SqlType::Text.array(),
            SqlType::Reg(_) => Some(SqlType::Text),
            _ => None,
        }
    }
}

/// How a stored definition names a field of a value of this type.
pub(crate) fn field_use(catalog: &Catalog, row: SqlType, name: &str) -> FieldUse {
    let of = if let SqlType::Record(id) = row { id } else { 0 };
    let place = catalog.attributes(of).into_iter().find(|it| it.1 == name);
    let column = place.map_or(SourceColumn::Named, |(place, _)| SourceColumn::Attribute { of, place });
    FieldUse { column, name: name.to_owned() }
}

/// The fields of a composite type or a table, by its id.
pub(crate) fn shape_by_id(catalog: &Catalog, id: u32) -> Option<Shape> {
    if id == 0 {
        return None;
    }
    if let Some(table) = catalog.table_by_id(id) {
        return Some(catalog.access.shown_columns(table).map(|(_, it)| (it.name.clone(), it.ty)).collect());
    }
    if let Some(function) = catalog.functions.get(&id) {
        return function.fields();
    }
    let Some(ty) = catalog.types.get(&id) else {
        return Some(catalog.view_by_id(id)?.columns.iter().map(|it| (it.name.clone(), it.ty)).collect());
    };
    match &ty.kind {
        UserTypeKind::Composite(fields) => Some(fields.iter().map(|it| (it.0.clone(), it.1)).collect()),
        _ => None,
    }
}

/// Which fields of a row go, in this order, to those of the row type `id`.
fn source_places(
    catalog: &Catalog,
    (from, own): (SqlType, &Shape),
    (id, wanted): (u32, &Shape),
) -> Vec<usize> {
    match from {
        // A table has all columns of those that it inherits from, in any order.
        SqlType::Record(child) if catalog.inherits_from(child, id) => {
            let place_of = |name| own.iter().position(|(own_name, _)| own_name == name);
            wanted.iter().filter_map(|(name, _)| place_of(name)).collect()
        }
        _ => (0..own.len()).collect(),
    }
}

/// The domains of the fields of a composite type or a table.
pub(crate) fn field_domains(catalog: &Catalog, id: u32) -> Vec<Option<Arc<UserType>>> {
    if let Some(table) = catalog.table_by_id(id) {
        return catalog
            .access
            .shown_columns(table)
            .map(|(_, it)| catalog.types.get(&it.domain?).cloned())
            .collect();
    }
    match catalog.types.get(&id).map(|it| &it.kind) {
        Some(UserTypeKind::Composite(fields)) => {
            fields.iter().map(|it| catalog.types.get(&it.2?).cloned()).collect()
        }
        _ => Vec::new(),
    }
}

/// A text that is known when the statement runs as a value of a type that is, or has in it, a user's.
pub(crate) fn read_text(catalog: &Catalog, text: Expr, ty: SqlType, at: u32) -> Result<Expr> {
    let value = made_of(catalog, ty, &mut 0).map_err(|error| error.at(at))?;
    let of = Expr::Literal { ty: value.natural_type(), value };
    with_numbers(catalog, Expr::Call { function: &records::READ, args: vec![text, of], ty, position: at }, ty)
}

/// See [`records::READ`].
pub(super) fn made_of(catalog: &Catalog, ty: SqlType, field_count: &mut usize) -> Result<Datum> {
    Ok(match ty {
        _ if let Some(element) = ty.element() => {
            row_of(vec![(String::new(), made_of(catalog, element, field_count)?)])
        }
        SqlType::Record(id) if field_domains(catalog, id).iter().any(Option::is_some) => {
            return Err(Error::unsupported("cast of a text to a type with domains inside another type"));
        }
        SqlType::Record(id) => row_made_of(catalog, id, field_count)?,
        SqlType::Enum(id) => {
            let (labels, name) = labels(catalog, id)?;
            let mut items = vec![Datum::Text(name.into())];
            if let Expr::Literal { value: Datum::Array(labels), .. } = labels {
                items.extend(labels.items.iter().cloned());
            }
            Datum::Array(ArrayValue::of(SqlType::Text, items).into())
        }
        // `with_numbers` looks it up afterwards.
        _ if ty.named_objects().is_some() => Datum::Int8(SqlType::Text.code()),
        plain => Datum::Int8(plain.code()),
    })
}

/// Of a type that is read from text, at any depth. A row type counts each time that it is used.
const NESTED_FIELD_COUNT_MAX: usize = 100_000;

fn row_made_of(catalog: &Catalog, id: u32, field_count: &mut usize) -> Result<Datum> {
    let shape = shape_by_id(catalog, id).ok_or_else(|| Error::unsupported("a text as a row of no type"))?;
    *field_count += shape.len();
    if *field_count > NESTED_FIELD_COUNT_MAX {
        let message =
            format!("a type with more than {NESTED_FIELD_COUNT_MAX} nested fields cannot be read from text");
        return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
    }
    Ok(row_of(
        shape
            .into_iter()
            .map(|(name, ty)| Ok((name, made_of(catalog, ty, field_count)?)))
            .collect::<Result<_>>()?,
    ))
}

pub(super) fn row_of(parts: Vec<(String, Datum)>) -> Datum {
    let field = |(name, value): (String, Datum)| Field { name: name.into(), ty: value.natural_type(), value };
    Datum::Record(RecordValue { fields: parts.into_iter().map(field).collect() }.into())
}

/// Whether all fields of a row value are NULL, or none is.
pub(crate) fn all_null(row: Expr, all: bool) -> Result<Expr> {
    let function = if all { &records::ALL_NULL } else { &records::NONE_NULL };
    Ok(Expr::Call { function, args: vec![row], ty: SqlType::Bool, position: 0 })
}

/// Computes a column right where the columns it is made of are all there.
fn insert(node: &mut Logical, parts: &[ColumnId], made: (ColumnId, Expr)) {
    let has_all = |node: &Logical| {
        let columns = node.columns();
        parts.iter().all(|part| columns.contains(part))
    };
    // These give no more columns than they name.
    let is_closed = matches!(
        node,
        Logical::Distinct { .. }
            | Logical::Aggregate { .. }
            | Logical::Append { .. }
            | Logical::Recursive { .. }
            | Logical::With { .. }
            | Logical::LockRows { .. }
    );
    if !is_closed && let Some(input) = node.inputs_mut().into_iter().find(|input| has_all(input)) {
        return insert(input, parts, made);
    }
    let none = Logical::Values { columns: Vec::new(), rows: Vec::new() };
    let input = Box::new(std::mem::replace(node, none));
    *node = Logical::Extend { input, exprs: vec![made] };
}
