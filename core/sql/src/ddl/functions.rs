//! Functions as catalog rows.

use super::alter::At;
use super::change::Change;
use super::{FUNCTIONS, FunctionChange, codec};
use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::FunctionSecurity;
use orrery_types::catalog::access::ObjectKind;
use orrery_types::catalog::{CatalogFormat, Function, FunctionKind, PlannerHints, ValueType};
use orrery_types::names;
use std::sync::Arc;

impl Change {
    pub(super) async fn change_function(&mut self, at: At<'_>, change: FunctionChange) -> Result<()> {
        match change {
            FunctionChange::Create { function, .. } if function.cast().is_some() => {
                self.create_cast(function)
            }
            FunctionChange::Create { function, replace, security } => {
                self.create_function(function, replace, security)
            }
            FunctionChange::Alter(function, security) => {
                self.catalog.access.update(function.id, |it| {
                    it.is_definer = security.definer.unwrap_or(it.is_definer);
                    it.path = security.path.unwrap_or(it.path.take());
                });
                self.alter_function(function)
            }
            FunctionChange::Drop { functions, cascade } => {
                self.drop_ids(at, functions.iter().map(|it| it.id).collect(), cascade).await
            }
        }
    }

    pub(super) fn put_function(&mut self, mut function: Function) -> Result<()> {
        // A cluster's older members accept the hints, but cannot store them.
        if self.catalog.format < CatalogFormat::V12 {
            function.hints = PlannerHints::DEFAULT;
        }
        if function.language != orrery_types::catalog::Language::Sql || !function.settings.is_empty() {
            self.catalog.format.require_v4("a function in PL/pgSQL or with SET")?;
        }
        if function.kind != FunctionKind::Plain {
            self.catalog.format.require_v4("an aggregate or an operator")?;
        }
        self.txn.put(FUNCTIONS, &function.id.to_be_bytes(), &codec::encode_function(&function))?;
        self.catalog.functions.insert(function.id, Arc::new(function));
        Ok(())
    }

    /// Errors: 42710, 55000.
    fn create_cast(&mut self, entry: Function) -> Result<()> {
        self.catalog.format.require(CatalogFormat::V12, "a cast")?;
        if let Some((_, known)) =
            entry.cast().and_then(|cast| self.catalog.cast_between(cast.source, cast.target))
        {
            let shown = self.catalog.describe_cast(known.source, known.target);
            return Err(Error::new(SqlState::DUPLICATE_OBJECT, format!("{shown} already exists")));
        }
        let id = self.next_id()?;
        self.put_function(Function { id, ..entry })
    }

    /// The function of the same name and arguments.
    fn twin(&self, function: &Function) -> Option<Arc<Function>> {
        let args: Vec<ValueType> = function.inputs().iter().map(|it| it.ty).collect();
        let found = self
            .catalog
            .functions_named(&function.name)
            .find(|it| it.takes_the_same(&args) && it.is_operator() == function.is_operator());
        found.filter(|it| it.id != function.id).cloned()
    }

    fn twin_from_before_format_10(&self, function: &Function) -> Option<Arc<Function>> {
        let args = Vec::from_iter(function.inputs().iter().map(|input| input.ty));
        self.catalog
            .functions_named(&function.name)
            .find(|old| self.catalog.predates_format_10 && old.was_declared_with(&args))
            .cloned()
    }

    fn check_free_signature(&self, function: &Function) -> Result<()> {
        self.check_schema(&function.name)?;
        if self.twin(function).is_some() {
            let shown = names::last(&function.name);
            let message = match function.is_operator() {
                true => format!("operator {shown} already exists"),
                false => format!("function \"{shown}\" already exists with same argument types"),
            };
            return Err(Error::new(SqlState::DUPLICATE_FUNCTION, message));
        }
        Ok(())
    }

    /// Errors: 42723; 42P13 when what is replaced gives another type.
    fn create_function(
        &mut self,
        mut function: Function,
        replace: bool,
        security: FunctionSecurity,
    ) -> Result<()> {
        match self.twin(&function).or_else(|| self.twin_from_before_format_10(&function)).filter(|_| replace)
        {
            Some(old) => {
                self.catalog.require_owner(old.id)?;
                self.check_replaced(&old, &function)?;
                function.id = old.id;
            }
            None => {
                self.check_free_signature(&function)?;
                function.id = self.new_object(ObjectKind::Function, &function.name)?;
            }
        }
        self.catalog.access.update(function.id, |it| {
            it.is_definer = security.definer == Some(true);
            it.path = security.path.flatten();
            // Default privileges on functions do not apply to operators.
            it.acl.take_if(|_| function.is_operator());
        });
        self.put_function(function)
    }

    fn check_replaced(&self, old: &Function, new: &Function) -> Result<()> {
        let refuse = |message: String| {
            let hint = format!("Use DROP FUNCTION {} first.", self.catalog.signature(old));
            Err(Error::new(SqlState::INVALID_FUNCTION_DEFINITION, message).with_hint(hint))
        };
        if old.word() != new.word() {
            let shown = orrery_types::names::last(&old.name);
            let kind = if old.aggregate().is_some() {
                "an aggregate function".to_owned()
            } else {
                format!("a {}", old.word())
            };
            return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, "cannot change routine kind")
                .with_detail(format!("\"{shown}\" is {kind}.")));
        }
        if ![new.result, new.result.before_format_10()].contains(&old.result) || old.is_set != new.is_set {
            return refuse("cannot change return type of existing function".to_owned());
        }
        let outputs = |it: &Function| {
            it.outputs().iter().map(|it| (it.name.clone(), it.ty.before_format_10())).collect::<Vec<_>>()
        };
        if outputs(old) != outputs(new)
            && (new.is_procedure || old.outputs().len().max(new.outputs().len()) > 1)
        {
            return refuse("cannot change return type of existing function".to_owned());
        }
        for (before, now) in old.inputs().iter().zip(new.inputs()) {
            if let Some(name) = before.name.as_ref().filter(|_| before.name != now.name) {
                return refuse(format!("cannot change name of input parameter \"{name}\""));
            }
            if before.default.is_some() && now.default.is_none() {
                return refuse("cannot remove parameter defaults from existing function".to_owned());
            }
        }
        Ok(())
    }

    /// Errors: 42883 when it is gone; 42723.
    fn alter_function(&mut self, function: Function) -> Result<()> {
        let Some(old) = self.catalog.functions.get(&function.id).cloned() else {
            return Err(gone(&function));
        };
        self.catalog.require_owner(old.id)?;
        if old.name != function.name {
            self.check_free_signature(&function)?;
        }
        self.put_function(function)
    }
}

fn gone(function: &Function) -> Error {
    let message = format!("function {} does not exist", names::last(&function.name));
    Error::new(SqlState::UNDEFINED_FUNCTION, message)
}
