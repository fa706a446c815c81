//! Prepared statements. A text is parsed once, and bound and planned once per catalog version.
//!
//! Parameters have the types of their values, as when a PostgreSQL client declares them. Most statements
//! treat such values like values of the inferred types, so one plan serves all of them ([`Prepared::reads`]).
//! The others keep one plan per list of types.

use crate::state::custom_plans::CustomPlans;
use crate::state::params::ParamTypes;
use crate::state::params::Params;
use crate::state::partition_plans::PartitionPlans;
use crate::state::placement::{Placement, RoutineUse};
use crate::state::referrer_lookups;
use crate::state::statement_log::LoggedStatement;
use crate::state::tuning_hooks::{Profile, Stamp, Steering};
use orrery_base::kv::Transaction;
use orrery_base::task::lock;
use orrery_base::{Error, Governor, Result, SqlState};
use orrery_exec::row::RowPlan;
use orrery_expr::functions;
use orrery_parse as parse;
use orrery_parse::ast;
use orrery_parse::{AsOf, Parsed};
use orrery_plan::optimize::Guide;
use orrery_plan::optimize::pruning::{PartitionChoice, PartitionRequest};
use orrery_plan::{Field, Plan, Statement};
use orrery_sql::bind::{self, BindSettings, Bound, ParamUse, Signature};
use orrery_types::SqlType;
use orrery_types::catalog::{Catalog, Table};
use orrery_types::datum::Datum;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, OnceLock};

/// What [`ParamUse::takes`] said of the first other type that a parameter was given. Asking resolves an operator, which costs more than a lookup by key.
type FirstVerdict = OnceLock<(SqlType, bool)>;

/// A parsed statement with its latest plan.
pub struct Prepared {
    /// See [`Prepared::read_under`].
    pub(crate) format: Option<orrery_types::text::FormatSettings>,
    pub(crate) parsed: Arc<Parsed>,
    declared: Vec<SqlType>,
    planned: Mutex<Option<Planned>>,
    /// Plans for values whose types differ from the inferred ones, the newest last.
    typed: Mutex<Vec<(Vec<SqlType>, Planned)>>,
    /// The same statement with types that clients declared, the newest last.
    variants: Mutex<Vec<Arc<Prepared>>>,
    /// Its entry in the statement log.
    pub(crate) logged: OnceLock<Arc<LoggedStatement>>,
    /// The text under which the statement log counts it, if that is not its own.
    counted_as: Option<Arc<str>>,
    /// See [`Prepared::as_of`].
    as_of_micros: Option<u64>,
    /// See [`Prepared::part_as_of`].
    pub(crate) shard_part: Option<usize>,
    /// See [`Prepared::record_fields`].
    recorded_fields: Mutex<Option<Arc<[Field]>>>,
    /// Its text in the audit log.
    pub(crate) audited_text: OnceLock<Arc<str>>,
    may_write: OnceLock<bool>,
    only_reads: OnceLock<bool>,
}

/// What a statement does to cursors, and so to the protocol's portals, which share their names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CursorUse<'a> {
    /// FETCH or MOVE
    Reads(&'a str),
    Closes(&'a str),
    ClosesAll,
    /// ROLLBACK TO
    ClosesLater,
}

/// A statement bound and planned under one catalog and one session's settings.
#[derive(Clone)]
pub(crate) struct Planned {
    pub(crate) catalog: Arc<Catalog>,
    pub(crate) settings: BindSettings,
    pub(crate) bound: Arc<Bound>,
    /// Set if the row executor can run it.
    pub(crate) rows: Option<Arc<RowPlan>>,
    /// Set if this is a generic plan, and the values of parameters may lead to a better one.
    pub(crate) custom: Option<Arc<CustomPlans>>,
    /// The plans that run in its place, if it is a template.
    pub(crate) partition_plans: Arc<PartitionPlans>,
    /// The partitions that it was bound with.
    partitions: PartitionRequest,
    /// The parameter types that it was bound with.
    pub(crate) given_types: Arc<[SqlType]>,
    /// Its tables, each with the row count that the plan assumes, and whether in column leaves.
    sizes: Arc<[(Arc<Table>, u64, bool)]>,
    /// How the type of each parameter was inferred.
    uses: Arc<[(ParamUse, FirstVerdict)]>,
    pub(crate) signature: Arc<Signature>,
    /// No operator accepts the values' own types, so they are cast like strings, and the cast must be
    /// lossless.
    pub(crate) is_exact: bool,
    /// Set if the planner had a choice of access paths.
    pub(crate) profile: Option<Arc<Profile>>,
    stamp: Stamp,
    pub(crate) cached_query: super::result_cache::key::QuerySlot,
    pub(crate) placement: Arc<OnceLock<Placement>>,
}

/// What planning a statement takes beside the things that its plan is cached by.
#[derive(Clone, Copy)]
pub(crate) struct Planning<'a> {
    pub(crate) steering: Option<Steering<'a>>,
    pub(crate) governor: &'a Arc<Governor>,
}

/// Lists of types that a statement keeps plans for.
const TYPED_COUNT_MAX: usize = 16;

/// A statement is planned again when a table grows or shrinks by this factor.
const GROWTH: u64 = 4;
/// Row counts below this are treated as equal.
const ROW_COUNT_SMALL: u64 = 250;

impl Planned {
    pub(crate) fn statement(&self) -> Option<&Statement> {
        if let Bound::Dml(statement) = &*self.bound { Some(statement) } else { None }
    }

    /// Whether it has only the partitions that one run needs.
    pub(crate) fn is_narrowed(&self) -> bool {
        matches!(self.partitions, PartitionRequest::Only(_))
    }

    /// See [`crate::state::partition_plans`].
    pub(crate) fn is_template(&self) -> bool {
        self.signature.partition_tests.is_some()
    }

    /// Whether it may run under these. It may be carried over for that.
    fn fits(&mut self, catalog: &Arc<Catalog>, settings: BindSettings) -> bool {
        self.carry_over(catalog);
        self.is_reusable_under(catalog) && self.settings == settings
    }

    /// A plan that reads files is made anew for each run (FILE1).
    fn is_reusable_under(&self, catalog: &Arc<Catalog>) -> bool {
        Arc::ptr_eq(&self.catalog, catalog) && self.signature.files.is_empty()
    }

    /// Makes it a plan of `catalog`, if that differs only in other sessions' temporary objects, or in chunks that it does not use.
    fn carry_over(&mut self, catalog: &Arc<Catalog>) {
        let Some(statement) = self.statement().filter(|_| !Arc::ptr_eq(&self.catalog, catalog)) else {
            return;
        };
        let uses_hypertable = |part: &Statement| {
            let related = part
                .relations()
                .into_iter()
                .flat_map(|relations| relations.tables.values())
                .map(|related| &related.table);
            related
                .chain(part.target())
                .chain(&part.source().tables)
                .any(|table| table.is_hypertable() || catalog.hypertable_of(table).is_some())
        };
        // A comment on a temporary table is in no lineage.
        if self.signature.reads_catalog && catalog.temporary.is_some() {
            return;
        }
        catalog.start_memo();
        if catalog.binds_like(&self.catalog, || {
            self.signature.reads_catalog || statement.parts().into_iter().any(uses_hypertable)
        }) {
            *self = self.under(catalog);
        }
    }

    pub(super) fn under(&self, catalog: &Arc<Catalog>) -> Planned {
        let custom = self.custom.as_ref().map(|plans| Arc::new(plans.under(catalog)));
        Planned {
            catalog: catalog.clone(),
            custom,
            partition_plans: Arc::default(),
            cached_query: Arc::default(),
            placement: Arc::default(),
            ..self.clone()
        }
    }

    /// Whether self-tuning would still steer the planner in the same way.
    pub(crate) fn is_steered_as(&self, steering: Option<Steering<'_>>) -> bool {
        self.profile.is_none() || self.stamp == steering.map(Steering::stamp).unwrap_or_default()
    }

    /// Whether these types can be cast to the inferred parameter types.
    fn casts(&self, types: &[SqlType]) -> bool {
        let Bound::Dml(statement) = &*self.bound else { return false };
        let mut pairs = types.iter().zip(statement.param_types());
        pairs.all(|(&from, &to)| functions::cast_context(from, to).is_some())
    }

    /// Whether a table's size or layout is now far from what the plan assumes. If so, it records the new one.
    pub(crate) fn has_stale_sizes(&self, txn: &dyn Transaction, store: &orrery_store::Store) -> bool {
        let mut has_stale_sizes = false;
        for (table, assumed, were_in_columns) in &*self.sizes {
            let stats = store.tree_stats(table.tree);
            // Rows take about three times the space of columns.
            if (4 * stats.column_bytes > stats.page_bytes) != *were_in_columns {
                table.live_rows.set_in_columns(!were_in_columns);
                has_stale_sizes = true;
            }
            let now = txn.estimated_row_count(table.tree);
            let (few, many) = (now.min(*assumed).max(ROW_COUNT_SMALL), now.max(*assumed));
            if many > few.saturating_mul(GROWTH) {
                table.live_rows.set(now);
                has_stale_sizes = true;
            }
        }
        has_stale_sizes
    }
}

impl Prepared {
    /// Wraps a parsed statement. `declared`: parameter types given beforehand.
    pub fn new(parsed: Arc<Parsed>, declared: Vec<SqlType>) -> Self {
        let (planned, typed, logged) = (Mutex::new(None), Mutex::default(), OnceLock::new());
        let (variants, counted_as, as_of_micros, recorded_fields) = Default::default();
        Prepared {
            format: None,
            parsed,
            declared,
            planned,
            typed,
            variants,
            logged,
            counted_as,
            as_of_micros,
            shard_part: None,
            recorded_fields,
            audited_text: OnceLock::new(),
            may_write: OnceLock::new(),
            only_reads: OnceLock::new(),
        }
    }

    /// Wraps the inner statement of EXPLAIN or DECLARE, which shares this statement's parameters.
    pub(crate) fn inner(&self, statement: &Arc<Parsed>) -> Prepared {
        Prepared::new(
            Arc::new(Parsed { of: self.parsed.of.clone(), ..(**statement).clone() }),
            self.declared.clone(),
        )
    }

    /// Returns the variant with these declared parameter types. All clients that declare them share it.
    pub(crate) fn with_declared(self: Arc<Self>, types: &[SqlType]) -> Arc<Prepared> {
        let types = &types[..types.len().min(self.param_count())];
        if self.declared == types || types.iter().all(|ty| *ty == SqlType::Unknown) {
            return self;
        }
        let mut variants = lock(&self.variants);
        if let Some(known) = variants.iter().find(|it| it.declared == types) {
            return known.clone();
        }
        if variants.len() >= TYPED_COUNT_MAX {
            variants.remove(0);
        }
        let variant = Arc::new(Prepared::new(self.parsed.clone(), types.to_vec()));
        variants.push(variant.clone());
        variant
    }

    /// The types of parameters that were given beforehand.
    pub(crate) fn declared(&self) -> &[SqlType] {
        &self.declared
    }

    /// Makes the statement log count it under this text.
    pub(crate) fn count_as(&mut self, text: &str) {
        self.counted_as = Some(text.into());
    }

    /// Whether it is an automatically parameterized statement.
    pub(crate) fn is_auto_parameterized(&self) -> bool {
        self.counted_as.is_some()
    }

    /// The text under which the statement log counts it.
    pub(crate) fn counted_text(&self) -> &str {
        self.counted_as.as_deref().unwrap_or_else(|| self.text())
    }

    /// Whether it has a plan that satisfies `is_like`.
    pub(crate) fn has_plan(&self, is_like: impl FnOnce(&Plan) -> bool) -> bool {
        match lock(&self.planned).as_ref().map(|planned| &*planned.bound) {
            Some(Bound::Dml(statement)) => is_like(statement.source()),
            _ => false,
        }
    }

    pub fn text(&self) -> &str {
        &self.parsed.text
    }

    /// Its text without literals, and so without secrets: for logs.
    pub fn normal_text(&self) -> String {
        parse::normal_text(self.counted_text(), CACHED_TEXT_BYTES_MAX)
    }

    /// Its offset, in characters, in the script that it was parsed from. Execution errors include the offset
    /// in their position; errors of describing it do not.
    pub fn offset_chars(&self) -> u32 {
        self.parsed.offset_chars
    }

    pub fn is_listen(&self) -> bool {
        matches!(
            &*self.parsed.statement,
            orrery_parse::ast::Statement::Channel(orrery_parse::ast::ChannelCommand::Listen(_))
        )
    }

    /// Whether it is `COPY … FROM STDIN`.
    pub fn is_copy_in(&self) -> bool {
        matches!(&*self.parsed.statement, ast::Statement::Copy(copy) if copy.file.is_none())
    }

    /// Whether it is BEGIN.
    pub fn begins_block(&self) -> bool {
        matches!(*self.parsed.statement, ast::Statement::Begin(_))
    }

    /// Whether a failed transaction block accepts it.
    pub fn ends_failed_block(&self) -> bool {
        self.ends_block() || matches!(*self.parsed.statement, ast::Statement::RollbackTo(_))
    }

    /// Whether it is COMMIT, ROLLBACK or PREPARE TRANSACTION.
    pub fn ends_block(&self) -> bool {
        matches!(
            *self.parsed.statement,
            ast::Statement::Commit { .. }
                | ast::Statement::PrepareTransaction(_)
                | ast::Statement::Rollback { .. }
        )
    }

    /// Whether it ends a block AND CHAIN.
    pub fn chains(&self) -> bool {
        matches!(
            *self.parsed.statement,
            ast::Statement::Commit { chain: true } | ast::Statement::Rollback { chain: true }
        )
    }

    pub fn prepares_transaction(&self) -> bool {
        matches!(*self.parsed.statement, ast::Statement::PrepareTransaction(_))
    }

    /// Whether it is refused inside a transaction block.
    pub fn runs_alone(&self) -> bool {
        use ast::Statement as Ast;
        matches!(
            *self.parsed.statement,
            Ast::Vacuum { .. }
                | Ast::Audit(ast::AuditCommand::Choose { .. } | ast::AuditCommand::Retention(_))
                | Ast::Database(_)
                | Ast::AlterSystem { .. }
                | Ast::AlterShards(_)
                | Ast::Discard(_)
                | Ast::Tuning(_)
                | Ast::FinishPrepared { .. }
        )
    }

    /// Whether its columns come from a cursor or prepared statement that it names and may change: FETCH and
    /// EXECUTE.
    pub fn borrows_fields(&self) -> bool {
        matches!(*self.parsed.statement, ast::Statement::Fetch(_) | ast::Statement::Execute { .. })
    }

    /// Whether it is a SELECT.
    pub fn is_query(&self) -> bool {
        matches!(*self.parsed.statement, ast::Statement::Query(_))
    }

    /// Whether it is `COPY … TO STDOUT`.
    pub fn is_copy_out(&self) -> bool {
        matches!(&*self.parsed.statement, ast::Statement::CopyTo(copy) if copy.file.is_none())
    }

    /// Whether it is about the transaction or the session (BEGIN, COMMIT, SET, CHECKPOINT, …) and so needs no
    /// transaction begun for it.
    pub fn is_control(&self) -> bool {
        use ast::Statement as Ast;
        matches!(
            *self.parsed.statement,
            Ast::Begin(_)
                | Ast::Commit { .. }
                | Ast::Rollback { .. }
                | Ast::Savepoint(_)
                | Ast::Release(_)
                | Ast::RollbackTo(_)
                | Ast::SetTransaction { .. }
                | Ast::Set { .. }
                | Ast::Reset(_)
                | Ast::Show(_)
                | Ast::Deallocate(_)
                | Ast::Fetch(_)
                | Ast::Close(_)
                | Ast::Checkpoint
                | Ast::PrepareTransaction(_)
                | Ast::Tuning(_)
                | Ast::FinishPrepared { .. }
                | Ast::Discard(_)
                | Ast::Channel(_)
                | Ast::AlterSystem { .. }
                | Ast::AlterShards(_)
        )
    }

    /// Whether a client whose commits are explicit begins a block before it. Of the control statements, those
    /// do that have no effect outside of one.
    pub fn starts_manual_transaction(&self) -> bool {
        use ast::Statement as Ast;
        match &*self.parsed.statement {
            Ast::Savepoint(_) | Ast::SetTransaction { session: false, .. } => true,
            Ast::Set { name, local, .. } => {
                let of_block = ["transaction_isolation", "transaction_read_only", "transaction_deferrable"];
                *local || of_block.iter().any(|it| name.text.eq_ignore_ascii_case(it))
            }
            Ast::Audit(_) => !self.runs_alone(),
            _ => !self.is_control(),
        }
    }

    /// Whether it sets or resets something for the rest of the session.
    pub fn changes_settings(&self) -> bool {
        use ast::Statement as Ast;
        matches!(*self.parsed.statement, Ast::Set { .. } | Ast::SetTransaction { .. } | Ast::Reset(_))
            && !self.starts_manual_transaction()
    }

    /// Whether it is about the session's settings or prepared statements, so that no other session can notice it.
    pub fn is_about_session(&self) -> bool {
        use ast::Statement as Ast;
        self.changes_settings() || matches!(*self.parsed.statement, Ast::Show(_) | Ast::Deallocate(_))
    }

    /// Whether it is LISTEN or UNLISTEN.
    pub fn changes_channels(&self) -> bool {
        use ast::ChannelCommand::{Listen, Unlisten};
        matches!(*self.parsed.statement, ast::Statement::Channel(Listen(_) | Unlisten(_)))
    }

    /// The name that it gives a statement, if it is PREPARE.
    pub fn prepared_name(&self) -> Option<&str> {
        if let ast::Statement::Prepare { name, .. } = &*self.parsed.statement {
            Some(&name.text)
        } else {
            None
        }
    }

    /// Whether, on PostgreSQL, it can change something outside its database: roles, other databases, the configuration or a file.
    pub fn reaches_beyond_database(&self) -> bool {
        use ast::{AccessStatement as Access, Statement as Ast};
        match &*self.parsed.statement {
            Ast::Copy(copy) => copy.file.is_some(),
            Ast::CopyTo(copy) => copy.file.is_some(),
            Ast::Database(_) | Ast::AlterSystem { .. } | Ast::Inert(_) => true,
            Ast::Access(access) => !matches!(
                **access,
                Access::Policy { .. } | Access::Trigger { .. } | Access::Rule { .. } | Access::Publication(_)
            ),
            _ => false,
        }
    }

    /// Whether it may need exclusive table locks: it is not a query, DML or a session statement.
    pub fn wants_tables_alone(&self) -> bool {
        use ast::Statement as Ast;
        let is_of_rows = matches!(
            *self.parsed.statement,
            Ast::Query(_)
                | Ast::Insert(_)
                | Ast::Update(_)
                | Ast::Delete(_)
                | Ast::Merge(_)
                | Ast::Explain { .. }
                | Ast::Copy(_)
                | Ast::CopyTo(_)
                | Ast::Prepare { .. }
                | Ast::Execute { .. }
                | Ast::ApiKey(_)
                | Ast::Declare(_)
        );
        !is_of_rows && !self.is_control()
    }

    /// The command tag of a query or DML statement.
    pub fn command(&self) -> Option<&'static str> {
        Some(match *self.parsed.statement {
            ast::Statement::Query(_) => "SELECT",
            ast::Statement::Insert(_) => "INSERT",
            ast::Statement::Update(_) => "UPDATE",
            ast::Statement::Delete(_) => "DELETE",
            ast::Statement::Erase(_) => "ERASE",
            ast::Statement::Merge(_) => "MERGE",
            _ => return None,
        })
    }

    /// Whether, judging by its text, it may write outside a transaction block. The first call parses the text again.
    pub fn may_write(&self) -> bool {
        *self.may_write.get_or_init(|| !self.is_control() && bind::may_write(&self.parsed))
    }

    /// Whether it is a query that, judging by its text, can be started early without anybody noticing.
    pub fn only_reads(&self) -> bool {
        *self
            .only_reads
            .get_or_init(|| self.is_query() && !self.may_write() && !bind::calls_effect(&self.parsed))
    }

    /// Whether it may write, and may return rows that could fail to be sent after it has committed.
    pub fn may_write_and_give_rows(&self) -> bool {
        use ast::Statement as Ast;
        let is_other = matches!(
            *self.parsed.statement,
            Ast::Explain { .. } | Ast::Execute { .. } | Ast::CopyTo(_) | Ast::Call(_)
        );
        (is_other || self.command().is_some()) && self.may_write()
    }

    pub fn cursor_use(&self) -> Option<CursorUse<'_>> {
        Some(match &*self.parsed.statement {
            ast::Statement::Fetch(fetch) => CursorUse::Reads(&fetch.name.text),
            ast::Statement::Close(Some(name)) => CursorUse::Closes(&name.text),
            ast::Statement::Close(None) | ast::Statement::Discard(ast::Discard::All) => CursorUse::ClosesAll,
            ast::Statement::RollbackTo(_) => CursorUse::ClosesLater,
            _ => return None,
        })
    }

    /// Whether its latest plan was made under this catalog.
    pub(crate) fn is_planned_under(&self, catalog: &Arc<Catalog>) -> bool {
        lock(&self.planned).as_ref().is_some_and(|it| it.is_reusable_under(catalog))
    }

    /// Whether its latest plan reads this file.
    pub(crate) fn reads_file(&self, path: &str) -> bool {
        let signature = lock(&self.planned).as_ref().map(|it| it.signature.clone());
        signature.is_some_and(|it| it.files.iter().any(|scan| scan.table.has_file(path)))
    }

    /// Fixes the settings under which its literals are read, as PREPARE does.
    pub(crate) fn read_under(self, format: orrery_types::text::FormatSettings) -> Prepared {
        Prepared { format: Some(format), ..self }
    }

    /// Whether it is an UPDATE, DELETE or MERGE with RETURNING.
    pub fn has_returning(&self) -> bool {
        match &*self.parsed.statement {
            ast::Statement::Update(it) => it.returning.is_some(),
            ast::Statement::Delete(it) => it.returning.is_some(),
            ast::Statement::Merge(merge) => merge.returning.is_some(),
            _ => false,
        }
    }

    /// Whether it is CREATE INDEX CONCURRENTLY or DROP INDEX CONCURRENTLY.
    pub(crate) fn is_concurrent(&self) -> bool {
        match &*self.parsed.statement {
            ast::Statement::CreateIndex(it) => it.concurrently,
            ast::Statement::DropIndex { concurrently, .. } => *concurrently,
            _ => false,
        }
    }

    /// The command tag of CALL and DO, which are planned as queries.
    pub fn procedure_tag(&self) -> Option<&'static str> {
        match *self.parsed.statement {
            ast::Statement::Call(_) => Some("CALL"),
            ast::Statement::Do { .. } => Some("DO"),
            _ => None,
        }
    }

    /// Whether it is an INSERT.
    pub fn is_insert(&self) -> bool {
        matches!(*self.parsed.statement, ast::Statement::Insert(_))
    }

    /// Whether it ends the transaction by undoing it.
    pub fn is_rollback(&self) -> bool {
        matches!(*self.parsed.statement, ast::Statement::Rollback { .. })
    }

    /// Returns this SELECT with `AS OF SYSTEM TIME` at `micros` since the Unix epoch. Errors: 42601 if it is
    /// not a SELECT or already has that clause.
    pub fn as_of(&self, micros: u64) -> Result<Prepared> {
        if !self.is_query() || self.parsed.as_of.is_some() {
            let message = "only a SELECT without AS OF SYSTEM TIME of its own can be read at another time";
            return Err(Error::new(SqlState::SYNTAX_ERROR, message));
        }
        let text = format!("timestamptz 'epoch' + interval '{micros} microseconds'").into();
        let parsed = Parsed { as_of: Some(AsOf { text, at: 0 }), ..(*self.parsed).clone() };
        Ok(Prepared { as_of_micros: Some(micros), ..Prepared::new(Arc::new(parsed), self.declared.clone()) })
    }

    /// One of the parts that [`crate::Session::divide_by_shards`] has found. It must not be forwarded. Errors: those of [`Prepared::as_of`].
    pub fn part_as_of(&self, micros: u64, number: usize) -> Result<Prepared> {
        Ok(Prepared { shard_part: Some(number), ..self.as_of(micros)? })
    }

    pub(crate) fn has_order_by(&self) -> bool {
        matches!(&*self.parsed.statement, orrery_parse::ast::Statement::Query(query) if !query.order_by.is_empty())
    }

    /// What [`Prepared::as_of`] made it with.
    pub fn as_of_micros(&self) -> Option<u64> {
        self.as_of_micros
    }

    /// Records the columns that a server planned for an attached process. [`Prepared::fields`] returns them.
    pub fn record_fields(&self, fields: &Arc<[Field]>) {
        *lock(&self.recorded_fields) = self.is_query().then(|| fields.clone());
    }

    /// The output columns of a SELECT under its latest plan, if it has one.
    pub fn fields(&self) -> Option<Vec<Field>> {
        let asked = lock(&self.planned).clone();
        let Some(planned) = asked.or_else(|| lock(&self.typed).last().map(|it| it.1.clone())) else {
            return lock(&self.recorded_fields).as_deref().map(<[Field]>::to_vec);
        };
        match &*planned.bound {
            Bound::Dml(Statement::Query(plan)) => Some(plan.root.fields.clone()),
            _ => None,
        }
    }

    /// Whether [`Prepared::fields`] are these; copies nothing.
    pub fn has_fields(&self, are_equal: impl FnOnce(&[Field]) -> bool) -> bool {
        match lock(&self.planned).as_ref().map(|planned| &*planned.bound) {
            Some(bound) => {
                matches!(bound, Bound::Dml(Statement::Query(plan)) if are_equal(&plan.root.fields))
            }
            None => lock(&self.recorded_fields).as_deref().is_some_and(are_equal),
        }
    }

    /// The signature of its latest plan that gives these columns.
    pub fn signature(&self, fields: &[Field]) -> Option<Arc<Signature>> {
        let of = |planned: &Planned| {
            let Bound::Dml(statement) = &*planned.bound else { return None };
            (fields_of(statement)? == fields).then(|| planned.signature.clone())
        };
        let asked = lock(&self.planned).as_ref().and_then(of);
        asked.or_else(|| lock(&self.typed).iter().rev().find_map(|it| of(&it.1)))
    }

    /// How many parameters it has.
    pub fn param_count(&self) -> usize {
        self.parsed.param_count as usize
    }

    /// Forgets its plans.
    pub(crate) fn forget_plans(&self) {
        *lock(&self.planned) = None;
        lock(&self.typed).clear();
    }

    /// Binds and plans the statement with inferred parameter types, or returns the cached plan. Errors: those
    /// of binding, with their position.
    pub(crate) fn bind(
        &self,
        catalog: &Arc<Catalog>,
        settings: BindSettings,
        governor: &Arc<Governor>,
    ) -> Result<Planned> {
        let known = lock(&self.planned)
            .as_mut()
            .and_then(|planned| planned.fits(catalog, settings).then(|| planned.clone()));
        known.map_or_else(|| self.bind_steered(catalog, settings, Planning { steering: None, governor }), Ok)
    }

    /// Whether it is a query, or a change of rows.
    pub fn is_dml(&self) -> bool {
        use ast::Statement::{Delete, Insert, Merge, Query, Update};
        matches!(*self.parsed.statement, Query(_) | Insert(_) | Update(_) | Delete(_) | Merge(_))
    }

    /// Whether a statement that was judged as [`crate::RunKind::Tentative`] may have to start again.
    pub fn may_need_restart(&self) -> bool {
        let shows_need_late =
            |placement: &Placement| placement.routines != RoutineUse::None || placement.may_guard_number;
        self.is_dml() && self.with_placement(shows_need_late) != Some(false)
    }

    /// Sends its later runs to the leader, until it is planned anew.
    pub fn record_need_for_leader(&self) {
        self.with_placement(|placement| placement.has_needed_leader.store(true, Ordering::Relaxed));
    }

    /// That of its latest plan, if it was found.
    fn with_placement<T>(&self, read: impl FnOnce(&Placement) -> T) -> Option<T> {
        lock(&self.planned).as_ref()?.placement.get().map(read)
    }

    /// Like [`Prepared::bind`], for execution: self-tuning may steer the planner.
    pub(crate) fn bind_steered(
        &self,
        catalog: &Arc<Catalog>,
        settings: BindSettings,
        planning: Planning<'_>,
    ) -> Result<Planned> {
        if let Some(planned) = &mut *lock(&self.planned)
            && planned.fits(catalog, settings)
            && planned.is_steered_as(planning.steering)
        {
            return Ok(planned.clone());
        }
        let planned = self.plan(catalog, settings, &self.declared, planning)?;
        *lock(&self.planned) = Some(planned.clone());
        Ok(planned)
    }

    /// As [`Prepared::bind_steered`], for these values.
    pub(crate) fn bind_for(
        &self,
        catalog: &Arc<Catalog>,
        settings: BindSettings,
        params: &Params,
        planning: Planning<'_>,
    ) -> Result<Planned> {
        let asked = self.bind_steered(catalog, settings, planning);
        if asked.as_ref().is_err_and(is_of_types) && !params.values().is_empty() && self.names_files() {
            return self.plan_for_files(catalog, settings, params, planning);
        }
        if self.param_count() == 0 || params.count() != Some(self.param_count()) {
            return asked;
        }
        match &asked {
            Ok(planned) if self.reads(planned, params) => return asked,
            Err(error) if !is_of_types(error) => return asked,
            _ => {}
        }
        let wanted = match asked.as_ref().map(|it| &*it.bound) {
            Ok(Bound::Dml(statement)) => statement.param_types(),
            _ => &[],
        };
        let given = |index: usize| match self.declared.get(index) {
            Some(&declared) if declared != SqlType::Unknown => declared,
            // An array stays a vector, whatever the other values are.
            _ if wanted.get(index).is_some_and(|it| it.holds_vectors())
                && matches!(params.type_of(index), SqlType::Array(_) | SqlType::Jsonb) =>
            {
                SqlType::Unknown
            }
            _ => params.type_of(index),
        };
        let types: Vec<SqlType> = (0..self.param_count()).map(given).collect();
        if types.iter().all(|ty| *ty == SqlType::Unknown) {
            return asked;
        }
        if let Some((_, planned)) = lock(&self.typed).iter_mut().find(|(known, _)| *known == types)
            && planned.fits(catalog, settings)
            && planned.is_steered_as(planning.steering)
        {
            return Ok(planned.clone());
        }
        let planned = match (self.plan_for_values(catalog, settings, &types, planning), asked) {
            (Err(error), Ok(asked)) if is_of_types(&error) && asked.casts(&types) => {
                Planned { is_exact: true, custom: asked.custom.as_ref().map(|_| Arc::default()), ..asked }
            }
            (planned, _) => planned?,
        };
        let mut typed = lock(&self.typed);
        typed.retain(|it| it.0 != types);
        if typed.len() >= TYPED_COUNT_MAX {
            typed.remove(0);
        }
        typed.push((types, planned.clone()));
        Ok(planned)
    }

    fn names_files(&self) -> bool {
        parse::FILE_FUNCTIONS.iter().any(|function| parse::calls_function(self.text(), function))
    }

    /// Plans one run of a statement whose parameters may name files, on which its columns depend.
    fn plan_for_files(
        &self,
        catalog: &Arc<Catalog>,
        settings: BindSettings,
        params: &Params,
        planning: Planning<'_>,
    ) -> Result<Planned> {
        let is_definition = matches!(*self.parsed.statement, ast::Statement::CreateTableAs(_));
        let type_of = |index: usize| match (self.declared.get(index), params.type_of(index)) {
            (Some(&declared), _) if declared != SqlType::Unknown => declared,
            (_, SqlType::Int2) => SqlType::Int4,
            // CREATE TABLE AS infers no types of parameters.
            (_, SqlType::Unknown) if is_definition => SqlType::Text,
            (_, own) => own,
        };
        let types = Vec::from_iter((0..self.param_count()).map(type_of));
        let known = Guide { file_arguments: params.values().into(), ..Guide::default() };
        let planned =
            Planned { custom: None, ..self.plan_with(catalog, settings, (&types, &known), planning)? };
        if !planned.signature.files.is_empty() {
            *lock(&self.planned) = Some(planned.clone());
        }
        Ok(planned)
    }

    /// Plans for the types of values. An integer arrives as the smallest type that holds it, but `200 * 300`
    /// must not overflow: where there is arithmetic, a `smallint` counts as `integer`, as its literal would.
    fn plan_for_values(
        &self,
        catalog: &Arc<Catalog>,
        settings: BindSettings,
        types: &[SqlType],
        planning: Planning<'_>,
    ) -> Result<Planned> {
        let widen = |(index, &ty): (usize, &SqlType)| match ty {
            SqlType::Int2 if self.declared.get(index) != Some(&ty) => SqlType::Int4,
            _ => ty,
        };
        let wide: Vec<SqlType> = types.iter().enumerate().map(widen).collect();
        if wide != types && parse::has_arithmetic(self.text()) {
            match self.plan(catalog, settings, &wide, planning) {
                Err(error) if is_of_types(&error) => {}
                planned => return planned,
            }
        }
        self.plan(catalog, settings, types, planning)
    }

    /// Whether the plan with inferred parameter types treats these values as a plan for their own types
    /// would.
    pub(crate) fn reads(&self, planned: &Planned, params: &(impl ParamTypes + ?Sized)) -> bool {
        let Bound::Dml(statement) = &*planned.bound else { return false };
        let mut types = statement.param_types().iter().zip(&*planned.uses).enumerate();
        types.all(|(index, (&ty, (asked, first)))| {
            self.declared.get(index).is_some_and(|it| *it != SqlType::Unknown)
                || match params.type_of(index) {
                    SqlType::Unknown => true,
                    // See `plan_for_values`.
                    _ if ty == SqlType::Int2 && matches!(asked, ParamUse::Beside("+" | "-" | "*", _)) => {
                        false
                    }
                    from => {
                        let is_wider = || *asked != ParamUse::Shown && params.holds_integers(index, ty);
                        let takes = || {
                            let &(known, verdict) = first.get_or_init(|| (from, asked.takes(from, ty)));
                            if known == from { verdict } else { asked.takes(from, ty) }
                        };
                        from == ty || is_wider() || takes()
                    }
                }
        })
    }

    /// Makes a generic plan.
    fn plan(
        &self,
        catalog: &Arc<Catalog>,
        settings: BindSettings,
        types: &[SqlType],
        planning: Planning<'_>,
    ) -> Result<Planned> {
        let known = Guide { partitions: PartitionRequest::Deferred, ..Guide::default() };
        self.plan_with(catalog, settings, (types, &known), planning)
    }

    /// Makes the generic plan of a template for these partitions.
    pub(crate) fn plan_partitions(
        &self,
        template: &Planned,
        choice: Arc<PartitionChoice>,
        planning: Planning<'_>,
    ) -> Result<Planned> {
        let known = Guide { partitions: PartitionRequest::Only(choice), ..Guide::default() };
        let planned =
            self.plan_with(&template.catalog, template.settings, (&template.given_types, &known), planning)?;
        Ok(Planned { is_exact: template.is_exact, ..planned })
    }

    /// Makes a custom plan for values that are cast to the generic plan's types.
    pub(crate) fn plan_custom(
        &self,
        generic: &Planned,
        values: &Arc<[Datum]>,
        planning: Planning<'_>,
    ) -> Result<Planned> {
        let known =
            Guide { values: values.clone(), partitions: generic.partitions.clone(), ..Guide::default() };
        let custom =
            self.plan_with(&generic.catalog, generic.settings, (&generic.given_types, &known), planning)?;
        Ok(Planned { is_exact: generic.is_exact, custom: None, ..custom })
    }

    /// Plans a query again under another guide. Nothing keeps the result.
    pub(crate) fn plan_rival(
        &self,
        planned: &Planned,
        guide: &Guide,
        governor: &Arc<Governor>,
    ) -> Result<Option<Arc<Plan>>> {
        let reading =
            BindSettings { format: self.format.unwrap_or(planned.settings.format), ..planned.settings };
        let (bound, ..) = bind::bind_with_uses(
            &self.parsed,
            &planned.catalog,
            &planned.given_types,
            reading,
            guide,
            governor,
        )?;
        Ok(if let Bound::Dml(Statement::Query(plan)) = bound { Some(plan) } else { None })
    }

    /// Of `known`, only the values of parameters and the partitions count.
    fn plan_with(
        &self,
        catalog: &Arc<Catalog>,
        settings: BindSettings,
        (types, known): (&[SqlType], &Guide),
        planning: Planning<'_>,
    ) -> Result<Planned> {
        let Planning { steering, governor } = planning;
        catalog.start_memo();
        let reading = BindSettings { format: self.format.unwrap_or(settings.format), ..settings };
        let stamp = steering.map(Steering::stamp).unwrap_or_default();
        let bind = |guide: &Guide| {
            bind::bind_with_uses(
                &self.parsed,
                catalog,
                types,
                reading,
                &Guide {
                    values: known.values.clone(),
                    file_arguments: known.file_arguments.clone(),
                    partitions: known.partitions.clone(),
                    ..guide.clone()
                },
                governor,
            )
        };
        let (bound, uses, signature) = match steering {
            Some(Steering { tuning, guided }) => tuning.plan(guided, &self.parsed.text, &bind)?,
            None => bind(&Guide::default())?,
        };
        if let (true, Bound::Dml(statement)) = (settings.keeps_types, &bound) {
            check_column_count(fields_of(statement).map_or(0, Vec::len))?;
        }
        let bound = Arc::new(bound);
        let statement = if let Bound::Dml(statement) = &*bound { Some(statement) } else { None };
        // A template never runs.
        let statement = statement.filter(|_| signature.partition_tests.is_none());
        // The row executor reads only the current snapshot, and would run ERASE as a DELETE.
        let rows = statement
            .filter(|_| {
                self.parsed.as_of.is_none() && !matches!(*self.parsed.statement, ast::Statement::Erase(_))
            })
            .and_then(|it| RowPlan::new(it, settings.executor))
            .map(Arc::new);
        let custom = statement.filter(|it| !it.source().guards.is_empty()).map(|_| Arc::default());
        let with_choice = statement
            .filter(|it| !it.is_point() || referrer_lookups::of(it).iter().any(|lookup| lookup.is_tunable()));
        let tables =
            with_choice.into_iter().flat_map(Statement::parts).flat_map(|part| &part.source().tables);
        let sizes = tables
            .map(|table| (table.clone(), table.assumed_rows(), table.live_rows.are_in_columns()))
            .collect();
        let (uses, signature) =
            (uses.into_iter().map(|it| (it, FirstVerdict::new())).collect(), Arc::new(signature));
        let profile = with_choice.and_then(|it| Profile::of(it, catalog, stamp)).map(Arc::new);
        Ok(Planned {
            catalog: catalog.clone(),
            settings,
            bound,
            rows,
            custom,
            partition_plans: Arc::default(),
            partitions: match &known.partitions {
                PartitionRequest::Deferred => PartitionRequest::ByLiterals,
                request => request.clone(),
            },
            given_types: types.into(),
            sizes,
            uses,
            signature,
            is_exact: false,
            profile,
            stamp,
            cached_query: Arc::default(),
            placement: Arc::default(),
        })
    }
}

/// The protocol counts a row's columns in 16 bits. Errors: 54011.
pub(crate) fn check_column_count(count: usize) -> Result<()> {
    match u16::try_from(count) {
        Ok(_) => Ok(()),
        Err(_) => Err(Error::new(
            SqlState::TOO_MANY_COLUMNS,
            format!("target lists can have at most {} entries", u16::MAX),
        )),
    }
}

/// Whether different parameter types could avoid the error.
fn is_of_types(error: &Error) -> bool {
    matches!(
        error.code(),
        SqlState::UNDEFINED_FUNCTION
            | SqlState::AMBIGUOUS_FUNCTION
            | SqlState::DATATYPE_MISMATCH
            | SqlState::CANNOT_COERCE
            | SqlState::INDETERMINATE_DATATYPE
            | SqlState::INVALID_TEXT_REPRESENTATION
            | SqlState::WRONG_OBJECT_TYPE
            | SqlState::FEATURE_NOT_SUPPORTED
    )
}

/// Texts longer than this are not worth keeping.
pub(crate) const CACHED_TEXT_BYTES_MAX: usize = 16 << 10;
/// A planned statement that holds its table locks.
pub(crate) type Ready = Planned;

/// The result columns of a planned statement.
pub(crate) fn fields_of(statement: &Statement) -> Option<&Vec<Field>> {
    match statement.main() {
        Statement::Query(plan) => Some(&plan.root.fields),
        change => change.returning().map(|returning| &returning.fields),
    }
}
