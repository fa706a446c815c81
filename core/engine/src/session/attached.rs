//! What it takes to use a session from another process as if it were embedded there: that process parses, the server does the rest.

use crate::database::Database;
use crate::session::Session;
use crate::statement::params::refuse_nul;
use crate::statement::plans::{PlanCache, Prepared};
use orrery_base::Result;
use std::sync::Arc;

/// Makes statements without a database.
#[derive(Default)]
pub struct Parser(PlanCache);

impl Parser {
    /// As [`Session::parse`].
    pub fn parse(text: &str) -> Result<Vec<Arc<Prepared>>> {
        refuse_nul(text)?;
        let all = orrery_parse::statements(text)?.into_iter();
        Ok(all.map(|parsed| Arc::new(Prepared::new(Arc::new(parsed), Vec::new()))).collect())
    }

    /// As [`Session::prepare`].
    pub fn prepare(&self, text: &str) -> Result<Arc<Prepared>> {
        self.0.get(text)
    }
}

impl Prepared {
    /// Whether it may leave something behind outside a transaction block, as far as its text tells. It parses the text again.
    pub fn may_write(&self) -> bool {
        !self.is_control() && orrery_sql::bind::may_write(&self.parsed)
    }
}

impl Session {
    /// After [`Session::serve`]: its client is a process that has joined the database, and wants the answers of an embedded one.
    pub fn join(&self) {
        self.slot.with(|state| Arc::make_mut(&mut state.settings).is_attached = true);
    }

    /// The database that it is in.
    pub fn database(&self) -> Database {
        Database(self.db.clone())
    }
}
