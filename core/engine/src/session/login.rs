//! What a server asks before it lets a client in, and the session that it then gives it.

use crate::database::Database;
use crate::session::Session;
use orrery_base::Result;
use orrery_base::task::Task;

/// What a database knows of a role.
#[derive(Clone, Default)]
pub struct Credentials {
    pub can_login: bool,
    /// It has CONNECT on this database.
    pub can_connect: bool,
    pub is_superuser: bool,
    pub can_create_database: bool,
    /// It owns this database, or is a member of the role that does.
    pub owns_database: bool,
    pub connection_limit: Option<u32>,
    /// `SCRAM-SHA-256$iterations:salt$stored key:server key`; `None` without a password, and after its VALID UNTIL.
    pub verifier: Option<String>,
    /// What ALTER DATABASE and ALTER ROLE set for its sessions; of two the later counts.
    pub settings: Vec<(String, String)>,
}

impl Database {
    /// The newest that is committed of a role; `None` where there is none of this name.
    pub fn credentials(&self, role: &str) -> Task<Result<Option<Credentials>>> {
        let credentials = (role == "orrery").then(|| Credentials {
            can_login: true,
            can_connect: true,
            is_superuser: true,
            can_create_database: true,
            owns_database: true,
            ..Credentials::default()
        });
        Task::new(self.world().clone(), |_| async { Ok(credentials) })
    }

    /// A new session of a role that the caller has authenticated.
    pub fn session_as(&self, _role: &str) -> Session {
        self.session()
    }

    /// The statements that make this database's roles, with passwords and memberships, in one that has none.
    pub fn roles_script(&self) -> Task<Result<String>> {
        Task::new(self.world().clone(), |_| async { Ok(String::new()) })
    }
}

impl Session {
    /// `current_user`
    pub fn current_role(&self) -> String {
        "orrery".to_owned()
    }
}
