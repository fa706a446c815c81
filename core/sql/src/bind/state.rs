//! The state of binding one statement.

use crate::bind::queries::common_tables::{CteName, SharedRows};
use crate::bind::queries::scope::Scope;
use crate::bind::routines::inlining::{FunctionUses, Inlining};
use orrery_expr::{AggregateCall, Expr};
use orrery_parse::ast::{self, Name};
use orrery_plan::logical::ColumnId;
use orrery_types::SqlType;
use orrery_types::text::FormatSettings;
use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

/// What all binders of a statement collect together.
#[derive(Default)]
pub(super) struct Shared {
    /// The columns, tables and subqueries of the logical plan.
    pub(super) statement: orrery_plan::logical::Statement,
    pub(super) parameters: Parameters,
    /// The statement has met a collation that does not order by bytes. Until then none is derived through an expression.
    pub(super) has_collation: bool,
    /// The statement is ERASE, which fires no rules.
    pub(super) erases: bool,
    pub(super) with: With,
    pub(super) limits: super::limits::Limits,
    /// Set while a definition is resolved.
    pub(super) recorder: Option<Rc<RefCell<super::stored::record::Recorder>>>,
    pub(super) literals: Literals,
    /// For a column with the rows of a table, the columns that it is made of.
    pub(super) row_parts: Vec<(ColumnId, Vec<ColumnId>)>,
    pub(super) keys: KeyRequests,
    /// Set while the action of a rule is bound.
    pub(super) rule_event: Option<Rc<super::writes::rules::RuleEvent>>,
    pub(super) rights: crate::bind::access::ColumnRights,
    /// What a served session tells its client. The parts of WITH add to it, too.
    pub(super) signature: Option<Rc<RefCell<super::Signature>>>,
    /// The function whose parameters the statement may name.
    pub(super) called: Option<Arc<orrery_parse::Called>>,
    /// The parsed texts of expanded views and functions. They stay alive because queries are identified by their address.
    pub(super) texts: Vec<orrery_parse::Parsed>,
    /// Of the arms of a set operation only the largest counts, since each is planned by itself.
    pub(super) relation_count: usize,
    /// With all arms.
    pub(super) total_relation_count: usize,
    /// The expression will belong to no plan, so it can have no subquery: functions are run instead of being inlined.
    pub(super) inlines_nothing: bool,
    /// All columns of each subquery in FROM, including those that it does not output.
    pub(super) subqueries: Vec<Vec<ColumnId>>,
}

/// How literals are read.
#[derive(Clone, Copy, Default)]
pub(super) struct Reading {
    /// The session's settings.
    pub(super) format: FormatSettings,
    /// See [`super::BindSettings::trusts_bodies`].
    pub(super) trusts_bodies: bool,
    /// See [`super::BindSettings::legacy_partition_hash`].
    pub(super) legacy_partition_hash: bool,

    /// See [`super::BindSettings::keeps_types`].
    pub(super) keeps_types: bool,

    /// The statement defines something, and reads no rows.
    pub(super) defines: bool,
    /// The plan will not run.
    pub(super) is_validation: bool,
    /// A view is bound to describe it. The rows of the system catalog describe views, so none are computed.
    pub(super) describes_view: bool,
    /// What is being bound was stored: its literals are read under the default settings.
    pub(super) is_stored: bool,
    pub(super) inlining: Inlining,
    pub(super) mark: Option<crate::bind::stored::implied::OpenMark>,
}

/// `$1…`
#[derive(Default)]
pub(super) struct Parameters {
    /// Their types; `Unknown` until a use decides.
    pub(super) types: Vec<SqlType>,
    /// Those that are the texts of values of a user's type, which reads them: numbers and types.
    pub(super) read: Vec<(usize, SqlType)>,
    /// What is known of their uses.
    pub(super) uses: Rc<crate::bind::expressions::params::ParamUses>,
    /// The outer columns that subqueries refer to. Their parameter numbers follow those of the statement.
    pub(super) slots: Vec<ColumnId>,
}

impl Parameters {
    pub(super) fn new(given: &[SqlType], count: usize) -> Self {
        let mut parameters = Parameters { types: given.to_vec(), ..Parameters::default() };
        parameters.types.resize(count.max(given.len()), SqlType::Unknown);
        parameters.take_as_texts(|ty| matches!(ty, SqlType::Enum(_)));
        parameters
    }

    /// Those of such types come as texts, which the plan reads.
    pub(super) fn take_as_texts(&mut self, is_such: fn(SqlType) -> bool) {
        for (index, ty) in self.types.iter_mut().enumerate().filter(|it| is_such(*it.1)) {
            self.read.push((index, std::mem::replace(ty, SqlType::Text)));
        }
    }
}

/// WITH: its recursive queries and data-modifying statements.
#[derive(Default)]
pub(super) struct With {
    /// What is known of the uses of its queries, shared with the binders of changes.
    pub(super) uses: Rc<CteUses>,
    /// Queries of the statement's own WITH.
    pub(super) own: Vec<Arc<ast::Query>>,
    /// Recursive queries being bound, innermost last, and how many there were.
    pub(super) recursions: Vec<Recursion>,
    pub(super) recursion_count: usize,
    /// How many trial bindings for the types of parameters this one is inside of.
    pub(super) probe_depth: usize,
    /// The next WITH may hold changes of rows: it is the statement's own.
    pub(super) allows_changes: bool,
    /// Such a change is being bound: not all parameters need have a type.
    pub(super) is_part: bool,
    /// The changes.
    pub(super) changes: Vec<crate::bind::logical::LogicalChange>,
    /// What they are called and give.
    pub(super) change_names: Vec<crate::bind::writes::changes::ChangeName>,
}

/// Output columns whose type is not settled by their expression.
#[derive(Default)]
pub(super) struct Literals {
    /// Literals without a type of their own: in a set operation they take the other side's.
    pub(super) bare: Vec<(ColumnId, Expr, u32)>,
    /// The types of casts, as written: with a length or a precision.
    pub(super) casts: Vec<(ColumnId, SqlType)>,
    /// Copies of columns that lack the precision of their originals, as `u::timestamp` does.
    pub(super) without_precision: Vec<ColumnId>,
    /// The columns that stand for both sides of a USING, each with the other side's.
    pub(super) merged_with: Vec<(ColumnId, ColumnId)>,
}

/// Keys of rows: `ctid`, and what finds a row again.
#[derive(Default)]
pub(super) struct KeyRequests {
    /// Whose rows' keys are wanted.
    pub(super) marks: crate::bind::queries::row_marks::RowMarks,
    /// The statement's text says `ctid`: tables give their rows' keys.
    pub(super) are_wanted: bool,
    /// Columns that are `ctid`.
    pub(super) ctids: Vec<super::system_columns::Ctid>,
    pub(super) reads_xmin: bool,
}

/// Outer columns that a subquery refers to: the parameter for each, its value one scope further out, and its name there.
pub(super) type Captures = Vec<(usize, Expr, Name)>;

/// An enclosing scope, and the columns that the current query takes from it.
pub(super) struct Outer {
    pub(super) scope: Rc<Scope>,
    /// The parameters of a function whose body is being bound: no query, so no aggregate is its own.
    pub(super) is_call: bool,

    /// The parameter that stands for a column, the column or the parameter outside, and how the column was named there.
    pub(super) captures: Captures,
    /// The level of the enclosing query. An aggregate of its columns belongs to it, wherever the aggregate is written.
    pub(super) level: Level,
}

/// The uses of WITH queries. A query is identified by its address, so the `Arc` keeps that from being reused.
#[derive(Default)]
pub(super) struct CteUses {
    /// How often each was put in place.
    counts: RefCell<Vec<(Arc<ast::Query>, usize)>>,
    /// Those of the statement's own WITH that are used twice, and are volatile or too large to inline: they run once, apart, and the statement is bound anew.
    repeated: RefCell<Vec<Arc<ast::Query>>>,
    /// A call that was bound so far may change settings. It is here because all parts of a statement share this.
    pub(super) may_change_settings: std::cell::Cell<bool>,
    pub(super) calls_routine: std::cell::Cell<bool>,
    pub(super) functions: FunctionUses,
    /// The volatile queries of an inner WITH that are used twice. Each runs once, as a subquery.
    pub(super) computed_once: RefCell<Vec<CteName>>,
    /// Those of them that depend on an outer row, and are volatile only by INL1. They are put in place after all.
    pub(super) correlated: RefCell<Vec<CteName>>,
    /// The plan would be wrong, and what was found out makes the next one right.
    pub(super) needs_attempt: std::cell::Cell<bool>,
}

impl CteUses {
    /// Whether a query runs apart.
    pub(super) fn is_repeated(&self, query: &Arc<ast::Query>) -> bool {
        self.repeated.borrow().iter().any(|it| Arc::ptr_eq(it, query))
    }

    /// A query must run apart.
    pub(super) fn repeat(&self, query: &Arc<ast::Query>) {
        if !self.is_repeated(query) {
            self.repeated.borrow_mut().push(query.clone());
        }
    }

    pub(super) fn repeat_all_reused(&self, among: &[Arc<ast::Query>]) {
        for (query, count) in self.counts.borrow().iter() {
            if *count > 1 && among.iter().any(|it| Arc::ptr_eq(it, query)) {
                self.repeat(query);
            }
        }
    }

    /// How many queries run apart. One whose text is parsed anew for each attempt does not count, since no attempt will know it again.
    pub(super) fn repeated_count(&self) -> usize {
        let outlives_attempt =
            |query: &&Arc<ast::Query>| Arc::strong_count(query) > 1 + usize::from(self.has(query));
        self.repeated.borrow().iter().filter(outlives_attempt).count()
    }

    /// It grows when a failed attempt has found something out that helps the next.
    pub(super) fn finding_count(&self) -> usize {
        self.repeated_count() + self.correlated.borrow().len()
    }

    /// Before the statement is bound anew.
    pub(super) fn anew(self: Rc<Self>) -> Rc<Self> {
        let repeated = RefCell::new(self.repeated.borrow().clone());
        Rc::new(CteUses {
            repeated,
            functions: self.functions.clone(),
            computed_once: self.computed_once.clone(),
            correlated: self.correlated.clone(),
            ..CteUses::default()
        })
    }

    /// Counts a use; how many there are now.
    pub(super) fn add(&self, query: &Arc<ast::Query>) -> usize {
        let mut counts = self.counts.borrow_mut();
        match counts.iter_mut().find(|it| Arc::ptr_eq(&it.0, query)) {
            Some(uses) => {
                uses.1 += 1;
                uses.1
            }
            None => {
                counts.push((query.clone(), 1));
                1
            }
        }
    }

    pub(super) fn has(&self, query: &Arc<ast::Query>) -> bool {
        self.counts.borrow().iter().any(|uses| Arc::ptr_eq(&uses.0, query))
    }
}

/// A name of WITH.
#[derive(Clone)]
pub(super) struct Cte {
    pub(super) definition: ast::CommonTable,
    /// How many names were in scope where it was defined.
    pub(super) visible: usize,
    /// How many scopes there were outside of it.
    pub(super) outer_count: usize,
    /// Set if it is computed once.
    pub(super) rows: Option<SharedRows>,
}

/// A WITH RECURSIVE query being bound.
pub(super) struct Recursion {
    /// Its place among the names of WITH.
    pub(super) cte: usize,
    /// Its columns, once its first part is bound.
    pub(super) fields: Option<(Vec<orrery_plan::Field>, Vec<orrery_types::LogicalType>)>,
    /// Which working table it has.
    pub(super) working: usize,
    /// Where in the text its second part names it. A name of WITH between them may be put in place more than once.
    pub(super) used_at: Option<u32>,
    /// How many scopes are outside of it.
    pub(super) outer_count: usize,
    /// In how many sides of outer joins that may be made up it stands.
    pub(super) nullable_count: usize,
}

/// What one SELECT collects while its clauses are bound.
#[derive(Default)]
pub(super) struct Level {
    pub(super) aggregates: Vec<(ColumnId, AggregateCall)>,
    /// The name of the current clause, if it allows no aggregates.
    pub(super) forbidden: Option<&'static str>,
    pub(super) in_aggregate: bool,
    /// Arguments of ordered-set aggregates that depend on the group, and whether one is being bound.
    pub(super) directs: Vec<(ColumnId, Expr)>,
    pub(super) in_direct: bool,
    /// Where expressions are matched with each other (GROUP BY, DISTINCT): the subqueries so far, each with its form.
    pub(super) written_subqueries: Option<Vec<(String, orrery_parse::ast::Expr, Expr)>>,
    /// Windows, each with what is computed over it.
    pub(super) windows: Vec<crate::bind::expressions::window::Bound>,
    /// The WINDOW clause.
    pub(super) definitions: Vec<(Name, ast::WindowSpec)>,
    /// While QUALIFY is bound: the output columns that have an alias, by that.
    pub(super) aliased_outputs: std::collections::BTreeMap<String, ast::Expr>,
    /// FROM names the recursive query that it belongs to.
    pub(super) reads_recursion: bool,
    /// Set-returning functions of the SELECT list, how often one was called, and whether they may stand here.
    pub(super) series: Vec<crate::bind::queries::set_returning::SetReturningCall>,
    pub(super) series_count: usize,
    pub(super) allows_series: bool,
    /// Inside a window function's call.
    pub(super) in_window: bool,
    /// The clause, where it allows aggregates but no window functions.
    pub(super) no_windows: Option<&'static str>,
    /// Calls of GROUPING: what each stands for is known when the groups are.
    pub(super) groupings: Vec<(ColumnId, Vec<Expr>, u32)>,
    /// Where columns were named first, outside of aggregates.
    pub(super) references: Vec<(ColumnId, Name)>,
}

impl Level {
    /// The level of a clause that allows no aggregates and no window functions. Errors call it `clause`.
    pub(super) fn forbidding(clause: &'static str) -> Level {
        Level { forbidden: Some(clause), ..Level::default() }
    }
}
