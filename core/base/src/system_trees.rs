//! The trees below [`TreeId::FIRST_USER`]: their numbers, which are part of the file format, and what each may hold of users' rows.
//! ERASE goes through this list, so a new tree cannot get a number without saying how it is erased.

use crate::TreeId;

/// What a system tree may hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Contents {
    /// Counters, positions and ids.
    Counters,
    /// What users have written in DDL. Self-tuning puts no value of a row into a definition.
    Definitions,
    StatementsWithoutLiterals,
    /// Salted hashes of erased keys, which restores need.
    KeyHashes,
    /// Values of rows, by table.
    Samples,
    /// The rows of transactions that have not ended.
    PendingWrites,
    /// The rows of the change log.
    Changes,
    /// The keys at which shards are split.
    ShardBounds,
    /// Rows and keys in a shard's own store.
    ShardRows,
}

macro_rules! system_trees {
    ($($name:ident = $number:literal: $contents:ident,)+) => {
        /// `docs/internals/format.md` describes their rows.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum SystemTree {
            $($name = $number,)+
        }

        impl SystemTree {
            pub const ALL: &[SystemTree] = &[$(SystemTree::$name,)+];

            pub const fn id(self) -> TreeId {
                TreeId(self as u32)
            }

            pub fn contents(self) -> Contents {
                match self {
                    $(SystemTree::$name => Contents::$contents,)+
                }
            }
        }
    };
}

system_trees! {
    Tables = 10: Definitions,
    Statistics = 11: Samples,
    Sequences = 12: Definitions,
    State = 13: Counters,
    SequenceValues = 14: Counters,
    Views = 15: Definitions,
    Types = 16: Definitions,
    Schemas = 17: Definitions,
    Comments = 18: Definitions,
    Functions = 19: Definitions,
    Roles = 20: Definitions,
    Security = 21: Definitions,
    Tuning = 22: StatementsWithoutLiterals,
    Extensions = 25: Definitions,
    TuningDirectives = 26: StatementsWithoutLiterals,
    ServerMark = 30: Definitions,
    Prepared = 40: PendingWrites,
    Erasures = 41: KeyHashes,
    ChangeEntries = 42: Changes,
    ChangeParts = 43: Changes,
    ChangeRelations = 44: Definitions,
    ChangeReaders = 45: Counters,
    Publications = 46: Definitions,
    ChangeLimit = 47: Counters,
    ApiKeys = 50: Definitions,
    AuditBlocks = 55: StatementsWithoutLiterals,
    AuditPolicy = 56: Definitions,
    AuditAuthors = 57: Counters,
    ShardMap = 60: ShardBounds,
    ShardDecisions = 61: Counters,
    ShardedTrees = 62: Definitions,
    ShardDescriptor = 63: ShardBounds,
    ShardUndo = 64: ShardRows,
    ShardIntents = 65: ShardRows,
    ShardParkedLocks = 66: ShardRows,
    ShardLocalDecisions = 67: ShardRows,
    FormerShardLayout = 68: ShardBounds,
}
