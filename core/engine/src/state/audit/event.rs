//! An entry of the audit log, and the bytes of a batch of them. What entries have in common is stored once a batch.

use orrery_base::codec::Stored;
use orrery_base::time::Micros;
use orrery_base::{SqlState, stored};
use std::collections::BTreeMap;
use std::sync::Arc;

pub(crate) const SUCCESS: SqlState = SqlState::SUCCESSFUL_COMPLETION;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Login,
    Ddl,
    Role,
    Read,
    Write,
    Other,
    Commit,
    Erase,
    Audit,
    System,
}
stored!(
    enum Kind {
        Login,
        Ddl,
        Role,
        Read,
        Write,
        Other,
        Commit,
        Erase,
        Audit,
        System,
    }
);

impl Kind {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Kind::Login => "login",
            Kind::Ddl => "ddl",
            Kind::Role => "role",
            Kind::Read => "read",
            Kind::Write => "write",
            Kind::Other => "other",
            Kind::Commit => "commit",
            Kind::Erase => "erase",
            Kind::Audit => "audit",
            Kind::System => "system",
        }
    }
}

/// Who acts. What is not known is empty or 0.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Actor {
    pub(crate) session: u64,
    pub(crate) role: String,
    pub(crate) login: String,
    pub(crate) address: String,
    /// Who holds the session's token. It is stored as a part of each entry's detail.
    pub(crate) token_holder: String,
}
stored!(Actor { session, role, login, address; token_holder });

/// What is the same each time that a session runs a statement.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Subject {
    pub(crate) kind: Kind,
    pub(crate) actor: Arc<Actor>,
    pub(crate) statement: Arc<str>,
    pub(crate) tables: Vec<String>,
    pub(crate) detail: String,
    /// `None` for a statement in a routine, which is recorded before it runs.
    pub(crate) outcome: Option<[u8; 5]>,
}

impl Subject {
    pub(crate) fn new(kind: Kind, actor: Arc<Actor>) -> Self {
        Subject {
            kind,
            actor,
            statement: Arc::default(),
            tables: Vec::new(),
            detail: String::new(),
            outcome: Some(SUCCESS.0),
        }
    }

    pub(crate) fn of_system(detail: String) -> Self {
        Subject { detail, ..Subject::new(Kind::System, Arc::default()) }
    }
}

impl Stored for Subject {
    fn put(&self, out: &mut Vec<u8>) {
        self.kind.put(out);
        self.actor.put(out);
        self.statement.to_string().put(out);
        self.tables.put(out);
        self.detail.put(out);
        out.extend(self.outcome.unwrap_or_default());
    }

    fn take(input: &mut &[u8]) -> Option<Self> {
        Some(Subject {
            kind: Stored::take(input)?,
            actor: Actor::take(input)?.into(),
            statement: String::take(input)?.into(),
            tables: Stored::take(input)?,
            detail: Stored::take(input)?,
            outcome: Some(input.split_off(..5)?.try_into().ok()?).filter(|it| *it != [0; 5]),
        })
    }
}

/// What REVERT TRANSACTION needs to know of a commit.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Commit {
    pub(crate) timestamp: u64,
    /// The ids of all that it has locked, which include the tables that it has written.
    pub(crate) tables: Vec<u32>,
    pub(crate) has_ddl: bool,
}
stored!(Commit { timestamp, tables, has_ddl });

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Event {
    pub(crate) subject: Arc<Subject>,
    pub(crate) time: Micros,
    /// 0 for none.
    pub(crate) txn: u64,
    pub(crate) calls: u64,
    pub(crate) rows: Option<u64>,
    pub(crate) commit: Option<Commit>,
}

impl Event {
    pub(crate) fn new(subject: Arc<Subject>, time: Micros) -> Self {
        Event { subject, time, txn: 0, calls: 1, rows: None, commit: None }
    }

    /// About how much memory it takes if it shares nothing.
    pub(crate) fn byte_count(&self) -> usize {
        let Subject { statement, tables, detail, .. } = &*self.subject;
        let names: usize = tables.iter().map(|it| size_of::<String>() + it.len()).sum();
        256 + statement.len()
            + detail.len()
            + names
            + self.commit.as_ref().map_or(0, |it| 4 * it.tables.len())
    }
}

/// Events of one node that are stored together.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Batch {
    /// 0 outside a cluster.
    pub(crate) node: u64,
    /// Differs each time that the node opens the database.
    pub(crate) run: u64,
    /// How many events that run had before these.
    pub(crate) start: u64,
    pub(crate) events: Vec<Event>,
}

impl Batch {
    pub(crate) fn end(&self) -> u64 {
        self.start.saturating_add(self.events.len() as u64)
    }
}

impl Stored for Batch {
    fn put(&self, out: &mut Vec<u8>) {
        [self.node, self.run, self.start, self.events.len() as u64].iter().for_each(|it| it.put(out));
        // Runs of one plan share their subject, and its address is compared much faster than its texts.
        let (mut places, mut by_address, mut time) = (BTreeMap::new(), BTreeMap::new(), 0);
        for event in &self.events {
            let next = places.len();
            let mut by_value = || *places.entry(&*event.subject).or_insert(next);
            let place = match Arc::strong_count(&event.subject) {
                1 => by_value(),
                _ => *by_address.entry(Arc::as_ptr(&event.subject).addr()).or_insert_with(by_value),
            };
            place.put(out);
            if place == next {
                event.subject.put(out);
            }
            (event.time.wrapping_sub(time) as i64).put(out);
            time = event.time;
            event.txn.put(out);
            event.calls.put(out);
            event.rows.put(out);
            event.commit.put(out);
        }
    }

    fn take(input: &mut &[u8]) -> Option<Self> {
        let mut batch = Batch {
            node: u64::take(input)?,
            run: u64::take(input)?,
            start: u64::take(input)?,
            events: Vec::new(),
        };
        let (mut subjects, mut time) = (Vec::new(), 0_u64);
        for _ in 0..u64::take(input)? {
            let place = usize::take(input)?;
            if place == subjects.len() {
                subjects.push(Arc::new(Subject::take(input)?));
            }
            time = time.wrapping_add_signed(i64::take(input)?);
            batch.events.push(Event {
                subject: subjects.get(place)?.clone(),
                time,
                txn: Stored::take(input)?,
                calls: Stored::take(input)?,
                rows: Stored::take(input)?,
                commit: Stored::take(input)?,
            });
        }
        Some(batch)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn golden_bytes() {
        let actor = Actor {
            session: 7,
            role: "r".into(),
            login: "l".into(),
            address: "a".into(),
            ..Actor::default()
        };
        let subject = Subject {
            statement: "s".into(),
            tables: vec!["t".into()],
            ..Subject::new(Kind::Write, actor.into())
        };
        let first = Event { txn: 9, rows: Some(2), ..Event::new(subject.into(), 5) };
        let second = Event {
            time: 4,
            commit: Some(Commit { timestamp: 6, tables: vec![8], has_ddl: true }),
            ..first.clone()
        };
        let batch = Batch { node: 1, run: 2, start: 3, events: vec![first, second] };
        let golden = b"\x01\x02\x03\x02\
            \0\x04\x07\x01r\x01l\x01a\x01s\x01\x01t\x0000000\x0a\x09\x01\x01\x02\0\
            \0\x01\x09\x01\x01\x02\x01\x06\x01\x08\x01";
        assert_eq!(batch.to_bytes(), golden);
        assert_eq!(Batch::from_bytes(golden), Some(batch));
        assert!((0..golden.len()).all(|len| Batch::from_bytes(&golden[..len]).is_none()));
    }
}
