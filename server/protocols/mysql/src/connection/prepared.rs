//! Prepared statements. Each execution sends its own columns, so a change of the schema makes none of them stale.

use super::{Connection, Done};
use crate::dialect::{Action, Dialect};
use crate::errors::{TOO_MANY_STATEMENTS, violation};
use crate::packet::Reader;
use crate::sql::lexer::{Lexer, Token};
use crate::sql::{Command, Translated};
use crate::{PACKET_BYTES_MAX, parameters};
use orrery_base::{Error, Result, SqlState};
use orrery_engine::{Field, Kept, Prepared, StatementDescription};
use orrery_gateway::Gateway;
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use std::collections::BTreeMap;
use std::sync::Arc;

/// MySQL's default, below which its drivers keep their caches.
const STATEMENT_COUNT_MAX: usize = 16_382;
/// About what a statement takes with its plan, and what each byte of its text adds.
const STATEMENT_BYTES: usize = 4 << 10;
const TREE_BYTES_PER_BYTE: usize = 32;

#[derive(Default)]
pub(super) struct Statements {
    by_id: BTreeMap<u32, Statement>,
    /// Of all statements together.
    long_data_bytes: usize,
}

struct Statement {
    source: Arc<Source>,
    /// What the statement takes, as far as that is known without the values.
    wanted: Vec<SqlType>,
    /// What the client sends. It says so only when that changes.
    sent: Vec<[u8; 2]>,
    long_data: BTreeMap<usize, Vec<u8>>,
    _kept: Option<Kept>,
}

enum Source {
    Parsed(Translated, Arc<Prepared>),
    /// It depends on the session, and is read again for each execution.
    Text(Vec<u8>),
}

impl<G: Gateway> Connection<'_, G> {
    pub(super) async fn prepare(&mut self, text: &[u8]) -> Result<Done> {
        let id = self
            .last_statement_id
            .checked_add(1)
            .filter(|_| self.state.statements.by_id.len() < STATEMENT_COUNT_MAX);
        let id = id.ok_or_else(|| {
            Error::new(
                TOO_MANY_STATEMENTS,
                format!("a connection may have {STATEMENT_COUNT_MAX} prepared statements"),
            )
        })?;
        let kept = self.served.session.keep(STATEMENT_BYTES + TREE_BYTES_PER_BYTE * text.len())?;
        let (mut source, mut wanted, mut fields) = (Source::Text(text.to_vec()), Vec::new(), Vec::new());
        let tokens = self.tokens(&mut Lexer::new(text), text.len(), false)?;
        if self.dialect == Dialect::Mysql {
            // The values become constants of the statement, where their own types count. So the bytes of strings are kept as they are.
            wanted = vec![SqlType::Bytea; tokens.iter().filter(|token| token.is("?")).count()];
            fields = self.describe_translation(&tokens, text, wanted.len()).await?;
        } else if let Command::Sql(statement) = self.parse(&tokens, text.len())? {
            let statement = self.respell(&statement, false).await?.unwrap_or(statement);
            self.served.admit(&statement.sql).await?;
            let prepared = self.served.session.prepare(&statement.sql)?;
            if let Some(description) = self.describe(&prepared).await? {
                (wanted, fields) = (description.parameters, description.fields.unwrap_or_default());
            }
            wanted.resize(statement.parameter_count, SqlType::Unknown);
            if !statement.is_volatile {
                source = Source::Parsed(statement, prepared);
            }
        }
        let (Ok(column_count), Ok(parameter_count)) =
            (u16::try_from(fields.len()), u16::try_from(wanted.len()))
        else {
            return Err(Error::new(
                SqlState::PROGRAM_LIMIT_EXCEEDED,
                "a statement may have 65535 parameters and columns",
            ));
        };
        let (status, output) = (self.status(), &mut self.channel.output);
        output.packet(|out| {
            out.extend(
                [
                    &[0],
                    &id.to_le_bytes()[..],
                    &column_count.to_le_bytes(),
                    &parameter_count.to_le_bytes(),
                    &[0; 3],
                ]
                .concat(),
            )
        });
        output.columns(&vec![Field { name: "?".to_owned(), ty: SqlType::Text }; wanted.len()], status);
        output.columns(&fields, status);
        let statement = Statement {
            source: Arc::new(source),
            wanted,
            sent: Vec::new(),
            long_data: BTreeMap::new(),
            _kept: kept,
        };
        self.state.statements.by_id.insert(id, statement);
        self.last_statement_id = id;
        Ok(Done::Answered)
    }

    pub(super) async fn execute_prepared(&mut self, reader: Reader<'_>) -> Result<Done> {
        let (source, params) = self.state.statements.bind(reader)?;
        match &*source {
            Source::Parsed(statement, prepared) => {
                self.run_sql(statement, Some(prepared), Some(params)).await
            }
            Source::Text(text) => {
                let tokens = self.tokens(&mut Lexer::new(text), text.len(), false)?;
                Box::pin(self.run_tokens(tokens, text, Some(params))).await
            }
        }
    }

    /// The columns of a statement of MySQL's dialect, as they are while its parameters are NULL. None if that must wait for the values.
    async fn describe_translation(
        &mut self,
        tokens: &[Token<'_>],
        text: &[u8],
        parameter_count: usize,
    ) -> Result<Vec<Field>> {
        let action = match self.translate(tokens, text, &vec![Datum::Null; parameter_count]).await {
            Err(error) if parameter_count > 0 && error.code() == SqlState::FEATURE_NOT_SUPPORTED => {
                return Ok(Vec::new());
            }
            plan => plan?.action,
        };
        let Action::Common(command) = action else { return Ok(Vec::new()) };
        let Command::Sql(statement) = *command else { return Ok(Vec::new()) };
        let prepared = self.served.session.prepare(&statement.sql)?;
        let description = if prepared.is_query() { self.describe(&prepared).await? } else { None };
        Ok(description.and_then(|description| description.fields).unwrap_or_default())
    }

    /// `None` if that must wait for the execution: for a definition, and where only the values tell the types, as in `? + ?`.
    async fn describe(&mut self, prepared: &Arc<Prepared>) -> Result<Option<StatementDescription>> {
        if prepared.wants_tables_alone() && prepared.param_count() == 0 {
            return Ok(None);
        }
        match self.served.describe(prepared).await {
            Err(error)
                if prepared.param_count() > 0
                    && matches!(
                        error.code(),
                        SqlState::AMBIGUOUS_FUNCTION | SqlState::INDETERMINATE_DATATYPE
                    ) =>
            {
                self.undo_failure().map(|()| None)
            }
            described => described.map(Some),
        }
    }
}

impl Statements {
    /// This command has no answer, so its errors end the connection.
    pub(super) fn add_long_data(&mut self, mut reader: Reader<'_>) -> Result<()> {
        let (id, index) = (reader.integer(4)? as u32, reader.integer(2)? as usize);
        // The execution will report an unknown id.
        let Some(statement) = self.by_id.get_mut(&id) else { return Ok(()) };
        self.long_data_bytes += reader.0.len();
        if index >= statement.wanted.len() || self.long_data_bytes > PACKET_BYTES_MAX {
            return Err(violation("long data is for no parameter, or exceeds max_allowed_packet"));
        }
        statement.long_data.entry(index).or_default().extend_from_slice(reader.0);
        Ok(())
    }

    pub(super) fn close(&mut self, mut reader: Reader<'_>) -> Result<()> {
        if let Some(closed) = self.by_id.remove(&(reader.integer(4)? as u32)) {
            self.long_data_bytes -= closed.long_data.values().map(Vec::len).sum::<usize>();
        }
        Ok(())
    }

    pub(super) fn reset(&mut self, mut reader: Reader<'_>) -> Result<()> {
        self.take_long_data(&mut reader).map(drop)
    }

    /// Reads `COM_STMT_EXECUTE`.
    fn bind(&mut self, mut reader: Reader<'_>) -> Result<(Arc<Source>, Vec<Datum>)> {
        let (statement, long_data) = self.take_long_data(&mut reader)?;
        let count = statement.wanted.len();
        // The kind of cursor, which a server may decline to open, and a count of iterations that is always 1.
        reader.bytes(5)?;
        let nulls = reader.bytes(count.div_ceil(8))?;
        if count > 0 && reader.integer(1)? != 0 {
            statement.sent = reader.bytes(2 * count)?.as_chunks().0.to_vec();
        }
        let value =
            |(index, &wanted): (usize, &SqlType)| match (long_data.get(&index), statement.sent.get(index)) {
                (Some(bytes), _) => parameters::string(bytes, wanted),
                _ if nulls[index / 8] & 1 << (index % 8) != 0 => Ok(Datum::Null),
                (None, Some(&sent)) => parameters::read(&mut reader, sent, wanted),
                (None, None) => Err(violation("the types of the parameters were never sent")),
            };
        Ok((statement.source.clone(), statement.wanted.iter().enumerate().map(value).collect::<Result<_>>()?))
    }

    /// Reads a statement's id. Errors: 26000.
    fn take_long_data(
        &mut self,
        reader: &mut Reader<'_>,
    ) -> Result<(&mut Statement, BTreeMap<usize, Vec<u8>>)> {
        let id = reader.integer(4)? as u32;
        let unknown =
            || Error::new(SqlState::INVALID_SQL_STATEMENT_NAME, format!("unknown prepared statement {id}"));
        let statement = self.by_id.get_mut(&id).ok_or_else(unknown)?;
        let long_data = std::mem::take(&mut statement.long_data);
        self.long_data_bytes -= long_data.values().map(Vec::len).sum::<usize>();
        Ok((statement, long_data))
    }
}
