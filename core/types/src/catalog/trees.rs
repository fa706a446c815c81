//! The trees that the catalogue itself is stored in. Their numbers are part of the file format.

use orrery_base::TreeId;

/// Tables, by their ids.
pub const TABLES: TreeId = TreeId(10);
/// What ANALYZE found, by tables' ids.
pub const STATISTICS: TreeId = TreeId(11);
/// Sequences, by their ids.
pub const SEQUENCES: TreeId = TreeId(12);
/// One row at [`STATE_KEY`]: the schema's version and the next free id.
pub const STATE: TreeId = TreeId(13);
/// See [`STATE`].
pub const STATE_KEY: &[u8] = &[0];
/// Where the sequences' values are: key = value id (u32, big-endian), value = a position (i64, little-endian) and whether that
/// value was handed out (u8; not there in old files: no). Written by the engine's reservations, removed with the sequence.
pub const SEQUENCE_VALUES: TreeId = TreeId(14);
/// Views, by their ids.
pub const VIEWS: TreeId = TreeId(15);
/// Types that users made, by their ids.
pub const TYPES: TreeId = TreeId(16);
/// Schemas, by their ids.
pub const SCHEMAS: TreeId = TreeId(17);
/// Comments, by what they are on.
pub const COMMENTS: TreeId = TreeId(18);
/// Functions that users made, by their ids.
pub const FUNCTIONS: TreeId = TreeId(19);
/// Roles, by their ids.
pub const ROLES: TreeId = TreeId(20);
/// Owners, privileges and policies, by the ids of their objects.
pub const SECURITY: TreeId = TreeId(21);
/// What self-tuning has learned. No transaction writes it: it is checkpoint metadata.
pub const TUNING: TreeId = TreeId(22);
/// One row at [`STATE_KEY`], by which a server knows the file. Backups leave it out.
pub const SERVER_MARK: TreeId = TreeId(30);

/// The extensions that were created, by their names.
pub const EXTENSIONS: TreeId = TreeId(25);
/// Self-tuning's settings, pins and reverted decisions. They change no answer, so they are no part of the logical state.
pub const TUNING_DIRECTIVES: TreeId = TreeId(26);

/// The definitions under which the change log's rows were written: see [`crate::changes::Relation`].
pub const CHANGE_RELATIONS: TreeId = TreeId(44);
/// The readers for which the change log is kept. A key begins with `s` for a slot or `v` for a view, a value with the position.
pub const CHANGE_READERS: TreeId = TreeId(45);
/// Publications, by their ids.
pub const PUBLICATIONS: TreeId = TreeId(46);
/// At most one row at [`STATE_KEY`]: `max_slot_wal_keep_size`.
pub const CHANGE_LIMIT: TreeId = TreeId(47);

/// The catalogue's trees that are part of a database's logical state (statistics are not: they are derived).
pub const STATE_TREES: [TreeId; 13] = [
    TABLES,
    SEQUENCES,
    STATE,
    SEQUENCE_VALUES,
    VIEWS,
    TYPES,
    SCHEMAS,
    COMMENTS,
    FUNCTIONS,
    ROLES,
    SECURITY,
    EXTENSIONS,
    PUBLICATIONS,
];
