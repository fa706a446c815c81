//! COPY's options, what COPY TO reads, and how COPY FROM reads users' types.

use crate::bind::definitions::materialized::{is_materialized, refuse_change};
use crate::bind::writes::DmlBinder;
use crate::bind::writes::dml::{TableScope, target_columns};
use crate::bind::{CopyFormat, CopyFrom, CopyParquet, CopyTo, ForceQuote, ForcedNull};
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_parse::Parsed;
use orrery_parse::ast::{
    self, CopySource, CopyValue, Expr as Tree, ExprKind, Name, SelectItem, SetExpr, TableExpr,
};
use orrery_plan::external::{FileOption, has_parquet_name};
use orrery_types::catalog::Table;
use orrery_types::catalog::access::Privileges;
use orrery_types::catalog::triggers::Operation;
use orrery_types::datum::Datum;
use orrery_types::encodings::Charset;
use orrery_types::{CastContext, Element, Reg, SqlType};
use std::collections::BTreeMap;
use std::sync::Arc;

impl DmlBinder<'_, '_> {
    /// How the columns of users' types are made of their texts, which are parameters: what their labels and fields are, the catalog
    /// says.
    pub(crate) fn read_texts(&mut self, table: &Table, targets: &[usize]) -> Result<BTreeMap<usize, Expr>> {
        let mut read = BTreeMap::new();
        for (index, &ordinal) in targets.iter().enumerate() {
            let ty = table.columns[ordinal].ty;
            if matches!(ty.element().unwrap_or(ty), SqlType::Record(_) | SqlType::Enum(_))
                || ty.named_objects().is_some()
            {
                let text = Expr::Param { index, ty: SqlType::Text };
                read.insert(index, self.binder.coerce(text, ty, CastContext::Explicit, 0)?);
            }
        }
        Ok(read)
    }

    /// COPY FROM. Errors: those of names and types.
    pub(crate) fn copy(&mut self, copy: &ast::Copy) -> Result<CopyFrom> {
        let ast::Copy { table: name, columns, file, options, filter } = copy;
        let table = self.binder.names().table(name)?;
        refuse_change(self.catalog, &table, name)?;
        let targets = copied_columns(&table, columns)?;
        let format = file_format(file.as_deref(), options, false)?;
        let mut defaults = Vec::with_capacity(table.columns.len());
        for (ordinal, column) in table.columns.iter().enumerate() {
            // A column that the text gives needs its default only if the text can ask for it.
            defaults.push(if targets.contains(&ordinal) && format.rows.default.is_none() {
                Expr::Literal { value: Datum::Null, ty: column.ty }
            } else {
                self.binder.default_alone(column)?
            });
        }
        let read = self.read_texts(&table, &targets)?;
        let scope = TableScope::new(self.binder, &table, &name.own().text);
        let target = self.target(table.id.0, &scope.ids);
        self.binder.access().require_change(&target, Privileges::INSERT, targets.iter().copied())?;
        if self.binder.access().has_row_security(&table) {
            return Err(Error::unsupported("COPY FROM with row-level security")
                .with_hint("Use INSERT statements instead."));
        }
        let generated = self.binder.for_table(&table).generated(&scope)?;
        let checks = self.binder.for_table(&table).checks(&scope)?;
        let filter = filter.as_ref().map(|it| self.copied_rows(&table, &scope, it)).transpose()?;

        let forced = forced(&table, &targets, options)?;
        let members = match table.is_partitioned() && !table.is_hypertable() {
            true => Some(self.members(&table, &crate::bind::writes::partitioned::Change::default())?),
            false => None,
        };
        let relations = self.relations_of_change(&table, members.as_deref(), &[Operation::Insert])?;
        Ok(CopyFrom {
            table,
            columns: targets,
            read,
            defaults,
            generated,
            checks,
            relations,
            members,
            filter,
            forced,
            file: file.clone(),
            format,
        })
    }

    /// WHERE of COPY FROM. Errors: 0A000 for a subquery, 42803 for an aggregate, 42804.
    fn copied_rows(&mut self, table: &Table, scope: &TableScope, filter: &Tree) -> Result<Expr> {
        self.binder.level.forbidden = Some("COPY FROM WHERE conditions");
        let predicate = self.binder.outside_plans().condition(&scope.scope, filter, "WHERE")?;
        self.binder.level.forbidden = None;
        if predicate.any(&mut |it| matches!(it, Expr::Subquery { .. })) {
            let message = "cannot use subquery in COPY FROM WHERE condition";
            return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message).at(filter.at));
        }
        if predicate.any(&mut |it| matches!(it, Expr::Param { .. })) {
            let message = "there is no parameter $1";
            return Err(Error::new(SqlState::UNDEFINED_PARAMETER, message).at(filter.at));
        }
        if !predicate.columns_all(|id| scope.ids.contains(&id)) {
            return Err(Error::unsupported("a table's row as a value in this place").at(filter.at));
        }
        let predicate = scope.by_ordinal(predicate, table);
        // Rows are filtered before these are computed.
        if !predicate
            .columns_all(|ordinal| table.columns.get(ordinal).is_none_or(|column| column.generated.is_none()))
        {
            let message = "generated columns are not supported in COPY FROM WHERE conditions";
            return Err(Error::new(SqlState::INVALID_COLUMN_REFERENCE, message).at(filter.at));
        }
        Ok(predicate)
    }

    /// COPY TO: the query that gives the rows. Errors: those of names; 42809 for what is no table; 42P02 for parameters.
    pub(crate) fn copy_to(&mut self, copy: &ast::CopyTo, parsed: &Parsed) -> Result<CopyTo> {
        let ast::CopyTo { source, file, options } = copy;
        if parsed.param_count > 0 {
            return Err(Error::new(SqlState::UNDEFINED_PARAMETER, "there is no parameter $1"));
        }
        let format = file_format(file.as_deref(), options, true)?;
        let statement = match source {
            CopySource::Table(name, columns) => Arc::new(self.rows_of_table(name, columns, format.binary)?),
            CopySource::Statement(statement) => {
                let returning = match &**statement {
                    ast::Statement::Insert(it) => Some(&it.returning),
                    ast::Statement::Update(it) => Some(&it.returning),
                    ast::Statement::Delete(it) => Some(&it.returning),
                    ast::Statement::Merge(merge) => Some(&merge.returning),
                    _ => None,
                };
                // A client would read the key's bytes as a `tid`, and then change other rows than it means.
                if format.binary && selects_ctid(statement) {
                    return Err(Error::unsupported("ctid in a binary COPY"));
                }
                if returning.is_some_and(Option::is_none) {
                    let message = "COPY query must have a RETURNING clause";
                    return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message));
                }
                statement.clone()
            }
        };
        let source = Arc::new(Parsed { statement, ..parsed.clone() });
        Ok(CopyTo { source, file: file.clone(), format })
    }

    fn rows_of_table(&mut self, name: &Name, columns: &[Name], is_binary: bool) -> Result<ast::Statement> {
        if crate::bind::frames::named(self.catalog, name).is_some() {
            return Ok(rows_of_frame(name, columns));
        }
        let stored = self.binder.names().stored(&name.text);
        let what = match () {
            () if self.catalog.view(&stored).is_some() => "view",
            () if is_materialized(self.catalog, &stored) => "materialized view",
            () if self.catalog.sequence(&stored).is_some() => "sequence",
            () if self
                .catalog
                .table(&stored)
                .is_some_and(|it| it.is_partitioned() && !it.is_hypertable()) =>
            {
                "partitioned table"
            }
            () => "",
        };
        if !what.is_empty() {
            let message = format!("cannot copy from {what} \"{}\"", name.own().text);
            let error = Error::new(SqlState::WRONG_OBJECT_TYPE, message);
            let hint = "Try the COPY (SELECT ...) TO variant.";
            return Err(if what != "sequence" { error.with_hint(hint) } else { error });
        }
        let table = self.binder.names().table(name)?;
        let item = |column: &orrery_types::catalog::Column| {
            let name = Name { text: column.name.clone(), at: name.at };
            let mut expr = Tree { kind: ExprKind::Column { table: None, name: name.clone() }, at: name.at };
            if is_binary && column.ty.named_objects().is_some() {
                // The binary form of an object is its number.
                let ty = if column.ty.element().is_some() {
                    SqlType::Array(Element::OID)
                } else {
                    SqlType::Reg(Reg::Oid)
                };
                expr = Tree { kind: ExprKind::Cast { input: Box::new(expr), ty }, at: name.at };
            }
            SelectItem::Expr { expr, alias: None }
        };
        let mut select = ast::Select::empty(name.at);
        for ordinal in copied_columns(&table, columns)? {
            if columns.is_empty() && self.catalog.access.withheld.contains(table.id.0, ordinal) {
                continue;
            }
            let column = &table.columns[ordinal];
            if is_binary && column.ty.named_objects().is_none() && self.catalog.names_objects(column.ty) {
                return Err(Error::unsupported(
                    "binary COPY of a composite type with a field such as regclass",
                )
                .at(name.at));
            }
            select.items.push(item(column));
        }
        select.from.push(TableExpr::Table { name: name.clone(), alias: None, only: !table.is_hypertable() });
        Ok(query_of(select, name.at))
    }
}

fn rows_of_frame(name: &Name, columns: &[Name]) -> ast::Statement {
    let mut select = ast::Select::empty(name.at);
    let column =
        |name: &Name| Tree { kind: ExprKind::Column { table: None, name: name.clone() }, at: name.at };
    select.items.extend(columns.iter().map(|name| SelectItem::Expr { expr: column(name), alias: None }));
    if columns.is_empty() {
        select.items.push(SelectItem::Star { table: None, excluded: Default::default(), at: name.at });
    }
    select.from.push(TableExpr::Table { name: name.clone(), alias: None, only: false });
    query_of(select, name.at)
}

fn query_of(select: ast::Select, at: u32) -> ast::Statement {
    ast::Statement::Query(ast::Query {
        with: Vec::new(),
        body: SetExpr::Select(Box::new(select)),
        order_by: Vec::new(),
        limit: None,
        offset: None,
        with_ties: false,
        locks: Vec::new(),
        at,
    })
}

/// The places in the text that `FORCE_NULL` and `FORCE_NOT_NULL` name. Errors: 42703; 42P10 for columns that are not copied.
fn forced(
    table: &Table,
    targets: &[usize],
    options: &[(Name, CopyValue)],
) -> Result<BTreeMap<usize, ForcedNull>> {
    let mut forced = BTreeMap::<usize, ForcedNull>::new();
    for (option, value) in options {
        let place_of = |(name, ordinal): (&Name, usize)| {
            targets.iter().position(|target| *target == ordinal).ok_or_else(|| {
                let message = format!(
                    "{} column \"{}\" not referenced by COPY",
                    option.text.to_ascii_uppercase(),
                    name.text
                );
                Error::new(SqlState::INVALID_COLUMN_REFERENCE, message).at(name.at)
            })
        };
        let places: Vec<usize> = match value {
            CopyValue::Star => (0..targets.len()).collect(),
            CopyValue::Names(names) => {
                names.iter().zip(target_columns(table, names)?).map(place_of).collect::<Result<_>>()?
            }
            _ => continue,
        };
        for place in places {
            let column = forced.entry(place).or_default();
            column.null |= option.text == "force_null";
            column.not_null |= option.text == "force_not_null";
        }
    }
    Ok(forced)
}

/// The ordinals of the columns that COPY means. Errors: 42703, 42701; 42P10 for generated ones.
pub(crate) fn copied_columns(table: &Table, columns: &[Name]) -> Result<Vec<usize>> {
    let mut targets = target_columns(table, columns)?;
    if columns.is_empty() {
        targets.retain(|&ordinal| table.columns[ordinal].generated.is_none());
    } else if let Some(at) = targets.iter().position(|&at| table.columns[at].generated.is_some()) {
        let message = format!("column \"{}\" is a generated column", columns[at].text);
        return Err(Error::new(SqlState::INVALID_COLUMN_REFERENCE, message)
            .with_detail("Generated columns cannot be used in COPY."));
    }
    Ok(targets)
}

/// Parquet, if FORMAT says so or, without it, the file's name does. Its options are for the host to judge. Otherwise [`copy_format`].
fn file_format(file: Option<&str>, options: &[(Name, CopyValue)], to: bool) -> Result<CopyFormat> {
    let is_parquet = match options.iter().find(|it| it.0.text == "format") {
        Some((_, CopyValue::Word(word) | CopyValue::String(word))) => word.eq_ignore_ascii_case("parquet"),
        Some(_) => false,
        None if !file.is_some_and(has_parquet_name) => false,
        None if options.is_empty() => {
            return Ok(CopyFormat { parquet: Some(CopyParquet::ByName), ..copy_format(options, to)? });
        }
        // The two formats share no option, so those of the text format outweigh the name.
        None => copy_format(options, to).is_err(),
    };
    if !is_parquet {
        return copy_format(options, to);
    }
    if file.is_none() {
        return Err(Error::unsupported("Parquet through STDIN or STDOUT")
            .with_hint("Name a file, or use orrery import."));
    }
    let mut own = Vec::new();
    for (at, (name, value)) in options.iter().enumerate() {
        let text = match value {
            _ if options[..at].iter().any(|it| it.0.text == name.text) => {
                return Err(bad(name, "conflicting or redundant options".to_owned()));
            }
            _ if name.text == "format" => continue,
            CopyValue::None => "true",
            CopyValue::Word(text) | CopyValue::String(text) => text,
            CopyValue::Star | CopyValue::Names(_) => {
                return Err(Error::unsupported(format!("COPY option {} for Parquet", name.text)).at(name.at));
            }
        };
        own.push(FileOption { name: name.text.clone(), values: vec![text.to_owned()] });
    }
    Ok(CopyFormat { parquet: Some(CopyParquet::Requested(own)), ..copy_format(&[], to)? })
}

/// COPY's options; `to`: of COPY TO. Errors: 42601 for unknown ones and bad values, 22023 and 0A000 as in PostgreSQL, 0A000 for those
/// not built.
pub(crate) fn copy_format(options: &[(Name, CopyValue)], to: bool) -> Result<CopyFormat> {
    let (mut csv, mut binary) = (false, false);
    for (at, (name, value)) in options.iter().enumerate() {
        if options[..at].iter().any(|(other, _)| other.text == name.text) {
            return Err(bad(name, "conflicting or redundant options".to_owned()));
        }
        if name.text == "format" {
            csv = match value {
                CopyValue::Word(word) | CopyValue::String(word) if word.eq_ignore_ascii_case("csv") => true,
                CopyValue::Word(word) | CopyValue::String(word) if word.eq_ignore_ascii_case("text") => false,
                CopyValue::Word(word) | CopyValue::String(word) if word.eq_ignore_ascii_case("binary") => {
                    binary = true;
                    false
                }
                CopyValue::Word(word) | CopyValue::String(word) => {
                    let message = format!("COPY format \"{word}\" not recognized");
                    return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message).at(name.at));
                }
                _ => return Err(bad(name, "format requires a parameter".to_owned())),
            };
        }
    }
    let (delimiter, null) = if csv { (b',', "") } else { (b'\t', "\\N") };
    let mut format = CopyFormat {
        csv,
        binary,
        header: false,
        header_match: false,
        delimiter,
        null: null.to_owned(),
        quote: b'"',
        escape: b'"',
        force_quote: ForceQuote::Never,
        encoding: None,
        parquet: None,
        rows: Default::default(),
    };
    let mut escape = None;
    for (name, value) in options {
        option(&mut format, &mut escape, (name, value), to)?;
    }
    format.escape = escape.unwrap_or(format.quote);
    check_characters(&format)?;
    format.rows.check(&format)?;
    Ok(format)
}

fn bad(name: &Name, message: String) -> Error {
    Error::new(SqlState::SYNTAX_ERROR, message).at(name.at)
}

/// Takes one option.
fn option(
    format: &mut CopyFormat,
    escape: &mut Option<u8>,
    (name, value): (&Name, &CopyValue),
    to: bool,
) -> Result<()> {
    let refused = |message: String| Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message).at(name.at));
    let text = || match value {
        CopyValue::String(text) | CopyValue::Word(text) => Ok(text.as_str()),
        _ => Err(bad(name, format!("{} requires a parameter", name.text))),
    };
    let byte = || match text()?.as_bytes() {
        [b'\n' | b'\r'] => {
            let message = format!("COPY {} cannot be newline or carriage return", name.text);
            Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message).at(name.at))
        }
        [one] if one.is_ascii() => Ok(*one),
        _ => {
            let message = format!("COPY {} must be a single one-byte character", name.text);
            Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message).at(name.at))
        }
    };
    match name.text.as_str() {
        // Rows are as good as frozen here: nothing visits them again.
        "format" | "freeze" => {}
        "header" | "delimiter" | "null" if format.binary => {
            return Err(bad(
                name,
                format!("cannot specify {} in BINARY mode", name.text.to_ascii_uppercase()),
            ));
        }
        "header" => {
            format.header = match value {
                CopyValue::None => true,
                _ => match text()? {
                    "true" | "on" | "1" => true,
                    "false" | "off" | "0" => false,
                    "match" if to => {
                        return refused("cannot use \"match\" with HEADER in COPY TO".to_owned());
                    }
                    "match" => {
                        format.header_match = true;
                        true
                    }
                    _ => return Err(bad(name, "header requires a Boolean value or \"match\"".to_owned())),
                },
            }
        }
        "delimiter" => format.delimiter = byte()?,
        "null" => text()?.clone_into(&mut format.null),
        "quote" if format.csv => format.quote = byte()?,
        "escape" if format.csv => *escape = Some(byte()?),
        "quote" | "escape" => return refused(format!("COPY {} available only in CSV mode", name.text)),
        "force_quote" if !format.csv => {
            return refused("COPY force quote available only in CSV mode".to_owned());
        }
        "force_quote" if !to => return refused("COPY force quote only available using COPY TO".to_owned()),
        "force_quote" => {
            format.force_quote = match value {
                CopyValue::Star => ForceQuote::All,
                CopyValue::Names(names) => ForceQuote::Of(names.clone()),
                _ => {
                    let message = "argument to option \"force_quote\" must be a list of column names";
                    return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message).at(name.at));
                }
            }
        }
        "force_null" | "force_not_null" if to => {
            let what = name.text.replace('_', " ");
            return refused(format!("COPY {what} only available using COPY FROM"));
        }
        "force_null" | "force_not_null" if !format.csv => {
            return refused(format!("COPY {} available only in CSV mode", name.text.replace('_', " ")));
        }
        "force_null" | "force_not_null" if matches!(value, CopyValue::Names(_) | CopyValue::Star) => {}
        "encoding" => {
            let charset = Charset::named(text()?).ok_or_else(|| {
                let message = "argument to option \"encoding\" must be a valid encoding name";
                Error::new(SqlState::INVALID_PARAMETER_VALUE, message).at(name.at)
            })?;
            format.encoding = Some(charset);
        }
        "default" | "on_error" | "reject_limit" | "log_verbosity" => format.rows.set(name, text()?, to)?,
        "force_not_null" | "force_null" => {
            return Err(Error::unsupported(format!("COPY option {}", name.text)).at(name.at));
        }
        other => return Err(bad(name, format!("option \"{other}\" not recognized"))),
    }
    Ok(())
}

/// No character may have two meanings.
fn check_characters(format: &CopyFormat) -> Result<()> {
    let delimiter = format.delimiter as char;
    let invalid = |message: String| Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
    let refused = |message: &str| Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message));
    if format.null.contains(['\n', '\r']) {
        return invalid("COPY null representation cannot use newline or carriage return".to_owned());
    }
    if !format.csv
        && (delimiter.is_ascii_lowercase() || delimiter.is_ascii_digit() || "\\.".contains(delimiter))
    {
        return invalid(format!("COPY delimiter cannot be \"{delimiter}\""));
    }
    if format.csv && format.delimiter == format.quote {
        return invalid("COPY delimiter and quote must be different".to_owned());
    }
    if format.null.contains(delimiter) {
        return refused("COPY delimiter must not appear in the NULL specification");
    }
    if format.csv && format.null.contains(format.quote as char) {
        return refused("CSV quote character must not appear in the NULL specification");
    }
    Ok(())
}

fn selects_ctid(statement: &ast::Statement) -> bool {
    let ast::Statement::Query(query) = statement else { return false };
    let ast::SetExpr::Select(select) = &query.body else { return false };
    select.items.iter().any(|item| match item {
        ast::SelectItem::Expr { expr, .. } => {
            matches!(&expr.kind, ast::ExprKind::Column { name, .. } if name.text == "ctid")
        }
        _ => false,
    })
}
