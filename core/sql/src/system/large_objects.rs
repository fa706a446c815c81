//! What the engine knows of large objects. `large_objects.sql` implements them.

use super::OID;
use orrery_types::SqlType::{self, Bytea, Int4, Int8};

/// The schema of their tables. pg_dump and psql pass over a schema whose name begins with `pg_`.
pub const SCHEMA: &str = "pg_large_objects";

/// The list of them, which every role may read.
pub const METADATA: &str = "pg_largeobject_metadata";

/// A function that drivers call by its number, which is PostgreSQL's.
pub struct NumberedFunction {
    pub oid: u32,
    pub name: &'static str,
    pub args: &'static [SqlType],
    pub result: SqlType,
}

pub static FUNCTIONS: &[NumberedFunction] = &[
    NumberedFunction { oid: 715, name: "lo_create", args: &[OID], result: OID },
    NumberedFunction { oid: 952, name: "lo_open", args: &[OID, Int4], result: Int4 },
    NumberedFunction { oid: 953, name: "lo_close", args: &[Int4], result: Int4 },
    NumberedFunction { oid: 954, name: "loread", args: &[Int4, Int4], result: Bytea },
    NumberedFunction { oid: 955, name: "lowrite", args: &[Int4, Bytea], result: Int4 },
    NumberedFunction { oid: 956, name: "lo_lseek", args: &[Int4, Int4, Int4], result: Int4 },
    NumberedFunction { oid: 957, name: "lo_creat", args: &[Int4], result: OID },
    NumberedFunction { oid: 958, name: "lo_tell", args: &[Int4], result: Int4 },
    NumberedFunction { oid: 964, name: "lo_unlink", args: &[OID], result: Int4 },
    NumberedFunction { oid: 1004, name: "lo_truncate", args: &[Int4, Int4], result: Int4 },
    NumberedFunction { oid: 3170, name: "lo_lseek64", args: &[Int4, Int8, Int4], result: Int8 },
    NumberedFunction { oid: 3171, name: "lo_tell64", args: &[Int4], result: Int8 },
    NumberedFunction { oid: 3172, name: "lo_truncate64", args: &[Int4, Int8], result: Int4 },
];

/// The query that exports a table of this name, if it is that of the owners. The number of a dropped role could mean another role
/// in the copy, and the view has the superuser in its place.
pub fn export_query(table: &str) -> Option<String> {
    (table.strip_prefix(SCHEMA) == Some(".objects"))
        .then(|| format!("SELECT oid::bigint AS loid, lomowner::regrole AS owner FROM pg_catalog.{METADATA}"))
}
