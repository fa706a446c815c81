//! The role and the settings that a routine runs under: SECURITY DEFINER and SET.

use crate::state::settings::{Settings, values};
use crate::statement::run::Running;
use orrery_base::{Error, Result, SqlState};
use orrery_exec::CallRequest;
use orrery_expr::routine::{Arguments, Callee};
use orrery_sql::system::{oids, runs_as_table_owner};
use orrery_types::catalog::Catalog;
use orrery_types::catalog::access::RoleId;
use orrery_types::datum::Datum;
use std::sync::Arc;

/// What to go back to after the call.
pub(super) struct Outside {
    definer: Option<RoleId>,
    settings: Arc<Settings>,
    /// The settings at the start of the body, and the names of those that the routine sets.
    inside: Option<(Arc<Settings>, Vec<String>)>,
}

impl Outside {
    pub(super) fn of(running: &Running<'_>) -> Outside {
        Outside { definer: running.state.definer, settings: running.state.settings.clone(), inside: None }
    }

    /// Errors: 42501 or 22023 for a setting.
    pub(super) fn enter(
        &mut self,
        running: &mut Running<'_>,
        callee: &Callee,
        base: &Arc<Catalog>,
    ) -> Result<()> {
        let (function, caller) = (&callee.routine.function, running.scope.view.of(base));
        let security = (function.id != 0).then(|| base.access.of(function.id));
        let has_own_role = callee.user != caller.viewer.current || security.is_some_and(|it| it.is_definer);
        running.state.definer =
            if has_own_role { Some(callee.user) } else { running.scope.view.from.identity.definer };
        let has_own_path = callee.path != caller.path || security.is_some_and(|it| it.path.is_some());
        running.scope.calls.may_commit &= !has_own_role && !has_own_path && function.settings.is_empty();
        if !has_own_path && function.settings.is_empty() {
            return Ok(());
        }
        let (mut inside, mut names) = (Settings::clone(&self.settings), Vec::new());
        if has_own_path {
            let path = callee
                .path
                .as_ref()
                .map(|it| Vec::from_iter(it.iter().map(|it| values::quoted_identifier(it))).join(", "));
            inside.set("search_path", path.as_deref())?;
            inside.path.clone_from(&callee.path);
            names.push("search_path".to_owned());
        }
        for (name, value) in &function.settings {
            let catalog = running.state.view(&running.session.db).of(base);
            running.state.check_setting(&catalog, name, Some(value))?;
            inside.set(name, Some(value))?;
            names.push(name.clone());
        }
        if let Some(block) = &mut running.state.explicit {
            block.before_set(&self.settings, true);
        }
        running.state.settings = Arc::new(inside);
        self.inside = Some((running.state.settings.clone(), names));
        Ok(())
    }

    /// What the body has set stays, but for the settings that the routine's definition names.
    pub(super) fn restore(self, running: &mut Running<'_>) -> Result<()> {
        running.state.definer = self.definer;
        match self.inside {
            Some((inside, _)) if Arc::ptr_eq(&inside, &running.state.settings) => {
                running.state.settings = self.settings
            }
            Some((_, names)) => {
                for name in names {
                    Arc::make_mut(&mut running.state.settings)
                        .set(&name, self.settings.show(&name).ok().as_deref())?;
                }
            }
            None => {}
        }
        Ok(())
    }
}

/// The role of a call, if its function [`runs_as_table_owner`]. Errors: 42P01; 42501 unless the caller may become that role.
pub(super) fn table_owner(
    running: &Running<'_>,
    request: &CallRequest,
    base: &Arc<Catalog>,
) -> Result<Option<RoleId>> {
    if !runs_as_table_owner(request.callee.routine.function.id) {
        return Ok(None);
    }
    let is_named = |id: u32| matches!(&request.arguments, Arguments::Values(values) if matches!(values[..], [Datum::Int8(oid)] if oid == oids::of(id)));
    let table = base.tables.values().find(|table| is_named(table.id.0));
    let table = table.ok_or_else(|| Error::new(SqlState::UNDEFINED_TABLE, "no table has this OID"))?;
    let owner = base.access.of(table.id.0).owner;
    running.scope.view.of(base).require_member(owner)?;
    Ok(Some(owner))
}
