//! The sessions of all databases of a server: `pg_stat_activity`, `pg_stat_ssl` and `pg_stat_database`. A value that is not measured
//! is NULL, never 0.

use super::activity::process;
use crate::state::activity::SessionActivity;
use crate::state::database::DatabaseState;
use crate::statement::environment::StatementEnvironment;
use crate::statement::system_views::{HIDDEN, ViewRows, int, opt, sees_all_sessions, text, timestamp};
use orrery_base::TxnId;
use orrery_base::task::lock;
use orrery_sql::system::oids;
use orrery_store::{LockInfo, LockMode};
use orrery_types::catalog::Catalog;
use orrery_types::catalog::access::RoleId;
use orrery_types::datum::Datum;
use orrery_types::names::DATABASE_NAME;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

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

/// What the owners of locks wait for.
fn waits_in(db: &DatabaseState) -> BTreeMap<u64, &'static str> {
    let waiting = (0..).map_while(|part| db.store.locks(part)).flatten().filter(|it| !it.is_granted);
    let event = |LockInfo { owner: TxnId(owner), mode, .. }| match mode {
        LockMode::Table(..) => (owner, "relation"),
        LockMode::Row(..) => (owner, "tuple"),
        LockMode::Advisory(..) => (owner, "advisory"),
    };
    waiting.map(event).collect()
}

/// `pg_stat_activity`
pub(crate) fn rows(environment: &StatementEnvironment) -> ViewRows {
    let mut rows = Vec::new();
    for sessions in all(environment).chunk_by(|one, other| Arc::ptr_eq(&one.db, &other.db)) {
        let waits = waits_in(&sessions[0].db);
        rows.extend(sessions.iter().map(|it| row(environment, it, &waits)));
    }
    rows
}

fn row(environment: &StatementEnvironment, session: &SeenSession, waits: &BTreeMap<u64, &str>) -> Vec<Datum> {
    let activity = &session.activity;
    let (latest, connection) = (lock(&activity.latest), activity.connection.get());
    let is_active = latest.run.strong_count() > 0 || latest.queued.is_some() || activity.job.get().is_some();
    let state = match latest.block {
        _ if is_active => "active",
        None => "idle",
        Some(false) => "idle in transaction",
        Some(true) => "idle in transaction (aborted)",
    };
    let txn = activity.txn.load(Ordering::Relaxed);
    let has_txn = txn > 0 && latest.queued.is_none() && (is_active || latest.block.is_some());
    let since = Some(activity.since.load(Ordering::Relaxed)).filter(|&it| has_txn && it > 0);
    let begun = Some(latest.begun).filter(|it| *it > 0);
    let wait = match latest.queued {
        Some(_) if latest.is_forwarded => Some(("IPC", "Leader")),
        Some(_) => Some(("IPC", "Admission")),
        None => waits.get(&txn).filter(|_| has_txn).map(|it| ("Lock", *it)),
    };
    let latest_text = latest.statement.as_ref().map(|prepared| prepared.parsed.commented_text());
    let statement =
        activity.job.get().or(latest.queued.as_ref()).map(String::as_str).or(latest_text.as_deref());
    let address = connection.and_then(|it| it.address.as_ref());
    let is_readable = session.is_readable(environment);
    // `current_query()` reads this view, also after SET ROLE and in a SECURITY DEFINER function.
    let shows_query = is_readable || Arc::ptr_eq(activity, &environment.activity);
    let private = |value| if is_readable { value } else { Datum::Null };
    vec![
        number_of(environment, &session.db),
        text(name_of(&session.db)),
        process(activity.id),
        Datum::Null,
        Datum::Int8(oids::role(session.role)),
        opt(session.role_name.as_ref()),
        text(&latest.application),
        private(opt(address.map(|it| &it.0))),
        Datum::Null,
        private(connection.map_or(Datum::Null, |_| Datum::Int4(address.map_or(-1, |it| it.1.into())))),
        private(connection.map_or(Datum::Null, |it| timestamp(it.started))),
        private(since.map_or(Datum::Null, timestamp)),
        private(begun.map_or(Datum::Null, timestamp)),
        private(begun.filter(|_| is_active).map_or(Datum::Null, timestamp)),
        private(opt(wait.map(|it| it.0))),
        private(opt(wait.map(|it| it.1))),
        private(text(state)),
        if has_txn { int(txn) } else { Datum::Null },
        Datum::Null,
        Datum::Null,
        if shows_query { opt(statement.map(orrery_parse::without_password)) } else { text(HIDDEN) },
        private(text(if activity.is_background() { "autovacuum worker" } else { "client backend" })),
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
