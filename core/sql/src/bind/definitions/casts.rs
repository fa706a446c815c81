//! CREATE CAST and DROP CAST.

use super::DdlBinder;
use super::support_functions::is_alike;
use crate::bind::expressions::coerce::{Category, category};
use crate::bind::expressions::overloads::is_built_in;
use crate::ddl::{Ddl, FunctionChange};
use orrery_base::{Error, Result, SqlState};
use orrery_expr::functions::cast_context;
use orrery_parse::ast::{CastStatement, CastTypes, FunctionName};
use orrery_types::catalog::{Function, FunctionKind, UserCast, ValueType};
use orrery_types::{CastContext, SqlType, names};
use std::sync::Arc;

impl DdlBinder<'_, '_> {
    /// Errors: 42501, 42704, 42710, 42809, 42883, 42P17.
    pub(crate) fn cast_statement(&mut self, statement: &CastStatement) -> Result<Ddl> {
        match statement {
            CastStatement::Create { types, function, context } => {
                self.create_cast(types, function.as_ref(), *context)
            }
            CastStatement::Drop { types, if_exists, cascade } => match self.named_cast(types) {
                Ok(entry) => {
                    Ok(Ddl::Function(FunctionChange::Drop { functions: vec![entry], cascade: *cascade }))
                }
                Err(error) if *if_exists && error.code() == SqlState::UNDEFINED_OBJECT => {
                    Ok(Ddl::Nothing(format!("{}, skipping", error.message())))
                }
                Err(error) => Err(error),
            },
        }
    }

    /// The catalog's entry of a user's cast. Errors: 42704; 0A000 for a built-in cast.
    pub(super) fn named_cast(&self, types: &CastTypes) -> Result<Arc<Function>> {
        let source = self.names.value_type(&types.source)?;
        let target = self.names.value_type(&types.target)?;
        let shown = self.catalog.describe_cast(source, target);
        match self.catalog.cast_between(source, target).and_then(|(id, _)| self.catalog.functions.get(&id)) {
            Some(entry) => Ok(entry.clone()),
            None if has_built_in_cast(source, target) => {
                Err(Error::unsupported(format!("a change of the {shown}")))
            }
            None => Err(Error::new(SqlState::UNDEFINED_OBJECT, format!("{shown} does not exist"))),
        }
    }

    fn create_cast(
        &mut self,
        types: &CastTypes,
        function: Option<&FunctionName>,
        context: CastContext,
    ) -> Result<Ddl> {
        let source = self.names.value_type(&types.source)?;
        let target = self.names.value_type(&types.target)?;
        for (side, ty) in [("source", source), ("target", target)] {
            if let ValueType::Pseudo(pseudo) = ty {
                let message = format!("{side} data type {} is a pseudo-type", pseudo.name());
                return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message));
            }
        }
        let function = function.map(|name| self.function_of_cast(name, source, target)).transpose()?;
        let cast = UserCast { source, target, function, context };
        self.catalog.require_cast_owner(&cast)?;
        if source == target {
            return Err(invalid("source data type and target data type are the same"));
        }
        if has_built_in_cast(source, target) {
            let shown = self.catalog.describe_cast(source, target);
            return Err(Error::new(SqlState::DUPLICATE_OBJECT, format!("{shown} already exists")));
        }
        Ok(Ddl::Function(FunctionChange::Create {
            function: cast.into_entry(),
            replace: false,
            security: Default::default(),
        }))
    }

    fn function_of_cast(&mut self, name: &FunctionName, source: ValueType, target: ValueType) -> Result<u32> {
        let function = match self.names.function_to_change(name) {
            Ok(function) if !function.is_built_in() => function,
            Err(error) if !is_built_in(names::last(&name.name.text)) => return Err(error),
            _ => return Err(Error::unsupported("a cast by a built-in function").at(name.name.at)),
        };
        self.binder.access().require_usage(&function.name)?;
        let parameter = match function.inputs()[..] {
            [only] => only.ty,
            [_, _] | [_, _, _] => {
                return Err(Error::unsupported("a cast function that takes a type modifier").at(name.name.at));
            }
            _ => return Err(invalid("cast function must take one to three arguments")),
        };
        if !parameter.is_polymorphic() && !is_alike(parameter, source) {
            return Err(invalid(
                "argument of cast function must match or be binary-coercible from source data type",
            ));
        }
        if !is_alike(function.value_type(), target) {
            return Err(invalid(
                "return data type of cast function must match or be binary-coercible to target data type",
            ));
        }
        if function.kind != FunctionKind::Plain || function.is_set {
            return Err(invalid("cast function must be a normal function that returns no set"));
        }
        Ok(function.id)
    }
}

/// Whether PostgreSQL's `pg_cast` has the pair. Without an entry it converts to and from strings, and rows and arrays by their parts.
fn has_built_in_cast(source: ValueType, target: ValueType) -> bool {
    let (ValueType::Plain(from), ValueType::Plain(to)) = (source, target) else { return false };
    match (category(from), category(to)) {
        (Category::String | Category::Boolean | Category::Network, Category::String) => true,
        (Category::String | Category::Array, _) | (_, Category::String) => false,
        _ => {
            !matches!(from, SqlType::Record(_) | SqlType::Enum(_))
                && cast_context(from.base(), to.base()).is_some()
        }
    }
}

fn invalid(message: &str) -> Error {
    Error::new(SqlState::INVALID_OBJECT_DEFINITION, message)
}
