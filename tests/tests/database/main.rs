//! The database as programs see it, and what no single crate can promise: one binary, since each is linked with everything.

mod as_of;
mod backup;
mod cancel;
mod catalog;
mod check;
mod concurrency;
mod conformance;
mod crash;
mod damage;
mod describe;
mod differential;
mod disk;
mod export_seeds;
mod flights;
mod index_entries;
mod input;
mod join_order;
mod locks;
mod mixed;
mod roles;
mod salvage;
mod schema_changes;
mod serializable;
mod system_views;
mod tpch;
mod tuning;
