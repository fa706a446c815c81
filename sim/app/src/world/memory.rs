//! What a connection's next session must be told, so that its client notices no change: settings, and for a driver also the statements
//! of PREPARE and the channels of LISTEN.

use orrery_engine::{Prepared, Session, Settings};
use std::collections::BTreeSet;
use std::sync::Arc;

#[derive(Default)]
pub(crate) struct SessionMemory {
    pub has_listened: bool,
    kept: Vec<Entry>,
    /// Those of the open block, which a rollback undoes.
    pending: Vec<Entry>,
    /// The settings from before a call of `set_config`, whose arguments no text shows.
    before_call: Option<Arc<Settings>>,
}

struct Entry {
    sql: String,
    subject: Subject,
}

/// Of the entries with one subject, only the last counts.
#[derive(PartialEq)]
enum Subject {
    Text(String),
    Setting(String),
    Statement(String),
}

impl SessionMemory {
    /// What a new session runs, in order.
    pub fn statements(&self) -> impl Iterator<Item = &str> {
        self.kept.iter().map(|entry| entry.sql.as_str())
    }

    /// To be called before a driver's request runs.
    pub(super) fn anticipate(&mut self, sql: &str, session: &Session) {
        if self.before_call.is_none() && sql.to_ascii_lowercase().contains("set_config") {
            self.before_call = session.settings();
        }
    }

    /// To be called for a statement that has succeeded.
    pub(super) fn note(&mut self, statement: &Prepared, is_served: bool) {
        let sql = statement.text().to_owned();
        self.has_listened |= statement.is_listen();
        if let Some(name) = statement.prepared_name().filter(|_| is_served) {
            // No rollback undoes it.
            self.keep(Entry { sql, subject: Subject::Statement(name.to_owned()) });
        } else if statement.changes_settings() || is_served && statement.changes_channels() {
            self.pending.push(Entry { subject: Subject::Text(sql.clone()), sql });
        }
    }

    pub(super) fn roll_back(&mut self) {
        self.pending.clear();
    }

    /// To be called when the session is outside a block again.
    pub(super) fn commit(&mut self, session: &Session) {
        std::mem::take(&mut self.pending).into_iter().for_each(|entry| self.keep(entry));
        self.kept.retain(|entry| !matches!(&entry.subject, Subject::Statement(name) if session.named_statement(name).is_err()));
        let Some((before, after)) = self.before_call.take().zip(session.settings()) else { return };
        let custom = after.custom.keys().map(String::as_str);
        for name in BTreeSet::from_iter(Settings::names().into_iter().chain(custom)) {
            let Some(value) =
                after.show(name).ok().filter(|value| before.show(name).ok().as_ref() != Some(value))
            else {
                continue;
            };
            // The text of a search path is a list of names already.
            let is_list = name == "search_path" && !value.is_empty();
            let value = if is_list { value } else { format!("'{}'", value.replace('\'', "''")) };
            let quoted =
                Vec::from_iter(name.split('.').map(|part| format!("\"{}\"", part.replace('"', "\"\""))));
            self.keep(Entry {
                sql: format!("SET {} = {value}", quoted.join(".")),
                subject: Subject::Setting(name.to_owned()),
            });
        }
    }

    fn keep(&mut self, entry: Entry) {
        self.kept.retain(|earlier| earlier.subject != entry.subject);
        self.kept.push(entry);
    }
}
