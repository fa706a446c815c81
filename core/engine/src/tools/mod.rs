//! Operations on a whole database: integrity check, backup, schema export, salvage, repair, and the copies of a server's roles.

#[cfg(test)]
mod audit_tests;
pub(crate) mod backup;
pub(crate) mod check;
mod erasures;
pub(crate) mod export;
mod keys;
pub(crate) mod repair;
pub(crate) mod role_copies;
pub(crate) mod salvage;
pub(crate) mod state_hash;
