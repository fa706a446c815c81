//! The lowest layer: what a database ([`database`]) and a session ([`session`]) hold between statements.
//! Nothing here runs a statement. [`tuning_hooks`] is the only way from the lower layers to self-tuning.

pub(crate) mod activity;
pub(crate) mod advisory_locks;
pub(crate) mod audit;
pub(crate) mod auto_parameters;
pub(crate) mod calls;
pub(crate) mod catalog_cache;
pub(crate) mod catalog_view;
pub(crate) mod changed_rows;
pub(crate) mod cluster;
pub(crate) mod cursors;
pub(crate) mod custom_plans;
pub(crate) mod database;
pub(crate) mod described;
pub(crate) mod gin_upkeep;
pub(crate) mod host_functions;
pub(crate) mod identity;
pub(crate) mod limits;
pub(crate) mod mailbox;
pub(crate) mod notices;
pub(crate) mod notifications;
pub(crate) mod params;
pub(crate) mod plan_cache;
pub(crate) mod prepared;
pub(crate) mod sequences;
pub(crate) mod server;
pub(crate) mod session;
pub(crate) mod session_plans;
pub(crate) mod settings;
pub(crate) mod snapshots;
pub(crate) mod statement_log;
pub(crate) mod temp_files;
pub(crate) mod temporary;
pub(crate) mod transaction;
pub(crate) mod tuning_hooks;
pub(crate) mod vector_upkeep;
