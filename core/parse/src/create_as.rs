//! Tables made of queries: CREATE TABLE AS and SELECT INTO; and VACUUM.

use super::ast::CopyValue;
use super::ast::{CreateTableAs, Name, OnCommit, Statement};
use super::lexer::Kind;
use super::parser::Parser;
use orrery_base::{Error, Result, SqlState};
use orrery_types::catalog::declared::DeclaredTable;
use orrery_types::text::parse_bool;

/// INTO in a SELECT list.
pub(super) struct Into {
    /// The table to be made.
    name: Name,
    temporary: bool,
    /// Where it stands.
    at: u32,
    /// How deep.
    depth: usize,
}

impl Parser<'_> {
    /// What follows the name in CREATE TABLE … AS; `None`: it is a CREATE TABLE of the other kind.
    pub(super) fn table_of_query(
        &mut self,
        name: &Name,
        if_not_exists: bool,
        temporary: bool,
        mut declared: DeclaredTable,
    ) -> Result<Option<CreateTableAs>> {
        let mut columns = Vec::new();
        if self.is_punct(b'(')? {
            let after_first = self.peek_at(2)?.kind;
            if !matches!(after_first, Kind::Punct(b',' | b')')) {
                return Ok(None);
            }
            columns = self.name_list()?;
        }
        let mut on_commit = OnCommit::default();
        if !self.is_punct(b'(')? {
            self.storage(&mut declared.options)?;
            on_commit = self.on_commit(temporary)?;
            self.storage(&mut declared.options)?;
        }
        if columns.is_empty() && !self.is_word("as")? {
            return Ok(None);
        }
        self.expect("as")?;
        let executes = if self.accept("execute")? { Some(self.executed()?) } else { None };
        let query = if executes.is_some() { super::ast::Query::empty(name.at) } else { self.query()? };
        let with_data = self.with_data()?;
        let (name, query) = (name.clone(), Box::new(query));
        let materialized = None;
        Ok(Some(CreateTableAs {
            executes,
            name,
            temporary,
            if_not_exists,
            columns,
            query,
            with_data,
            materialized,
            on_commit,
            declared,
        }))
    }

    /// What follows CREATE MATERIALIZED VIEW.
    pub(super) fn create_materialized(&mut self) -> Result<Statement> {
        let if_not_exists = self.accept_all(&["if", "not", "exists"])?;
        let name = self.table_name()?;
        let columns = if self.is_punct(b'(')? { self.name_list()? } else { Vec::new() };
        let mut declared = DeclaredTable::default();
        self.storage(&mut declared.options)?;
        self.expect("as")?;
        let start = self.peek()?.start;
        let query = Box::new(self.query()?);
        let materialized = Some(self.text[start..self.last_end].to_owned());
        let (temporary, with_data, on_commit) = (false, self.with_data()?, OnCommit::default());
        let create = CreateTableAs {
            executes: None,
            name,
            temporary,
            if_not_exists,
            columns,
            query,
            with_data,
            materialized,
            on_commit,
            declared,
        };
        Ok(Statement::CreateTableAs(create))
    }

    /// What follows REFRESH.
    pub(super) fn refresh(&mut self) -> Result<Statement> {
        self.expect("materialized")?;
        self.expect("view")?;
        let concurrently = self.accept("concurrently")?;
        let name = self.table_name()?;
        Ok(Statement::Refresh { name, concurrently, with_data: self.with_data()? })
    }

    /// WITH [NO] DATA, or nothing.
    fn with_data(&mut self) -> Result<bool> {
        if self.accept_all(&["with", "no", "data"])? {
            return Ok(false);
        }
        self.accept_all(&["with", "data"])?;
        Ok(true)
    }

    /// INTO in a SELECT list, if it is there: recorded, for the statement's end ([`Parser::with_into`]).
    pub(super) fn select_into_clause(&mut self) -> Result<()> {
        let at = self.at()?;
        if !self.accept("into")? {
            return Ok(());
        }
        // Tables may bear these names.
        let next = self.peek_at(1)?.kind;
        let is_word = matches!(next, Kind::Word | Kind::Quoted) && !self.is_word_at(1, "from")?;
        let temporary = is_word && (self.accept("temp")? || self.accept("temporary")?);
        if is_word && !temporary {
            self.accept("unlogged")?;
        }
        self.accept("table")?;
        let name = self.table_name()?;
        if self.into.is_some() {
            return Err(misplaced().at(at));
        }
        self.into = Some(Into { name, temporary, at, depth: self.depth });
        Ok(())
    }

    /// A statement that ends here, and what INTO makes of it. Errors: 42601 when INTO stands in a query that is not the whole
    /// statement.
    pub(super) fn with_into(&mut self, statement: Statement) -> Result<Statement> {
        let Some(Into { name, temporary, at, depth }) = self.into.take() else { return Ok(statement) };
        match statement {
            Statement::Query(query) if depth == self.select_depth_min => {
                let query = Box::new(query);
                let (columns, if_not_exists, with_data) = (Vec::new(), false, true);
                let (materialized, on_commit) = (None, OnCommit::default());
                let create = CreateTableAs {
                    executes: None,
                    name,
                    temporary,
                    if_not_exists,
                    columns,
                    query,
                    with_data,
                    materialized,
                    on_commit,
                    declared: DeclaredTable::default(),
                };
                Ok(Statement::CreateTableAs(create))
            }
            _ => Err(misplaced().at(at)),
        }
    }

    /// What follows VACUUM. Checkpoints reclaim dead rows, so only FULL and ANALYZE have an effect.
    pub(super) fn vacuum(&mut self) -> Result<Statement> {
        const OPTIONS: [&str; 10] = [
            "analyze",
            "disable_page_skipping",
            "freeze",
            "full",
            "index_cleanup",
            "parallel",
            "process_toast",
            "skip_locked",
            "truncate",
            "verbose",
        ];
        let options = self.maintenance_options("VACUUM", &OPTIONS)?;
        let mut analyze = options.iter().any(|it| it == "analyze");
        let full = self.accept("full")? || options.iter().any(|it| it == "full");
        for word in ["freeze", "verbose"] {
            self.accept(word)?;
        }
        analyze |= self.accept("analyze")? || self.accept("analyse")?;
        let next = self.peek()?;
        let tables = match next.kind {
            Kind::End | Kind::Punct(b';') => Vec::new(),
            _ => self.list(|parser| parser.table_name())?,
        };
        if self.is_punct(b'(')? {
            return self.refuse("VACUUM of single columns");
        }
        Ok(Statement::Vacuum { analyze, full, tables })
    }

    /// Options in parentheses, if there are any; returns those that are not switched off. Errors: 42601 for one that is not `known`.
    pub(super) fn maintenance_options(&mut self, command: &str, known: &[&str]) -> Result<Vec<String>> {
        let mut chosen = Vec::new();
        if !self.accept_punct(b'(')? {
            return Ok(chosen);
        }
        for (name, value) in self.list(|parser| parser.copy_option())? {
            if !known.contains(&name.text.as_str()) {
                let message = format!("unrecognized {command} option \"{}\"", name.text);
                return Err(Error::new(SqlState::SYNTAX_ERROR, message).at(name.at));
            }
            match value {
                CopyValue::Word(word) | CopyValue::String(word) if parse_bool(&word) == Some(false) => {}
                _ => chosen.push(name.text),
            }
        }
        self.expect_punct(b')')?;
        Ok(chosen)
    }
}

fn misplaced() -> Error {
    Error::new(SqlState::SYNTAX_ERROR, "SELECT ... INTO is not allowed here")
}
