//! The binder's state: what one statement has gathered so far.

use crate::bind::access::Rights;
use crate::bind::expressions::composite::RowColumns;
use crate::bind::queries::scope::Scope;
use crate::bind::state::{
    Captures, Found, Inside, Level, Literals, Outer, Parameters, Reading, RowKeys, With,
};
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_expr::eval;
use orrery_expr::functions::{EvalContext, Volatility};
use orrery_parse::ast::Name;
use orrery_plan::RELATION_COUNT_MAX;
use orrery_plan::logical::{ColumnId, ColumnInfo, Query, Statement};
use orrery_plan::optimize::Methods;
use orrery_types::SqlType;
use orrery_types::catalog::{Catalog, Table};
use orrery_types::datum::Datum;
use orrery_types::text::{self, FormatSettings};
use std::rc::Rc;
use std::sync::Arc;

/// What binds a statement. What it knows lies in parts, each about one matter ([`state`](super::state)).
pub(super) struct Binder<'a> {
    pub(super) catalog: &'a Catalog,
    /// What the plan may be made of.
    pub(super) methods: Methods,
    /// What self-tuning says to the planner.
    pub(super) guide: orrery_plan::optimize::Guide,
    /// What the planner gets.
    pub(super) statement: Statement,
    pub(super) reading: Reading,
    pub(super) parameters: Parameters,
    pub(super) with: With,
    pub(super) inside: Inside,
    pub(super) found: Found,
    pub(super) literals: Literals,
    pub(super) rows: RowColumns,
    pub(super) keys: RowKeys,
    pub(super) rights: Rights,
    /// The scopes outside the query being bound, innermost last.
    pub(super) outer: Vec<Outer>,
    /// Items of FROM to the left of the one being bound, at the level of the query being bound.
    pub(super) lateral: Vec<Rc<Scope>>,
    /// Columns of rows outside that some subquery sees: number n is the parameter behind the statement's own n-th.
    slots: Vec<ColumnId>,
    /// The SELECT being bound.
    pub(super) level: Level,
    /// TABLESAMPLE of the table that is bound next.
    pub(super) sampled_by: Option<crate::bind::queries::sampled::SampledBy>,
    pub(super) relation_count: usize,
    /// The columns of each subquery in FROM, those that it does not show, too.
    pub(super) subqueries: Vec<Vec<ColumnId>>,
    /// Sides of outer joins being bound whose rows may be made up.
    pub(super) nullable_count: usize,
}

impl<'a> Binder<'a> {
    pub(super) fn new(catalog: &'a Catalog, given: &[SqlType], param_count: usize) -> Self {
        Binder {
            catalog,
            methods: Methods::default(),
            guide: Default::default(),
            statement: Statement::default(),
            reading: Reading::default(),
            parameters: Parameters::new(given, param_count),
            with: With::default(),
            inside: Inside::default(),
            found: Found::default(),
            literals: Literals::default(),
            rows: RowColumns::default(),
            keys: RowKeys::default(),
            rights: Rights::new(catalog),
            outer: Vec::new(),
            lateral: Vec::new(),
            slots: Vec::new(),
            level: Level::default(),
            sampled_by: None,
            relation_count: 0,
            subqueries: Vec::new(),
            nullable_count: 0,
        }
    }

    /// Whether it is a parameter that some use has made the text of a value of this type.
    pub(super) fn is_read_as(&self, expr: &Expr, ty: SqlType) -> bool {
        matches!(expr, Expr::Param { index, .. } if self.parameters.read.contains(&(*index, ty)))
    }

    /// A new column.
    pub(super) fn column(&mut self, ty: SqlType) -> ColumnId {
        self.statement.columns.push(ColumnInfo { ty, origin: None });
        self.statement.columns.len() - 1
    }

    /// A new column for the values of an expression.
    pub(super) fn column_of(&mut self, expr: &Expr) -> ColumnId {
        let column = self.column(expr.ty());
        self.record_row_order(column, expr);
        column
    }

    pub(super) fn column_expr(&self, id: ColumnId) -> Expr {
        Expr::Column { id, ty: self.statement.columns[id].ty }
    }

    /// A new occurrence of a table: ids for all its columns, in order.
    pub(super) fn table_columns(&mut self, table: &Arc<Table>) -> Vec<ColumnId> {
        let occurrence = self.statement.tables.len();
        self.statement.tables.push(table.clone());
        let first = self.statement.columns.len();
        for (ordinal, column) in table.columns.iter().enumerate() {
            let origin = Some((occurrence, ordinal));
            self.statement.columns.push(ColumnInfo { ty: column.ty, origin });
        }
        (first..self.statement.columns.len()).collect()
    }

    /// Errors: 54001 when WITH names multiply beyond all measure.
    pub(super) fn count_relation(&mut self, at: u32) -> Result<()> {
        self.relation_count += 1;
        if self.relation_count > RELATION_COUNT_MAX {
            let message = format!("statement uses more than {RELATION_COUNT_MAX} relations");
            return Err(Error::new(SqlState::STATEMENT_TOO_COMPLEX, message).at(at));
        }
        Ok(())
    }

    /// Binds something that sees the names of `scope` from inside: a subquery, or what is LATERAL. Gives with it the
    /// parameters it has for columns of rows outside, their values out there, and how they were named. `level` is the
    /// query's out there; it comes back.
    pub(super) fn inside<T>(
        &mut self,
        scope: Rc<Scope>,
        level: Level,
        bind: impl FnOnce(&mut Self) -> Result<T>,
    ) -> (Level, Result<(T, Captures)>) {
        self.outer.push(Outer { scope, is_call: false, is_hidden: false, captures: Vec::new(), level });
        let result = bind(self);
        match self.outer.pop() {
            Some(Outer { captures, level, .. }) => (level, result.map(|bound| (bound, captures))),
            None => (Level::default(), Err(Error::internal("a scope outside is missing"))),
        }
    }

    /// The query outside to which an aggregate of these expressions belongs: that of the nearest column in them. `None`: the
    /// query being bound.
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

    /// The number of the parameter that stands for a column of a row outside.
    pub(super) fn parameter_for(&mut self, id: ColumnId) -> usize {
        let slot = match self.slots.iter().position(|known| *known == id) {
            Some(slot) => slot,
            None => {
                self.slots.push(id);
                self.slots.len() - 1
            }
        };
        self.parameters.types.len() + slot
    }

    /// A column of a row outside, found in the scope number `depth`: a parameter, handed on through all that lie between.
    pub(super) fn capture(&mut self, depth: usize, id: ColumnId, ty: SqlType, name: &Name) -> Expr {
        let index = self.parameter_for(id);
        for (place, outer) in self.outer.iter_mut().enumerate().skip(depth) {
            if outer.captures.iter().all(|known| known.0 != index) {
                let value = if place == depth { Expr::Column { id, ty } } else { Expr::Param { index, ty } };
                outer.captures.push((index, value, name.clone()));
            }
        }
        Expr::Param { index, ty }
    }

    /// Whether it has a column of a row outside in it.
    pub(super) fn sees_outside(&self, expr: &Expr) -> bool {
        expr.any(&mut |it| matches!(it, Expr::Param { index, .. } if *index >= self.parameters.types.len()))
    }

    /// Keeps a subquery and gives its index.
    pub(super) fn subquery(&mut self, query: Query) -> usize {
        self.statement.subqueries.push(query);
        self.statement.subqueries.len() - 1
    }

    /// Computes what is constant. An error stays for the execution, which may never come to it.
    pub(super) fn fold(&mut self, expr: Expr) -> Result<Expr> {
        let mut constant = true;
        expr.children(|child| constant = constant && matches!(child, Expr::Literal { .. }));
        if !constant {
            return Ok(expr);
        }
        let foldable = match &expr {
            Expr::Call { function, .. } => function.volatility == Volatility::Immutable,
            Expr::Cast { input, ty, .. } => is_stable_cast(input.ty(), *ty),
            _ => false,
        };
        if !foldable {
            return Ok(expr);
        }
        let ty = expr.ty();
        let literal_cast = matches!(&expr, Expr::Cast { input, .. } if input.ty() == SqlType::Unknown);
        match eval::constant(&expr, &EvalContext::constant(0, 0, self.reading())) {
            Ok(value) => Ok(Expr::Literal { value, ty }),
            // A written literal that does not fit its type is an error wherever it stands, as in PostgreSQL.
            Err(error) if literal_cast => Err(error),
            Err(_) => Ok(expr),
        }
    }

    /// The settings that literals are read under.
    pub(super) fn reading(&self) -> FormatSettings {
        if self.reading.is_stored || !self.inside.views.is_empty() {
            FormatSettings::default()
        } else {
            self.reading.format
        }
    }

    /// Binds what was stored: under the default settings, whatever the session's are.
    pub(super) fn as_stored<T>(&mut self, bind: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let before = std::mem::replace(&mut self.reading.is_stored, true);
        let bound = bind(self);
        self.reading.is_stored = before;
        bound
    }

    /// A literal's value. Errors: 22P02 and its kin; 0A000 in a definition for one that reads otherwise under the default
    /// settings, which is how definitions are read when they are used.
    pub(super) fn literal(&self, literal: &str, ty: SqlType) -> Result<Datum> {
        let reading = self.reading();
        let value = text::parse_with(literal, ty, reading)?;
        if self.reading.defines
            && reading != FormatSettings::default()
            && !text::parse(literal, ty).is_ok_and(|plain| plain.identical(&value))
        {
            let message = format!("{ty} \"{literal}\" in a definition under these settings");
            return Err(Error::unsupported(message)
                .with_hint("Write dates as year-month-day, and moments with their zone's offset."));
        }
        Ok(value)
    }

    /// Refuses parameters whose type nothing decided.
    pub(super) fn check_params(&self) -> Result<()> {
        match self.parameters.types.iter().position(|ty| *ty == SqlType::Unknown) {
            None => Ok(()),
            Some(index) => {
                let message = format!("could not determine data type of parameter ${}", index + 1);
                Err(Error::new(SqlState::INDETERMINATE_DATATYPE, message))
            }
        }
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
