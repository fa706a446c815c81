//! The workload `shards`: nodes with a metadata group and many shards, each replica on a disk of its own ([`world`], [`process`]).
//!
//! [`clients`] coordinate transactions on every node, and [`history`] judges their record. In some seeds [`sql`] runs beside them. [`script`]
//! draws the splits, merges, moves and faults from a seed. [`scaling`] counts the work as the cluster grows,
//! and [`round_trips`] the waits of one statement.

mod clients;
mod follower;
mod history;
pub mod interactive;
mod loss;
mod process;
pub mod round_trips;
pub mod scaling;
mod script;
mod sql;
pub(crate) mod world;

pub(crate) use script::run_seed;
