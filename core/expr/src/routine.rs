//! Calls of functions that are not inlined: PL/pgSQL, and SQL that writes, recurses or has several statements.
//!
//! Such a call is an [`Expr::Call`] whose first argument is an [`Expr::Callee`], so whatever looks at a call's volatility treats it like
//! any other. The executor suspends for it, and the engine runs it.

use crate::Expr;
use crate::functions::sets::SetFunction;
use crate::functions::{EvalContext, Scalar, TypedCall, Value, Volatility, typed_entry};
use orrery_base::{Error, Result};
use orrery_types::catalog::access::RoleId;
use orrery_types::catalog::{Function, SearchPath};
use orrery_types::columns::Batch;
use orrery_types::datum::Datum;
use orrery_types::{Collation, SqlType};
use std::sync::Arc;

/// The working tables of a trigger's OLD TABLE and NEW TABLE.
pub const TRANSITION_TABLES: [usize; 2] = [usize::MAX - 1, usize::MAX];

const CALL: Scalar =
    typed_entry("call", &[], SqlType::Unknown, false, |_| Err(Error::internal("a call without its callee")));
static CALL_IMMUTABLE: Scalar = CALL;
static CALL_STABLE: Scalar = CALL.changing(Volatility::Stable);
static CALL_VOLATILE: Scalar = CALL.changing(Volatility::Volatile);

/// The rows of a set-returning routine. Its one argument is the call.
pub static ROWS: SetFunction = SetFunction {
    signature: CALL,
    label: None,
    rows: |_, _| Err(Error::internal("a call without its callee")),
};

/// A function with the types that it has in one call.
#[derive(Clone, Debug, PartialEq)]
pub struct Routine {
    pub function: Arc<Function>,
    pub arg_types: Vec<SqlType>,
    /// That of the arguments. The parameters have it, and the variables that declare none.
    pub collation: Collation,
    /// Of a trigger: the row type of its table.
    pub result: SqlType,
    /// The fields of a result that is a row, if they are known.
    pub fields: Option<Vec<(String, SqlType)>>,
    /// The names of a trigger's OLD TABLE and NEW TABLE.
    pub transition_names: [Option<String>; 2],
}

#[derive(Debug)]
pub struct Callee {
    pub routine: Arc<Routine>,
    /// As whom it runs.
    pub user: RoleId,
    pub path: Option<SearchPath>,
    /// It may need the session. If not, `direct` runs it.
    pub suspends: bool,
    /// An immutable function also has this for places that cannot suspend, such as the expressions of indexes.
    pub direct: Option<Box<dyn DirectCall>>,
}

/// Runs a routine on the caller's stack, without access to tables.
pub trait DirectCall: std::fmt::Debug + Send + Sync {
    fn call(&self, arguments: Arguments, context: &EvalContext<'_>) -> Result<Datum>;
}

pub enum Arguments {
    Values(Vec<Datum>),
    Trigger(TriggerEvent),
}

/// What a trigger function is told of its trigger.
#[derive(Debug)]
pub struct TriggerDescription {
    pub name: Arc<str>,
    /// BEFORE, AFTER or INSTEAD OF
    pub timing: &'static str,
    pub is_for_row: bool,
    pub table_oid: i64,
    pub table_name: Arc<str>,
    pub table_schema: Arc<str>,
    pub arguments: Vec<String>,
}

#[derive(Clone, Debug)]
pub struct TriggerEvent {
    pub trigger: Arc<TriggerDescription>,
    /// INSERT, UPDATE, DELETE or TRUNCATE
    pub operation: &'static str,
    /// The visible columns of the rows.
    pub old: Option<Vec<Datum>>,
    pub new: Option<Vec<Datum>>,
    /// See [`TRANSITION_TABLES`].
    pub transition_tables: Vec<(usize, Arc<Vec<Batch>>)>,
}

impl Callee {
    pub fn into_call(self, args: Vec<Expr>, position: u32) -> Expr {
        let function = match self.routine.function.volatility {
            Volatility::Immutable => &CALL_IMMUTABLE,
            Volatility::Stable => &CALL_STABLE,
            Volatility::Volatile => &CALL_VOLATILE,
        };
        let ty = self.routine.result;
        Expr::Call {
            function,
            args: [Expr::Callee(Arc::new(self))].into_iter().chain(args).collect(),
            ty,
            position,
        }
    }

    pub fn name(&self) -> &str {
        orrery_types::names::last(&self.routine.function.name)
    }

    /// Whether the result is NULL without a call.
    pub fn skips(&self, args: &[Datum]) -> bool {
        self.routine.function.strict && args.iter().any(Datum::is_null)
    }

    /// Errors: 0A000 if it must suspend.
    pub fn call_directly(&self, arguments: Arguments, context: &EvalContext<'_>) -> Result<Datum> {
        match (&self.direct, &arguments) {
            (_, Arguments::Values(values)) if self.skips(values) => Ok(Datum::Null),
            (Some(direct), _) => direct.call(arguments, context),
            (None, _) => Err(Error::unsupported(format!("a call of {} in this place", self.name()))),
        }
    }

    pub(crate) fn evaluate(
        &self,
        args: &[Expr],
        columns: &[arrow_array::ArrayRef],
        row_count: usize,
        context: &EvalContext<'_>,
    ) -> Result<Value> {
        let types = &Vec::from_iter(args.iter().map(Expr::ty));
        let args = &args
            .iter()
            .map(|it| crate::eval::evaluate(it, columns, row_count, context))
            .collect::<Result<Vec<_>>>()?;
        let call = TypedCall { context, args, types, result: self.routine.result, row_count };
        call.rows(false, |values| self.call_directly(Arguments::Values(values.to_vec()), context))
    }
}

impl Expr {
    /// The callee and the arguments, if this is the call of a routine.
    pub fn as_routine_call(&self) -> Option<(&Arc<Callee>, &[Expr])> {
        let Expr::Call { args, .. } = self else { return None };
        if let [Expr::Callee(callee), args @ ..] = args.as_slice() { Some((callee, args)) } else { None }
    }

    /// Whether it calls a routine that the engine runs.
    pub fn calls_engine(&self) -> bool {
        self.any(&mut |it| matches!(it, Expr::Callee(callee) if callee.suspends))
    }
}
