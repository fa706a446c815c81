//! The store over disks that fail, and against models.

mod adopt;
mod archive;
mod checkpoint_metadata;
mod closing;
mod flushes;
mod history;
mod large_locks;
mod long;
mod old_snapshots;
mod pages_crash;
mod pages_damage;
mod pages_disk;
mod pages_model;
mod pages_shape;
mod pages_shrink;
mod queue;
mod ranges;
mod spill;
mod txn_faults;
mod txn_model;
mod txn_support;
