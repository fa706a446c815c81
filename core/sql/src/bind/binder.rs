//! The binder of queries and expressions, and how binders nest.
//!
//! A [`BindContext`] owns the state of one statement and gives the root [`Binder`]. Whatever is bound under other rules than the
//! text around it (a view, a function body, a policy, a nested SELECT) gets a child binder:
//!
//! ```text
//! let mut child = Binder { level: &mut Level::default(), ctes: &mut Vec::new(), ..self.child() };
//! ```
//!
//! The child shares every field that the expression does not name. The parent's fields are never changed, so an error cannot
//! leave it in a wrong state.

use crate::bind::access::{AccessChecker, Actor};
use crate::bind::expressions::bodies::Frame;
use crate::bind::expressions::composite::WholeRow;
use crate::bind::names::NameResolver;
use crate::bind::queries::scope::Scope;
use crate::bind::routines::inlining::Inlining;
use crate::bind::state::{Captures, Cte, Level, Outer, Parameters, Reading, Shared};
use orrery_base::{Error, Result, SqlState};
use orrery_expr::eval::sizes::datum_bytes;
use orrery_expr::functions::{EvalContext, Volatility};
use orrery_expr::{Expr, eval};
use orrery_parse::ast::Name;
use orrery_plan::RELATION_COUNT_MAX;
use orrery_plan::logical::{ColumnId, ColumnInfo, Query};
use orrery_types::SqlType;
use orrery_types::catalog::{Catalog, Table};
use orrery_types::datum::Datum;
use orrery_types::parsing_size::parsing_bytes;
use orrery_types::text::{self, FormatSettings};
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

/// Owns what the root binder of a statement borrows. The fields mean the same as those of [`Binder`].
pub(super) struct BindContext<'a> {
    catalog: &'a Catalog,
    pub(super) shared: Shared,
    pub(super) actor: Actor,
    pub(super) reading: Reading,
    pub(super) views: Vec<u32>,
    pub(super) ctes: Vec<Rc<Cte>>,
    outer: Vec<Outer>,
    level: Level,
    targets: Vec<(String, SqlType)>,
    whole_rows: Vec<WholeRow>,
}

impl<'a> BindContext<'a> {
    /// `given` has the types of the parameters, as far as they are known.
    pub(super) fn new(catalog: &'a Catalog, given: &[SqlType], param_count: usize) -> Self {
        BindContext {
            catalog,
            shared: Shared { parameters: Parameters::new(given, param_count), ..Shared::default() },
            actor: Actor::of_session(catalog),
            reading: Reading::default(),
            views: Vec::new(),
            ctes: Vec::new(),
            outer: Vec::new(),
            level: Level::default(),
            targets: Vec::new(),
            whole_rows: Vec::new(),
        }
    }

    /// For a text that is analysed but never run, and so needs no privileges.
    pub(super) fn unchecked(catalog: &'a Catalog) -> Self {
        let mut context = BindContext::new(catalog, &[], 0);
        context.actor.is_checked = false;
        context
    }

    /// The root binder.
    pub(super) fn binder(&mut self) -> Binder<'_> {
        Binder {
            catalog: self.catalog,
            shared: &mut self.shared,
            actor: &self.actor,
            reading: self.reading,
            views: &self.views,
            calls: &[],
            ctes: &mut self.ctes,
            outer: &mut self.outer,
            hidden: &[],
            level: &mut self.level,
            targets: &mut self.targets,
            whole_rows: &mut self.whole_rows,
            inlines_rows: false,
            nullable_count: 0,
            nullable_outside_count: 0,
        }
    }
}

/// Binds queries and expressions. All fields but `catalog` and `shared` describe the place in the statement that is being bound.
pub(super) struct Binder<'a> {
    pub(super) catalog: &'a Catalog,
    /// What all binders of the statement collect together.
    pub(super) shared: &'a mut Shared,
    /// The role and search path under which names are resolved.
    pub(super) actor: &'a Actor,
    pub(super) reading: Reading,
    /// The views and policies that are being expanded, outermost first.
    pub(super) views: &'a [u32],
    /// The SQL functions that are being inlined, outermost first.
    pub(super) calls: &'a [Frame],
    /// The visible common table expressions, innermost last.
    pub(super) ctes: &'a mut Vec<Rc<Cte>>,
    /// The scopes of the enclosing queries, innermost last.
    pub(super) outer: &'a mut Vec<Outer>,
    /// The parts of `outer` that are not visible, because the text being bound was defined outside of them.
    pub(super) hidden: &'a [Range<usize>],
    /// The aggregates, windows and set-returning calls of the current SELECT.
    pub(super) level: &'a mut Level,
    /// The columns that the next SELECT is inserted into: its untyped literals take their types.
    pub(super) targets: &'a mut Vec<(String, SqlType)>,
    /// Whole-row references that are not yet computed anywhere in the plan.
    pub(super) whole_rows: &'a mut Vec<WholeRow>,
    /// A whole-row reference is computed where it is named, because no outer join can null-extend the row.
    pub(super) inlines_rows: bool,
    /// How many nullable sides of outer joins enclose this place.
    pub(super) nullable_count: usize,
    /// How many of them enclose the WITH query or the function that is being bound, which locks its rows all the same.
    pub(super) nullable_outside_count: usize,
}

impl<'a> Binder<'a> {
    /// A binder for the same place. The caller overrides the fields that differ: see the module.
    pub(super) fn child(&mut self) -> Binder<'_> {
        Binder {
            catalog: self.catalog,
            shared: self.shared,
            actor: self.actor,
            reading: self.reading,
            views: self.views,
            calls: self.calls,
            ctes: self.ctes,
            outer: self.outer,
            hidden: self.hidden,
            level: self.level,
            targets: self.targets,
            whole_rows: self.whole_rows,
            inlines_rows: self.inlines_rows,
            nullable_count: self.nullable_count,
            nullable_outside_count: self.nullable_outside_count,
        }
    }

    /// A child that resolves names and checks privileges as `actor`.
    pub(super) fn acting_as<'c>(&'c mut self, actor: &'c Actor) -> Binder<'c> {
        Binder { actor, ..self.child() }
    }

    /// A child that collects aggregates and windows in `level`.
    pub(super) fn at_level<'c>(&'c mut self, level: &'c mut Level) -> Binder<'c> {
        Binder { level, ..self.child() }
    }

    /// A child for a text from the catalog, which is read under the default settings and search path.
    pub(super) fn for_stored_text(&mut self) -> Binder<'_> {
        // A definition may have been accepted because of what its functions' bodies are made of.
        let inlining =
            if self.reading.inlining == Inlining::Nothing { Inlining::All } else { self.reading.inlining };
        Binder { reading: Reading { is_stored: true, inlining, mark: None, ..self.reading }, ..self.child() }
    }

    /// Binds a clause of the current SELECT that allows no aggregates. Errors call it `clause`.
    pub(super) fn in_clause<T>(
        &mut self,
        clause: &'static str,
        bind: impl FnOnce(&mut Binder<'_>) -> T,
    ) -> T {
        let enclosing = self.level.forbidden.replace(clause);
        let bound = bind(self);
        self.level.forbidden = enclosing;
        bound
    }

    /// Checks privileges as seen from this place.
    pub(super) fn access(&self) -> AccessChecker<'a> {
        // What views and stored definitions name was checked when they were created.
        let was_checked = !self.views.is_empty() || self.is_in_definition();
        let checks_usage = !was_checked && (self.actor.is_checked || self.calls.is_empty());
        AccessChecker { catalog: self.catalog, actor: self.actor, checks_usage }
    }

    /// Resolves names of catalog objects as seen from this place.
    pub(super) fn names(&self) -> NameResolver<'a> {
        NameResolver {
            catalog: self.catalog,
            access: self.access(),
            views: self.views,
            reading: self.reading,
        }
    }

    /// Whether names may refer to the enclosing scope at `depth`.
    pub(super) fn sees_scope(&self, depth: usize) -> bool {
        !self.hidden.iter().any(|range| range.contains(&depth))
    }

    /// The depth of the innermost visible enclosing scope that has a table of this name.
    pub(super) fn scope_with_table(&self, name: &str) -> Option<usize> {
        (0..self.outer.len())
            .rev()
            .find(|&depth| self.sees_scope(depth) && self.outer[depth].scope.has_table(name))
    }

    /// A new column.
    pub(super) fn column(&mut self, ty: SqlType) -> ColumnId {
        self.shared.statement.columns.push(ColumnInfo::computed(ty));
        self.shared.statement.columns.len() - 1
    }

    /// A new column for the values of an expression.
    pub(super) fn column_of(&mut self, expr: &Expr) -> ColumnId {
        let column = ColumnInfo::computed(self.logical_type(expr));
        self.shared.statement.columns.push(column);
        self.shared.statement.columns.len() - 1
    }

    pub(super) fn column_expr(&self, id: ColumnId) -> Expr {
        Expr::Column { id, ty: self.shared.statement.columns[id].ty }
    }

    /// A new occurrence of a table: ids for all its columns, in order.
    pub(super) fn table_columns(&mut self, table: &Arc<Table>) -> Vec<ColumnId> {
        let occurrence = self.shared.statement.tables.len();
        self.shared.statement.tables.push(table.clone());
        let first = self.shared.statement.columns.len();
        for (ordinal, column) in table.columns.iter().enumerate() {
            let id = self.typed_column(column.logical_type());
            self.shared.statement.columns[id].origin = Some((occurrence, ordinal));
        }
        (first..self.shared.statement.columns.len()).collect()
    }

    /// Errors: 54001 when inlined WITH queries and views use too many relations.
    pub(super) fn count_relation(&mut self, at: u32) -> Result<()> {
        const TOTAL_MAX: usize = 4096;
        let shared = &mut *self.shared;
        shared.relation_count += 1;
        shared.total_relation_count += 1;
        if shared.total_relation_count <= RELATION_COUNT_MAX {
            return Ok(());
        }
        // The next attempt computes the WITH queries that are used several times only once.
        let repeated_count = shared.with.uses.repeated_count();
        shared.with.uses.repeat_all_reused(&shared.with.own);
        let limit = match shared.relation_count > RELATION_COUNT_MAX
            || shared.with.uses.repeated_count() > repeated_count
        {
            true => RELATION_COUNT_MAX,
            false if shared.total_relation_count > TOTAL_MAX => TOTAL_MAX,
            false => return Ok(()),
        };
        Err(Error::new(
            SqlState::STATEMENT_TOO_COMPLEX,
            format!("statement uses more than {limit} relations"),
        )
        .at(at))
    }

    /// Binds a subquery or a LATERAL item, for which `scope` is an enclosing scope. Also returns the outer columns that it refers to.
    /// `level` belongs to the enclosing query: aggregates of outer columns are added to it, and it is handed back.
    pub(super) fn inside<T>(
        &mut self,
        scope: Rc<Scope>,
        level: Level,
        bind: impl FnOnce(&mut Binder<'_>) -> Result<T>,
    ) -> (Level, Result<(T, Captures)>) {
        self.outer.push(Outer { scope, is_call: false, captures: Vec::new(), level });
        let result = bind(self);
        match self.outer.pop() {
            Some(Outer { captures, level, .. }) => (level, result.map(|bound| (bound, captures))),
            None => (Level::default(), Err(Error::internal("a scope outside is missing"))),
        }
    }

    /// The depth of the enclosing query that an aggregate of these expressions belongs to: that of the nearest column in them.
    /// `None` means the current query.
    pub(super) fn aggregate_depth<'e>(&self, exprs: impl Iterator<Item = &'e Expr>) -> Option<usize> {
        let mut nearest = None;
        for expr in exprs {
            if expr.has_columns() {
                return None;
            }
            expr.any(&mut |it| {
                if let Expr::Param { index, .. } = it {
                    let is_there = |outer: &Outer| {
                        let mut captures = outer.captures.iter();
                        !outer.is_call
                            && captures.any(|it| it.0 == *index && matches!(it.1, Expr::Column { .. }))
                    };
                    nearest = nearest.max(self.outer.iter().rposition(is_there));
                }
                false
            });
        }
        nearest
    }

    /// Turns a column of the enclosing scope at `depth` into a parameter, which every subquery in between passes on.
    pub(super) fn capture(&mut self, depth: usize, id: ColumnId, ty: SqlType, name: &Name) -> Expr {
        let index = self.shared.parameters.parameter_for(id);
        for (place, outer) in self.outer.iter_mut().enumerate().skip(depth) {
            if outer.captures.iter().all(|known| known.0 != index) {
                let value = if place == depth { Expr::Column { id, ty } } else { Expr::Param { index, ty } };
                outer.captures.push((index, value, name.clone()));
            }
        }
        Expr::Param { index, ty }
    }

    /// Keeps a subquery and gives its index.
    pub(super) fn subquery(&mut self, query: Query) -> usize {
        self.shared.statement.subqueries.push(query);
        self.shared.statement.subqueries.len() - 1
    }

    /// For a definition, the value of an expression that depends only on the time and the settings. Any other is returned as it is.
    pub(super) fn computed_now(&self, expr: Expr) -> Result<Expr> {
        let needs_more = expr.any(&mut |part| match part {
            Expr::Call { function, .. } => {
                function.volatility == Volatility::Volatile || function.needs_statement()
            }
            Expr::Column { .. } | Expr::Param { .. } | Expr::Callee(_) | Expr::Subquery { .. } => true,
            _ => false,
        });
        let Some(now) = self.reading.format.now.filter(|_| !needs_more) else { return Ok(expr) };
        let context =
            EvalContext::constant(now as u64, now as u64, self.reading.format, &self.shared.limits.governor);
        Ok(Expr::Literal { value: eval::constant(&expr, &context)?, ty: expr.ty() })
    }

    /// Constant folding. An error is left for the execution, which may never evaluate the expression.
    pub(super) fn fold(&mut self, expr: Expr) -> Result<Expr> {
        let mut constant = true;
        expr.children(|child| constant = constant && matches!(child, Expr::Literal { .. }));
        if !constant {
            return Ok(expr);
        }
        let foldable = match &expr {
            Expr::Call { function, args, .. }
                if std::ptr::eq(*function, &orrery_expr::functions::records::ROW) =>
            {
                args.iter().all(|field| self.row_value_tells(field.ty()))
            }
            Expr::Call { function, .. } => function.volatility == Volatility::Immutable,
            Expr::Cast { input, ty, .. } => is_stable_cast(input.ty(), *ty),
            _ => false,
        };
        if !foldable {
            return Ok(expr);
        }
        let ty = expr.ty();
        let literal_cast = matches!(&expr, Expr::Cast { input, .. } if input.ty() == SqlType::Unknown);
        let mut argument_bytes = 0;
        expr.children(|child| {
            argument_bytes += if let Expr::Literal { value, .. } = child { datum_bytes(value) } else { 0 }
        });
        let limits = &self.shared.limits;
        let folding = (!literal_cast).then(|| limits.for_folding(argument_bytes));
        let governor = folding.as_ref().unwrap_or(&limits.governor);
        match eval::constant(&expr, &EvalContext::constant(0, 0, self.literal_format(), governor)) {
            Ok(value) => {
                self.shared.limits.count_folded(datum_bytes(&value).saturating_sub(argument_bytes + 8));
                Ok(Expr::Literal { value, ty })
            }
            // A written literal that does not fit its type is an error wherever it stands, as in PostgreSQL.
            Err(error) if literal_cast || error.code() == SqlState::QUERY_CANCELED => Err(error),
            Err(_) => Ok(expr),
        }
    }

    /// The settings that literals are read under.
    pub(super) fn literal_format(&self) -> FormatSettings {
        if self.reading.is_stored || !self.views.is_empty() {
            FormatSettings::default()
        } else {
            self.reading.format
        }
    }

    /// A literal's value. Errors: 22P02 and the like.
    pub(super) fn literal(&self, literal: &str, ty: SqlType, at: u32) -> Result<Datum> {
        self.shared.limits.governor.check_held(parsing_bytes(literal.as_bytes(), ty))?;
        let value = text::parse_with(literal, ty, self.literal_format())?;
        self.record(at, |recorder| recorder.fix(at, literal, &value, ty));
        Ok(value)
    }
}

/// Whether a cast looks neither at the clock nor at the session's settings.
pub(super) fn is_stable_cast(from: SqlType, to: SqlType) -> bool {
    let zoned = |ty: SqlType| ty == SqlType::Timestamptz;
    let is_text = |ty: SqlType| matches!(ty.base(), SqlType::Text | SqlType::Char(_));
    let has_style = |ty: SqlType| {
        let item = ty.element().unwrap_or(ty);
        matches!(
            item,
            SqlType::Date | SqlType::Time | SqlType::Timestamp | SqlType::Timestamptz | SqlType::Interval
        )
    };
    let by_style = is_text(from) && has_style(to) || has_style(from) && is_text(to);
    from == to || !(zoned(from) || zoned(to) || by_style)
}

/// A number literal: `integer`, `bigint` or `numeric`, whichever holds it first.
pub(super) fn number(digits: &str, at: u32) -> Result<Expr> {
    if !digits.contains(['.', 'e', 'E']) {
        if let Ok(value) = digits.parse::<i32>() {
            return Ok(Expr::Literal { value: Datum::Int4(value), ty: SqlType::Int4 });
        }
        if let Ok(value) = digits.parse::<i64>() {
            return Ok(Expr::Literal { value: Datum::Int8(value), ty: SqlType::Int8 });
        }
    }
    let value = orrery_types::text::parse(digits, SqlType::Numeric).map_err(|error| error.at(at))?;
    // Few digits fit 128 bits: what is computed with them stays there.
    let significant =
        digits.split(['e', 'E']).next().unwrap_or("").bytes().filter(u8::is_ascii_digit).count();
    let ty = match &value {
        Datum::Numeric(number) if significant <= 38 && !digits.contains(['e', 'E']) => {
            let scale = number.scale() as u8;
            SqlType::Decimal { precision: (significant as u8).max(scale).max(1), scale }
        }
        _ => SqlType::Numeric,
    };
    Ok(Expr::Literal { value, ty })
}
