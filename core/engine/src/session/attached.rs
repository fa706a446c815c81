//! Support for an attached process, which uses a server's session as if it were embedded. That process parses
//! the statements and the server does the rest.

use crate::session::Session;
use crate::session::database::Database;
use crate::state::plan_cache::{PlanCache, parse_all};
use crate::state::prepared::Prepared;
use orrery_base::{Governor, Result};
use std::sync::Arc;

/// Parses statements without a database.
#[derive(Default)]
pub struct Parser(PlanCache);

impl Parser {
    /// As [`Session::parse`].
    pub fn parse(text: &str) -> Result<Vec<Arc<Prepared>>> {
        Parser::parse_under(text, None)
    }

    pub(super) fn parse_under(text: &str, governor: Option<&Governor>) -> Result<Vec<Arc<Prepared>>> {
        let all = parse_all(text, governor)?.into_iter();
        Ok(all.map(|parsed| Arc::new(Prepared::new(Arc::new(parsed), Vec::new()))).collect())
    }

    /// As [`Session::prepare`].
    pub fn prepare(&self, text: &str) -> Result<Arc<Prepared>> {
        self.0.get(text, None)
    }
}

impl Session {
    /// Marks the client, after [`Session::serve`], as an attached process that expects the behaviour of an
    /// embedded session.
    pub fn attach(&self) {
        self.handle.slot.with(|state| Arc::make_mut(&mut state.settings).is_attached = true);
    }

    /// The database that it is in.
    pub fn database(&self) -> Database {
        Database(self.handle.db.clone())
    }
}
