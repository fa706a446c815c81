//! What planner and executor know of functions beside their results: how long they take, what they change or depend on. No other file
//! of theirs tells functions apart by name.

use super::{Aggregate, Scalar};
use orrery_types::SqlType;
use orrery_types::datum::Datum;

/// Rows over which one function that takes long is computed at once.
pub const LONG_ROW_COUNT: usize = 1024;

/// How long a function may take for one row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effort {
    /// Less than whoever waits would notice for a batch.
    Little,
    /// So long that only so many rows are computed before somebody looks whether the statement was cancelled.
    Rows(usize),
    /// As [`Effort::Rows`], of [`LONG_ROW_COUNT`] that all such calls of an expression share.
    Long,
    /// Its result may be far longer than its arguments, so batches are sized by their bytes.
    Widens,
}

impl Scalar {
    /// How long it may take.
    pub fn effort(&self) -> Effort {
        let is_numeric = self.args.first() == Some(&SqlType::Numeric);
        match self.name {
            "crypt" => Effort::Rows(1),
            name if name.starts_with("pgp_sym_") => Effort::Rows(4),
            "encrypt" | "decrypt" | "encrypt_iv" | "decrypt_iv" => Effort::Rows(64),
            "factorial" | "repeat" | "lpad" | "rpad" => Effort::Rows(4),
            "^" | "power" | "exp" | "ln" | "log" if is_numeric => Effort::Rows(4),
            "replace" | "~" | "~*" | "!~" | "!~*" => Effort::Rows(64),
            name if name.starts_with("regexp_") => Effort::Rows(64),
            "array_fill" | "[] =" | "[:] =" => Effort::Widens,
            name if takes_long(name) => Effort::Long,
            _ => Effort::Little,
        }
    }

    /// Whether it takes less for a row than finding the row's argument in a hash table would.
    pub fn is_vectorised(&self) -> bool {
        self.operator.is_some()
            || matches!(self.name, "time_bucket" | "length" | "char_length" | "character_length")
    }

    /// Whether it is worth carrying its arguments through a sort, to compute it only for the rows that LIMIT keeps.
    pub fn is_expensive(&self) -> bool {
        matches!(self.name, "ts_headline" | "ts_rank" | "ts_rank_cd" | "to_tsvector" | "crypt")
            || self.name.starts_with("pgp_sym_")
    }

    /// Whether it asks for more of the statement than its transaction's start and the session's settings.
    pub fn needs_statement(&self) -> bool {
        self.name == "statement_timestamp" || super::asks_running(self)
    }

    /// Whether it is volatile only in that it draws a UUID, so that nobody notices a call whose result is discarded.
    pub fn draws_uuid(&self) -> bool {
        matches!(self.name, "gen_random_uuid" | "uuid_generate_v4" | "uuidv4")
    }

    /// Whether it changes something beside its result: a sequence, a lock, another session, what is drawn next.
    pub fn has_effect(&self) -> bool {
        matches!(self.name, "nextval" | "setval" | "setseed") || super::asks_advisory(self)
    }
}

impl Aggregate {
    /// Whether it can be computed over parts of the rows, and then over their results.
    pub fn is_decomposable(&self) -> bool {
        matches!(
            self.name,
            "count"
                | "sum"
                | "avg"
                | "min"
                | "max"
                | "bool_and"
                | "bool_or"
                | "every"
                | "bit_and"
                | "bit_or"
                | "bit_xor"
                | "variance"
                | "var_samp"
                | "var_pop"
                | "stddev"
                | "stddev_samp"
                | "stddev_pop"
        )
    }

    /// For `min` and `max`: whether it is `max`.
    pub fn is_maximum(&self) -> Option<bool> {
        matches!(self.name, "min" | "max").then(|| self.name == "max")
    }

    pub fn is_count(&self) -> bool {
        self.name == "count"
    }

    /// Its result over no rows, where that is known.
    pub fn of_no_rows(&self) -> Option<Datum> {
        match self.name {
            "count" => Some(Datum::Int8(0)),
            "sum" | "avg" | "min" | "max" | "bool_and" | "bool_or" | "every" | "string_agg" => {
                Some(Datum::Null)
            }
            _ => None,
        }
    }
}

/// Whether a function takes microseconds a row: a batch of those may be long when somebody waits for its end.
fn takes_long(name: &str) -> bool {
    matches!(name, "md5" | "sha224" | "sha256" | "sha384" | "sha512" | "format")
        || ["to_", "ts_", "json", "row_to_json", "array_to_"].iter().any(|start| name.starts_with(start))
}
