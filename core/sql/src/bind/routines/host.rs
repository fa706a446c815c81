//! Signatures of the functions that a program registers with its connection.

use crate::bind::binder::{BindContext, Binder};
use crate::bind::stored::record::Meaning;
use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::{CreateFunction, Statement};
use orrery_types::catalog::{Catalog, Function, Language, ParameterMode};

/// Reads `name(type, …) RETURNS type [IMMUTABLE | STABLE | VOLATILE] [STRICT]`. Errors: 42601, 42704, 42P13.
pub fn host_function(signature: &str) -> Result<Function> {
    let invalid = || {
        Error::new(
            SqlState::INVALID_FUNCTION_DEFINITION,
            format!("\"{signature}\" is not the signature of a scalar function"),
        )
        .with_hint(
            "Write it as in \"slug(text, integer) RETURNS text STRICT\", with built-in types and no schema.",
        )
    };
    let parsed = orrery_parse::statements(&format!("CREATE FUNCTION {signature}"))
        .map_err(|error| error.moved_to(None))?;
    let [one] = &parsed[..] else { return Err(invalid()) };
    let Statement::CreateFunction(create) = &*one.statement else { return Err(invalid()) };
    let catalog = Catalog::default();
    let function = BindContext::new(&catalog, &[], 0)
        .binder()
        .names()
        .unstored_function(0, &create.name.text, create)
        .map_err(|error| error.moved_to(None))?;
    let has_plain_types =
        function.parameters.iter().map(|it| it.ty).chain([function.result]).all(|it| it.plain().is_some());
    if is_scalar(create) && has_plain_types {
        Ok(Function { language: Language::Host, ..function })
    } else {
        Err(invalid())
    }
}

fn is_scalar(create: &CreateFunction) -> bool {
    !create.is_set
        && create.body.is_none()
        && create.language.is_none()
        && orrery_types::names::split_written(&create.name.text).is_none()
        && create
            .parameters
            .iter()
            .all(|it| matches!(it.mode, ParameterMode::In | ParameterMode::Variadic) && it.default.is_none())
}

impl Binder<'_> {
    /// Errors: 0A000 in a view, a constraint or another stored definition, which other connections could not evaluate.
    pub(crate) fn refuse_storing(&self, function: &Function, at: u32) -> Result<()> {
        let mut is_stored = false;
        self.record_meaning(at, || {
            is_stored = true;
            Meaning::Object(function.id)
        });
        if !is_stored {
            return Ok(());
        }
        let message = format!(
            "function {} belongs to this connection, and cannot be used in a stored definition",
            function.name
        );
        Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message).at(at))
    }
}
