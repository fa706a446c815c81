//! Files in FROM: `read_parquet`, `read_csv`, `read_json`, `read_arrow`. Their columns are in the files, so binding opens them, through the
//! host ([`orrery_plan::external`]).
//!
//! A stored definition gets the option `schema`. It keeps its columns when the files change, and can be looked at without them.

use crate::bind::binder::Binder;
use crate::bind::queries::from::named;
use crate::bind::queries::scope::Scope;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::functions::EvalContext;
use orrery_expr::{Expr, eval};
use orrery_parse::ast::{self, Alias, ExprKind, FunctionCall, Name};
use orrery_plan::Field;
use orrery_plan::external::{FileAccess, FileFormat, FileOption, FileRequest, FileScan};
use orrery_plan::logical::Logical;
use orrery_plan::virtual_table::VirtualTable;
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use std::cell::RefCell;
use std::sync::Arc;

const SCHEMA: &str = "schema";
const NOT_SUPERUSER: &str = "must be superuser to read a file";

/// What the binders of a statement may open, and what they have opened.
#[derive(Default)]
pub(crate) struct FileUse {
    pub(crate) access: FileAccess,
    /// The values of the statement's parameters, if it is bound for one run.
    pub(crate) arguments: Arc<[Datum]>,
    pub(crate) opened: RefCell<Vec<Arc<FileScan>>>,
}

impl Binder<'_> {
    /// A call of one of [`orrery_parse::FILE_FUNCTIONS`]. Errors: 42501, 22023, 0A000, and those of the files.
    pub(crate) fn bind_files(
        &mut self,
        call: &FunctionCall,
        ordinality: bool,
        alias: Option<&Alias>,
        definitions: &[(Name, ast::TypeName)],
    ) -> Result<(Logical, Scope)> {
        let at = call.name.at;
        let request = self.file_request(call, definitions)?;
        let will_run = self.actor.is_checked && !self.reading.defines && !self.reading.is_validation;
        let (fields, scan) = match request.schema.clone().filter(|_| !will_run) {
            Some(fields) => (fields, None),
            None => {
                let scan = self.open_files(request).map_err(|error| error.at(at))?;
                self.record(at, |it| drop(it.file_schemas.insert(at, scan.table.fields().to_vec())));
                (scan.table.fields().to_vec(), Some(scan))
            }
        };
        let mut columns: Vec<_> =
            fields.iter().map(|it| (&*it.name, self.column(it.ty.layout()), it.ty.layout())).collect();
        let ids = columns.iter().map(|it| it.1).collect();
        let mut root = match scan {
            Some(scan) => Logical::VirtualScan { source: VirtualTable::File(scan), columns: ids },
            None => Logical::no_row(ids),
        };
        if ordinality {
            columns.push(("ordinality", self.number_rows(&mut root), SqlType::Int8));
        }
        let shown = alias.map_or(&call.name, |alias| &alias.name);
        Ok((root, named(shown, columns.into_iter(), alias.map_or(&[], |alias| &alias.columns))?))
    }

    /// The data frame of this name, if the session has one. Errors: 0A000 in a stored definition.
    pub(crate) fn bind_frame(
        &mut self,
        name: &Name,
        shown: &Name,
        renamed: &[Name],
    ) -> Result<Option<(Logical, Scope)>> {
        let Some(frame) = crate::bind::frames::named(self.catalog, name).filter(|_| self.views.is_empty())
        else {
            return Ok(None);
        };
        if name.at >= crate::bind::stored::record::FIRST_NODE {
            let message = format!(
                "data frame \"{}\" belongs to this connection, and cannot be used in a stored definition",
                name.text
            );
            return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        let scan: Arc<FileScan> = frame.clone().downcast().expect("the engine registers only scans");
        // Like a file, it keeps the plan and its result out of the caches.
        self.shared.limits.files.opened.borrow_mut().push(scan.clone());
        let fields = scan.table.fields();
        let columns = Vec::from_iter(fields.iter().map(|field| self.column(field.ty.layout())));
        let scope = named(
            shown,
            fields.iter().zip(&columns).map(|(field, id)| (&*field.name, *id, field.ty.layout())),
            renamed,
        )?;
        Ok(Some((Logical::VirtualScan { source: VirtualTable::File(scan), columns }, scope)))
    }

    /// What the text at hand may open. Its user must be a superuser, as for COPY, and so must the owner of a view that names the file.
    pub(crate) fn file_access(&self) -> FileAccess {
        match [self.actor.user, self.actor.reader].into_iter().all(|it| self.catalog.access.is_superuser(it))
        {
            true => self.shared.limits.files.access,
            false => FileAccess::Denied(NOT_SUPERUSER),
        }
    }

    fn open_files(&self, request: FileRequest) -> Result<Arc<FileScan>> {
        let (files, limits) = (self.file_access().files()?, &self.shared.limits);
        if let Some(known) = limits.files.opened.borrow().iter().find(|it| *it.request == request) {
            return Ok(known.clone());
        }
        let table = files.open(&request, &limits.governor)?;
        let scan = Arc::new(FileScan { request: Arc::new(request), table, pushed: None });
        limits.files.opened.borrow_mut().push(scan.clone());
        Ok(scan)
    }

    fn file_request(
        &mut self,
        call: &FunctionCall,
        definitions: &[(Name, ast::TypeName)],
    ) -> Result<FileRequest> {
        let FunctionCall {
            name, args, names, variadic, star, distinct, order_by, filter, within, over, ..
        } = call;
        let name_at = |place: usize| names.get(place).and_then(Option::as_ref);
        let is_plain = !(*variadic || *star || *distinct || filter.is_some() || over.is_some());
        let has_one_path = !args.is_empty() && (0..args.len()).all(|it| name_at(it).is_some() == (it > 0));
        if !(is_plain && has_one_path && order_by.is_empty() && within.is_empty()) {
            let message = format!("{} takes a file's name or a list of them, then named options", name.text);
            return Err(Error::new(SqlState::UNDEFINED_FUNCTION, message).at(name.at));
        }
        let mut request = FileRequest::new(format_of(&name.text), Vec::new());
        for (place, (expr, at)) in self.arguments_in_from(args)?.values.into_iter().enumerate() {
            let mut expr = self.known(expr, at)?;
            self.insert_arguments(&mut expr).map_err(|error| error.at(at))?;
            let (values, is_map) = self.texts_of(&expr, &name.text).map_err(|error| error.at(at))?;
            let fields = |option| fields_of(option, &values, is_map).map_err(|error| error.at(at));
            match name_at(place).map(|it| it.text.as_str()) {
                None => request.paths = values,
                Some("columns") => request.columns = Some(fields("columns")?),
                Some("types" | "dtypes" | "column_types") => request.types = fields("types")?,
                Some(SCHEMA) => request.schema = Some(fields(SCHEMA)?),
                Some(other) => request.options.push(FileOption { name: other.to_owned(), values }),
            }
        }
        if let Some((first, _)) = definitions.first() {
            let field = |(name, ty): &(Name, ast::TypeName)| {
                let meant = self.names().meant(ty)?;
                let is_plain = meant.domain.is_none() && is_readable(meant.ty);
                let refusal = || {
                    not_readable(&self.catalog.shown_type(orrery_types::catalog::ValueType::Plain(meant.ty)))
                        .at(name.at)
                };
                is_plain.then(|| Field { name: name.text.clone(), ty: meant.ty }).ok_or_else(refusal)
            };
            if request.columns.replace(definitions.iter().map(field).collect::<Result<_>>()?).is_some() {
                let message = "a column definition list and the option columns say the same";
                return Err(Error::new(SqlState::SYNTAX_ERROR, message).at(first.at));
            }
        }
        Ok(request)
    }

    /// Replaces parameters by their values, where those are known.
    fn insert_arguments(&self, expr: &mut Expr) -> Result<()> {
        if let Expr::Param { index, ty } = *expr
            && let Some(value) = self.shared.limits.files.arguments.get(index)
        {
            // A list of strings comes as the text of an array.
            let is_list = matches!(value, Datum::Text(text) if text.starts_with('{') && text.ends_with('}'));
            let ty = if is_list { ty.array().unwrap_or(ty) } else { ty };
            *expr = Expr::Literal {
                value: orrery_expr::functions::cast::cast_datum(value, ty, true, self.literal_format())?,
                ty,
            };
        }
        let mut children = Vec::new();
        expr.children_mut(|child| children.push(child));
        children.into_iter().try_for_each(|child| self.insert_arguments(child))
    }

    /// The value of an argument as texts, and whether they are pairs.
    fn texts_of(&self, expr: &Expr, function: &str) -> Result<(Vec<String>, bool)> {
        let varies = |it: &Expr| matches!(it, Expr::Param { .. } | Expr::Subquery { .. } | Expr::Callee(_));
        if expr.has_columns() || expr.is_volatile() || expr.any(&mut |it| varies(it)) {
            return Err(Error::unsupported(format!("an argument of {function} that is no constant"))
                .with_hint("The columns come from the file, so its name must be known when the statement is planned."));
        }
        let format = self.literal_format();
        let text = |value: &Datum| match value {
            Datum::Null => {
                Err(Error::new(SqlState::NULL_VALUE_NOT_ALLOWED, format!("{function} takes no NULL")))
            }
            value => Ok(orrery_types::text::format(value, value.natural_type(), format)),
        };
        match eval::constant(expr, &EvalContext::constant(0, 0, format, &self.shared.limits.governor))? {
            Datum::Array(array) => {
                let is_map = matches!(&array.dimensions[..], [_, pair] if pair.length == 2);
                Ok((array.items.iter().map(text).collect::<Result<_>>()?, is_map))
            }
            value => Ok((vec![text(&value)?], false)),
        }
    }
}

/// Writes the columns that a call has now into it, unless it has them.
pub(crate) fn keep_schema(call: &mut FunctionCall, fields: &[Field]) {
    if call.names.iter().flatten().any(|it| it.text == SCHEMA) {
        return;
    }
    let node = |kind| ast::Expr { kind, at: 0 };
    let pair = |it: &Field| {
        node(ExprKind::Array([it.name.clone(), it.ty.name()].map(|it| node(ExprKind::String(it))).into()))
    };
    call.names.resize(call.args.len(), None);
    call.names.push(Some(Name { text: SCHEMA.to_owned(), at: 0 }));
    call.args.push(node(ExprKind::Array(fields.iter().map(pair).collect())));
}

fn format_of(function: &str) -> FileFormat {
    match function {
        "read_arrow" => FileFormat::Arrow,
        "read_csv" | "read_csv_auto" => FileFormat::Csv,
        "read_parquet" | "parquet_scan" => FileFormat::Parquet,
        _ => FileFormat::Json,
    }
}

fn fields_of(option: &str, texts: &[String], is_map: bool) -> Result<Vec<Field>> {
    if !is_map {
        let message = format!("option {option} takes names with their types, as {{'id': 'bigint'}}");
        return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
    }
    texts.chunks(2).map(|pair| Ok(Field { name: pair[0].clone(), ty: type_named(&pair[1])? })).collect()
}

/// A built-in type by its name, or by DuckDB's.
fn type_named(name: &str) -> Result<SqlType> {
    let lower = name.trim().to_ascii_lowercase();
    let own = match lower.as_str() {
        "double" => "float8",
        "string" | "varchar" => "text",
        "blob" => "bytea",
        "datetime" => "timestamp",
        "tinyint" => "smallint",
        "hugeint" | "ubigint" => "numeric",
        other => other,
    };
    match orrery_parse::expression(&format!("null::{own}")).map(|it| it.kind) {
        Ok(ExprKind::Cast { input, ty }) if matches!(input.kind, ExprKind::Null) && is_readable(ty) => Ok(ty),
        _ => Err(not_readable(name)),
    }
}

/// Whether a value can be made of its text without the catalog.
fn is_readable(ty: SqlType) -> bool {
    !matches!(
        ty.element().unwrap_or(ty),
        SqlType::Record(_) | SqlType::Enum(_) | SqlType::Reg(_) | SqlType::Unknown
    )
}

fn not_readable(name: &str) -> Error {
    Error::unsupported(format!("a column of a file as type \"{name}\""))
        .with_hint("Name a built-in type, and cast the column in the query.")
}
