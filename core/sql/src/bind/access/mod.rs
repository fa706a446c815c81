//! Access control: the statements that change roles, owners, privileges and policies, and the checks of all other statements.
//!
//! Everything is decided while a statement is bound. A plan belongs to one version of the catalog as one role sees it, so a plan that
//! is kept needs no further check, and REVOKE reaches it as any change of the schema does.

mod edit;
mod grants;
mod inquiry;
mod owners;
mod policies;
mod publications;
mod rights;
mod roles;
mod row_security;
mod rules;
mod statements;
mod time_travel;
mod triggers;
mod types;

pub(crate) use edit::Edit;
pub(crate) use rights::{AccessChecker, Actor, ColumnRights, Target};
pub(crate) use row_security::{Secured, in_order};
pub(crate) use statements::{admit, authorize};
pub use time_travel::refuse_old_rights;
