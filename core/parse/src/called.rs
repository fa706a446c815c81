//! What a statement inside a routine sees of that routine.

use crate::ast::PartStep;
use crate::plpgsql::Variables;
use orrery_types::catalog::{Function, FunctionParameter};
use orrery_types::{LogicalType, SqlType};

#[derive(Clone, Debug, Default)]
pub struct Called {
    /// The name of an SQL function, which may qualify its parameters.
    pub function: String,
    /// The names of its `$1…`. A column of the same name hides one.
    pub parameters: Vec<Option<String>>,
    /// The types of the statement's parameters, with their domains and collations.
    pub parameter_types: Vec<LogicalType>,
    /// In PL/pgSQL, these are the statement's parameters.
    pub variables: Option<Variables>,
    /// Set if the statement is an expression.
    pub target: Option<Target>,
    /// The names of a trigger's OLD TABLE and NEW TABLE, with their row type.
    pub transition_tables: [Option<(String, SqlType)>; 2],
    pub evaluation: Evaluation,
    /// The id of the PL/pgSQL function.
    pub function_id: Option<u32>,
}

/// What the value of an expression is converted to. [`SqlType::Unknown`] leaves it as it is.
#[derive(Clone, Debug)]
pub struct Target {
    pub ty: SqlType,
    pub domain: Option<u32>,
    /// The result is the first parameter, with this part replaced by the value.
    pub part: Vec<PartStep>,
}

/// How the routine runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Evaluation {
    #[default]
    InSession,
    /// Without a session, nested so deep.
    Direct(u32),
    /// Not at all: it is bound to learn whether it needs a session.
    Trial,
}

impl Called {
    /// For the statements of an SQL function.
    pub fn of(function: &Function) -> Called {
        let parameters = function.inputs().iter().map(|it| it.name.clone()).collect();
        let typed = |parameter: &FunctionParameter| LogicalType {
            domain: parameter.ty.domain(),
            ..parameter.ty.plain().unwrap_or(SqlType::Unknown).into()
        };
        Called {
            function: orrery_types::names::last(&function.name).to_owned(),
            parameters,
            parameter_types: function.inputs().into_iter().map(typed).collect(),
            ..Called::default()
        }
    }
}
