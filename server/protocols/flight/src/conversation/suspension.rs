//! A conversation without a connection. gRPC closes idle connections and opens new ones unseen, so a client expects to go on. But it may
//! also be gone, so nothing that others wait for is kept: no session, transaction or lock.

use super::Conversation;
use orrery_base::codec::Stored;
use orrery_base::{Error, Result};
use orrery_engine::{Host, Mirrored, SessionChanges};
use orrery_gateway::served::ServedSession;

/// What a conversation may leave in the server's memory. Prepared statements beyond that are forgotten.
const BYTES_MAX: usize = 64 << 10;

/// What a later session needs to stand for an earlier one.
pub struct Suspended {
    /// An encoded [`SessionChanges`]: its settings, its role and its sequences.
    session: Vec<u8>,
    /// Their texts, by handle.
    statements: Vec<(u64, String)>,
    transaction: Option<u64>,
    /// That transaction had begun, so its commit must fail.
    has_lost_work: bool,
    last_handle: u64,
}

impl<H: Host> Conversation<H> {
    /// Returns `None` if the client would miss something without an error: temporary tables, or advisory locks.
    pub async fn suspend(mut self) -> Option<Suspended> {
        let has_lost_work = self.served.is_in_transaction();
        self.tickets.clear();
        self.replies.clear();
        self.served.roll_back().await.ok()?;
        let session = self.served.session.changes(&mut Mirrored::default()).to_bytes();
        let mut room = BYTES_MAX.checked_sub(session.len())?;
        if self.served.has_unmovable_state() {
            return None;
        }
        // The newest are the likeliest to be in use.
        let texts =
            self.statements.iter().rev().map(|(handle, statement)| (*handle, statement.prepared.text()));
        let fitting = texts.filter(|(_, text)| {
            room.checked_sub(text.len() + size_of::<(u64, String)>()).map(|left| room = left).is_some()
        });
        let statements = fitting.map(|(handle, text)| (handle, text.to_owned())).collect();
        Some(Suspended {
            session,
            statements,
            transaction: self.transaction,
            has_lost_work,
            last_handle: self.last_handle,
        })
    }

    /// Goes on in a new session of the same login. Errors: those of SET; 53200.
    pub fn resume(served: ServedSession<H>, random: u64, suspended: &Suspended) -> Result<Self> {
        let changes = SessionChanges::from_bytes(&suspended.session)
            .ok_or_else(|| Error::internal("unreadable settings"))?;
        served.session.apply_changes(changes, &mut Mirrored::default())?;
        let mut conversation = Conversation::new(served, random);
        conversation.last_handle = suspended.last_handle;
        conversation.transaction = suspended.transaction;
        for (handle, text) in &suspended.statements {
            conversation.keep_statement(*handle, conversation.served.session.prepare(text)?)?;
        }
        if suspended.has_lost_work && suspended.transaction.is_some() {
            conversation.fail_transaction();
        }
        Ok(conversation)
    }
}
