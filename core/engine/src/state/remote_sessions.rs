//! Lists and signals the sessions that a database has on the other nodes of its cluster. The asking node checks the privileges.

use crate::state::database::DatabaseState;
use crate::state::mailbox::Mailbox;
use crate::state::session_status::{SessionStatus, lock_waits};
use orrery_base::codec::Stored;
use orrery_base::task::lock;
use orrery_base::{Cx, Result, stored};
use orrery_types::catalog::access::RoleId;

enum Request {
    List {},
    Signal { session: u64, signal: SessionSignal },
}

stored!(enum Request { 1 = List {}, 2 = Signal { session, signal } });

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum SessionSignal {
    Cancel,
    Terminate,
}

stored!(
    enum SessionSignal {
        Cancel,
        Terminate,
    }
);

impl SessionSignal {
    pub fn send_to(self, mailbox: &Mailbox) {
        match self {
            SessionSignal::Cancel => mailbox.cancel(),
            SessionSignal::Terminate => mailbox.terminate(),
        }
    }
}

pub(crate) struct RemoteSession {
    pub node: u16,
    /// The role that logged in. All nodes have the same ids.
    role: u32,
    pub is_superuser: bool,
    pub status: SessionStatus,
}

stored!(RemoteSession { role, is_superuser, status; node });

impl RemoteSession {
    pub fn role(&self) -> RoleId {
        RoleId(self.role)
    }
}

/// Outside a cluster there are none. A node that does not answer is left out. Errors: 57014.
pub(crate) async fn list(db: &DatabaseState, cx: &Cx) -> Result<Vec<RemoteSession>> {
    let mut all = Vec::new();
    for (node, answer) in ask(db, cx, Request::List {}).await? {
        let sessions = Vec::<RemoteSession>::from_bytes(&answer).into_iter().flatten();
        all.extend(sessions.map(|session| RemoteSession { node, ..session }));
    }
    Ok(all)
}

/// A session that forwards statements has the same id on the leader, and is signalled there too. Errors: 57014.
pub(crate) async fn signal(db: &DatabaseState, cx: &Cx, session: u64, signal: SessionSignal) -> Result<()> {
    ask(db, cx, Request::Signal { session, signal }).await.map(drop)
}

/// The other side of both. A request of a later release gets an empty answer.
pub(crate) fn answer(db: &DatabaseState, request: &[u8]) -> Vec<u8> {
    match Request::from_bytes(request) {
        Some(Request::List {}) => own_sessions(db).to_bytes(),
        Some(Request::Signal { session, signal }) => {
            let named = db.sessions.list().into_iter().filter(|activity| activity.id == session);
            named.for_each(|activity| signal.send_to(&activity.mailbox));
            Vec::new()
        }
        None => Vec::new(),
    }
}

async fn ask(db: &DatabaseState, cx: &Cx, request: Request) -> Result<Vec<(u16, orrery_base::codec::Bytes)>> {
    match db.store.shards() {
        Ok(shards) => shards.ask_other_nodes(cx, request.to_bytes().into()).await,
        // Only a cluster's node has them.
        Err(_) => Ok(Vec::new()),
    }
}

fn own_sessions(db: &DatabaseState) -> Vec<RemoteSession> {
    let Some(catalog) = db.schema.last_known() else { return Vec::new() };
    let waits = lock_waits(db);
    let mut sessions = Vec::new();
    for activity in db.sessions.list() {
        let login = lock(&activity.latest).login.clone();
        let role =
            login.map_or(RoleId::BUILT_IN, |login| login.role(&catalog.access).unwrap_or(RoleId::NOBODY));
        let RoleId(number) = role;
        sessions.push(RemoteSession {
            node: 0,
            role: number,
            is_superuser: catalog.access.is_superuser(role),
            status: SessionStatus::of(&activity, &waits),
        });
    }
    sessions
}
