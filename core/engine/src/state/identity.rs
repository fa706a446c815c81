//! A session's identity: the role that logged in, as changed by SET SESSION AUTHORIZATION and SET ROLE.
//!
//! The two settings only record what was requested. [`Identity::viewer`] checks the request again for each
//! catalog version, so no way of changing a setting bypasses the check, and revoking a membership ends a SET
//! ROLE.

use crate::state::session::SessionState;
use crate::state::settings::Settings;
use crate::state::settings::values::on_off;
use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::DATABASE_LOCALE;
use orrery_types::catalog::Catalog;
use orrery_types::catalog::access::{Access, PostgresVersion, RoleId, Viewer, no_role};
use std::sync::Arc;

/// The settings whose values depend on the catalog.
pub(crate) const DERIVED: [&str; 6] =
    ["is_superuser", "role", "session_authorization", "lc_collate", "lc_ctype", DATABASE_LOCALE];

/// Everything that the privilege checks of a plan depend on.
#[derive(Clone, Default, PartialEq)]
pub(crate) struct Identity {
    /// `None` for an embedded session, which acts as the built-in superuser.
    pub(crate) login: Option<Login>,
    pub(crate) assumed: Assumed,
    /// The owner of the SECURITY DEFINER function that runs.
    pub(crate) definer: Option<RoleId>,
}

/// The role that a server authenticated.
#[derive(Clone, PartialEq)]
pub(crate) struct Login {
    pub(crate) name: Arc<str>,
    /// Once the id is known it replaces the name, because another role may take that name later.
    pub(crate) id: Option<RoleId>,
}

/// The settings that binding depends on: `session_authorization`, `role`, `row_security`, `default_text_search_config` and
/// `orrery.postgres_version`.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Assumed {
    pub(crate) authorization: Option<Arc<str>>,
    pub(crate) role: Option<Arc<str>>,
    pub(crate) refuses_policies: bool,
    /// `session_replication_role`, for rules.
    pub(crate) is_replica: bool,
    pub(crate) text_search: Option<Arc<str>>,
    pub(crate) postgres_version: PostgresVersion,
}

impl Login {
    /// Returns the role, unless it was dropped.
    pub(crate) fn role(&self, access: &Access) -> Option<RoleId> {
        self.id.map_or_else(|| access.role_named(&self.name), |id| access.role(id)).map(|it| it.id)
    }
}

impl Assumed {
    /// Runs SET ROLE; `None` means DEFAULT.
    pub(crate) fn set_role(&mut self, role: Option<&str>) {
        self.role = role.filter(|it| *it != "none").map(Arc::from);
    }

    /// Runs SET SESSION AUTHORIZATION, which also resets the role.
    pub(crate) fn set_authorization(&mut self, role: Option<&str>) {
        (self.authorization, self.role) = (role.map(Arc::from), None);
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
        if !access.can_set_role(session, role) {
            return Err(Error::denied(format!("permission denied to set role \"{}\"", access.name_of(role))));
        }
        let (current, refuses_policies) = (self.definer.unwrap_or(role), self.assumed.refuses_policies);
        let text_search = self.assumed.text_search.clone();
        Ok(Viewer {
            login,
            is_replica: self.assumed.is_replica && access.is_superuser(session),
            session,
            current,
            refuses_policies,
            text_search,
            postgres_version: self.assumed.postgres_version,
            ..Viewer::default()
        })
    }
}

impl SessionState {
    pub(crate) fn identity(&self) -> Identity {
        Identity { login: self.login.clone(), assumed: self.settings.assumed.clone(), definer: self.definer }
    }

    /// Checks that the session may give a setting this value. Errors: 42501, 53200, those of [`Identity::viewer`].
    pub(crate) fn check_setting(&self, catalog: &Catalog, name: &str, value: Option<&str>) -> Result<()> {
        self.check_setting_bytes(|| Settings::parsing_bytes(name, value.unwrap_or_default()))?;
        if name == Settings::REPLICATION_ROLE && value.is_some_and(|it| it.eq_ignore_ascii_case("replica")) {
            return catalog.require_superuser("set session_replication_role to replica");
        }
        if !matches!(name, "role" | "session_authorization") {
            return catalog.require_setting(name);
        }
        if self.definer.is_some() {
            return Err(Error::denied(format!(
                "cannot set parameter \"{name}\" within security-definer function"
            )));
        }
        let mut identity = self.identity();
        match name {
            "role" => identity.assumed.set_role(value),
            _ => identity.assumed.set_authorization(value),
        }
        identity.viewer(&catalog.access).map(drop)
    }
}

/// The value of one of [`DERIVED`].
pub(crate) fn shown(catalog: &Catalog, settings: &Settings, name: &str) -> String {
    let [collate, ctype] = catalog.locale.libc_names();
    match name {
        "lc_collate" => collate.to_owned(),
        "lc_ctype" => ctype.to_owned(),
        DATABASE_LOCALE => catalog.locale.to_string(),
        "is_superuser" => on_off(catalog.access.is_superuser(catalog.viewer.current)),
        "role" => settings.assumed.role.as_deref().unwrap_or("none").to_owned(),
        _ => catalog.access.name_of(catalog.viewer.session).to_owned(),
    }
}
