//! MySQL's SQL. `sqlparser` parses a statement, its names are resolved in the catalog, and each expression is written as the SQL that
//! gives MySQL's value for operands of those types.
//!
//! - MYSQL4: only what is listed here is translated. Anything else is refused, so no construct gets PostgreSQL's meaning by default.

mod collation;
mod convert;
mod counter;
mod define;
mod expression;
mod from;
mod functions;
mod insert;
mod marks;
mod operators;
mod parse;
mod query;
mod reflect;
mod relation;
mod session;
mod update;
mod value;

use crate::sql::lexer::Token;
use crate::sql::variables::Context;
use crate::sql::{self, Command, Parser, Translated};
use from::{CommonTable, Scope, SourceColumn};
use orrery_base::{Error, Result, SqlState};
use orrery_types::catalog::Catalog;
use orrery_types::datum::Datum;
use parse::Source;
pub(crate) use relation::tables_below;
pub(crate) use session::{ForeignKey, Given, Session, Setting};
use sqlparser::ast::{self, Statement};
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Which SQL the port speaks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Dialect {
    /// PostgreSQL's grammar and meaning, with MySQL's quoting.
    #[default]
    Postgres,
    /// MySQL's answer, or an error.
    Mysql,
}

/// A statement whose tree may be higher is translated on a stack of its own. Only the pages that are used take memory.
const SMALL_HEIGHT: usize = 200;
const BASE_STACK_BYTES: usize = 8 << 20;
const STACK_BYTES_PER_LEVEL: usize = 16 << 10;

/// The statements that mean the same in both dialects.
const COMMON: &[&str] = &[
    "BEGIN",
    "START TRANSACTION",
    "COMMIT",
    "ROLLBACK",
    "SAVEPOINT",
    "RELEASE",
    "USE",
    "KILL",
    "SHOW",
    "SET TRANSACTION",
    "SET SESSION TRANSACTION",
    "SET ROLE",
];

/// A translated statement.
pub(crate) struct Plan {
    pub(crate) action: Action,
    /// The statements that create the collations which it needs, and the database does not have yet.
    pub(crate) missing_collations: Vec<String>,
    /// The ids of the tables and views that it reads or changes.
    pub(crate) used_tables: BTreeSet<u32>,
    pub(crate) warnings: Vec<Error>,
}

pub(crate) enum Action {
    Common(Box<Command>),
    Script(Script),
    Set(Vec<Setting>),
    /// `LOCK TABLES`. Without tables it is `UNLOCK TABLES`.
    Lock(Vec<TableLock>),
    CreateDatabase {
        name: String,
        may_exist: bool,
    },
}

/// Statements that succeed or fail together.
#[derive(Default)]
pub(crate) struct Script {
    pub(crate) steps: Vec<Step>,
    /// It is a definition, so it commits the open transaction and itself.
    pub(crate) commits: bool,
    /// What replaces [`Session::waiting_keys`] once it has succeeded.
    pub(crate) waiting_keys: Option<Vec<ForeignKey>>,
}

#[derive(Clone)]
pub(crate) enum Step {
    /// Its result means nothing to the client.
    Run(String),
    /// It gives one row: the count of affected rows, the first generated id, and the last id that was given or whose row an upsert has changed.
    Count(String),
    /// Counts like [`Step::Count`]. All of it is repeated until the INSERT finds its keys free, since another session may take them.
    Replace { deletions: Vec<String>, insert: String },
    /// A [`Step::Count`] of the first case whose probe gives a row, or of `otherwise`.
    Choose { cases: Vec<Case>, otherwise: String },
    /// The query gives texts. For each batch of its rows, `next` says what to do.
    Then { query: String, next: Arc<Continuation> },
}

pub(crate) type Continuation = dyn Fn(&[Vec<Option<String>>]) -> Result<Vec<Step>> + Send + Sync;

impl Step {
    fn then(
        query: String,
        next: impl Fn(&[Vec<Option<String>>]) -> Result<Vec<Step>> + Send + Sync + 'static,
    ) -> Step {
        Step::Then { query, next: Arc::new(next) }
    }
}

#[derive(Clone)]
pub(crate) struct Case {
    pub(crate) probe: String,
    pub(crate) sql: String,
}

#[derive(Clone)]
pub(crate) struct TableLock {
    /// That of the table.
    pub(crate) id: u32,
    pub(crate) is_exclusive: bool,
}

struct Translator<'a> {
    cx: &'a Context<'a>,
    session: &'a Session,
    catalog: &'a Catalog,
    source: Source<'a>,
    /// The innermost is the last.
    scopes: Vec<Scope>,
    common_tables: Vec<CommonTable>,
    /// Each relation gets a name of its own, so that no reference can be captured by another scope.
    relation_count: usize,
    depth: usize,
    /// The statement changes data, so MySQL's strict mode makes an error of what a query only warns about.
    is_strict: bool,
    /// The SQL is stored, so it must not hold values of the session.
    is_definition: bool,
    uses_collation: Cell<bool>,
    used_tables: BTreeSet<u32>,
    /// By the SQL of values. Only definitions fill it.
    source_columns: BTreeMap<String, SourceColumn>,
    warnings: Vec<Error>,
}

/// `parameters` stand for the question marks. Errors: 42601, 42703, 42P01, 54001; 0A000 for what has no translation (MYSQL4).
pub(crate) fn translate(
    tokens: &[Token<'_>],
    parameters: &[Datum],
    cx: &Context<'_>,
    session: &Session,
    catalog: &Catalog,
) -> Result<Plan> {
    let mut translator = Translator {
        cx,
        session,
        catalog,
        source: Source::new(tokens, parameters),
        scopes: Vec::new(),
        common_tables: Vec::new(),
        relation_count: 0,
        depth: 0,
        is_strict: false,
        is_definition: false,
        uses_collation: Cell::new(false),
        used_tables: BTreeSet::new(),
        source_columns: BTreeMap::new(),
        warnings: Vec::new(),
    };
    let action = match parse::height(tokens)? {
        ..SMALL_HEIGHT => translator.action(tokens)?,
        height => {
            let stack =
                corosensei::stack::DefaultStack::new(BASE_STACK_BYTES + height * STACK_BYTES_PER_LEVEL)
                    .map_err(|error| {
                        Error::new(SqlState::OUT_OF_MEMORY, format!("could not allocate a stack: {error}"))
                    })?;
            corosensei::on_stack(stack, || translator.action(tokens))?
        }
    };
    let missing_collations =
        if translator.uses_collation.get() { collation::missing(catalog) } else { Vec::new() };
    Ok(Plan {
        action,
        missing_collations,
        used_tables: translator.used_tables,
        warnings: translator.warnings,
    })
}

impl Translator<'_> {
    fn action(&mut self, tokens: &[Token<'_>]) -> Result<Action> {
        refuse_routines(tokens)?;
        // A dump has statements that are only a comment, and others that ask for an optimization of MyISAM's.
        let toggles_keys = matches!(tokens, [alter, .., verb, keys]
            if alter.is("ALTER") && verb.is_any(&["DISABLE", "ENABLE"]) && keys.is("KEYS") && tokens.len() <= 7);
        if tokens.is_empty() || toggles_keys {
            return Ok(Action::Set(Vec::new()));
        }
        if let Some(listing) = self.listing(Parser(tokens))? {
            return Ok(single(listing));
        }
        if let Some(form) =
            Parser(tokens).take_any(&["UPDATE IGNORE", "DELETE IGNORE", "LOAD DATA", "GRANT", "REVOKE"])
        {
            return Err(refusal(form));
        }
        let mut head = Parser(tokens);
        if head.take("ALTER TABLE")
            && let Some(script) = self.table_option(head)?
        {
            return Ok(Action::Script(script));
        }
        let mut head = Parser(tokens);
        if head.take_any(COMMON).is_some() {
            return Ok(Action::Common(Box::new(sql::parse(tokens, self.cx)?)));
        }
        match head.take_any(&["SET", "CREATE DATABASE", "CREATE SCHEMA", "LOCK", "UNLOCK", "DO"]) {
            Some("SET") => self.settings(head).map(Action::Set),
            Some("LOCK") => self.locks(head).map(Action::Lock),
            Some("UNLOCK") => head.expect(&["TABLES", "TABLE"]).map(|_| Action::Lock(Vec::new())),
            Some("DO") => self.evaluation(head),
            Some(_) => self.create_database(head),
            None => {
                let statement = self.source.statement(self.cx, self.session)?;
                self.statement(&statement)
            }
        }
    }

    fn statement(&mut self, statement: &Statement) -> Result<Action> {
        match statement {
            Statement::Query(query) => Ok(single(self.query(query)?.sql)),
            Statement::Insert(insert) => self.insert(insert),
            Statement::Update(update) => self.update(update),
            Statement::Delete(delete) => self.delete(delete),
            Statement::Explain { statement, analyze, format: None, options: None, .. } => {
                let Statement::Query(query) = &**statement else {
                    return Err(Error::unsupported("EXPLAIN of anything but a query"));
                };
                let analyze = if *analyze { "ANALYZE " } else { "" };
                Ok(single(format!("EXPLAIN {analyze}{}", self.query(query)?.sql)))
            }
            Statement::Drop {
                object_type: ast::ObjectType::Database | ast::ObjectType::Schema,
                if_exists,
                names,
                ..
            } => {
                let [name] = names.as_slice() else { return Err(refusal(statement)) };
                let if_exists = if *if_exists { "IF EXISTS " } else { "" };
                let sql = format!("DROP DATABASE {if_exists}{}", value::quoted(relation::last_name(name)?));
                Ok(Action::Common(Box::new(Command::Sql(Translated {
                    sql,
                    commits: true,
                    ..Translated::default()
                }))))
            }
            _ => self.definition(statement).map(Action::Script),
        }
    }
}

/// An action that is one statement of the engine.
fn single(sql: String) -> Action {
    Action::Common(Box::new(Command::Sql(Translated { sql, ..Translated::default() })))
}

/// The error for a construct without a translation.
fn refusal(construct: &(impl std::fmt::Display + ?Sized)) -> Error {
    Error::unsupported(format!(
        "in MySQL's dialect, {}",
        orrery_types::names::cut(&construct.to_string(), 80)
    ))
}

fn refuse_if(is_present: bool, construct: &str) -> Result<()> {
    if is_present { Err(refusal(construct)) } else { Ok(()) }
}

/// Their bodies have a grammar of their own, which would only be called a syntax error.
fn refuse_routines(tokens: &[Token<'_>]) -> Result<()> {
    let [verb, rest @ ..] = tokens else { return Ok(()) };
    let refuse = |what: &str| {
        Err(refusal(&format!("a stored {what}"))
            .with_hint("Write it in PL/pgSQL, through PostgreSQL's port."))
    };
    if verb.is("CALL") {
        return refuse("PROCEDURE");
    }
    // The kind of object is the first of these words: only DEFINER and its like can precede it.
    let routines = ["PROCEDURE", "FUNCTION", "TRIGGER", "EVENT"];
    let others = ["TABLE", "TABLES", "VIEW", "INDEX", "DATABASE", "SCHEMA", "USER", "ROLE"];
    let kind = rest.iter().find(|token| token.is_any(&routines) || token.is_any(&others));
    match routines.into_iter().find(|routine| kind.is_some_and(|kind| kind.is(routine))) {
        Some(routine) if verb.is_any(&["CREATE", "ALTER", "DROP"]) => refuse(routine),
        _ => Ok(()),
    }
}
