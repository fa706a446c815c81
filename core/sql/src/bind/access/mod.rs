//! Access control: the statements that change roles, owners, privileges and policies, and the checks of all other statements.
//!
//! Everything is decided while a statement is bound. A plan belongs to one version of the catalog as one role sees it, so a plan that
//! is kept needs no further check, and REVOKE reaches it as any change of the schema does.

mod edit;
mod grants;
mod owners;
mod roles;

pub(crate) use edit::Edit;
