//! Cursor variables. Each holds the name of one of the session's SQL cursors, so a caller can go on reading it.

use crate::control::{Control, Progress};
use crate::instance::Call;
use crate::query_loop::QueryLoop;
use crate::statements::Rows;
use crate::{Output, Statement};
use orrery_base::{Error, Result, SqlState};
use orrery_parse::Parsed;
use orrery_parse::ast::{self, ExprKind, FetchStep, Name};
use orrery_parse::plpgsql::{Direction, Reference, Source, VariableId};
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use std::sync::Arc;

impl Call<'_> {
    pub(crate) fn cursor_name(&self, cursor: VariableId) -> Result<String> {
        if let Datum::Text(name) = &self.own.slots[cursor].value {
            return Ok(name.to_string());
        }
        Err(Error::new(
            SqlState::NULL_VALUE_NOT_ALLOWED,
            format!("cursor variable \"{}\" is null", self.program.variables[cursor].name),
        ))
    }

    pub(crate) async fn open(
        &mut self,
        cursor: VariableId,
        source: &Source,
        scroll: Option<bool>,
    ) -> Result<()> {
        let (statements, values) = self.statements_of(source).await?;
        let query = match &statements[..] {
            [one]
                if matches!(
                    *one.parsed.statement,
                    ast::Statement::Query(_) | ast::Statement::Execute { .. }
                ) =>
            {
                one
            }
            _ => {
                return Err(Error::new(
                    SqlState::INVALID_CURSOR_DEFINITION,
                    "a cursor can only be opened for one query",
                ));
            }
        };
        let name = self.cursor_name(cursor).unwrap_or_else(|_| self.host.unused_cursor_name());
        let statement = Arc::new(Parsed { is_cursor: true, ..(*query.parsed).clone() });
        let declare =
            ast::Declare { name: Name { text: name.clone(), at: 0 }, scroll, hold: false, statement };
        self.run_statement(&mut query.with(ast::Statement::Declare(declare)), values).await?;
        self.assign(&Reference::whole(cursor), name.into(), SqlType::Text).await
    }

    pub(crate) async fn fetch(&mut self, name: String, step: FetchStep, moves: bool) -> Result<Output> {
        let fetch = ast::Statement::Fetch(ast::Fetch { name: Name { text: name, at: 0 }, step, moves });
        let parsed = Parsed { statement: Arc::new(fetch), ..orrery_parse::statements("FETCH c")?.remove(0) };
        let from = self.location();
        self.host
            .execute(
                &mut Statement { parsed: Arc::new(parsed), param_types: Vec::new(), prepared: None },
                Vec::new(),
                from,
            )
            .await
    }

    pub(crate) async fn fetch_statement(
        &mut self,
        cursor: VariableId,
        direction: Direction,
        targets: &[Reference],
    ) -> Result<()> {
        let step = match direction {
            Direction::Fixed(step) => step,
            Direction::Counted(step, count) => step(self.required_integer(count, "cursor position").await?),
        };
        let output = self.fetch(self.cursor_name(cursor)?, step, targets.is_empty()).await?;
        self.count_rows(output.row_count);
        if targets.is_empty() { Ok(()) } else { self.assign_first_row(targets, output).await }
    }

    /// Runs `… WHERE CURRENT OF variable`.
    pub(crate) async fn run_at_cursor(&mut self, source: &Source, variable: VariableId) -> Result<Output> {
        let (statements, values) = self.statements_of(source).await?;
        let mut statement = match &*statements[0].parsed.statement {
            ast::Statement::Update(update) => ast::Statement::Update(update.clone()),
            ast::Statement::Delete(delete) => ast::Statement::Delete(delete.clone()),
            _ => return Err(Error::internal("WHERE CURRENT OF outside UPDATE and DELETE")),
        };
        if let ast::Statement::Update(ast::Update { filter, .. })
        | ast::Statement::Delete(ast::Delete { filter, .. }) = &mut statement
            && let Some(ast::Expr { kind: ExprKind::CurrentOf { cursor, .. }, .. }) = filter
        {
            cursor.text = self.cursor_name(variable)?;
        }
        self.run_statement(&mut statements[0].with(statement), values).await
    }

    /// COMMIT and ROLLBACK close cursors, so the loops over them take their remaining rows first.
    pub(crate) async fn end_transaction(&mut self, commits: bool, chain: bool) -> Result<()> {
        for depth in 0..self.stack.len() {
            if let Control::Loop(Progress::Cursor(name), _) = &self.stack[depth] {
                let rest = self.fetch(name.clone(), FetchStep::Forward(i64::MAX), false).await?;
                let query = QueryLoop::new(Rows::of(rest)?, None, self.host);
                self.stack[depth] = Control::Loop(Progress::Query(Box::new(query)), true);
            }
        }
        self.host.end_transaction(commits, chain).await?;
        self.follow_catalog();
        Ok(())
    }
}
