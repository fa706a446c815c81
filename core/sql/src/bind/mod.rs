//! Binding: names, types and coercions by PostgreSQL's rules; every error has its position.
//!
//! The binder makes a logical plan ([`orrery_plan::logical`]) in which every column has an id and every implicit cast
//! is written out; [`orrery_plan::optimize`] makes the physical one. What is not built is 0A000 with its position; nothing is
//! skipped over (L6): every field of the syntax tree is taken apart by name here.

mod access;
mod binder;
mod definitions;
mod effects;
mod expressions;
mod procedures;
mod queries;
mod set_config;
mod signature;
mod state;
mod system;
mod system_columns;
mod writes;
mod written;

#[cfg(test)]
mod tests;

use crate::ddl::Ddl;
pub use access::qualified_condition;
pub(crate) use access::{Edit, Meaning};
use binder::Binder;
pub(crate) use definitions::alter::{Alter, null};
pub use definitions::ddl::{derived_name, first_free, free_name};
pub(crate) use definitions::foreign_key::ITSELF;
pub(crate) use definitions::foreign_key::comparable;
pub(crate) use definitions::index::as_made;
pub(crate) use definitions::inheritance::{check_persistence, index_name, index_words, is_alike, same_type};
pub(crate) use definitions::partitions::{check_bound, check_keys};
pub(crate) use definitions::sequence::serial_default;
pub(crate) use definitions::view_names::{
    columns_read, still_reads, still_used, text_with_schemas, with_renamed_column, with_renamed_relation,
};
pub use definitions::view_names::{qualified_text, reads_relations};
use definitions::{alter, lock_table};
pub use effects::may_write;
use expressions::expr;
pub use expressions::params::ParamUse;
use expressions::params::ParamUses;
use orrery_base::kv::TableLock;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_parse::Parsed;
use orrery_parse::ast::{self, SetValue, TransactionModes};
use orrery_plan as plan;
use orrery_plan::Rule;
use orrery_plan::optimize::{self, Guide, Methods};
use orrery_types::CastContext;
use orrery_types::SqlType;
use orrery_types::catalog::{Catalog, Table};
use orrery_types::encodings::Charset;
use orrery_types::text::FormatSettings;
pub use procedures::Run;
pub use queries::row_marks::KEY_OF;
use queries::scope;
pub use set_config::{SetConfig, SetConfigItem};
pub use signature::{ColumnSource, Signature, TextOf, is_passed_as_text};
use state::CteUses;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
pub(crate) use system_columns::refuse_name as refuse_system_name;
pub(crate) use writes::dml::without_positions;
pub(crate) use writes::updatable::is_updatable;
use writes::{changes, dml, merge};

/// What of a session's settings a plan depends on.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct BindSettings {
    /// What the plan may be made of.
    pub methods: Methods,
    /// How literals are read; without a time.
    pub format: FormatSettings,
    /// The texts of functions are not looked at when they are made (`check_function_bodies = off`): they may read what comes later.
    pub trusts_bodies: bool,
    /// Results keep enums, rows and `oid`, which the protocol has numbers for; programs in the process get texts and `bigint`.
    pub keeps_types: bool,
}

/// A bound statement.
#[derive(Clone, Debug)]
pub enum Bound {
    /// Reads or changes rows: planned.
    Dml(plan::Statement),
    /// Changes the schema.
    Ddl(Ddl),
    /// Concerns the session or the engine.
    Control(Control),
}

/// A statement that is the engine's own affair.
#[derive(Clone, Debug)]
pub enum Control {
    /// BEGIN, START TRANSACTION
    Begin(TransactionModes),
    /// COMMIT, END
    Commit {
        /// AND CHAIN
        chain: bool,
    },
    /// ROLLBACK, ABORT
    Rollback {
        /// AND CHAIN
        chain: bool,
    },
    /// DECLARE
    Declare(ast::Declare),
    /// FETCH, MOVE
    Fetch(ast::Fetch),
    /// CLOSE name, or ALL
    Close(Option<String>),
    /// REINDEX: there is nothing to do.
    Reindex,
    /// SAVEPOINT
    Savepoint(String),
    /// RELEASE SAVEPOINT
    Release(String),
    /// ROLLBACK TO SAVEPOINT
    RollbackTo(String),
    /// SET TRANSACTION; `session`: SET SESSION CHARACTERISTICS
    SetTransaction {
        modes: TransactionModes,
        /// For all transactions to come.
        session: bool,
    },
    /// SET name
    Set {
        /// Which, folded to lower case.
        name: String,
        value: SetValue,
        /// LOCAL: until the transaction ends.
        local: bool,
    },
    /// SELECT set_config(…)
    SetConfig(SetConfig),
    /// SET CONSTRAINTS
    SetConstraints {
        /// Foreign keys: the ids of their tables, and their names; `None`: ALL.
        constraints: Option<Vec<(u32, String)>>,
        /// DEFERRED
        deferred: bool,
    },
    /// ALTER SYSTEM SET, RESET
    AlterSystem {
        /// Which, folded to lower case.
        name: String,
        value: SetValue,
    },
    /// RESET name, or ALL
    Reset(Option<String>),
    /// SHOW name, or ALL
    Show(Option<String>),
    /// PREPARE
    Prepare {
        name: String,
        /// Types of its parameters, as far as given.
        types: Vec<SqlType>,
        /// What is prepared.
        statement: Arc<Parsed>,
    },
    /// EXECUTE: see [`execute_arguments`].
    Execute { name: String, args: Vec<ast::Expr> },
    /// DEALLOCATE name, or ALL
    Deallocate(Option<String>),
    /// EXPLAIN: bind `statement` with [`bind`], then [`crate::explain::text`].
    Explain { options: ast::ExplainOptions, statement: Arc<Parsed> },
    /// ANALYZE: all tables when none is named.
    Analyze(Vec<Arc<Table>>),
    /// VACUUM: there is nothing to reclaim.
    Vacuum {
        /// ANALYZE too.
        analyze: bool,
        tables: Vec<Arc<Table>>,
    },
    /// CREATE TABLE AS, SELECT INTO
    TableAs(TableAs),
    /// CHECKPOINT
    Checkpoint,
    /// TUNE, PIN PLAN and their kin
    Tuning(ast::TuningCommand),
    /// DISCARD
    Discard(ast::Discard),
    /// LISTEN, UNLISTEN, NOTIFY
    Channel(ast::ChannelCommand),
    /// LOCK TABLE
    LockTable {
        tables: Vec<Arc<Table>>,
        mode: TableLock,
        /// NOWAIT
        nowait: bool,
    },
    /// A function that is run, or CALL
    Run(Run),
    /// COPY FROM
    Copy(CopyFrom),
    /// COPY TO
    CopyTo(CopyTo),
}

/// A table made of a query.
#[derive(Clone, Debug)]
pub struct TableAs {
    /// CREATE TABLE; or the notice that it is there.
    pub table: Ddl,
    /// The INSERT that fills it, to be bound when the table is there. (REFRESH MATERIALIZED VIEW empties a table and fills it anew.)
    pub insert: Option<Arc<Parsed>>,
}

/// COPY table FROM: the values of `columns` come from the text, those of the others from `defaults`.
#[derive(Clone, Debug)]
pub struct CopyFrom {
    pub table: Arc<Table>,
    /// The ordinals the text gives, in its order.
    pub columns: Vec<usize>,
    /// Of columns of users' types, by their places in the text: the value, made of the text as a parameter of that number.
    pub read: BTreeMap<usize, Expr>,
    /// For every column of the table, what it gets when the text does not give it (cast already; no columns in it).
    pub defaults: Vec<Expr>,
    /// Generated columns over the table's columns.
    pub generated: Vec<(usize, Expr)>,
    /// CHECK constraints over the table's columns.
    pub checks: Vec<(Rule, Expr)>,
    /// Foreign keys, if there are any.
    pub relations: Option<Arc<plan::Relations>>,
    /// The partitions that the rows go into.
    pub members: Option<Arc<plan::PartitionedChange>>,
    /// Over the table's columns: the rows that are taken.
    pub filter: Option<Expr>,
    /// By places in the text: how NULL's text is read there.
    pub forced: BTreeMap<usize, ForcedNull>,
    /// A file's name; `None` is STDIN.
    pub file: Option<String>,
    /// How the text is laid out.
    pub format: CopyFormat,
}

/// What COPY's options say of a column's values that are NULL's text.
#[derive(Clone, Copy, Debug, Default)]
pub struct ForcedNull {
    /// `FORCE_NULL`: between quotes it is NULL, too.
    pub null: bool,
    /// `FORCE_NOT_NULL`: without quotes it is that text.
    pub not_null: bool,
}

/// COPY … TO: rows to text.
#[derive(Clone, Debug)]
pub struct CopyTo {
    /// What gives the rows.
    pub source: Arc<Parsed>,
    /// A file's name; `None` is STDOUT.
    pub file: Option<String>,
    /// How the text is laid out.
    pub format: CopyFormat,
}

/// Which values CSV quotes anyway.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum ForceQuote {
    /// None.
    #[default]
    Never,
    /// Those of all columns, but NULL.
    All,
    /// Those of these columns.
    Of(Vec<ast::Name>),
}

/// The layout of COPY's text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CopyFormat {
    /// CSV; otherwise PostgreSQL's text format.
    pub csv: bool,
    /// PostgreSQL's binary format: no other field but the encoding counts.
    pub binary: bool,
    /// The first line is names, to be skipped.
    pub header: bool,
    /// They must be those of the columns.
    pub header_match: bool,
    /// Between values.
    pub delimiter: u8,
    /// What stands for NULL, unquoted.
    pub null: String,
    /// CSV's quote.
    pub quote: u8,
    /// CSV's escape inside quotes.
    pub escape: u8,
    /// FORCE_QUOTE
    pub force_quote: ForceQuote,
    /// What the text is written in, if not in the client's encoding.
    pub encoding: Option<Charset>,
}

/// Binds a statement; one of rows is planned too. `param_types`: those given beforehand (`Unknown` where not); the rest
/// follow from use (42P18 where they do not).
pub fn bind(
    parsed: &Parsed,
    catalog: &Catalog,
    param_types: &[SqlType],
    settings: BindSettings,
) -> Result<Bound> {
    bind_with_uses(parsed, catalog, param_types, settings, &Guide::default()).map(|it| it.0)
}

/// As [`bind`], the planner guided; says with it how each parameter came by its type, and what a served session tells its client.
pub fn bind_with_uses(
    parsed: &Parsed,
    catalog: &Catalog,
    param_types: &[SqlType],
    settings: BindSettings,
    guide: &Guide,
) -> Result<(Bound, Vec<ParamUse>, Signature)> {
    access::admit(catalog, parsed)?;
    let mut uses = Rc::new(CteUses::default());
    let mut param_uses: Rc<ParamUses> = Rc::default();
    let mut first_error = None;
    loop {
        let known = uses.repeated_count();
        let signature = Rc::default();
        let notes = (&uses, &param_uses, &signature);
        let error = match bind_once(parsed, catalog, param_types, (settings, guide), notes) {
            Ok(bound) => {
                let bound = access::authorize(catalog, &parsed.statement, bound)?;
                return Ok((bound, param_uses.all(parsed.param_count as usize), signature.take()));
            }
            Err(error) => error,
        };
        if uses.repeated_count() > known {
            uses = uses.anew();
            param_uses = Rc::new(param_uses.anew());
        } else if let Some(other) = param_uses.with_filter_first() {
            (uses, param_uses) = (uses.anew(), Rc::new(other));
            first_error = Some(error);
        } else {
            return Err(first_error.unwrap_or(error));
        }
    }
}

/// What outlives the binders of a statement.
type Notes<'a> = (&'a Rc<CteUses>, &'a Rc<ParamUses>, &'a Rc<RefCell<Signature>>);

fn binder_of<'c>(
    parsed: &Parsed,
    catalog: &'c Catalog,
    param_types: &[SqlType],
    settings: BindSettings,
    (uses, param_uses, signature): Notes<'_>,
) -> Binder<'c> {
    let mut binder = Binder::new(catalog, param_types, parsed.param_count as usize);
    (binder.methods, binder.reading.format) = (settings.methods, settings.format);
    binder.reading.trusts_bodies = settings.trusts_bodies;
    binder.reading.keeps_types = settings.keeps_types;
    if settings.keeps_types && parsed.of.is_none() {
        use ast::Statement::{Delete, Insert, Merge, Query, Update};
        let is_of_rows = matches!(*parsed.statement, Query(_) | Insert(_) | Update(_) | Delete(_) | Merge(_));
        binder.reading.signature = is_of_rows.then(|| signature.clone());
        binder.parameters.take_as_texts(is_passed_as_text);
    }
    binder.inside.called = parsed.of.clone();
    binder.keys.marks.is_cursor = parsed.is_cursor;
    binder.with.uses = uses.clone();
    binder.parameters.uses = param_uses.clone();
    binder.keys.are_wanted = system_columns::may_ask_for_keys(&parsed.text);
    binder
}

fn bind_once(
    parsed: &Parsed,
    catalog: &Catalog,
    param_types: &[SqlType],
    (settings, guide): (BindSettings, &Guide),
    uses: Notes<'_>,
) -> Result<Bound> {
    let new = || binder_of(parsed, catalog, param_types, settings, uses);
    if let Some(run) = procedures::run_of(catalog, &parsed.statement, new)? {
        return Ok(Bound::Control(Control::Run(run)));
    }
    let mut binder = new();
    binder.guide = guide.clone();
    binder.with.allows_changes = true;
    binder.reading.defines = defines(&parsed.statement);
    let control = |control| Ok(Bound::Control(control));
    match &*parsed.statement {
        ast::Statement::Query(query) => bind_query(binder, query),
        ast::Statement::Insert(insert) => bind_insert(binder, insert),
        ast::Statement::Update(update) => bind_update(binder, update),
        ast::Statement::Delete(delete) => bind_delete(binder, delete),
        ast::Statement::Merge(merge) => merge::bind_merge(binder, merge),
        ast::Statement::CreateView(create) => {
            // It has no parameters, whatever the session would give.
            binder.parameters.types.clear();
            binder.with.allows_changes = false;
            binder.create_view(create).map(Bound::Ddl)
        }
        ast::Statement::Copy(copy) => control(Control::Copy(binder.copy(copy)?)),
        ast::Statement::CopyTo(copy) => control(Control::CopyTo(binder.copy_to(copy, parsed)?)),
        ast::Statement::Begin(modes) => control(Control::Begin(*modes)),
        ast::Statement::Commit { chain } => control(Control::Commit { chain: *chain }),
        ast::Statement::Rollback { chain } => control(Control::Rollback { chain: *chain }),
        ast::Statement::Declare(declare) => control(Control::Declare(declare.clone())),
        ast::Statement::Fetch(fetch) => control(Control::Fetch(fetch.clone())),
        ast::Statement::Close(name) => control(Control::Close(name.as_ref().map(|name| name.text.clone()))),
        ast::Statement::Reindex(kind, name) => {
            binder.check_reindex(*kind, name)?;
            let indexes = binder.reindexed(*kind, name);
            match indexes.is_empty() {
                true => control(Control::Reindex),
                false => Ok(Bound::Ddl(Ddl::Reindex { indexes, keeps_repeated: false })),
            }
        }
        ast::Statement::Savepoint(name) => control(Control::Savepoint(name.text.clone())),
        ast::Statement::Release(name) => control(Control::Release(name.text.clone())),
        ast::Statement::RollbackTo(name) => control(Control::RollbackTo(name.text.clone())),
        ast::Statement::SetTransaction { modes, session } => {
            control(Control::SetTransaction { modes: *modes, session: *session })
        }
        ast::Statement::Set { name, value, local } => {
            control(Control::Set { name: setting(name), value: value.clone(), local: *local })
        }
        ast::Statement::SetConstraints { names, deferred } => {
            let constraints = if names.is_empty() { None } else { Some(binder.named_constraints(names)?) };
            control(Control::SetConstraints { constraints, deferred: *deferred })
        }
        ast::Statement::Reset(name) => control(Control::Reset(name.as_ref().map(setting))),
        ast::Statement::Show(name) => control(Control::Show(name.as_ref().map(setting))),
        ast::Statement::Prepare { name, types, statement } => {
            let types = types.iter().map(|ty| binder.meant(ty).map(|it| it.ty)).collect::<Result<_>>()?;
            let (name, statement) = (name.text.clone(), statement.clone());
            control(Control::Prepare { name, types, statement })
        }
        ast::Statement::Nothing(notice) => Ok(Bound::Ddl(Ddl::Nothing(notice.clone()))),
        ast::Statement::Execute { name, args } => {
            control(Control::Execute { name: name.text.clone(), args: args.clone() })
        }
        ast::Statement::Deallocate(name) => {
            control(Control::Deallocate(name.as_ref().map(|name| name.text.clone())))
        }
        ast::Statement::Explain { options, statement } => {
            control(Control::Explain { options: *options, statement: statement.clone() })
        }
        other => bind_utility(binder, parsed, other),
    }
}

/// Statements that look after tables or the database.
fn bind_utility(mut binder: Binder<'_>, parsed: &Parsed, statement: &ast::Statement) -> Result<Bound> {
    let control = |control| Ok(Bound::Control(control));
    match statement {
        ast::Statement::Analyze(names) if names.is_empty() => control(Control::Analyze(binder.all_tables())),
        ast::Statement::Analyze(names) => control(Control::Analyze(alter::analyzed_tables(&binder, names)?)),
        ast::Statement::Vacuum { analyze, tables: names } => {
            let named = tables(&binder, names)?;
            let tables = if names.is_empty() { binder.all_tables() } else { named };
            control(Control::Vacuum { analyze: *analyze, tables })
        }
        ast::Statement::CreateTableAs(create) => {
            binder.with.allows_changes = false;
            control(binder.table_as(create, parsed)?)
        }
        ast::Statement::Refresh { name, concurrently, with_data } => {
            control(binder.refresh(name, *concurrently, *with_data, parsed)?)
        }
        ast::Statement::Checkpoint => control(Control::Checkpoint),
        ast::Statement::Tuning(command) => control(Control::Tuning(*command)),
        ast::Statement::Discard(what) => control(Control::Discard(*what)),
        ast::Statement::Channel(command) => control(Control::Channel(command.clone())),
        ast::Statement::AlterSystem { name, value } => {
            control(Control::AlterSystem { name: setting(name), value: value.clone() })
        }
        ast::Statement::LockTable(lock) => {
            let tables = lock_table::tables(&mut binder, &lock.names)?;
            control(Control::LockTable { tables, mode: lock.mode, nowait: lock.nowait })
        }
        definition => bind_definition(binder, definition).map(Bound::Ddl),
    }
}

/// Statements that define something.
fn bind_definition(mut binder: Binder<'_>, statement: &ast::Statement) -> Result<Ddl> {
    match statement {
        ast::Statement::CreateTable(create) => binder.new_table(create),
        ast::Statement::DropTable { names, if_exists, cascade, materialized } => {
            binder.drop_table(names, *if_exists, *cascade, *materialized)
        }
        ast::Statement::AlterTable(alter) => binder.alter_table(alter),
        ast::Statement::AttachIndex { name, part } => binder.attach_index(name, part),
        ast::Statement::RenameIndex { name, if_exists, to } => binder.rename_index(name, *if_exists, to),
        ast::Statement::CreateIndex(create) => binder.create_index(create),
        ast::Statement::DropIndex { names, if_exists } => binder.drop_index(names, *if_exists),
        ast::Statement::DropView { names, if_exists, cascade } => {
            binder.drop_view(names, *if_exists, *cascade)
        }
        ast::Statement::Schema(statement) => binder.schema_statement(statement),
        ast::Statement::Database(command) => {
            Err(Error::unsupported(format!("{} without a server", command.tag())))
        }
        ast::Statement::Access(statement) => binder.access_statement(statement),
        ast::Statement::Comment(comment) => binder.comment(comment),
        ast::Statement::CreateType(create) => binder.create_type(create),
        ast::Statement::AlterType(alter) => binder.alter_type(alter),
        ast::Statement::AlterView(alter) => binder.alter_view(alter),
        ast::Statement::DropType { names, if_exists, domain, cascade } => {
            binder.drop_types(names, *if_exists, *domain, *cascade)
        }
        ast::Statement::CreateFunction(create) => binder.create_function(create),
        ast::Statement::AlterFunction(alter) => binder.alter_function(alter),
        ast::Statement::DropFunction { functions, if_exists, cascade } => {
            binder.drop_functions(functions, *if_exists, *cascade)
        }
        ast::Statement::CreateSequence(create) => binder.create_sequence(create),
        ast::Statement::AlterSequence(alter) => binder.alter_sequence(alter),
        ast::Statement::Truncate { names, restart_identity, cascade } => {
            binder.truncate(names, *restart_identity, *cascade)
        }
        ast::Statement::DropSequence { names, if_exists, cascade } => {
            binder.drop_sequence(names, *if_exists, *cascade)
        }
        _ => Err(Error::internal("a statement that defines nothing")),
    }
}

/// Settings are named without regard to case, quoted or not.
fn setting(name: &ast::Name) -> String {
    name.text.to_ascii_lowercase()
}

fn tables(binder: &Binder<'_>, names: &[ast::Name]) -> Result<Vec<Arc<Table>>> {
    let names: Vec<(ast::Name, bool)> = names.iter().map(|name| (name.clone(), false)).collect();
    binder.with_descendants(&names)
}

/// Whether the statement's texts are stored, to be bound anew under other settings.
fn defines(statement: &ast::Statement) -> bool {
    matches!(
        statement,
        ast::Statement::CreateTable(_)
            | ast::Statement::CreateView(_)
            | ast::Statement::CreateIndex(_)
            | ast::Statement::AlterTable(_)
            | ast::Statement::CreateType(_)
    ) || matches!(statement, ast::Statement::CreateTableAs(create) if create.materialized.is_some())
}

/// What the optimizer needs, when all parameters have types.
fn finish(mut binder: Binder<'_>, query: &mut orrery_plan::logical::Query) -> Result<optimize::Input> {
    if !binder.with.is_part {
        binder.check_params()?;
    }
    if !binder.rows.asked.is_empty() {
        return Err(Error::unsupported("a table's row as a value in this place"));
    }
    binder.check_orders(query)?;
    let Binder { statement, parameters, methods, guide, .. } = binder;
    let costs = &optimize::cost::FixedPrices;
    Ok(optimize::Input { statement, param_types: parameters.types, methods, costs, guide })
}

fn bind_query(mut binder: Binder<'_>, query: &ast::Query) -> Result<Bound> {
    if let Some(settings) = binder.set_config(query)? {
        return Ok(Bound::Control(Control::SetConfig(settings)));
    }
    let is_cursor = binder.keys.marks.is_cursor;
    let mut query = binder.query(query)?;
    binder.record_result(&query);
    binder.show_rows(&mut query)?;
    if is_cursor {
        binder.add_keys(&mut query);
    }
    let changes = std::mem::take(&mut binder.with.changes);
    let plan = optimize::plan(finish(binder, &mut query)?, query)?;
    changes::with_changes(changes, plan::Statement::Query(plan))
}

fn bind_insert(mut binder: Binder<'_>, insert: &ast::Insert) -> Result<Bound> {
    let dml::BoundInsert { table, mut source, generated, checks, skip, conflict_update, returning, members } =
        binder.insert(insert)?;
    let relations = binder.relations_of_change(&table, members.as_deref(), conflict_update.is_some())?;
    let changes = std::mem::take(&mut binder.with.changes);
    let source = optimize::plan(finish(binder, &mut source)?, source)?;
    changes::with_changes(
        changes,
        plan::Statement::Insert(plan::Insert {
            table,
            source,
            generated,
            checks,
            skip,
            conflict_update,
            relations,
            returning,
            members,
        }),
    )
}

fn bind_update(mut binder: Binder<'_>, update: &ast::Update) -> Result<Bound> {
    let dml::BoundChange { table, mut source, recheck, assignments, generated, checks, returning, members } =
        binder.update(update)?;
    let relations = binder.relations_of_change(&table, members.as_deref(), true)?;
    let changes = std::mem::take(&mut binder.with.changes);
    let source = optimize::plan(finish(binder, &mut source)?, source)?;
    let recheck = recheck.map(plan::Recheck);
    changes::with_changes(
        changes,
        plan::Statement::Update(plan::Update {
            table,
            source,
            recheck,
            assignments,
            generated,
            checks,
            relations,
            returning,
            members,
        }),
    )
}

fn bind_delete(mut binder: Binder<'_>, delete: &ast::Delete) -> Result<Bound> {
    let bound = binder.delete(delete)?;
    let dml::BoundChange { table, mut source, recheck, returning, members, .. } = bound;
    let relations = binder.relations_of_change(&table, members.as_deref(), true)?;
    let changes = std::mem::take(&mut binder.with.changes);
    let source = optimize::plan(finish(binder, &mut source)?, source)?;
    let recheck = recheck.map(plan::Recheck);
    changes::with_changes(
        changes,
        plan::Statement::Delete(plan::Delete { table, source, recheck, relations, returning, members }),
    )
}

/// Binds EXECUTE's arguments to the prepared statement's parameter types: expressions without columns, for
/// `eval::constant`. A wrong number is 42601.
pub fn execute_arguments(
    args: &[ast::Expr],
    param_types: &[SqlType],
    catalog: &Catalog,
    settings: BindSettings,
) -> Result<Vec<Expr>> {
    if args.len() != param_types.len() {
        let message = "wrong number of parameters for prepared statement";
        let detail = format!("Expected {} parameters but got {}.", param_types.len(), args.len());
        return Err(Error::new(SqlState::SYNTAX_ERROR, message).with_detail(detail));
    }
    let mut binder = Binder::new(catalog, &[], 0);
    binder.reading.format = settings.format;
    binder.level.forbidden = Some("EXECUTE parameters");
    let scope = Rc::new(scope::Scope::default());
    let mut bound = Vec::with_capacity(args.len());
    for (index, (arg, ty)) in args.iter().zip(param_types).enumerate() {
        let value = binder.expr(&scope, arg)?;
        if value.any(&mut |it| matches!(it, Expr::Subquery { .. })) {
            return Err(Error::unsupported("subquery in EXECUTE parameters").at(arg.at));
        }
        let from = value.ty();
        let value =
            binder.coerce(value, *ty, CastContext::Assignment, expr::location(arg)).map_err(|error| {
                if error.code() != SqlState::CANNOT_COERCE {
                    return error;
                }
                let message = format!(
                    "parameter ${} of type {} cannot be coerced to the expected type {}",
                    index + 1,
                    from.base_name(),
                    ty.base_name()
                );
                Error::new(SqlState::DATATYPE_MISMATCH, message).at(expr::location(arg))
            })?;
        bound.push(value);
    }
    Ok(bound)
}
