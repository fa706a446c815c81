//! Described statements: a prepared statement with the parameter and column types that its client was told,
//! and the session's named statements.

use crate::state::limits::Kept;
use crate::state::prepared::Prepared;
use crate::state::session::SessionState;
use orrery_base::time::Micros;
use orrery_base::{Cause, Error, Result, SqlState};
use orrery_plan::Field;
use orrery_sql::bind::Signature;
use orrery_sql::system::type_oid;
use orrery_types::SqlType;
use orrery_types::catalog::Catalog;
use std::sync::{Arc, OnceLock};

/// About what the shortest prepared statement takes with its plan.
const STATEMENT_BYTES: usize = 4 << 10;

/// A statement's parameter and column types.
#[derive(Clone, Debug, PartialEq)]
pub struct StatementDescription {
    /// The types of its parameters.
    pub parameters: Vec<SqlType>,
    /// The columns of its rows; `None` for a statement that gives none.
    pub fields: Option<Vec<Field>>,
}

/// A prepared statement with the parameter and column types that its client was told.
pub struct Described {
    /// `None`: the text had no statement.
    pub prepared: Option<Arc<Prepared>>,
    /// There may be more parameters than the text names.
    pub description: StatementDescription,
    /// The type OIDs of the parameters.
    pub parameter_oids: Vec<u32>,
    /// The catalog that defines the user-defined types of its parameters and columns.
    pub catalog: Arc<Catalog>,
    pub signature: Option<Arc<Signature>>,
    pub(crate) prepared_at: Micros,
    /// PREPARE made it, not a message of the protocol.
    pub(crate) is_from_sql: bool,
    /// Set if another node of the cluster has described it, and this one has not: a hash of its columns.
    pub(crate) mirrored_columns: Option<u64>,
    /// Its memory, once it has a name.
    pub(crate) kept: OnceLock<Kept>,
}

impl Described {
    pub(crate) fn new(
        prepared: Option<Arc<Prepared>>,
        description: StatementDescription,
        catalog: Arc<Catalog>,
        prepared_at: Micros,
    ) -> Self {
        let parameter_oids = description.parameters.iter().map(|&ty| type_oid(ty) as u32).collect();
        let signature = prepared.as_ref().and_then(|it| it.signature(description.fields.as_deref()?));
        Described {
            prepared,
            description,
            parameter_oids,
            catalog,
            signature,
            prepared_at,
            is_from_sql: false,
            mirrored_columns: None,
            kept: OnceLock::new(),
        }
    }

    /// Whether it needs [`crate::Session::bind_mirrored`] before its description can be used.
    pub fn is_unbound(&self) -> bool {
        self.mirrored_columns.is_some()
    }

    /// The message of the error that tells a client to prepare its statement again.
    pub const STALE: &str = "cached plan must not change result type";

    /// Errors: 0A000 when rows of these columns are not what the client was told.
    pub fn check_fields(&self, fields: &[Field]) -> Result<()> {
        match self.description.fields.as_deref() == Some(fields) {
            true => Ok(()),
            false => Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, Described::STALE)
                .caused_by(Cause::ResultTypeChanged)),
        }
    }
}

impl SessionState {
    /// Errors: 42P05, 53200.
    pub(crate) fn name_statement(&mut self, name: &str, statement: Arc<Described>) -> Result<()> {
        if self.prepared.contains_key(name) {
            let message = format!("prepared statement \"{name}\" already exists");
            return Err(Error::new(SqlState::DUPLICATE_PREPARED_STATEMENT, message));
        }
        let counted = statement.prepared.as_ref().filter(|_| self.user_limit_bytes().is_some());
        let tree_bytes = counted.map_or(0, |it| orrery_parse::estimated_bytes(it.text()));
        if let Some(kept) = self.keep(STATEMENT_BYTES + tree_bytes)? {
            statement.kept.get_or_init(|| kept);
        }
        Arc::make_mut(&mut self.prepared).insert(name.to_owned(), statement);
        Ok(())
    }

    /// The statement that EXECUTE names. Errors: 26000.
    pub(crate) fn executed(&self, name: &str) -> Result<Arc<Prepared>> {
        let prepared = self.prepared.get(name).and_then(|it| it.prepared.clone());
        // PREPARE accepts only queries and DML, but the protocol accepts any statement, and EXECUTE must not
        // recurse.
        prepared.filter(|it| it.command().is_some()).ok_or_else(|| no_such_statement(name))
    }
}

pub(crate) fn no_such_statement(name: &str) -> Error {
    let message = format!("prepared statement \"{name}\" does not exist");
    Error::new(SqlState::INVALID_SQL_STATEMENT_NAME, message)
}
