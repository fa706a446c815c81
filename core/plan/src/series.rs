//! Set-returning functions as a relation.

use orrery_expr::Expr;
use orrery_expr::functions::sets::SetFunction;

/// Calls side by side: a row has the next value of each, or NULL where one has ended.
#[derive(Clone, Debug)]
pub struct Series {
    /// A routine's call stands alone, and without ordinality.
    pub calls: Vec<SeriesCall>,
    /// A last column numbers the rows.
    pub has_ordinality: bool,
}

/// What gives one column.
#[derive(Clone, Debug)]
pub struct SeriesCall {
    /// `None`: `generate_series(start, stop[, step])`.
    pub function: Option<&'static SetFunction>,
    /// They have no columns.
    pub args: Vec<Expr>,
    /// Where it stands, for errors.
    pub position: u32,
}

impl SeriesCall {
    pub fn name(&self) -> &'static str {
        self.function.map_or("generate_series", |function| function.signature.name)
    }

    /// The array whose elements are its rows.
    pub fn unnested(&self) -> Option<&Expr> {
        self.args.first().filter(|arg| self.name() == "unnest" && arg.ty().element().is_some())
    }
}

impl From<SeriesCall> for Series {
    fn from(call: SeriesCall) -> Self {
        Series { calls: vec![call], has_ordinality: false }
    }
}

impl Series {
    pub fn args(&self) -> impl Iterator<Item = &Expr> {
        self.calls.iter().flat_map(|call| &call.args)
    }

    /// Whether more columns may be added.
    pub fn is_extensible(&self) -> bool {
        let calls_routine =
            |arg: &Expr| arg.as_routine_call().is_some_and(|(callee, _)| callee.routine.function.is_set);
        !self.has_ordinality && !self.args().any(calls_routine)
    }
}
