//! What the database tells of itself: relations made while a statement reads them, figures of statements, statistics kept fresh, and the
//! schema for people and tools.

pub(crate) mod activity;
pub(crate) mod auto_analyze;
pub(crate) mod cluster;
pub(crate) mod days;
pub(crate) mod describe;
pub(crate) mod own;
pub(crate) mod statements;
pub(crate) mod system_views;
