//! Statements other than SELECT and schema changes.

use super::Parsed;
use super::ast::{
    Assignment, CommonTable, CopyValue, Delete, Discard, ExplainFormat, ExplainOptions, Expr, ExprKind,
    Inspection, Level, Name, PartStep, Query, Returning, RowAlias, Select, SelectItem, SetExpr, SetValue,
    Statement, TransactionModes, Update,
};
use super::lexer::Kind;
use super::parser::{self, Parser};
use super::{char_count, shift};
use orrery_base::{Error, Result, SqlState};
use orrery_types::civil;
use orrery_types::datum::Datum;
use orrery_types::keywords;
use std::sync::Arc;

impl Parser<'_> {
    /// A whole statement.
    pub(super) fn statement(&mut self) -> Result<Statement> {
        let token = self.peek()?;
        if token.kind == Kind::Punct(b'(') || self.at_query()? {
            return self.query_statement();
        }
        if token.kind != Kind::Word {
            return Err(self.unexpected(token));
        }
        let word = self.slice(token).to_ascii_lowercase();
        self.take()?;
        if let Some(statement) = self.inert_statement(&word)? {
            return Ok(statement);
        }
        if let Some(statement) = self.access_statement(&word)? {
            return Ok(Statement::Access(Arc::new(statement)));
        }
        if let Some(statement) = self.passed(&word)? {
            return Ok(statement);
        }
        if let Some(statement) = self.server_statement(&word)? {
            return Ok(statement);
        }
        if let Some(command) = self.audit_command(&word)? {
            return Ok(Statement::Audit(command));
        }
        if let Some(command) = self.tuning_command(&word)? {
            return Ok(Statement::Tuning(command));
        }
        match word.as_str() {
            "insert" => self.insert(Vec::new()).map(Statement::Insert),
            "update" => self.update(Vec::new()).map(super::inert::update_statement),
            "delete" => self.delete(Vec::new()).map(Statement::Delete),
            "erase" => self.erase(),
            "merge" => self.merge(Vec::new()).map(Statement::Merge),
            "create" if self.accept("cast")? => self.create_cast(),
            "drop" if self.accept("cast")? => self.drop_cast(),
            "alter" if self.accept_all(&["large", "object"])? => self.alter_large_object(),
            "create" => self.create(token.at),
            "drop" => self.drop(token.at),
            "alter" => self.alter(token.at),
            "truncate" => self.truncate(),
            "vacuum" => self.vacuum(),
            "lock" => self.lock_table(),
            "comment" => self.comment(),
            "copy" => self.copy(),
            "refresh" => self.refresh(),
            "begin" | "start" => self.begin(word == "start"),
            "commit" | "rollback" if self.accept("prepared")? => {
                Ok(Statement::FinishPrepared { name: self.string()?, commits: word == "commit" })
            }
            "commit" | "end" => self.transaction_end().map(|chain| Statement::Commit { chain }),
            "abort" => self.transaction_end().map(|chain| Statement::Rollback { chain }),
            "rollback" => self.rollback(),
            "savepoint" => Ok(Statement::Savepoint(self.name()?)),
            "release" => {
                self.accept("savepoint")?;
                Ok(Statement::Release(self.name()?))
            }
            "set" => self.set(),
            "reset" => {
                Ok(Statement::Reset(if self.accept("all")? { None } else { Some(self.setting_name()?) }))
            }
            "show" => self.show(),
            "prepare" => self.prepare(),
            "execute" => self.executed().map(|(name, args)| Statement::Execute { name, args }),
            "deallocate" => {
                self.accept("prepare")?;
                Ok(Statement::Deallocate(if self.accept("all")? { None } else { Some(self.name()?) }))
            }
            "declare" => self.declare(),
            "fetch" => self.fetch(false),
            "move" => self.fetch(true),
            "close" => Ok(Statement::Close(if self.accept("all")? { None } else { Some(self.name()?) })),
            "reindex" => self.reindex(),
            "describe" => self.inspection(Inspection::Describe),
            "summarize" => self.inspection(Inspection::Summarize),
            "explain" => self.explain(),
            "analyze" | "analyse" => self.analyze(),
            "checkpoint" => Ok(Statement::Checkpoint),
            "discard" => self.discard(),
            "do" => self.do_block(),
            "call" => match self.expr()?.kind {
                ExprKind::Function(call) => Ok(Statement::Call(call)),
                _ => Err(self.unexpected(token)),
            },
            other if keywords::is_unsupported_statement(other) => {
                Err(Error::unsupported(other.to_ascii_uppercase()).at(token.at))
            }
            _ => Err(self.unexpected(token)),
        }
    }

    pub(super) fn query_statement(&mut self) -> Result<Statement> {
        if self.is_word("with")? {
            // WITH may stand before a change of rows too; only looking past it would tell.
            let at = self.at()?;
            let mut query = self.with_clause()?;
            if self.accept("insert")? {
                return self.insert(query).map(Statement::Insert);
            }
            if self.accept("update")? {
                return self.update(query).map(Statement::Update);
            }
            if self.accept("delete")? {
                return self.delete(query).map(Statement::Delete);
            }
            if self.accept("merge")? {
                return self.merge(query).map(Statement::Merge);
            }
            let mut rest = self.query()?;
            query.append(&mut rest.with);
            return Ok(Statement::Query(super::ast::Query { with: query, at, ..rest }));
        }
        Ok(Statement::Query(self.query()?))
    }

    /// A change of rows in WITH, if one begins here; `with` stands before it.
    pub(super) fn change(&mut self, with: Vec<CommonTable>) -> Result<Result<Statement, Vec<CommonTable>>> {
        self.nested(|parser| {
            Ok(if parser.accept("insert")? {
                Ok(Statement::Insert(parser.insert(with)?))
            } else if parser.accept("update")? {
                Ok(Statement::Update(parser.update(with)?))
            } else if parser.accept("delete")? {
                Ok(Statement::Delete(parser.delete(with)?))
            } else if parser.accept("merge")? {
                Ok(Statement::Merge(parser.merge(with)?))
            } else {
                Err(with)
            })
        })
    }

    pub(super) fn alias(&mut self) -> Result<Option<Name>> {
        Ok(if self.accept("as")? { Some(self.name()?) } else { self.accept_name()? })
    }

    pub(super) fn is_query_in_parens(&mut self) -> Result<bool> {
        for word in ["select", "with", "values", "table"] {
            if self.is_word_at(1, word)? {
                return Ok(true);
            }
        }
        Ok(self.peek_at(1)?.kind == Kind::Punct(b'('))
    }

    pub(super) fn returning(&mut self) -> Result<Option<Returning>> {
        let at = self.at()?;
        if !self.accept("returning")? {
            return Ok(None);
        }
        let mut rows = RowAlias::DEFAULTS
            .map(|text| RowAlias { name: Name { text: text.to_owned(), at }, is_written: false });
        if self.accept("with")? {
            self.expect_punct(b'(')?;
            self.list(|parser| {
                let at = parser.at()?;
                let side = usize::from(parser.is_word("new")?);
                parser.expect(RowAlias::DEFAULTS[side])?;
                parser.expect("as")?;
                if rows[side].is_written {
                    let message = format!("{} cannot be specified multiple times", ["OLD", "NEW"][side]);
                    return Err(Error::new(SqlState::SYNTAX_ERROR, message).at(at));
                }
                rows[side] = RowAlias { name: parser.name()?, is_written: true };
                Ok(())
            })?;
            self.expect_punct(b')')?;
        }
        Ok(Some(Returning { rows, items: self.select_items()? }))
    }

    fn update(&mut self, with: Vec<CommonTable>) -> Result<Update> {
        let (table, only) = self.table_with_only()?;
        let alias = if self.is_word("set")? { None } else { self.alias()? };
        self.expect("set")?;
        let assignments = self.list(|parser| parser.assignments())?.into_iter().flatten().collect();
        let from = if self.accept("from")? { self.list(|parser| parser.table_expr())? } else { Vec::new() };
        let filter = self.where_or_current()?;
        let returning = self.returning()?;
        Ok(Update { with, table, only, alias, assignments, from, filter, returning })
    }

    /// One item of SET, of one column or of several.
    pub(super) fn assignments(&mut self) -> Result<Vec<Assignment>> {
        let at = self.at()?;
        if !self.accept_punct(b'(')? {
            let (column, part) = self.assigned_column()?;
            self.expect_equals()?;
            return Ok(vec![Assignment { column, part, value: self.expr()? }]);
        }
        let columns = self.list(|parser| parser.assigned_column())?;
        self.expect_punct(b')')?;
        self.expect_equals()?;
        let is_row = self.accept("row")?;
        if self.is_query_in_parens()? && self.peek_at(1)?.kind != Kind::Punct(b'(') {
            let at = self.at()?;
            self.expect_punct(b'(')?;
            let query = self.query()?;
            self.expect_punct(b')')?;
            return Ok(assigned_by(query, columns, at));
        }
        if !self.is_punct(b'(')? {
            return self.refuse("assignment to several columns from anything but a row");
        }
        self.expect_punct(b'(')?;
        let values = self.list(|parser| parser.expr())?;
        self.expect_punct(b')')?;
        if values.iter().any(|value| matches!(value.kind, ExprKind::AllFields(_))) {
            if !is_row && values.len() == 1 {
                let message =
                    "source for a multiple-column UPDATE item must be a sub-SELECT or ROW() expression";
                return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message).at(at));
            }
            let items = values.into_iter().map(item_of).collect();
            let select = Select { items, ..Select::empty(at) };
            let query = Query { body: SetExpr::Select(Box::new(select)), ..Query::empty(at) };
            return Ok(assigned_by(query, columns, at));
        }
        if columns.len() != values.len() {
            let message = "number of columns does not match number of values";
            return Err(Error::new(SqlState::SYNTAX_ERROR, message).at(at));
        }
        let pairs = columns.into_iter().zip(values);
        Ok(pairs.map(|((column, part), value)| Assignment { column, part, value }).collect())
    }

    /// A column to assign to, and what of it is meant.
    pub(super) fn assigned_column(&mut self) -> Result<(Name, Vec<PartStep>)> {
        let column = self.name()?;
        let mut part = Vec::new();
        loop {
            if self.accept_punct(b'.')? {
                part.push(PartStep::Field(self.label()?));
            } else if self.accept_punct(b'[')? {
                part.push(PartStep::Elements(self.subscripts()?));
            } else {
                return Ok((column, part));
            }
        }
    }

    fn expect_equals(&mut self) -> Result<()> {
        if self.accept_operator("=")? {
            return Ok(());
        }
        let next = self.peek()?;
        Err(self.unexpected(next))
    }

    fn delete(&mut self, with: Vec<CommonTable>) -> Result<Delete> {
        self.expect("from")?;
        let (table, only) = self.table_with_only()?;
        let alias = self.alias()?;
        let using = if self.accept("using")? { self.list(|parser| parser.table_expr())? } else { Vec::new() };
        let filter = self.where_or_current()?;
        let returning = self.returning()?;
        Ok(Delete { with, table, only, alias, using, filter, returning })
    }

    pub(super) fn where_clause(&mut self) -> Result<Option<Expr>> {
        if !self.accept("where")? {
            return Ok(None);
        }
        Ok(Some(self.expr()?))
    }

    /// WHERE, or WHERE CURRENT OF a cursor.
    fn where_or_current(&mut self) -> Result<Option<Expr>> {
        if !self.accept_all(&["where", "current", "of"])? {
            return self.where_clause();
        }
        let cursor = self.name()?;
        let at = cursor.at;
        Ok(Some(Expr { kind: ExprKind::CurrentOf { cursor, keys: None }, at }))
    }

    fn discard(&mut self) -> Result<Statement> {
        for (word, what) in [
            ("all", Discard::All),
            ("plans", Discard::Plans),
            ("sequences", Discard::Sequences),
            ("temp", Discard::Temporary),
            ("temporary", Discard::Temporary),
        ] {
            if self.accept(word)? {
                return Ok(Statement::Discard(what));
            }
        }
        let next = self.peek()?;
        Err(self.unexpected(next))
    }

    fn truncate(&mut self) -> Result<Statement> {
        self.accept("table")?;
        let names = self.list(|parser| parser.table_with_only())?;
        let restart_identity = self.accept_all(&["restart", "identity"])?;
        if !restart_identity {
            self.accept_all(&["continue", "identity"])?;
        }
        let cascade = self.accept("cascade")?;
        if !cascade {
            self.accept("restrict")?;
        }
        Ok(Statement::Truncate { names, restart_identity, cascade })
    }

    fn begin(&mut self, start: bool) -> Result<Statement> {
        if start {
            self.expect("transaction")?;
        } else if !self.accept("work")? {
            self.accept("transaction")?;
        }
        Ok(Statement::Begin(self.transaction_modes(false)?))
    }

    fn transaction_modes(&mut self, required: bool) -> Result<TransactionModes> {
        let mut modes = TransactionModes::default();
        let mut needed = required;
        loop {
            if self.accept_all(&["isolation", "level"])? {
                modes.isolation = Some(self.isolation_level()?);
            } else if self.accept_all(&["read", "only"])? {
                modes.read_only = Some(true);
            } else if self.accept_all(&["read", "write"])? {
                modes.read_only = Some(false);
            } else if self.accept("deferrable")? {
                modes.deferrable = Some(true);
            } else if self.accept_all(&["not", "deferrable"])? {
                modes.deferrable = Some(false);
            } else if needed {
                let next = self.peek()?;
                return Err(self.unexpected(next));
            } else {
                return Ok(modes);
            }
            needed = self.accept_punct(b',')?;
        }
    }

    fn isolation_level(&mut self) -> Result<Level> {
        if self.accept("serializable")? {
            return Ok(Level::Serializable);
        }
        if self.accept_all(&["repeatable", "read"])? {
            return Ok(Level::RepeatableRead);
        }
        if self.accept_all(&["read", "committed"])? {
            return Ok(Level::ReadCommitted);
        }
        if self.accept_all(&["read", "uncommitted"])? {
            return Ok(Level::ReadUncommitted);
        }
        let next = self.peek()?;
        Err(self.unexpected(next))
    }

    /// What follows COMMIT and ROLLBACK: whether AND CHAIN.
    fn transaction_end(&mut self) -> Result<bool> {
        if !self.accept("work")? {
            self.accept("transaction")?;
        }
        if self.accept_all(&["and", "chain"])? {
            return Ok(true);
        }
        self.accept_all(&["and", "no", "chain"])?;
        Ok(false)
    }

    fn rollback(&mut self) -> Result<Statement> {
        let chain = self.transaction_end()?;
        if chain || !self.accept("to")? {
            return Ok(Statement::Rollback { chain });
        }
        self.accept("savepoint")?;
        Ok(Statement::RollbackTo(self.name()?))
    }

    /// After SET CONSTRAINTS.
    fn set_constraints(&mut self) -> Result<Statement> {
        let mut names = Vec::new();
        if !self.accept("all")? {
            names.push(self.table_name()?);
            while self.accept_punct(b',')? {
                names.push(self.table_name()?);
            }
        }
        let deferred = self.accept("deferred")?;
        if !deferred {
            self.expect("immediate")?;
        }
        Ok(Statement::SetConstraints { names, deferred })
    }

    fn set(&mut self) -> Result<Statement> {
        if self.accept_all(&["session", "characteristics", "as"])? {
            self.expect("transaction")?;
            return Ok(Statement::SetTransaction { modes: self.transaction_modes(true)?, session: true });
        }
        if self.accept("transaction")? {
            let at = self.at()?;
            if self.accept("snapshot")? {
                let name = Name { text: crate::ast::TRANSACTION_SNAPSHOT.to_owned(), at };
                return Ok(Statement::Set {
                    name,
                    value: SetValue::Values(vec![self.string()?]),
                    local: true,
                });
            }
            return Ok(Statement::SetTransaction { modes: self.transaction_modes(true)?, session: false });
        }
        if self.is_word("constraints")? && !self.is_word_at(1, "to")? && self.accept("constraints")? {
            return self.set_constraints();
        }
        let local = self.accept("local")?;
        if !local && !self.is_word_at(1, "authorization")? {
            self.accept("session")?;
        }
        let at = self.at()?;
        let named = |text: &str| Name { text: text.to_owned(), at };
        let name = if self.accept_all(&["time", "zone"])? {
            if self.is_word("interval")? {
                let value = SetValue::Values(vec![self.zone_interval()?]);
                return Ok(Statement::Set { name: named("timezone"), value, local });
            }
            named("timezone")
        } else if self.accept("names")? {
            named("client_encoding")
        } else if self.accept_all(&["xml", "option"])? {
            named("xmloption")
        } else if self.accept("schema")? {
            named("search_path")
        } else {
            let name = self.setting_name()?;
            self.refuse_word("from", "SET FROM CURRENT")?;
            let names_role = matches!(name.text.as_str(), "role" | "session_authorization");
            if !self.accept("to")? && !self.accept_operator("=")? && !names_role {
                let next = self.peek()?;
                return Err(self.unexpected(next));
            }
            name
        };
        let value = if self.accept("default")? {
            SetValue::Default
        } else {
            SetValue::Values(self.list(|parser| parser.setting_value())?)
        };
        Ok(Statement::Set { name, value, local })
    }

    /// `INTERVAL '…' [HOUR [TO MINUTE]]` as a time zone: the hours east of Greenwich. Errors: 22023.
    fn zone_interval(&mut self) -> Result<String> {
        let at = self.take()?.at;
        self.digits_of_seconds("INTERVAL")?;
        let mut text = self.string()?;
        let fields = self.interval_fields()?;
        if let Some(fields) = fields {
            text = civil::within_fields(&text, fields).map_err(|error| error.at(at))?;
        }
        match orrery_types::text::parse(&text, orrery_types::SqlType::Interval)
            .map_err(|error| error.at(at))?
        {
            Datum::Interval(interval) if interval.months == 0 && interval.days == 0 => {
                let seconds =
                    civil::cut_interval(interval, fields.map_or(5, |it| it.last)).micros / civil::SECOND;
                // Half a second more, so that the hours give the same whole seconds again.
                Ok(((seconds as f64 + 0.5 * seconds.signum() as f64) / 3600.0).to_string())
            }
            _ => {
                let message = format!("invalid value for parameter \"TimeZone\": \"INTERVAL '{text}'\"");
                Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message).at(at))
            }
        }
    }

    /// What follows ALTER SYSTEM.
    pub(super) fn alter_system(&mut self) -> Result<Statement> {
        if let Some(action) = self.shard_action()? {
            return Ok(Statement::AlterShards(action));
        }
        if self.accept("reset")? {
            return Ok(Statement::AlterSystem { name: self.setting_name()?, value: SetValue::Default });
        }
        self.expect("set")?;
        match self.set()? {
            Statement::Set { name, value, local: false } => Ok(Statement::AlterSystem { name, value }),
            _ => self.refuse("ALTER SYSTEM"),
        }
    }

    fn setting_name(&mut self) -> Result<Name> {
        if self.accept_all(&["session", "authorization"])? {
            return Ok(Name { text: "session_authorization".to_owned(), at: 0 });
        }
        if self.accept_all(&["time", "zone"])? {
            return Ok(Name { text: "timezone".to_owned(), at: 0 });
        }
        let mut name = self.label()?;
        while self.accept_punct(b'.')? {
            name.text = format!("{}.{}", name.text, self.label()?.text);
        }
        Ok(name)
    }

    fn setting_value(&mut self) -> Result<String> {
        let sign = if self.accept_operator("-")? { "-" } else { "" };
        let next = self.peek()?;
        let text = match next.kind {
            Kind::String | Kind::EscapeString | Kind::DollarString => return self.string(),
            Kind::Number => self.slice(next).to_owned(),
            Kind::Word | Kind::Quoted => return Ok(self.label()?.text),
            _ => return Err(self.unexpected(next)),
        };
        self.take()?;
        Ok(format!("{sign}{text}"))
    }

    fn show(&mut self) -> Result<Statement> {
        if self.accept("all")? {
            return Ok(Statement::Show(None));
        }
        if self.accept_all(&["transaction", "isolation", "level"])? {
            return Ok(Statement::Show(Some(Name { text: "transaction_isolation".to_owned(), at: 0 })));
        }
        Ok(Statement::Show(Some(self.setting_name()?)))
    }

    fn prepare(&mut self) -> Result<Statement> {
        if self.is_word("transaction")?
            && matches!(self.peek_at(1)?.kind, Kind::String | Kind::EscapeString | Kind::DollarString)
        {
            self.take()?;
            return self.string().map(Statement::PrepareTransaction);
        }
        let name = self.name()?;
        let mut types = Vec::new();
        if self.accept_punct(b'(')? {
            types = self.list(|parser| {
                Ok(if parser.accept("unknown")? {
                    orrery_types::SqlType::Unknown.into()
                } else {
                    parser.any_type_name()?
                })
            })?;
            self.expect_punct(b')')?;
        }
        self.expect("as")?;
        Ok(Statement::Prepare { name, types, statement: self.inner_statement()? })
    }

    /// What follows EXECUTE.
    pub(super) fn executed(&mut self) -> Result<(crate::ast::Name, Vec<crate::ast::Expr>)> {
        let name = self.name()?;
        let mut args = Vec::new();
        if self.accept_punct(b'(')? {
            args = self.list(|parser| parser.expr())?;
            self.expect_punct(b')')?;
        }
        Ok((name, args))
    }

    fn explain(&mut self) -> Result<Statement> {
        let mut options = ExplainOptions { costs: true, ..ExplainOptions::default() };
        let mut summary = None;
        let mut is_generic = false;
        if self.is_punct(b'(')? && !self.is_query_in_parens()? {
            self.take()?;
            for (name, value) in self.list(|parser| parser.copy_option())? {
                let word = match &value {
                    CopyValue::None => "true",
                    CopyValue::Word(word) | CopyValue::String(word) => word.as_str(),
                    CopyValue::Star | CopyValue::Names(_) => "(…)",
                };
                let on = matches!(word, "true" | "on" | "1");
                match (name.text.as_str(), word.to_ascii_lowercase().as_str()) {
                    ("analyze", _) => options.analyze = on,
                    ("costs", _) => options.costs = on,
                    ("summary", _) => summary = Some(on),
                    ("verbose", _) => options.verbose = on,
                    ("why", _) => options.why = on,
                    ("buffers", _) => options.buffers = on,
                    ("timing", _) => options.timing = on,
                    ("format", "text") => options.format = ExplainFormat::Text,
                    ("format", "json") => options.format = ExplainFormat::Json,
                    ("format", "xml") => options.format = ExplainFormat::Xml,
                    ("format", "yaml") => options.format = ExplainFormat::Yaml,
                    // These ask for further lines, which no plan has here.
                    ("wal" | "settings" | "memory" | "serialize", _) => {}
                    ("generic_plan", _) => is_generic = on,
                    (other, _) => {
                        let what = format!("EXPLAIN option {other} {word}");
                        return Err(Error::unsupported(what).at(name.at));
                    }
                }
            }
            self.expect_punct(b')')?;
        } else {
            options.analyze = self.accept("analyze")? || self.accept("analyse")?;
            options.verbose = self.accept("verbose")?;
            options.why = self.accept("why")?;
        }
        if is_generic && options.analyze {
            let message = "EXPLAIN options ANALYZE and GENERIC_PLAN cannot be used together";
            return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
        }
        options.summary = summary.unwrap_or(options.analyze);
        let statement = self.inner_statement()?;
        // A generic plan needs no values for its parameters.
        self.param_count = if is_generic { 0 } else { statement.param_count };
        Ok(Statement::Explain { options, statement })
    }

    /// A statement inside another, with a text of its own.
    pub(super) fn inner_statement(&mut self) -> Result<Arc<Parsed>> {
        let start = self.peek()?;
        // Refused before it is read: the inner parser counts its nesting from zero.
        if self.is_word("explain")? || self.is_word("prepare")? {
            return Err(self.unexpected(start));
        }
        let offset_chars = char_count(&self.text[..start.start]);
        let rest = &self.text[start.start..];
        let first = self.nested(|outer| {
            parser::statement(rest, parser::Dialect::User, outer.governor)
                .map_err(|error| shift(error, offset_chars))
        })?;
        self.skip_to(start.start + first.len, start.at + char_count(&rest[..first.len]));
        Ok(Arc::new(first.parsed(rest, offset_chars, start.start)))
    }

    fn analyze(&mut self) -> Result<Statement> {
        self.maintenance_options("ANALYZE", &["verbose", "skip_locked"])?;
        self.accept("verbose")?;
        let next = self.peek()?;
        if matches!(next.kind, Kind::End | Kind::Punct(b';')) {
            return Ok(Statement::Analyze(Vec::new()));
        }
        Ok(Statement::Analyze(self.list(|parser| {
            let table = parser.table_name()?;
            let mut columns = Vec::new();
            if parser.accept_punct(b'(')? {
                columns = parser.list(|parser| parser.name())?;
                parser.expect_punct(b')')?;
            }
            Ok((table, columns))
        })?))
    }
}

/// The columns get those of a query's row.
fn assigned_by(query: Query, columns: Vec<(Name, Vec<PartStep>)>, at: u32) -> Vec<Assignment> {
    let (query, width) = (Arc::new(query), columns.len());
    let of_column = |(place, (column, part)): (usize, (Name, Vec<PartStep>))| {
        let kind = ExprKind::SubqueryPart { query: query.clone(), part: place, width };
        Assignment { column, part, value: Expr { kind, at } }
    };
    columns.into_iter().enumerate().map(of_column).collect()
}

/// A value of a row as a query gives it: `t.*` is several.
pub(super) fn item_of(value: Expr) -> SelectItem {
    if let ExprKind::AllFields(of) = &value.kind
        && let ExprKind::Column { table: None, name } = &of.kind
    {
        return SelectItem::Star { table: Some(name.clone()), excluded: Vec::new(), at: value.at };
    }
    SelectItem::Expr { expr: value, alias: None }
}
