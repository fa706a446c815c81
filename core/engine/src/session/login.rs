//! What a server needs to authenticate a client, and the session that the client then gets.

use crate::session::Session;
use crate::session::database::Database;
use crate::state::activity::Connection;
use crate::state::catalog_cache;
use crate::state::identity::Login;
use crate::state::quotas::Quotas;
use crate::state::settings::Settings;
use crate::statement::privileges;
use orrery_base::Result;
use orrery_base::task::Task;
use orrery_base::time::Micros;
use orrery_expr::functions::scram;
use orrery_types::catalog::Catalog;
use orrery_types::catalog::access::{
    Access, Attribute, DATABASE, DatabaseFlags, ObjectKind, Privileges, Role, RoleId,
};
use orrery_types::names::ROLE_NAME;
use std::sync::Arc;

/// What a database knows of a role.
#[derive(Clone, Default)]
pub struct Credentials {
    pub can_login: bool,
    /// It has CONNECT on this database.
    pub can_connect: bool,
    pub is_superuser: bool,
    /// What tells it from local roles of the same name in the server's other databases.
    pub key: RoleId,
    /// Its VALID UNTIL has passed.
    pub has_expired: bool,
    /// This database's own limits.
    pub database: DatabaseFlags,
    pub can_create_database: bool,
    pub can_replicate: bool,
    /// It owns this database, or is a member of the role that does.
    pub owns_database: bool,
    pub connection_limit: Option<u32>,
    /// `SCRAM-SHA-256$iterations:salt$stored key:server key`; `None` without a password, and after its VALID
    /// UNTIL.
    pub verifier: Option<String>,
    /// The settings of ALTER DATABASE and ALTER ROLE. A later entry overrides an earlier one.
    pub settings: Vec<(String, String)>,
}

impl Credentials {
    fn of(access: &Access, role: &Role, now: Micros) -> Credentials {
        let is_valid = role.valid_until.is_none_or(|until| i128::from(now) <= i128::from(until));
        // A database's owner must not choose which entries of the audit log others see.
        let of_database = access
            .of(DATABASE)
            .settings
            .iter()
            .filter(|(name, _)| !name.eq_ignore_ascii_case(Settings::AUDIT_AFTER));
        let settings = of_database.chain(&role.settings).chain(&role.database_settings);
        Credentials {
            can_login: role.has(Attribute::Login),
            can_connect: access.allows(role.id, DATABASE, ObjectKind::Database, Privileges::CONNECT),
            is_superuser: access.is_superuser(role.id),
            key: access.key_of(role.id),
            has_expired: !is_valid,
            database: access.of(DATABASE).database,
            can_create_database: access.may(role.id, Attribute::CreateDb),
            can_replicate: access.may(role.id, Attribute::Replication),
            owns_database: access.owns(role.id, DATABASE),
            connection_limit: role.connection_limit,
            verifier: role.verifier.clone().filter(|it| is_valid && it.starts_with(scram::PREFIX)),
            settings: settings
                .filter(|(name, _)| !Quotas::is_name(name) && name != Role::CREATEROLE_NEEDS_ADMIN)
                .cloned()
                .collect(),
        }
    }
}

impl Database {
    /// Reads a role's latest committed credentials; `None` if the role does not exist.
    pub fn credentials(&self, role: &str) -> Task<Result<Option<Credentials>>> {
        let (db, name) = (self.0.clone(), role.to_owned());
        Task::new(self.hooks().clone(), move |cx| async move {
            let access = &catalog_cache::newest(&db, &cx).await?.access;
            Ok(access.role_named(&name).map(|role| Credentials::of(access, role, cx.now())))
        })
    }

    /// A new session of a role that the caller has authenticated.
    pub fn session_as(&self, role: &str) -> Session {
        self.log_in(self.session(), role)
    }

    /// The same for a server's client. `id` is unique among all databases of the server.
    pub fn client_session(&self, role: &str, id: u64, connection: Connection) -> Session {
        let session = Session::new(self.0.clone(), id);
        session.handle.slot.with(|state| state.activity.connection.set(connection).ok());
        self.log_in(session, role)
    }

    fn log_in(&self, session: Session, role: &str) -> Session {
        let mut state = session.handle.slot.borrow().expect("a new session runs no statement");
        state.login = Some(Login { name: role.into(), id: None });
        state.view(&self.0);
        drop(state);
        session
    }
}

impl Session {
    /// The newest catalog as the session sees it, for the server's own checks of its rights.
    pub fn catalog(&self) -> Task<Result<Arc<Catalog>>> {
        self.handle.task(|session, cx| async move {
            let mut state = session.slot.take()?;
            state.mark_succeeded();
            privileges::newest_catalog(&session, &cx, &mut state).await
        })
    }

    /// `current_user`; empty while a statement runs, and once the session may not be that role any more.
    pub fn current_role(&self) -> String {
        let Some(mut state) = self.handle.slot.borrow() else { return String::new() };
        let own = state
            .explicit
            .as_ref()
            .filter(|it| it.own.has_shared_changes())
            .and_then(|it| it.own.catalog.clone());
        let Some(catalog) = own.or_else(|| self.handle.db.schema.last_known()) else {
            return state.login.as_ref().map_or(ROLE_NAME, |it| &it.name).to_owned();
        };
        catalog.access.name_of(state.view(&self.handle.db).of(&catalog).viewer.current).to_owned()
    }
}
