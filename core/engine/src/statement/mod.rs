//! The second layer: runs one statement on a session's state.
//!
//! [`run`] is the general path: it opens the transaction, has [`bind`] plan the statement and lock its
//! tables, and starts the executor or the module of a utility statement. [`fast_path`] runs plans of few rows without a task.
//! Features join both through [`hooks`].

pub(crate) mod audit;
pub(crate) mod bind;
mod chunks;
pub(crate) mod control;
pub(crate) mod copy;
mod copy_files;
mod copy_parquet;
pub(crate) mod cursors;
pub(crate) mod describe;
mod dropped_columns;
pub(crate) mod environment;
pub(crate) mod erase;
pub(crate) mod errors;
pub(crate) mod execute_many;
pub(crate) mod explain;
pub(crate) mod fast_path;
mod hooks;
mod on_demand;
mod schema_elements;

mod cached;
pub(crate) mod maintained;
pub(crate) mod on_commit;
pub(crate) mod online_index;
pub(crate) mod placement;
pub(crate) mod privileges;
mod rebind;
pub(crate) mod result;
pub(crate) mod routines;
mod row_path;
pub(crate) mod run;
mod sandbox;
pub(crate) mod shard_layout;
pub(crate) mod shard_parts;
pub(crate) mod show;
pub(crate) mod slot_functions;
pub(crate) mod spool;
pub(crate) mod system_views;
pub(crate) mod temporary;
mod tenants;
mod tiers;
pub(crate) mod time_travel;
mod trial_track;
pub(crate) mod tuning_commands;
mod two_phase;
