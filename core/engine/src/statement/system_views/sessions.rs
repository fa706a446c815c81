//! The sessions of all databases of a server: `pg_stat_activity`, `pg_stat_ssl` and `pg_stat_database`. A value that is not measured
//! is NULL, never 0.

use super::activity::process;
use crate::state::activity::SessionActivity;
use crate::state::database::DatabaseState;
use crate::state::remote_sessions;
use crate::state::session_status::{SessionState, SessionStatus, WaitEvent, lock_waits};
use crate::statement::environment::StatementEnvironment;
use crate::statement::system_views::{HIDDEN, ViewRows, int, opt, sees_all_sessions, text, timestamp};
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Cx, Result};
use orrery_sql::system::oids;
use orrery_types::catalog::Catalog;
use orrery_types::catalog::access::RoleId;
use orrery_types::datum::Datum;
use orrery_types::names::DATABASE_NAME;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A session of this or another database, as the current one sees it.
pub(crate) struct SeenSession {
    db: Arc<DatabaseState>,
    pub(crate) activity: Arc<SessionActivity>,
    /// The role that logged in, by its id in the current database.
    pub(crate) role: RoleId,
    role_name: Option<String>,
    pub(crate) is_superuser: bool,
    /// The current user is not local to other databases than that session's.
    pub(crate) is_in_reach: bool,
}

/// All sessions, database by database.
pub(crate) fn all(environment: &StatementEnvironment) -> Vec<SeenSession> {
    let (own, mut all) = (&environment.catalog, Vec::new());
    for db in environment.db.all_of_server() {
        let catalog =
            if Arc::ptr_eq(&db, &environment.db) { Some(own.clone()) } else { db.schema.last_known() };
        let Some(Catalog { access, .. }) = catalog.as_deref() else { continue };
        let login = own.viewer.login.unwrap_or_default();
        let is_in_reach =
            access.served.as_ref().is_none_or(|it| own.access.reaches(login, it.server.database()));
        for activity in db.sessions.list() {
            let login = lock(&activity.latest).login.clone();
            let role = login.map_or(RoleId::BUILT_IN, |it| it.role(access).unwrap_or(RoleId::NOBODY));
            all.push(SeenSession {
                db: db.clone(),
                activity,
                role: own.access.id_of(access.key_of(role)),
                role_name: access.role(role).map(|it| it.name.clone()),
                is_superuser: access.is_superuser(role),
                is_in_reach,
            });
        }
    }
    all
}

impl SeenSession {
    fn row(&self, environment: &StatementEnvironment, waits: &BTreeMap<u64, WaitEvent>) -> Vec<Datum> {
        let is_readable = self.is_readable(environment);
        // `current_query()` reads this view, also after SET ROLE and in a SECURITY DEFINER function.
        let shows_query = is_readable || Arc::ptr_eq(&self.activity, &environment.activity);
        let shown = Shown {
            db: &self.db,
            role: self.role,
            role_name: self.role_name.as_deref(),
            is_readable,
            shows_query,
        };
        row(environment, shown, SessionStatus::of(&self.activity, waits))
    }

    fn is_readable(&self, environment: &StatementEnvironment) -> bool {
        let Catalog { access, viewer, .. } = &*environment.catalog;
        access.is_superuser(viewer.current)
            || self.is_in_reach
                && (sees_all_sessions(environment) || access.inherits(viewer.current, self.role))
    }
}

fn name_of(db: &DatabaseState) -> &str {
    db.name.as_deref().unwrap_or(DATABASE_NAME)
}

fn number_of(environment: &StatementEnvironment, db: &DatabaseState) -> Datum {
    environment.catalog.database_id(name_of(db)).map_or(Datum::Null, |id| Datum::Int8(oids::object(id)))
}

/// `pg_stat_activity`
pub(crate) fn rows(environment: &StatementEnvironment) -> ViewRows {
    let mut rows = Vec::new();
    for sessions in all(environment).chunk_by(|one, other| Arc::ptr_eq(&one.db, &other.db)) {
        let waits = lock_waits(&sessions[0].db);
        rows.extend(sessions.iter().map(|session| session.row(environment, &waits)));
    }
    rows
}

/// `orrery.cluster_activity`: the sessions of this database on all nodes.
pub(crate) async fn cluster_rows(environment: &StatementEnvironment, cx: &Cx) -> Result<ViewRows> {
    let StatementEnvironment { db, catalog, .. } = environment;
    let own_node = db.store.member().map_or(Datum::Null, |member| Datum::Int4(member.status().number.into()));
    let waits = lock_waits(db);
    let own = all(environment).into_iter().filter(|session| Arc::ptr_eq(&session.db, db));
    let mut rows = Vec::from_iter(
        own.map(|session| [vec![own_node.clone()], session.row(environment, &waits)].concat()),
    );
    let viewer = catalog.viewer.current;
    for session in remote_sessions::list(db, cx).await? {
        let role = session.role();
        let is_readable = catalog.access.is_superuser(viewer)
            || sees_all_sessions(environment)
            || catalog.access.inherits(viewer, role);
        let role_name = catalog.access.role(role).map(|role| &role.name[..]);
        let shown = Shown { db, role, role_name, is_readable, shows_query: is_readable };
        rows.push([vec![Datum::Int4(session.node.into())], row(environment, shown, session.status)].concat());
    }
    Ok(rows)
}

/// Whose session a row shows, and how much of it.
struct Shown<'a> {
    db: &'a DatabaseState,
    role: RoleId,
    role_name: Option<&'a str>,
    is_readable: bool,
    shows_query: bool,
}

fn row(environment: &StatementEnvironment, shown: Shown<'_>, status: SessionStatus) -> Vec<Datum> {
    let private = |value| if shown.is_readable { value } else { Datum::Null };
    let time = |micros: Option<Micros>| private(micros.map_or(Datum::Null, timestamp));
    let client = status.client.as_ref();
    let address = client.and_then(|client| client.address.as_ref());
    let port = address.map_or(-1, |(_, port)| (*port).into());
    vec![
        number_of(environment, shown.db),
        text(name_of(shown.db)),
        process(status.id),
        Datum::Null,
        Datum::Int8(oids::role(shown.role)),
        opt(shown.role_name),
        text(&status.application),
        private(opt(address.map(|(host, _)| host))),
        Datum::Null,
        private(client.map_or(Datum::Null, |_| Datum::Int4(port))),
        time(client.map(|client| client.started)),
        time(status.txn_start),
        time(status.statement_start),
        time(status.statement_start.filter(|_| status.state == SessionState::Active)),
        private(opt(status.wait.map(WaitEvent::kind))),
        private(opt(status.wait.map(WaitEvent::name))),
        private(text(status.state.name())),
        status.txn.map_or(Datum::Null, int),
        Datum::Null,
        Datum::Null,
        if shown.shows_query { opt(status.statement.as_ref()) } else { text(HIDDEN) },
        private(text(if status.is_background { "autovacuum worker" } else { "client backend" })),
    ]
}

/// `pg_stat_ssl`
pub(crate) fn encryption(environment: &StatementEnvironment) -> ViewRows {
    let row = |session: &SeenSession| {
        let encryption = session.activity.connection.get()?.encryption.as_ref();
        let mut row = vec![process(session.activity.id)];
        if session.is_readable(environment) {
            row.push(Datum::Bool(encryption.is_some()));
            row.extend(
                encryption
                    .into_iter()
                    .flat_map(|it| [text(it.version), text(&it.cipher), Datum::Int4(it.key_bits)]),
            );
        }
        row.resize(8, Datum::Null);
        Some(row)
    };
    all(environment).iter().filter_map(row).collect()
}

/// `pg_stat_database`
pub(crate) fn databases(environment: &StatementEnvironment) -> ViewRows {
    let row = |db: &Arc<DatabaseState>| {
        let session_count = i32::try_from(db.sessions.list().len()).map_or(Datum::Null, Datum::Int4);
        let mut row = vec![number_of(environment, db), text(name_of(db)), session_count];
        row.resize(28, Datum::Null);
        row
    };
    environment.db.all_of_server().iter().map(row).collect()
}

/// The rows of `pg_prepared_xacts`.
pub(crate) fn prepared_transactions(db: &DatabaseState) -> ViewRows {
    let all = db.store.prepared_transactions().into_iter();
    all.map(|it| {
        vec![super::int(it.id.0), text(it.name), timestamp(it.prepared_at), text(it.owner), text(name_of(db))]
    })
    .collect()
}
