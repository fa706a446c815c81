//! The catalog as rows (fixed trees), and the statements that change it.
//!
//! | tree | key | value |
//! |---|---|---|
//! | 10 tables | table id, u32 big-endian | the table (see [`codec`]) |
//! | 11 statistics | table id, u32 big-endian | what ANALYZE found |
//! | 12 sequences | sequence id, u32 big-endian | the definition |
//! | 13 state | one zero byte | u8 version = 1 (2 while trees 20 and 21 have rows, 3 in format 4, 4 in format 10), u64 schema version, u32 next free id; in format 10, two u64 of lineage |
//! | 13 state | u8 3 | nothing: the database rechecks changed rows by default |
//! | 13 state | u8 1, tree id u32 big-endian | nothing: the tree belongs to an index build that has not finished |
//! | 14 sequence values | value id, u32 big-endian | i64 the last value reserved and u8 1; or i64 the next one (and u8 0) |
//! | 15 views | view id, u32 big-endian | the view |
//! | 16 types | type id, u32 big-endian | the user's type, collation, text search configuration or dictionary |
//! | 17 schemas | schema id, u32 big-endian | the user's schema; a row for id 0 says that `public` is gone |
//! | 18 comments | object id, u32 big-endian; u8 kind of part; a column's ordinal (u32 big-endian) or a name | the text |
//! | 19 functions | function id, u32 big-endian | the user's function |
//! | 20 roles | role id, u32 big-endian | the role |
//! | 21 security | object id, u32 big-endian | its owner, privileges and policies |
//! | 25 extensions | the name | the extension |
//!
//! `change.rs` has the invariants of concurrent changes. What binding found is checked again, since the catalog may be newer by then.

use orrery_types::catalog::codec;
use orrery_types::catalog::trees::{
    COMMENTS, FUNCTIONS, SCHEMAS, SEQUENCES, STATE, STATE_KEY, STATISTICS, TABLES, TYPES, VIEWS,
};
pub use orrery_types::catalog::trees::{SEQUENCE_VALUES, STATE_TREES};
pub use text_objects::TextChange;
pub use type_values::{TypeRewrite, ValueChange};
mod access;
mod alter;
mod apply;
mod capture;
mod change;
mod chunks;
mod comments;
mod extension_users;
mod extensions;
mod generated;
mod locale;
mod locks;
mod maintained;
mod meaning;
mod not_null;
mod placeholders;
mod recent_functions;
pub mod shards;
mod state;
pub(crate) use comments::has_constraint;
mod constraints;
mod declared;
mod drop;
mod functions;
mod hypertables;
mod index_expressions;
mod inheritance;
mod load;
pub mod online;
mod private;
mod publications;
mod rename;
mod rewrite;
mod schemas;
mod sequences;
mod text_objects;
mod type_values;
mod upgrade;
mod user_types;
mod views;
mod virtual_columns;

pub use apply::{execute, set_statistics};
pub use change::DdlHost;
pub use chunks::{add_chunk, wait_to_add_chunk};
pub use inheritance::locks_of_new;
pub use load::{load_catalog, newest_for_snapshot};
pub use placeholders::{buildable_placeholders, placeholder_notice};
pub use sequences::apply_options;
pub use state::{IdAllocator, canonical_state_row, prepare_commit};
pub use virtual_columns::virtual_columns;

use orrery_parse::ast::{
    AccessStatement, AlterTable, FunctionSecurity, OnCommit, SequenceOptions, ViewSecurity,
};
use orrery_types::catalog::CommentedPart;
use orrery_types::catalog::access::RoleId;
use orrery_types::catalog::declared::{DeclaredIndex, DeclaredTable};
use orrery_types::catalog::{
    CatalogFormat, Check, CheckOption, Column, Commented, Definition, ForeignKey, Function, IndexColumn,
    IndexOrigin, Inheritance, Sequence, Table, UserType, View, ViewColumn,
};
use std::sync::Arc;

/// A change of functions.
#[derive(Clone, Debug)]
pub enum FunctionChange {
    /// A new one: its id is handed out by [`execute`].
    Create {
        function: Function,
        /// OR REPLACE
        replace: bool,
        security: FunctionSecurity,
    },
    /// What it is now.
    Alter(Function, FunctionSecurity),
    /// DROP FUNCTION
    Drop { functions: Vec<Arc<Function>>, cascade: bool },
}

/// A change of schemas in the sense of SQL's CREATE SCHEMA.
#[derive(Clone, Debug)]
pub enum SchemaChange {
    /// A new one of this name, and its owner.
    Create(String, RoleId),
    /// Another name.
    Rename(u32, String),
    /// DROP SCHEMA
    Drop {
        ids: Vec<u32>,
        /// The tables in them.
        tables: Vec<Arc<Table>>,
        /// CASCADE: what is in them goes, too.
        cascade: bool,
    },
}

/// A change of the extensions that are recorded.
#[derive(Clone, Debug)]
pub enum ExtensionChange {
    /// `schema`: the id of a user's schema; `None`: `public`.
    Create {
        name: String,
        schema: Option<u32>,
    },
    Move {
        name: String,
        schema: Option<u32>,
    },
    Drop {
        names: Vec<String>,
        cascade: bool,
    },
}

/// A bound schema change.
#[derive(Clone, Debug)]
pub enum Ddl {
    /// CREATE TABLE
    CreateTable(Box<NewTable>),
    /// DROP TABLE
    DropTable { tables: Vec<Arc<Table>>, cascade: bool },
    /// CREATE VIEW
    CreateView(NewView),
    /// ALTER VIEW: what it is now.
    AlterView(View, ViewSecurity),
    /// DROP VIEW
    DropView { views: Vec<Arc<View>>, cascade: bool },
    /// CREATE, ALTER, DROP SCHEMA
    Schema(SchemaChange),
    /// CREATE, DROP EXTENSION
    Extension(ExtensionChange),
    /// Collations, and the configurations and dictionaries of text search.
    Text(TextChange),
    /// CREATE TYPE … AS RANGE: stored names, and the type of the bounds.
    CreateRange { name: String, multirange: String, element: orrery_types::SqlType },
    /// CREATE, ALTER, DROP FUNCTION
    Function(FunctionChange),
    /// Roles, owners, privileges and policies.
    Access {
        /// What: bound again when it is carried out.
        statement: Arc<AccessStatement>,
        /// The tables that it drops.
        tables: Vec<Arc<Table>>,
        /// What the user should know.
        notices: Vec<String>,
    },
    /// COMMENT ON; `None`: there is to be none.
    Comment(Commented, Option<String>),
    /// CREATE TYPE, CREATE DOMAIN: its id is handed out by [`execute`].
    CreateType(UserType),
    /// ALTER TYPE: what it is now.
    AlterType(UserType),
    /// ALTER TYPE that changes stored values.
    RewriteType(TypeRewrite),
    /// ALTER DOMAIN with constraints that hold for what is there, too.
    AlterDomain {
        /// What it is now.
        domain: UserType,
        /// Tables with columns of it, and the columns' ordinals.
        columns: Vec<(Arc<Table>, Vec<usize>)>,
        /// Names of constraints that the rows are held against; an empty one is NOT NULL.
        checks: Vec<String>,
    },
    /// DROP TYPE, DROP DOMAIN
    DropTypes {
        types: Vec<Arc<UserType>>,
        /// DROP DOMAIN
        domain: bool,
        cascade: bool,
    },
    /// CREATE SEQUENCE: its ids are handed out by [`execute`].
    CreateSequence(Sequence),
    /// ALTER SEQUENCE, and the table that owns it.
    AlterSequence(Box<SequenceChange>, Option<Arc<Table>>),
    /// DROP SEQUENCE
    DropSequence { ids: Vec<u32>, cascade: bool },
    /// ALTER TABLE
    AlterTable {
        table: Arc<Table>,
        /// What: bound when it is carried out, action by action.
        alter: Arc<AlterTable>,
        /// Tables that new foreign keys refer to.
        others: Vec<Arc<Table>>,
        /// Tables that change with it, or that it is tied to or loosened from.
        parts: Vec<Arc<Table>>,
        /// What the user should know.
        notices: Vec<String>,
    },
    /// CREATE INDEX: on which tables, and what. There are several where the first one is partitioned.
    CreateIndex(Vec<(Arc<Table>, NewIndex)>),
    /// REINDEX: tables and index names.
    Reindex {
        indexes: Vec<(Arc<Table>, String)>,
        /// Where rows are equal that should not be, they stay, and the index is [`orrery_types::catalog::Entries::Repeated`].
        is_forced: bool,
    },
    /// DROP INDEX: tables and index names.
    DropIndex(Vec<(Arc<Table>, String)>),
    /// The same with CASCADE: foreign keys that need them go, too.
    DropIndexCascade(Vec<(Arc<Table>, String)>),
    /// TRUNCATE
    Truncate {
        tables: Vec<Arc<Table>>,
        /// RESTART IDENTITY
        restart_identity: bool,
        /// They are materialized views: whether their rows come anew.
        refreshes: Option<bool>,
    },
    /// IF [NOT] EXISTS found nothing to do: the text of the notice.
    Nothing(String),
    /// Sets the locale of a database that has no definitions yet.
    SetLocale(orrery_types::catalog::locale::Locale),
}

impl Ddl {
    /// The tables whose rows or definition it changes: none of them may have checks that wait.
    pub fn changed_tables(&self) -> Vec<&Arc<Table>> {
        match self {
            Ddl::DropTable { tables, .. } | Ddl::Access { tables, .. } | Ddl::Truncate { tables, .. } => {
                tables.iter().collect()
            }
            Ddl::AlterTable { table, parts, .. } => std::iter::once(table).chain(parts).collect(),
            Ddl::CreateIndex(indexes) => indexes.iter().map(|it| &it.0).collect(),
            Ddl::RewriteType(change) => change.tables.iter().collect(),
            Ddl::Reindex { indexes, .. } => indexes.iter().map(|it| &it.0).collect(),
            _ => Vec::new(),
        }
    }
}

/// A table to be made; ids are handed out by [`execute`].
#[derive(Clone, Debug)]
pub struct NewTable {
    /// Its id, when it is there already; otherwise [`crate::bind::ITSELF`].
    pub id: u32,
    pub name: String,
    /// Its columns; `identity` and the default of a serial one are left `None` here.
    pub columns: Vec<Column>,
    /// The sequences of identity and serial columns.
    pub sequences: Vec<NewColumnSequence>,
    /// Ordinals of the primary key.
    pub primary_key: Vec<usize>,
    pub primary_key_name: Option<String>,
    /// UNIQUE constraints.
    pub indexes: Vec<NewIndex>,
    /// CHECK constraints.
    pub checks: Vec<Check>,
    /// FOREIGN KEY constraints.
    pub foreign_keys: Vec<ForeignKey>,
    /// Which tables it belongs to, and its partitions.
    pub inheritance: Inheritance,
    /// Its parents, and a default partition whose rows may be this one's by now.
    pub touched: Vec<Arc<Table>>,
    /// The partitions of tables that it refers to.
    pub referred: Vec<Arc<Table>>,
    /// A materialized view's query, and whether its rows come at once.
    pub materialized: Option<(NewView, bool)>,
    /// What becomes of it at a commit.
    pub on_commit: OnCommit,
    pub declared: DeclaredTable,
    /// Placeholder indexes that LIKE copies.
    pub placeholders: Vec<NewIndex>,
    /// Comments that LIKE copies.
    pub comments: Vec<(CommentedPart, String)>,
}

impl NewTable {
    /// One of this name, with nothing in it yet.
    pub fn named(name: &str, on_commit: OnCommit) -> NewTable {
        NewTable {
            id: crate::bind::ITSELF,
            name: name.to_owned(),
            columns: Vec::new(),
            sequences: Vec::new(),
            primary_key: Vec::new(),
            primary_key_name: None,
            indexes: Vec::new(),
            checks: Vec::new(),
            foreign_keys: Vec::new(),
            inheritance: Inheritance::default(),
            touched: Vec::new(),
            referred: Vec::new(),
            materialized: None,
            on_commit,
            declared: DeclaredTable::default(),
            placeholders: Vec::new(),
            comments: Vec::new(),
        }
    }

    pub fn has_primary_key(&self) -> bool {
        self.primary_key_name.is_some() || self.indexes.iter().any(|index| index.declared.is_primary)
    }

    /// Whether a constraint of the table has this name.
    pub fn has_constraint(&self, name: &str) -> bool {
        self.primary_key_name.as_deref() == Some(name)
            || self.checks.iter().any(|check| check.name == name)
            || self.foreign_keys.iter().any(|key| key.name == name)
            || self.indexes.iter().any(|index| index.is_constraint && index.name == name)
    }
}

/// The sequence of a column that is being made.
#[derive(Clone, Debug)]
pub struct NewColumnSequence {
    /// The column's ordinal.
    pub column: usize,
    /// Of an identity: ALWAYS. `None`: serial.
    pub identity: Option<bool>,
    /// Its definition, but for its ids and its owner.
    pub sequence: Sequence,
}

/// ALTER SEQUENCE
#[derive(Clone, Debug)]
pub struct SequenceChange {
    pub id: u32,
    /// What changes (the owner is in `owner`).
    pub options: SequenceOptions,
    /// OWNED BY
    pub owner: Option<Option<(u32, usize)>>,
    /// RENAME TO
    pub rename: Option<String>,
}

/// A view to be made.
#[derive(Clone, Debug)]
pub struct NewView {
    pub name: String,
    pub columns: Vec<ViewColumn>,
    pub query: Definition,
    /// OR REPLACE
    pub replace: bool,
    /// WITH CHECK OPTION
    pub check_option: Option<CheckOption>,
    pub security: ViewSecurity,
}

/// An index to be made.
#[derive(Clone, Debug)]
pub struct NewIndex {
    pub name: String,
    pub columns: Vec<IndexColumn>,
    /// UNIQUE
    pub unique: bool,
    /// NULLS NOT DISTINCT
    pub nulls_equal: bool,
    /// DEFERRABLE, INITIALLY DEFERRED
    pub timing: (bool, bool),
    /// Belongs to a constraint.
    pub is_constraint: bool,
    /// WHERE; its value is the last of `columns`.
    pub predicate: Option<Definition>,
    /// INCLUDE: ordinals.
    pub include: Vec<usize>,
    /// Hidden columns that its expressions need beside those of the table: their ordinals follow the table's.
    pub hidden: Vec<Column>,
    pub kind: orrery_types::catalog::IndexKind,
    pub origin: IndexOrigin,
    /// It is a placeholder index: see [`orrery_types::catalog::PlaceholderIndex`].
    pub placeholder: Option<String>,
    /// The placeholder stands for an index whose build has failed.
    pub has_failed: bool,
    /// The tree in which an [`online`] build has put its entries.
    pub built: Option<orrery_base::TreeId>,
    pub declared: DeclaredIndex,
}

impl NewIndex {
    /// As the catalog has it, once its entries are stored in this tree.
    pub(crate) fn into_index(
        self,
        tree: orrery_base::TreeId,
        format: CatalogFormat,
    ) -> orrery_types::catalog::Index {
        let NewIndex {
            name,
            columns,
            unique,
            nulls_equal,
            timing,
            is_constraint,
            predicate,
            include,
            hidden,
            origin,
            kind,
            placeholder: _,
            has_failed: _,
            built: _,
            declared,
        } = self;
        orrery_types::catalog::Index {
            tree,
            name,
            columns,
            unique,
            nulls_equal,
            timing,
            is_constraint,
            origin,
            first_tree: None,
            limits_keys: format < CatalogFormat::V4,
            // The predicate has a hidden column too.
            is_sparse: predicate.is_some() && (!unique || hidden.len() > 1 && format >= CatalogFormat::V10),
            predicate,
            include,
            entries: orrery_types::catalog::Entries::Sound,
            kind,
            declared,
        }
    }

    /// One of plain columns.
    pub fn plain(name: String, columns: Vec<IndexColumn>, unique: bool, is_constraint: bool) -> NewIndex {
        NewIndex {
            name,
            columns,
            unique,
            nulls_equal: false,
            timing: (false, false),
            is_constraint,
            predicate: None,
            include: Vec::new(),
            hidden: Vec::new(),
            kind: Default::default(),
            origin: IndexOrigin::User,
            placeholder: None,
            has_failed: false,
            built: None,
            declared: DeclaredIndex::default(),
        }
    }
}
