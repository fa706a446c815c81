//! The answers to requests, the form in which they travel, and why a request may get none.

use super::{ExportCursor, LeaseTerm, TreeSizes, WaitEdge};
use crate::key::{Decision, Owner, value_bytes};
use crate::map::{MapExtension, ShardMap};
use orrery_base::codec::Bytes;
use orrery_base::sharding::{Position, ShardDecision, ShardStatus, Span};
use orrery_base::time::Micros;
use orrery_base::{Error, Result, SqlState, Timestamp, stored};
use orrery_store::sharded::ShardRow;
use orrery_store::{ClosedTime, LockMode, NodeNumber};
use std::collections::BTreeSet;

/// Release 0.1.0 lacks the variants from 21 on. They answer only requests that it lacks too, or follow from
/// statements that it does not have.
#[derive(Clone, Debug)]
pub(crate) enum Reply {
    Done {},
    Failed {
        code: [u8; 5],
        message: String,
    },
    NotLeader {
        hint: Option<NodeNumber>,
    },
    /// The shard does not hold all the positions.
    Moved {},
    /// The answer is no: a lock is not free, a deadline has passed, or the request is outdated.
    Refused {},
    Value {
        found: Found,
    },
    Rows {
        answer: ScanPage,
    },
    Time {
        answer: Timestamp,
    },
    Decision {
        answer: Decision,
    },
    Granted {
        answer: Granted,
    },
    Map {
        map: ShardMap,
    },
    Reported {
        answer: Reported,
    },
    Tree {
        answer: NewTreeNumber,
    },
    Status {
        answer: Status,
    },
    Split {
        answer: SplitPoint,
    },
    Waits {
        answer: Vec<WaitEdge>,
    },
    Many {
        replies: Vec<Reply>,
    },
    Exported {
        answer: ExportPage,
    },
    Blocked {
        by: Vec<Owner>,
    },
    Values {
        answer: Bytes,
    },
    OwnValue {
        found: Found,
    },
    ExtendedMap {
        map: ShardMap,
        extension: MapExtension,
    },
    StagedPrepare {
        answer: StagedPrepare,
    },
    Renewed {
        answer: Renewed,
    },
    Sessions {
        answer: Vec<SessionOfTxn>,
    },
    Staged {
        answer: Span,
    },
    /// A reply with a timestamp, which only a node that knows this shard may use (SHARD10).
    AfterRecovery {
        replacement: u64,
        reply: Box<Reply>,
    },
    Locks {
        answer: Vec<ListedLock>,
    },
    Findings {
        answer: Vec<Finding>,
    },
}

stored!(enum Reply {
    1 = Done {}, 2 = Failed { code, message }, 3 = NotLeader { hint }, 4 = Moved {}, 5 = Refused {},
    6 = Value { found }, 7 = Rows { answer }, 8 = Time { answer }, 9 = Decision { answer },
    10 = Granted { answer }, 11 = Map { map }, 12 = Reported { answer }, 13 = Tree { answer },
    14 = Status { answer }, 15 = Split { answer }, 16 = Waits { answer }, 17 = Many { replies },
    18 = Exported { answer }, 19 = Blocked { by }, 20 = Values { answer }, 21 = OwnValue { found },
    22 = ExtendedMap { map, extension }, 23 = StagedPrepare { answer }, 24 = Renewed { answer },
    25 = Sessions { answer }, 26 = AfterRecovery { replacement, reply }, 27 = Staged { answer },
    28 = Locks { answer }, 29 = Findings { answer },
});

impl Reply {
    /// The size of the rows that the reply carries.
    pub fn byte_count(&self) -> usize {
        match self {
            Reply::Value { found } | Reply::OwnValue { found } => found.byte_count(),
            Reply::Many { replies } => replies.iter().map(Reply::byte_count).sum(),
            Reply::Exported { answer } => answer.rows.iter().map(row_bytes).sum(),
            Reply::Rows { answer } => answer.rows.iter().map(|row| row.key.len() + row.value.len()).sum(),
            _ => 0,
        }
    }
}

pub(crate) fn row_bytes(row: &ShardRow) -> usize {
    16 + row.key.len() + value_bytes(&row.value)
}

/// The answer to some kind of request.
pub(crate) trait Answer: Sized + Send {
    fn into_reply(self) -> Reply;

    /// Returns `None` for the reply to another kind of request.
    fn from_reply(reply: Reply) -> Option<Self>;

    /// Errors: XX000 for the reply to another kind of request.
    fn decode(reply: Reply) -> Result<Self> {
        Self::from_reply(reply).ok_or_else(wrong_reply)
    }
}

/// Implements [`Answer`] for the types that have a variant of their own.
macro_rules! answers {
    ($($answer:ty => $variant:ident,)+) => {
        $(impl Answer for $answer {
            fn into_reply(self) -> Reply {
                Reply::$variant { answer: self }
            }

            fn from_reply(reply: Reply) -> Option<Self> {
                if let Reply::$variant { answer } = reply { Some(answer) } else { None }
            }
        })+
    };
}

answers! {
    ScanPage => Rows,
    Timestamp => Time,
    Decision => Decision,
    Granted => Granted,
    Reported => Reported,
    NewTreeNumber => Tree,
    Status => Status,
    SplitPoint => Split,
    Vec<WaitEdge> => Waits,
    ExportPage => Exported,
    Bytes => Values,
    StagedPrepare => StagedPrepare,
    Span => Staged,
    Renewed => Renewed,
    Vec<SessionOfTxn> => Sessions,
    Vec<ListedLock> => Locks,
    Vec<Finding> => Findings,
}

impl Answer for Reply {
    fn into_reply(self) -> Reply {
        self
    }

    fn from_reply(reply: Reply) -> Option<Reply> {
        Some(reply)
    }
}

impl Answer for () {
    fn into_reply(self) -> Reply {
        Reply::Done {}
    }

    fn from_reply(reply: Reply) -> Option<()> {
        matches!(reply, Reply::Done {}).then_some(())
    }
}

/// `None` is a refusal.
impl<T: Answer> Answer for Option<T> {
    fn into_reply(self) -> Reply {
        self.map_or(Reply::Refused {}, T::into_reply)
    }

    fn from_reply(reply: Reply) -> Option<Self> {
        if let Reply::Refused {} = reply { Some(None) } else { T::from_reply(reply).map(Some) }
    }
}

impl Answer for bool {
    fn into_reply(self) -> Reply {
        self.then_some(()).into_reply()
    }

    fn from_reply(reply: Reply) -> Option<bool> {
        Option::<()>::from_reply(reply).map(|done| done.is_some())
    }
}

/// The answer to a read or a lock of one key.
#[derive(Clone, Debug, Default)]
pub(crate) struct Found {
    pub value: Option<Bytes>,
    /// The time of the version's commit.
    pub time: Timestamp,
    pub lock: Option<HeldLock>,
    /// The value is a staged write of the reader.
    pub is_own: bool,
}

stored!(Found { value, time, lock; is_own });

impl Found {
    pub fn byte_count(&self) -> usize {
        value_bytes(&self.value)
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct HeldLock {
    /// See [`crate::key::Grant::token`].
    pub token: u64,
    /// A time at or after the commits of the lock's earlier holders.
    pub clock: Timestamp,
}

stored!(HeldLock { token, clock });

impl Answer for Found {
    fn into_reply(self) -> Reply {
        if self.is_own { Reply::OwnValue { found: self } } else { Reply::Value { found: self } }
    }

    fn from_reply(reply: Reply) -> Option<Found> {
        match reply {
            Reply::Value { found } => Some(found),
            Reply::OwnValue { found } => Some(Found { is_own: true, ..found }),
            _ => None,
        }
    }
}

impl Answer for Vec<Option<Found>> {
    fn into_reply(self) -> Reply {
        Reply::Many { replies: self.into_iter().map(Answer::into_reply).collect() }
    }

    fn from_reply(reply: Reply) -> Option<Self> {
        let Reply::Many { replies } = reply else { return None };
        replies.into_iter().map(Answer::from_reply).collect()
    }
}

impl Answer for ShardMap {
    fn into_reply(self) -> Reply {
        match self.extension == MapExtension::default() {
            true => Reply::Map { map: self },
            false => Reply::ExtendedMap { extension: self.extension.clone(), map: self },
        }
    }

    fn from_reply(reply: Reply) -> Option<ShardMap> {
        match reply {
            Reply::Map { map } => Some(map),
            Reply::ExtendedMap { map, extension } => Some(ShardMap { extension, ..map }),
            _ => None,
        }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct ScanPage {
    pub rows: Vec<ScannedRow>,
    /// The scan goes on after this key.
    pub resume: Option<Bytes>,
    /// The latest commit time among the versions.
    pub newest: Timestamp,
}

stored!(ScanPage { rows, resume, newest });

#[derive(Clone, Debug)]
pub(crate) struct ScannedRow {
    pub key: Bytes,
    pub value: Bytes,
}

stored!(ScannedRow { key, value });

#[derive(Clone, Debug)]
pub(crate) struct ExportPage {
    pub rows: Vec<ShardRow>,
    pub resume: Option<ExportCursor>,
}

stored!(ExportPage { rows, resume });

/// The answer to [`super::Collect`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct Collected {
    /// No transaction that began earlier is prepared in the shard, now or later.
    pub oldest_start: Timestamp,
}

impl Answer for Collected {
    fn into_reply(self) -> Reply {
        self.oldest_start.into_reply()
    }

    fn from_reply(reply: Reply) -> Option<Collected> {
        Timestamp::from_reply(reply).map(|oldest_start| Collected { oldest_start })
    }
}

#[derive(Clone, Debug)]
pub(crate) struct SplitPoint {
    /// This is `None` if no split would help.
    pub at: Option<Position>,
}

stored!(SplitPoint { at });

#[derive(Clone, Copy, Debug)]
pub(crate) struct StagedPrepare {
    pub min_commit_time: Timestamp,
    /// How many items the shard has got from the transaction, in all flushes.
    pub item_count: u64,
}

stored!(StagedPrepare { min_commit_time, item_count });

/// A closed time, and until when the caller's leases protect commits.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Granted {
    pub closed: ClosedTime,
    pub leases: Option<LeaseTerm>,
}

stored!(Granted { closed, leases });

#[derive(Clone, Debug)]
pub(crate) enum LeaseAnswer {
    Granted(Granted),
    /// The lease has not got its lock.
    Blocked {
        by: Vec<Owner>,
    },
}

impl Answer for LeaseAnswer {
    fn into_reply(self) -> Reply {
        match self {
            LeaseAnswer::Granted(granted) => granted.into_reply(),
            LeaseAnswer::Blocked { by } => Reply::Blocked { by },
        }
    }

    fn from_reply(reply: Reply) -> Option<LeaseAnswer> {
        match reply {
            Reply::Blocked { by } => Some(LeaseAnswer::Blocked { by }),
            reply => Granted::from_reply(reply).map(LeaseAnswer::Granted),
        }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Renewed {
    pub granted: Granted,
    /// The leases that must take no new users, because somebody waits for them.
    pub recalled: BTreeSet<u64>,
}

stored!(Renewed { granted, recalled });

#[derive(Clone, Debug)]
pub(crate) struct Reported {
    pub map_version: u64,
    pub published: ClosedTime,
    /// The sizes of the trees in all shards together.
    pub trees: TreeSizes,
}

stored!(Reported { map_version, published, trees });

#[derive(Clone, Copy, Debug)]
pub(crate) struct NewTreeNumber {
    pub number: u32,
}

stored!(NewTreeNumber { number });

#[derive(Clone, Debug)]
pub(crate) struct Status {
    pub shards: Vec<ShardStatus>,
    pub decisions: Vec<ShardDecision>,
}

stored!(Status { shards, decisions });

#[derive(Clone, Copy, Debug)]
pub(crate) struct SessionOfTxn {
    pub txn: Owner,
    pub pid: u32,
}

stored!(SessionOfTxn { txn, pid });

/// A lock that is held or waited for, as the views show it.
#[derive(Clone, Debug)]
pub(crate) struct ListedLock {
    pub owner: Owner,
    pub mode: LockMode,
    /// The id of a row's tree in the metadata group, and the row's key.
    pub row: Option<(u32, Vec<u8>)>,
    pub is_granted: bool,
    pub waiter_count: u64,
    pub since: Option<Micros>,
    /// The lock table of the metadata group has it, and not a shard or a lease.
    pub is_in_lock_table: bool,
}

stored!(ListedLock { owner, mode, row, is_granted, waiter_count, since, is_in_lock_table });

/// What is wrong with a replica.
#[derive(Clone, Debug)]
pub(crate) struct Finding {
    pub place: String,
    pub message: String,
}

stored!(Finding { place, message });

/// Why a request was not served.
#[derive(Clone, Debug)]
pub(crate) enum Stop {
    /// Another leader, or this one a little later, may serve the request.
    Retry,
    Moved,
    /// The caller gets the error.
    Fail(Error),
}

pub(crate) type ShardResult<T> = Result<T, Stop>;

impl Stop {
    pub fn fail(code: SqlState, message: impl Into<String>) -> Stop {
        Stop::Fail(Error::new(code, message))
    }

    pub fn into_reply(self, hint: Option<NodeNumber>) -> Reply {
        match self {
            Stop::Retry => Reply::NotLeader { hint },
            Stop::Moved => Reply::Moved {},
            Stop::Fail(error) => Reply::Failed { code: error.code().0, message: error.message().to_owned() },
        }
    }
}

/// Sorts the errors of a replica's store.
impl From<Error> for Stop {
    fn from(error: Error) -> Stop {
        match error.code() {
            SqlState::SERIALIZATION_FAILURE
            | SqlState::DEADLOCK_DETECTED
            | SqlState::TRANSACTION_RESOLUTION_UNKNOWN
            | SqlState::CANNOT_CONNECT_NOW
            | SqlState::READ_ONLY_SQL_TRANSACTION
            | SqlState::IO_ERROR => Stop::Retry,
            _ => Stop::Fail(error),
        }
    }
}

pub(crate) fn wrong_reply() -> Error {
    Error::internal("a node has answered another request")
}
