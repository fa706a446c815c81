//! SQL statements: static and dynamic ones, INTO, and CALL.

use crate::errors::with_context;
use crate::instance::Call;
use crate::variables::RowType;
use crate::{Output, RowSource, Statement};
use orrery_base::{Error, Result, SqlState};
use orrery_parse::plpgsql::{self, Into, Reference, Source, SqlId, VariableId};
use orrery_parse::{Parsed, ast};
use orrery_types::LogicalType;
use orrery_types::catalog::Language;
use orrery_types::columns::{Batch, datum_at};
use orrery_types::datum::Datum;
use orrery_types::{SqlType, text};
use std::sync::Arc;

/// Reads a result row by row.
pub(crate) struct Rows {
    source: Box<dyn RowSource>,
    pub(crate) row_type: Arc<RowType>,
    batch: Batch,
    position: usize,
}

impl Rows {
    /// Errors: 42P11 for a statement without a result.
    pub(crate) fn of(output: Output) -> Result<Rows> {
        let Output { command, rows, .. } = output;
        let source = rows.ok_or_else(|| {
            Error::new(SqlState::INVALID_CURSOR_DEFINITION, format!("cannot open {command} query as cursor"))
        })?;
        let row_type = Arc::new(RowType(
            (0..).map_while(|it| source.column(it)).map(|(name, ty)| (name.into(), ty)).collect(),
        ));
        Ok(Rows { source, row_type, batch: Batch { columns: Vec::new(), row_count: 0 }, position: 0 })
    }

    /// Adds rows after the last one was read.
    pub(crate) fn go_on_with(&mut self, batch: Batch) {
        self.batch = batch;
        self.position = 0;
    }

    pub(crate) async fn next(&mut self) -> Result<Option<Vec<Datum>>> {
        while self.position == self.batch.row_count {
            let Some(batch) = self.source.next().await? else { return Ok(None) };
            (self.batch, self.position) = (batch, 0);
        }
        self.position += 1;
        let columns = self.batch.columns.iter().zip(&self.row_type.0);
        columns
            .map(|(column, field)| datum_at(&**column, field.1.ty, self.position - 1))
            .collect::<Result<_>>()
            .map(Some)
    }
}

impl Statement {
    /// Another statement that sees the same variables.
    pub(crate) fn with(&self, statement: ast::Statement) -> Statement {
        let parsed = Parsed { statement: Arc::new(statement), ..(*self.parsed).clone() };
        Statement { parsed: Arc::new(parsed), param_types: self.param_types.clone(), prepared: None }
    }
}

impl Call<'_> {
    /// Sets FOUND and ROW_COUNT.
    pub(crate) fn count_rows(&mut self, row_count: u64) {
        self.row_count = row_count;
        self.set_found(row_count > 0);
    }

    pub(crate) async fn run_statement(
        &mut self,
        statement: &mut Statement,
        values: Vec<Datum>,
    ) -> Result<Output> {
        let from = self.location();
        self.host.execute(statement, values, from).await.map_err(|error| {
            match self.own.routine.function.language {
                Language::Sql => error,
                _ => with_context(error, format_args!("SQL statement \"{}\"", statement.parsed.text)),
            }
        })
    }

    /// The statements of a source with their parameters, outside of the cache.
    pub(crate) async fn statements_of(&mut self, source: &Source) -> Result<(Vec<Statement>, Vec<Datum>)> {
        let (text, using) = match source {
            Source::Dynamic(text, using) => (self.text(*text).await?, using),
            Source::Static(id) => {
                let fragment = self.take_fragment(*id, None)?;
                let values = fragment.values(&self.own.slots);
                return Ok((vec![fragment.statement], values));
            }
        };
        let text = text.ok_or_else(|| {
            Error::new(SqlState::NULL_VALUE_NOT_ALLOWED, "query string argument of EXECUTE is null")
        })?;
        let (mut values, mut types) = (Vec::new(), Vec::new());
        for id in using {
            let (value, ty) = self.evaluate(*id, SqlType::Unknown.into()).await?;
            values.push(value);
            types.push(LogicalType { fields: ty.fields, ..ty.ty.base_of_value().into() });
        }
        let parsed = orrery_parse::statements_under(
            &text,
            &self.host.context().governor.with_value_limit(usize::MAX),
        )?;
        let called = Arc::new(orrery_parse::Called { parameter_types: types.clone(), ..self.called() });
        let statement = |parsed: Parsed| Statement {
            param_types: if plpgsql::takes_variables(&parsed.statement) {
                types.iter().map(|parameter| parameter.ty).collect()
            } else {
                Vec::new()
            },
            parsed: Arc::new(Parsed { of: Some(called.clone()), param_count: 0, ..parsed }),
            prepared: None,
        };
        Ok((parsed.into_iter().map(statement).collect(), values))
    }

    /// Returns the output of the last statement.
    pub(crate) async fn run_source(&mut self, source: &Source) -> Result<Output> {
        if let Source::Static(id) = source {
            return self.run_fragment(*id).await;
        }
        let (statements, values) = self.statements_of(source).await?;
        self.run_statements(statements, values).await
    }

    pub(crate) async fn run_statements(
        &mut self,
        statements: Vec<Statement>,
        values: Vec<Datum>,
    ) -> Result<Output> {
        let mut output = Output { command: "", row_count: 0, rows: None };
        let made_under = self.host.catalog().clone();
        for mut statement in statements {
            // An earlier statement may have made or noticed a change of a row type.
            let mut values = values.clone();
            statement.follow_row_types(&mut values, self.own.resolver, &made_under, self.host.catalog());
            output = self.run_statement(&mut statement, values).await?;
        }
        self.follow_catalog();
        Ok(output)
    }

    pub(crate) async fn execute(
        &mut self,
        source: &Source,
        into: Option<&Into>,
        cursor: Option<VariableId>,
    ) -> Result<()> {
        let output = match cursor {
            Some(cursor) => self.run_at_cursor(source, cursor).await?,
            None => self.run_source(source).await?,
        };
        let is_static = matches!(source, Source::Static(_));
        let is_change = matches!(output.command, "INSERT" | "UPDATE" | "DELETE" | "ERASE" | "MERGE");
        self.row_count = output.row_count;
        if is_static && (is_change || output.rows.is_some()) {
            self.set_found(output.row_count > 0);
        }
        let syntax = |message| Error::new(SqlState::SYNTAX_ERROR, message);
        let into = match (into, &output.rows) {
            (None, Some(_)) if is_static => {
                return Err(syntax("query has no destination for result data")
                    .with_hint("If you want to discard the results of a SELECT, use PERFORM instead."));
            }
            (None, _) => return Ok(()),
            (Some(_), None) => return Err(syntax("INTO used with a command that cannot return data")),
            (Some(into), Some(_)) => into,
        };
        let error = match output.row_count {
            0 if into.is_strict => Error::new(SqlState::NO_DATA_FOUND, "query returned no rows"),
            2.. if into.is_strict || is_static && is_change => {
                Error::new(SqlState::TOO_MANY_ROWS, "query returned more than one row")
            }
            _ => return self.assign_first_row(&into.targets, output).await,
        };
        Err(self.with_parameters(error, source))
    }

    pub(crate) async fn assign_first_row(&mut self, targets: &[Reference], output: Output) -> Result<()> {
        let mut rows = Rows::of(output)?;
        let row = rows.next().await?.unwrap_or_default();
        self.assign_row(targets, row, &rows.row_type).await
    }

    fn with_parameters(&self, error: Error, source: &Source) -> Error {
        let is_wanted =
            self.program.prints_strict_params || self.is_set_to("plpgsql.print_strict_params", true);
        let (Source::Static(id), true) = (source, is_wanted) else { return error };
        let shown = |(path, reference): &(Vec<String>, Reference)| {
            let (place, declared) = self.place(reference).ok()?;
            Some(match place.get(&self.own.slots) {
                Datum::Null => format!("{} = NULL", path.join(".")),
                value => format!(
                    "{} = '{}'",
                    path.join("."),
                    text::format(value, declared.ty, self.host.format()).replace('\'', "''")
                ),
            })
        };
        let all: Vec<String> = self.program.sql[*id].references.iter().filter_map(shown).collect();
        if all.is_empty() { error } else { error.with_detail(format!("parameters: {}", all.join(", "))) }
    }

    pub(crate) fn is_set_to(&self, setting: &str, value: bool) -> bool {
        self.host.setting(setting).is_some_and(|it| text::parse(&it, SqlType::Bool) == Ok(Datum::Bool(value)))
    }

    pub(crate) async fn call_procedure(&mut self, id: SqlId, variables: &[Option<Reference>]) -> Result<()> {
        let fragment = self.take_fragment(id, None)?;
        let outputs = self.own.resolver.call_outputs(self.host.catalog(), &fragment.statement)?;
        self.put_back(id, fragment);
        let target = |(name, argument): (String, Option<usize>)| {
            argument.and_then(|it| variables[it].as_ref()).ok_or_else(|| {
                let message = format!("procedure parameter \"{name}\" is an output parameter but corresponding argument is not writable");
                Error::new(SqlState::SYNTAX_ERROR, message)
            })
        };
        let targets = outputs.into_iter().map(target).collect::<Result<Vec<_>>>()?;
        let output = self.run_fragment(id).await?;
        if !targets.is_empty() {
            let mut rows = Rows::of(output)?;
            for (position, (target, value)) in
                targets.into_iter().zip(rows.next().await?.unwrap_or_default()).enumerate()
            {
                self.assign(target, value, rows.row_type.0[position].1.ty).await?;
            }
        }
        Ok(())
    }
}
