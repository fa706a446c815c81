//! Tells from the text of an `.slt` file where its sessions have no state, so that its database can be closed and opened again.

use crate::adapter::Letter;
use sqllogictest::{Connection, Record, StatementExpect};
use std::collections::BTreeSet;

/// A statement with one of these leaves state that is not followed further.
const LASTING: [&str; 7] =
    ["temp ", "temporary ", "pg_temp", "with hold", "set_config", "advisory", "setseed"];
/// A statement with one of these reads what earlier ones have left in memory.
const LOOKING_BACK: [&str; 7] =
    ["currval", "lastval", "from orrery.", "pg_stat_", "tune", "buffers", "checkpoint"];

/// Follows the records of one file.
pub struct SessionUse {
    /// The connections that are in a transaction block.
    in_block: BTreeSet<String>,
    /// Connections, each with the name of a setting or a prepared statement.
    named: BTreeSet<(String, String)>,
    is_lasting: bool,
    /// How many of the remaining records look back.
    looking_back_count: usize,
}

impl SessionUse {
    /// Before the first of these records.
    pub fn of(records: &[Record<Letter>]) -> SessionUse {
        let looking_back_count = records.iter().filter_map(parts).filter(|(_, sql)| looks_back(sql)).count();
        SessionUse {
            in_block: BTreeSet::new(),
            named: BTreeSet::new(),
            is_lasting: false,
            looking_back_count,
        }
    }

    /// Whether the next record may change something, and leaves the sessions without state.
    pub fn may_reopen_after(&mut self, record: &Record<Letter>) -> bool {
        let Some((connection, sql)) = parts(record) else { return false };
        self.looking_back_count -= usize::from(looks_back(&sql));
        let fails = matches!(record, Record::Statement { expected: StatementExpect::Error(_), .. });
        self.is_lasting |= !fails && LASTING.iter().any(|word| sql.contains(word));
        let words = Vec::from_iter(sql.split([' ', '\n', '=', '(', ';']).filter(|word| !word.is_empty()));
        match words[..] {
            ["commit" | "end" | "rollback" | "abort", ..]
                if words.contains(&"to") || sql.contains("and chain") => {}
            ["commit" | "rollback", "prepared", ..] => {}
            ["commit" | "end" | "rollback" | "abort", ..] | ["prepare", "transaction", ..] => {
                self.in_block.remove(&connection);
            }
            _ if fails => {}
            ["begin" | "start", ..] => {
                self.in_block.insert(connection);
            }
            ["set", "local" | "transaction" | "constraints", ..] => {}
            ["set" | "prepare", name, ..] => {
                self.named.insert((connection, name.to_owned()));
            }
            // A rollback would bring the setting back.
            ["reset" | "deallocate", name, ..] if !self.in_block.contains(&connection) => {
                self.named.remove(&(connection, name.to_owned()));
            }
            _ => {}
        }
        let has_state = self.is_lasting
            || self.looking_back_count > 0
            || !self.in_block.is_empty()
            || !self.named.is_empty();
        matches!(record, Record::Statement { .. }) && !fails && !has_state
    }
}

/// The name of a record's connection, and its SQL in lower case.
fn parts(record: &Record<Letter>) -> Option<(String, String)> {
    let (Record::Statement { connection, sql, .. } | Record::Query { connection, sql, .. }) = record else {
        return None;
    };
    let name = if let Connection::Named(name) = connection { name.clone() } else { String::new() };
    Some((name, sql.to_lowercase()))
}

fn looks_back(sql: &str) -> bool {
    LOOKING_BACK.iter().any(|word| sql.contains(word))
}
