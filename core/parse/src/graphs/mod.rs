//! The grammar of SQL/PGQ.

mod definitions;
mod patterns;
