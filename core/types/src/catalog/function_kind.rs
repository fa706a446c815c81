//! Aggregates, operators and casts that users define.
//!
//! The catalog keeps each as a [`Function`] without a body, so names, owners, comments and dependencies work as for functions.

use super::{Function, UserCast, ValueType};

#[derive(Clone, Debug, Default, PartialEq)]
pub enum FunctionKind {
    /// A function or a procedure.
    #[default]
    Plain,
    Aggregate(Box<UserAggregate>),
    /// Its name is the symbol. A prefix operator has one parameter.
    Operator(SupportFunction),
    /// It has neither a name, a schema nor an owner.
    Cast(Box<UserCast>),
}

/// A function that an aggregate or an operator calls.
#[derive(Clone, Debug, PartialEq)]
pub enum SupportFunction {
    User(u32),
    BuiltIn(String),
}

#[derive(Clone, Debug, PartialEq)]
pub struct UserAggregate {
    pub transition: SupportFunction,
    pub state: ValueType,
    /// INITCOND
    pub initial: Option<String>,
    pub finish: Option<SupportFunction>,
    /// FINALFUNC_EXTRA: after the state, `finish` takes a NULL for each argument.
    pub finish_takes_arguments: bool,
}

impl Function {
    pub fn aggregate(&self) -> Option<&UserAggregate> {
        if let FunctionKind::Aggregate(aggregate) = &self.kind { Some(aggregate) } else { None }
    }

    pub fn cast(&self) -> Option<&UserCast> {
        if let FunctionKind::Cast(cast) = &self.kind { Some(cast) } else { None }
    }

    /// Whether it is called by a name, and so is in `pg_proc`.
    pub fn is_routine(&self) -> bool {
        matches!(self.kind, FunctionKind::Plain | FunctionKind::Aggregate(_))
    }

    pub fn is_operator(&self) -> bool {
        matches!(self.kind, FunctionKind::Operator(_))
    }

    /// An operator's function, or an aggregate's transition function and then its final function.
    pub fn support_functions(&self) -> Vec<&SupportFunction> {
        match &self.kind {
            FunctionKind::Plain | FunctionKind::Cast(_) => Vec::new(),
            FunctionKind::Aggregate(it) => [&it.transition].into_iter().chain(&it.finish).collect(),
            FunctionKind::Operator(function) => vec![function],
        }
    }

    /// What statements call it.
    pub fn word(&self) -> &'static str {
        match self.kind {
            FunctionKind::Aggregate(_) => "aggregate",
            FunctionKind::Operator(_) => "operator",
            FunctionKind::Cast(_) => "cast",
            FunctionKind::Plain if self.is_procedure => "procedure",
            FunctionKind::Plain => "function",
        }
    }
}
