//! The entry points: binds a statement by its kind, checks that the user may run it, then optimizes it.

use super::limits::Limits;
use super::narrowing::{Narrowing, Verdict};
use crate::bind::binder::{BindContext, Binder};
use crate::bind::definitions::temporary::all_tables;
use crate::bind::definitions::{DdlBinder, alter, lock_table};
use crate::bind::expressions::expr;
use crate::bind::expressions::params::{ParamUse, ParamUses};
use crate::bind::logical::{Action, LogicalPlan};
use crate::bind::queries::scope;
use crate::bind::routines::inlining::Inlining;
use crate::bind::state::CteUses;
use crate::bind::stored::record::Recorder;
use crate::bind::writes::DmlBinder;
use crate::bind::{BindSettings, Bound, Control, Signature, access, is_passed_as_text, system_columns};
use crate::ddl::Ddl;
use orrery_base::{Error, Governor, Result, SqlState};
use orrery_expr::Expr;
use orrery_parse::{Parsed, ast};
use orrery_plan::optimize::Guide;
use orrery_types::catalog::Catalog;
use orrery_types::catalog::access::RoleId;
use orrery_types::{CastContext, SqlType};
use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

/// Binds a statement, and optimizes it if it reads or changes rows.
/// `param_types`: those given beforehand (`Unknown` where not); the rest
/// follow from use (42P18 where they do not).
pub fn bind(
    parsed: &Parsed,
    catalog: &Catalog,
    param_types: &[SqlType],
    settings: BindSettings,
) -> Result<Bound> {
    bind_with_uses(parsed, catalog, param_types, settings, &Guide::default(), &Arc::default()).map(|it| it.0)
}

/// As [`bind`], with a guide for the optimizer and limits on time and memory. Also returns how each parameter got its type, and what a served session tells its client.
pub fn bind_with_uses(
    parsed: &Parsed,
    catalog: &Catalog,
    param_types: &[SqlType],
    settings: BindSettings,
    guide: &Guide,
    governor: &Arc<Governor>,
) -> Result<(Bound, Vec<ParamUse>, Signature)> {
    access::admit(catalog, parsed)?;
    super::frames::check_targets(catalog, &parsed.statement)?;
    let mut narrowing = match *parsed.statement {
        ast::Statement::Query(_)
        | ast::Statement::Insert(_)
        | ast::Statement::Update(_)
        | ast::Statement::Delete(_)
        | ast::Statement::Merge(_) => Narrowing::new(&guide.partitions, settings.methods.for_many),
        _ => Narrowing::default(),
    };
    // A pass that has narrowed a table or a system relation says what the next one must bind. Most statements take one pass.
    let (unoptimized, attempt, partition_tests) = loop {
        let mut limits = Limits::new(governor.clone(), settings.files, guide.file_arguments.clone());
        limits.narrowing = Rc::new(narrowing);
        let mut attempt = Attempt { limits, ..Attempt::default() };
        let unoptimized = bind_in_attempts(parsed, catalog, param_types, settings, &mut attempt)?;
        let plan = if let Unoptimized::Rows(plan) = &unoptimized { Some(plan) } else { None };
        match attempt.limits.narrowing.verdict(catalog, plan, &guide.partitions)? {
            Verdict::Done => break (unoptimized, attempt, None),
            Verdict::Deferred(tests) => break (unoptimized, attempt, Some(Arc::new(tests))),
            Verdict::Again(next) => narrowing = next,
        }
    };
    let bound = match unoptimized {
        Unoptimized::Rows(plan) => {
            let guide = Guide { zone: settings.format.zone, ..guide.clone() };
            Bound::Dml(plan.optimize(settings.methods, guide, governor)?)
        }
        Unoptimized::Other(bound) => access::authorize(catalog, &parsed.statement, bound)?,
    };
    let signature = Signature {
        files: attempt.limits.files.opened.take(),
        reads_catalog: attempt.limits.reads_catalog.get(),
        partition_tests,
        ..attempt.signature.take()
    };
    Ok((bound, attempt.param_uses.all(parsed.param_count as usize), signature))
}

/// Binds a statement that has been admitted, without optimizing it. `None` if it reads and changes no rows.
pub(super) fn bind_logical(
    parsed: &Parsed,
    catalog: &Catalog,
    param_types: &[SqlType],
    settings: BindSettings,
) -> Result<Option<LogicalPlan>> {
    match bind_in_attempts(parsed, catalog, param_types, settings, &mut Attempt::default())? {
        Unoptimized::Rows(plan) => Ok(Some(plan)),
        Unoptimized::Other(_) => Ok(None),
    }
}

/// Binds a statement of a definition, only for what the recorder learns of it.
pub(super) fn bind_recorded(
    parsed: &Parsed,
    catalog: &Catalog,
    param_types: &[SqlType],
    settings: BindSettings,
    (recorder, limits): (Option<Rc<RefCell<Recorder>>>, Limits),
) -> Result<()> {
    bind_in_attempts(
        parsed,
        catalog,
        param_types,
        settings,
        &mut Attempt { recorder, limits, ..Attempt::default() },
    )
    .map(drop)
}

#[inline]
fn bind_in_attempts(
    parsed: &Parsed,
    catalog: &Catalog,
    param_types: &[SqlType],
    mut settings: BindSettings,
    attempt: &mut Attempt,
) -> Result<Unoptimized> {
    let mut first_error = None;
    loop {
        let known = attempt.cte_uses.finding_count();
        attempt.limits.narrowing.restart();
        let outcome = bind_once(parsed, attempt.context(parsed, catalog, param_types, settings));
        let uses = &attempt.cte_uses;
        let param_uses = match outcome {
            // The plan of a definition does not run.
            Ok(unoptimized) if attempt.recorder.is_some() => return Ok(unoptimized),
            Ok(Unoptimized::Rows(plan))
                if uses.needs_attempt.get() || uses.functions.call_readers_if(|| plan.writes_or_waits()) =>
            {
                attempt.param_uses.anew()
            }
            Ok(unoptimized) => return Ok(unoptimized),
            Err(_) if uses.finding_count() > known => attempt.param_uses.anew(),
            // Only the bodies of its functions can show that a WITH query may be put in place twice.
            Err(_) if !settings.methods.inline_functions && !uses.computed_once.take().is_empty() => {
                settings.methods.inline_functions = true;
                attempt.param_uses.anew()
            }
            Err(error) => {
                let Some(other) = attempt.param_uses.with_filter_first() else {
                    return Err(first_error.unwrap_or(error));
                };
                first_error = Some(error);
                other
            }
        };
        attempt.cte_uses = attempt.cte_uses.clone().anew();
        attempt.param_uses = Rc::new(param_uses);
        attempt.signature = Rc::default();
    }
}

/// The binder's result.
#[allow(
    clippy::large_enum_variant,
    reason = "returned once and taken apart at once; a box would cost an allocation"
)]
enum Unoptimized {
    /// A statement that reads or changes rows. Its privileges were checked name by name.
    Rows(LogicalPlan),
    /// DDL or a control statement, which has no plan.
    Other(Bound),
}

/// What one attempt to bind a statement finds out. A failed attempt may show how the next can succeed: by running a volatile WITH
/// query only once, by calling a function that it had inlined, or by taking the types of parameters from WHERE first.
#[derive(Default)]
struct Attempt {
    cte_uses: Rc<CteUses>,
    param_uses: Rc<ParamUses>,
    signature: Rc<RefCell<Signature>>,
    recorder: Option<Rc<RefCell<Recorder>>>,
    limits: Limits,
}

impl Attempt {
    fn context<'c>(
        &self,
        parsed: &Parsed,
        catalog: &'c Catalog,
        param_types: &[SqlType],
        settings: BindSettings,
    ) -> BindContext<'c> {
        let mut context = BindContext::new(catalog, param_types, parsed.param_count as usize);
        context.reading.format = settings.format;
        context.reading.trusts_bodies = settings.trusts_bodies;
        context.reading.legacy_partition_hash = settings.legacy_partition_hash;
        context.reading.keeps_types = settings.keeps_types;
        context.reading.is_validation = settings.is_validation || self.recorder.is_some();
        if !settings.methods.inline_functions && !defines(&parsed.statement) {
            context.reading.inlining = Inlining::Nothing;
        }
        if parsed
            .of
            .as_ref()
            .and_then(|called| called.function_id)
            .is_some_and(crate::system::handles_large_objects)
        {
            context.actor.reader = RoleId::BUILT_IN;
        }
        let shared = &mut context.shared;
        if settings.keeps_types && parsed.of.is_none() {
            use ast::Statement::{Call, Delete, Insert, Merge, Query, Update};
            let is_of_rows = matches!(
                *parsed.statement,
                Call(_) | Query(_) | Insert(_) | Update(_) | Delete(_) | Merge(_)
            );
            shared.signature = is_of_rows.then(|| self.signature.clone());
            shared.parameters.take_as_texts(is_passed_as_text);
        }
        shared.limits = self.limits.clone();
        shared.called = parsed.of.clone();
        if parsed.of.is_some() {
            // A routine passes enums as they are, not as texts to be read.
            shared.parameters.read.clear();
            shared.parameters.types[..param_types.len()].copy_from_slice(param_types);
        }
        shared.recorder = self.recorder.clone();
        shared.keys.marks.is_cursor = parsed.is_cursor;
        shared.with.uses = self.cte_uses.clone();
        shared.parameters.uses = self.param_uses.clone();
        shared.keys.are_wanted = system_columns::may_ask_for_keys(&parsed.text);
        context
    }
}

fn bind_once(parsed: &Parsed, mut context: BindContext<'_>) -> Result<Unoptimized> {
    context.shared.with.allows_changes = true;
    context.reading.defines = defines(&parsed.statement) || context.shared.recorder.is_some();
    let binder = &mut context.binder();
    let plan = match &*parsed.statement {
        ast::Statement::Query(query) => match binder.set_config(query)? {
            Some(settings) => return Ok(Unoptimized::Other(Bound::Control(Control::SetConfig(settings)))),
            None => binder.query(query).and_then(|query| with_result(binder, query, parsed.is_cursor)),
        },
        ast::Statement::Call(call) => {
            binder.call_statement(call).and_then(|query| with_result(binder, query, parsed.is_cursor))
        }
        ast::Statement::Do { language, body } => binder
            .do_statement(language.as_ref(), body)
            .and_then(|query| with_result(binder, query, parsed.is_cursor)),
        ast::Statement::Insert(insert) => DmlBinder::new(binder).insert(insert),
        ast::Statement::Update(update) => DmlBinder::new(binder).update(update),
        ast::Statement::Erase(erase)
            if binder.catalog.view(&binder.names().stored(&erase.table.text)).is_some() =>
        {
            Err(Error::new(SqlState::WRONG_OBJECT_TYPE, "ERASE takes a table, not a view").at(erase.table.at))
        }
        ast::Statement::Erase(erase) => DmlBinder::new(binder).erase(erase),
        ast::Statement::Delete(delete) => DmlBinder::new(binder).delete(delete),
        ast::Statement::Merge(merge) => DmlBinder::new(binder).merge(merge),
        _ => return bind_command(binder, parsed).map(Unoptimized::Other),
    };
    plan.map(Unoptimized::Rows)
}

/// Statements that have no plan.
fn bind_command(binder: &mut Binder<'_>, parsed: &Parsed) -> Result<Bound> {
    let control = |control| Ok(Bound::Control(control));
    match &*parsed.statement {
        ast::Statement::CreateView(create) => {
            // It has no parameters, whatever the session would give.
            binder.shared.parameters.types.clear();
            binder.shared.with.allows_changes = false;
            DdlBinder::new(binder).create_view(create).map(Bound::Ddl)
        }
        ast::Statement::Graph(statement) => DdlBinder::new(binder).graph_statement(statement).map(Bound::Ddl),
        ast::Statement::Copy(copy) => control(Control::Copy(DmlBinder::new(binder).copy(copy)?)),
        ast::Statement::CopyTo(copy) => {
            control(Control::CopyTo(DmlBinder::new(binder).copy_to(copy, parsed)?))
        }
        ast::Statement::Begin(modes) => control(Control::Begin(*modes)),
        ast::Statement::Commit { chain } => control(Control::Commit { chain: *chain }),
        ast::Statement::Rollback { chain } => control(Control::Rollback { chain: *chain }),
        ast::Statement::Declare(declare) => control(Control::Declare(declare.clone())),
        ast::Statement::Fetch(fetch) => control(Control::Fetch(fetch.clone())),
        ast::Statement::Close(name) => control(Control::Close(name.as_ref().map(|name| name.text.clone()))),
        ast::Statement::Reindex { kind, name, spares_sound } => {
            DdlBinder::new(binder).check_reindex(*kind, name)?;
            let mut indexes = DdlBinder::new(binder).reindexed(*kind, name, *spares_sound);
            if !*spares_sound {
                indexes.extend(DdlBinder::new(binder).reindexed_placeholders(*kind, name));
            }
            match indexes.is_empty() {
                true => control(Control::Reindex),
                false => Ok(Bound::Ddl(Ddl::Reindex { indexes, is_forced: false })),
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
            let constraints =
                if names.is_empty() { None } else { Some(DdlBinder::new(binder).named_constraints(names)?) };
            control(Control::SetConstraints { constraints, deferred: *deferred })
        }
        ast::Statement::Reset(name) => control(Control::Reset(name.as_ref().map(setting))),
        ast::Statement::Show(name) => control(Control::Show(name.as_ref().map(setting))),
        ast::Statement::Prepare { name, types, statement } => {
            let types =
                types.iter().map(|ty| binder.names().meant(ty).map(|it| it.ty)).collect::<Result<_>>()?;
            let (name, statement) = (name.text.clone(), statement.clone());
            control(Control::Prepare { name, types, statement })
        }
        ast::Statement::Nothing(notice) => Ok(Bound::Ddl(Ddl::Nothing(notice.clone()))),
        ast::Statement::Execute { name, args } => {
            control(Control::Execute { name: name.text.clone(), args: args.clone(), into: None })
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
fn bind_utility(binder: &mut Binder<'_>, parsed: &Parsed, statement: &ast::Statement) -> Result<Bound> {
    let control = |control| Ok(Bound::Control(control));
    match statement {
        ast::Statement::Analyze(names) if names.is_empty() => {
            control(Control::Analyze(all_tables(binder.catalog)))
        }
        ast::Statement::Analyze(names) => {
            control(Control::Analyze(alter::analyzed_tables(binder.names(), names)?))
        }
        ast::Statement::Vacuum { analyze, full, tables: names } => {
            let named = alter::with_all_descendants(binder.names(), names)?;
            let tables = if names.is_empty() { all_tables(binder.catalog) } else { named };
            control(Control::Vacuum { analyze: *analyze, full: *full, tables })
        }
        ast::Statement::CreateTableAs(create) => {
            binder.shared.with.allows_changes = false;
            control(DdlBinder::new(binder).table_as(create, parsed)?)
        }
        ast::Statement::Refresh { name, concurrently, with_data } => {
            control(DdlBinder::new(binder).refresh(name, *concurrently, *with_data, parsed)?)
        }
        ast::Statement::PrepareTransaction(name) => control(Control::PrepareTransaction(name.clone())),
        ast::Statement::FinishPrepared { name, commits } => {
            control(Control::FinishPrepared { name: name.clone(), commits: *commits })
        }
        ast::Statement::Checkpoint => control(Control::Checkpoint),
        ast::Statement::Tuning(command) => control(Control::Tuning(*command)),
        ast::Statement::Discard(what) => control(Control::Discard(*what)),
        ast::Statement::ApiKey(command) => control(Control::ApiKey(command.clone())),
        ast::Statement::Channel(command) => control(Control::Channel(command.clone())),
        ast::Statement::AlterShards(action) => control(Control::AlterShards(action.clone())),
        ast::Statement::AlterSystem { name, value } => {
            control(Control::AlterSystem { name: setting(name), value: value.clone() })
        }
        ast::Statement::Audit(command) => {
            let tables = command.tables().iter().map(|it| binder.names().table(it)).collect::<Result<_>>()?;
            control(Control::Audit(command.clone(), tables))
        }
        ast::Statement::LockTable(lock) => {
            let tables = lock_table::tables(binder, &lock.names)?;
            control(Control::LockTable { tables, mode: lock.mode, nowait: lock.nowait })
        }
        definition => bind_definition(DdlBinder::new(binder), definition).map(Bound::Ddl),
    }
}

/// Statements that define something.
fn bind_definition(mut ddl: DdlBinder<'_, '_>, statement: &ast::Statement) -> Result<Ddl> {
    match statement {
        ast::Statement::CreateTable(create) => ddl.new_table(create),
        ast::Statement::DropTable { names, if_exists, cascade, materialized } => {
            ddl.drop_table(names, *if_exists, *cascade, *materialized)
        }
        ast::Statement::AlterTable(alter) => ddl.alter_table(alter),
        ast::Statement::AttachIndex { name, part } => ddl.attach_index(name, part),
        ast::Statement::RenameIndex { name, if_exists, to } => ddl.rename_index(name, *if_exists, to),
        ast::Statement::CreateIndex(create) => ddl.create_index(create),
        ast::Statement::IndexOptions { name, if_exists, changes } => {
            ddl.index_options(name, *if_exists, changes)
        }
        ast::Statement::DropIndex { names, if_exists, cascade, .. } => {
            ddl.drop_index(names, *if_exists, *cascade)
        }
        ast::Statement::Inert(statement) => ddl.inert_statement(statement),
        ast::Statement::SetLocale(locale) => Ok(Ddl::SetLocale(locale.clone())),
        ast::Statement::Text(statement) => ddl.text_statement(statement),
        ast::Statement::Extension(statement) => ddl.extension(statement),
        ast::Statement::DropView { names, if_exists, cascade } => ddl.drop_view(names, *if_exists, *cascade),
        ast::Statement::Schema(statement) => ddl.schema_statement(statement),
        ast::Statement::Database(command) => {
            Err(Error::unsupported(format!("{} without a server", command.tag())))
        }
        ast::Statement::Access(statement) => ddl.access_statement(statement),
        ast::Statement::Comment(comment) => ddl.comment(comment),
        ast::Statement::CreateType(create) => ddl.create_type(create),
        ast::Statement::AlterType(alter) => ddl.alter_type(alter),
        ast::Statement::AlterView(alter) => ddl.alter_view(alter),
        ast::Statement::DropType { names, if_exists, domain, cascade } => {
            ddl.drop_types(names, *if_exists, *domain, *cascade)
        }
        ast::Statement::CreateFunction(create) => ddl.create_function(create),
        ast::Statement::CreateAggregate(create) => ddl.create_aggregate(create),
        ast::Statement::Cast(statement) => ddl.cast_statement(statement),
        ast::Statement::CreateOperator(create) => ddl.create_operator(create),
        ast::Statement::AlterFunction(alter) => ddl.alter_function(alter),
        ast::Statement::DropFunction { functions, if_exists, cascade } => {
            ddl.drop_functions(functions, *if_exists, *cascade)
        }
        ast::Statement::CreateSequence(create) => ddl.create_sequence(create),
        ast::Statement::AlterSequence(alter) => ddl.alter_sequence(alter),
        ast::Statement::Truncate { names, restart_identity, cascade } => {
            ddl.truncate(names, *restart_identity, *cascade)
        }
        ast::Statement::DropSequence { names, if_exists, cascade } => {
            ddl.drop_sequence(names, *if_exists, *cascade)
        }
        _ => Err(Error::internal("a statement that defines nothing")),
    }
}

/// Settings are named without regard to case, quoted or not.
fn setting(name: &ast::Name) -> String {
    name.text.to_ascii_lowercase()
}

/// Whether the statement stores expressions or queries. It is then bound with the transaction's time, which `'now'` in them means.
pub fn defines(statement: &ast::Statement) -> bool {
    matches!(
        statement,
        ast::Statement::CreateTable(_)
            | ast::Statement::CreateView(_)
            | ast::Statement::Graph(_)
            | ast::Statement::CreateIndex(_)
            | ast::Statement::AlterTable(_)
            | ast::Statement::CreateType(_)
            | ast::Statement::AlterType(_)
            | ast::Statement::CreateFunction(_)
    ) || matches!(statement, ast::Statement::CreateTableAs(create) if create.materialized.is_some())
}

pub(super) fn with_result(
    binder: &mut Binder<'_>,
    mut query: orrery_plan::logical::Query,
    is_cursor: bool,
) -> Result<LogicalPlan> {
    binder.convert_for_target(&mut query)?;
    if is_cursor {
        binder.show_ctids(&mut query);
    }
    binder.record_result(&query);
    binder.show_rows(&mut query)?;
    if is_cursor {
        binder.shared.keys.add_keys(&mut query);
    }
    LogicalPlan::new(binder, Action::Query(query), None)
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
    let mut context = BindContext::new(catalog, &[], 0);
    context.reading.format = settings.format;
    let binder = &mut context.binder();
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
