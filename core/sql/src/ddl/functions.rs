//! Functions as catalog rows, and what keeps them from being dropped.

use super::apply::Change;
use super::{FUNCTIONS, FunctionChange, codec};
use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::FunctionSecurity;
use orrery_types::catalog::access::ObjectKind;
use orrery_types::catalog::{Function, UserTypeKind, ValueType, is_of};
use orrery_types::names;
use std::collections::BTreeSet;
use std::sync::Arc;

impl Change {
    pub(super) fn change_function(&mut self, change: FunctionChange) -> Result<()> {
        match change {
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
            FunctionChange::Drop { functions, cascade } => self.drop_functions(&functions, cascade),
        }
    }

    fn put_function(&mut self, function: Function) -> Result<()> {
        self.txn.put(FUNCTIONS, &function.id.to_be_bytes(), &codec::encode_function(&function))?;
        self.catalog.functions.insert(function.id, Arc::new(function));
        Ok(())
    }

    /// The function of the same name and arguments.
    fn twin(&self, function: &Function) -> Option<Arc<Function>> {
        let args: Vec<ValueType> = function.inputs().iter().map(|it| it.ty).collect();
        let found = self.catalog.functions_named(&function.name).find(|it| it.takes_the_same(&args));
        found.filter(|it| it.id != function.id).cloned()
    }

    fn check_free_signature(&self, function: &Function) -> Result<()> {
        self.check_schema(&function.name)?;
        if self.twin(function).is_some() {
            let shown = names::last(&function.name);
            let message = format!("function \"{shown}\" already exists with same argument types");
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
        match self.twin(&function).filter(|_| replace) {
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
        });
        self.put_function(function)
    }

    fn check_replaced(&self, old: &Function, new: &Function) -> Result<()> {
        let refuse = |message: String| {
            let hint = format!("Use DROP FUNCTION {} first.", self.catalog.signature(old));
            Err(Error::new(SqlState::INVALID_FUNCTION_DEFINITION, message).with_hint(hint))
        };
        if old.is_procedure != new.is_procedure {
            let shown = orrery_types::names::last(&old.name);
            let kind = if old.is_procedure { "procedure" } else { "function" };
            return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, "cannot change routine kind")
                .with_detail(format!("\"{shown}\" is a {kind}.")));
        }
        if (old.result, old.is_set) != (new.result, new.is_set) {
            return refuse("cannot change return type of existing function".to_owned());
        }
        let outputs =
            |it: &Function| it.outputs().iter().map(|it| (it.name.clone(), it.ty)).collect::<Vec<_>>();
        if outputs(old) != outputs(new) {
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
            if let Some(user) = self.caller_of(&old) {
                // Stored texts name it.
                let what = format!("new name for a function that {user} uses");
                return Err(Error::unsupported(what));
            }
        }
        self.put_function(function)
    }

    /// Errors: 42883 when one is gone; 2BP01 when something uses one and CASCADE was not said.
    pub(super) fn drop_functions(&mut self, functions: &[Arc<Function>], cascade: bool) -> Result<()> {
        let shown = |it: &Function| format!("function {}", self.catalog.signature(it));
        let what: Vec<(u32, String)> = functions.iter().map(|it| (it.id, shown(it))).collect();
        let views = self.dependents(&what, &BTreeSet::new(), cascade)?;
        for (function, (_, shown)) in functions.iter().zip(&what) {
            if let Some(user) = self.caller_of(function) {
                let message = format!("cannot drop {shown} because other objects depend on it");
                return Err(Error::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message)
                    .with_detail(format!("{user} depends on {shown}")));
            }
        }
        self.remove_views(&views)?;
        for function in functions {
            if self.catalog.functions.remove(&function.id).is_none() {
                return Err(gone(function));
            }
            self.txn.delete(FUNCTIONS, &function.id.to_be_bytes())?;
        }
        Ok(())
    }

    /// Drops the functions that take or give values of what is about to go: types, and tables, whose rows are values. `going` has their
    /// numbers and names, `word` what they are. Errors: 2BP01 without CASCADE.
    pub(super) fn drop_functions_of(
        &mut self,
        word: &str,
        going: &[(u32, &str)],
        cascade: bool,
    ) -> Result<()> {
        let is_one = |ty: ValueType| {
            let (ty, domain) = match ty {
                ValueType::Plain(ty) => (ty, None),
                ValueType::Domain(ty, id) => (ty, Some(id)),
                ValueType::Pseudo(_) => return None,
            };
            going.iter().find(|it| is_of(it.0, ty, domain))
        };
        let types =
            |it: &Function| it.parameters.iter().map(|it| it.ty).chain([it.value_type()]).find_map(is_one);
        let all = self.catalog.functions.values();
        let users: Vec<(Arc<Function>, &(u32, &str))> =
            all.filter_map(|function| Some((function.clone(), types(function)?))).collect();
        let Some((first, (_, name))) = users.first() else { return Ok(()) };
        if !cascade {
            let shown = names::last(name);
            let message = format!("cannot drop {word} {shown} because other objects depend on it");
            let detail = format!("function {} depends on type {shown}", self.catalog.signature(first));
            return Err(Error::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message)
                .with_detail(detail)
                .with_hint("Use DROP ... CASCADE to drop the dependent objects too."));
        }
        let functions: Vec<Arc<Function>> = users.into_iter().map(|it| it.0).collect();
        self.drop_functions(&functions, true)
    }

    /// What of the texts that are kept calls it, or one of its name.
    fn caller_of(&self, function: &Function) -> Option<String> {
        let calls = |text: &str| orrery_parse::calls_function(text, names::last(&function.name));
        for table in self.catalog.tables.values() {
            for column in &table.columns {
                if [&column.default, &column.generated].into_iter().flatten().any(|it| calls(it)) {
                    return Some(format!("column {} of table {}", column.name, table.name));
                }
            }
            if let Some(check) = table.checks.iter().find(|it| calls(&it.expression)) {
                return Some(format!("constraint {} on table {}", check.name, table.name));
            }
            let mut keys = table.inheritance.partitioning.iter().flat_map(|it| &it.keys);
            if keys.any(|key| calls(&key.text)) {
                return Some(format!("table {}", table.name));
            }
            if let Some(index) = table.indexes.iter().find(|it| it.predicate.as_deref().is_some_and(calls)) {
                return Some(format!("index {}", index.name));
            }
        }
        for ty in self.catalog.types.values() {
            if let UserTypeKind::Domain(domain) = &ty.kind
                && (domain.checks.iter().any(|it| calls(&it.1))
                    || domain.default.as_deref().is_some_and(calls))
            {
                return Some(format!("type {}", ty.name));
            }
        }
        let others = self.catalog.functions.values().filter(|it| it.id != function.id && it.is_standard);
        let caller = others.into_iter().find(|it| calls(&it.body));
        caller.map(|it| format!("function {}", self.catalog.signature(it)))
    }
}

fn gone(function: &Function) -> Error {
    let message = format!("function {} does not exist", names::last(&function.name));
    Error::new(SqlState::UNDEFINED_FUNCTION, message)
}
