//! The trees that the catalogue itself is stored in. Their numbers are part of the file format.

use orrery_base::TreeId;
use orrery_base::system_trees::SystemTree;

/// Tables, by their ids.
pub const TABLES: TreeId = SystemTree::Tables.id();
/// What ANALYZE found, by tables' ids.
pub const STATISTICS: TreeId = SystemTree::Statistics.id();
/// Sequences, by their ids.
pub const SEQUENCES: TreeId = SystemTree::Sequences.id();
/// One row at [`STATE_KEY`]: the schema's version and the next free id.
pub const STATE: TreeId = SystemTree::State.id();
/// See [`STATE`].
pub const STATE_KEY: &[u8] = &[0];
/// Where the sequences' values are: key = value id (u32, big-endian), value = a position (i64, little-endian) and whether that
/// value was handed out (u8; not there in old files: no). Written by the engine's reservations, removed with the sequence.
pub const SEQUENCE_VALUES: TreeId = SystemTree::SequenceValues.id();
/// Views, by their ids.
pub const VIEWS: TreeId = SystemTree::Views.id();
/// Types that users made, by their ids.
pub const TYPES: TreeId = SystemTree::Types.id();
/// Schemas, by their ids.
pub const SCHEMAS: TreeId = SystemTree::Schemas.id();
/// Comments, by what they are on.
pub const COMMENTS: TreeId = SystemTree::Comments.id();
/// Functions that users made, by their ids.
pub const FUNCTIONS: TreeId = SystemTree::Functions.id();
/// Roles, by their ids.
pub const ROLES: TreeId = SystemTree::Roles.id();
/// Owners, privileges and policies, by the ids of their objects.
pub const SECURITY: TreeId = SystemTree::Security.id();
/// What self-tuning has learned. No transaction writes it: it is checkpoint metadata.
pub const TUNING: TreeId = SystemTree::Tuning.id();
/// One row at [`STATE_KEY`], by which a server knows the file. Backups leave it out.
pub const SERVER_MARK: TreeId = SystemTree::ServerMark.id();

/// The extensions that were created, by their names.
pub const EXTENSIONS: TreeId = SystemTree::Extensions.id();
/// Self-tuning's settings, pins and reverted decisions. They change no answer, so they are no part of the logical state.
pub const TUNING_DIRECTIVES: TreeId = SystemTree::TuningDirectives.id();

/// The definitions under which the change log's rows were written: see [`crate::changes::Relation`].
pub const CHANGE_RELATIONS: TreeId = SystemTree::ChangeRelations.id();
/// The readers for which the change log is kept. A key begins with `s` for a slot or `v` for a view, a value with the position.
pub const CHANGE_READERS: TreeId = SystemTree::ChangeReaders.id();
/// Publications, by their ids.
pub const PUBLICATIONS: TreeId = SystemTree::Publications.id();
/// At most one row at [`STATE_KEY`]: `max_slot_wal_keep_size`.
pub const CHANGE_LIMIT: TreeId = SystemTree::ChangeLimit.id();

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
