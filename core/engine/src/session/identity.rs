//! Who a session is: the role that logged in, and what SET SESSION AUTHORIZATION and SET ROLE made of it.
//!
//! The two settings only say what was asked for. Whether it is allowed is decided anew for each version of the catalog
//! ([`Identity::viewer`]), so no way of changing a setting gets past the check, and a revoked membership ends a SET ROLE.

use crate::session::settings::{Settings, boolean, on_off};
use crate::session::{Session, State, schema};
use crate::statement::result::{Execution, Link, Rows};
use orrery_base::{Cx, Error, Result, SqlState};
use orrery_parse::ast::SetValue;
use orrery_sql::bind::Control;
use orrery_types::catalog::Catalog;
use orrery_types::catalog::access::{Access, RoleId, Viewer, no_role};
use std::sync::Arc;

/// The settings whose values the catalog has a say in.
pub(crate) const DERIVED: [&str; 3] = ["is_superuser", "role", "session_authorization"];

/// All that a plan's rights depend on.
#[derive(Clone, Default, PartialEq)]
pub(crate) struct Identity {
    /// `None`: whoever opened the database.
    pub(crate) login: Option<Login>,
    pub(crate) assumed: Assumed,
    /// The owner of the SECURITY DEFINER function that runs.
    pub(crate) definer: Option<RoleId>,
}

/// The role that a server let in.
#[derive(Clone, PartialEq)]
pub(crate) struct Login {
    pub(crate) name: Arc<str>,
    /// Once it is known, the name does not count: another role may get it.
    pub(crate) id: Option<RoleId>,
}

/// `session_authorization`, `role` and `row_security`.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Assumed {
    pub(crate) authorization: Option<Arc<str>>,
    pub(crate) role: Option<Arc<str>>,
    pub(crate) refuses_policies: bool,
}

impl Login {
    /// Its role, unless that is gone.
    pub(crate) fn role(&self, access: &Access) -> Option<RoleId> {
        self.id.map_or_else(|| access.role_named(&self.name), |id| access.role(id)).map(|it| it.id)
    }
}

impl Assumed {
    /// SET; `false` for another setting. Errors: 22023.
    pub(crate) fn set(&mut self, name: &str, value: Option<&str>) -> Result<bool> {
        match name {
            "role" => self.role = value.filter(|it| *it != "none").map(Arc::from),
            "session_authorization" => (self.authorization, self.role) = (value.map(Arc::from), None),
            "row_security" => self.refuses_policies = !value.map_or(Ok(true), |it| boolean(name, it))?,
            _ => return Ok(false),
        }
        Ok(true)
    }
}

impl Settings {
    /// RESET ALL: becomes `initial`, but stays who it is.
    pub(crate) fn reset_to(&mut self, initial: Settings) {
        let Assumed { authorization, role, .. } = std::mem::replace(self, initial).assumed;
        (self.assumed.authorization, self.assumed.role) = (authorization, role);
    }
}

impl Identity {
    /// Errors: 22023 for a role that is not there, 42501 for one that the session may not become.
    pub(crate) fn viewer(&self, access: &Access) -> Result<Viewer> {
        let missing = |name: &str| Error::new(SqlState::INVALID_PARAMETER_VALUE, no_role(name).message());
        let named = |name: &str| access.role_named(name).map(|it| it.id).ok_or_else(|| missing(name));
        let login =
            self.login.as_ref().map(|it| it.role(access).ok_or_else(|| missing(&it.name))).transpose()?;
        let first = login.unwrap_or(RoleId::BUILT_IN);
        let session = self.assumed.authorization.as_deref().map_or(Ok(first), named)?;
        if session != first && !access.is_superuser(first) {
            return Err(Error::denied("permission denied to set session authorization"));
        }
        let role = self.assumed.role.as_deref().map_or(Ok(session), named)?;
        if !access.is_member(session, role) {
            return Err(Error::denied(format!("permission denied to set role \"{}\"", access.name_of(role))));
        }
        let (current, refuses_policies) = (self.definer.unwrap_or(role), self.assumed.refuses_policies);
        Ok(Viewer { login, session, current, refuses_policies, ..Viewer::default() })
    }
}

impl State {
    pub(crate) fn identity(&self) -> Identity {
        Identity { login: self.login.clone(), assumed: self.settings.assumed.clone(), definer: None }
    }

    /// Errors: those of [`Identity::viewer`] if the session were to set this.
    pub(crate) fn check_setting(&self, catalog: &Catalog, name: &str, value: Option<&str>) -> Result<()> {
        let mut identity = self.identity();
        if identity.assumed.set(name, value)? { identity.viewer(&catalog.access).map(drop) } else { Ok(()) }
    }
}

/// Checks the statements that are bound without a catalog. Errors: 42501, 22023.
pub(crate) async fn authorize(
    session: &Session,
    cx: &Cx,
    state: &mut State,
    control: &Control,
) -> Result<()> {
    let action = match control {
        Control::Set { name, value: SetValue::Values(values), .. } if DERIVED.contains(&name.as_str()) => {
            let catalog = newest(session, cx, state).await?;
            return state.check_setting(&catalog, name, Some(&values.join(", ")));
        }
        Control::Checkpoint => "do CHECKPOINT",
        Control::AlterSystem { .. } => "execute ALTER SYSTEM",
        Control::Tuning(_) => "direct self-tuning",
        _ => return Ok(()),
    };
    if state.identity() == Identity::default() {
        return Ok(());
    }
    newest(session, cx, state).await?.require_superuser(action)
}

/// The newest catalog as the session sees it, without taking its transaction's snapshot.
pub(crate) async fn newest(session: &Session, cx: &Cx, state: &mut State) -> Result<Arc<Catalog>> {
    let own = state.explicit.as_ref().filter(|it| it.own.changed).and_then(|it| it.own.catalog.clone());
    let catalog = match own {
        Some(own) => own,
        None => schema::newest(&session.db, cx).await?,
    };
    Ok(state.view(&session.db).of(&catalog))
}

/// SHOW of one of [`DERIVED`].
pub(crate) async fn show(session: &Session, cx: &Cx, state: &mut State, name: &str) -> Result<Execution> {
    let catalog = newest(session, cx, state).await?;
    let link = Link::detached(session, state.settings.format);
    Ok(Execution::Rows(Rows::of_lines(name, vec![shown(&catalog, &state.settings, name)], "SHOW", link)))
}

/// The value of one of [`DERIVED`].
pub(crate) fn shown(catalog: &Catalog, settings: &Settings, name: &str) -> String {
    match name {
        "is_superuser" => on_off(catalog.access.is_superuser(catalog.viewer.current)),
        "role" => settings.assumed.role.as_deref().unwrap_or("none").to_owned(),
        _ => catalog.access.name_of(catalog.viewer.session).to_owned(),
    }
}
