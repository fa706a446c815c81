//! Definitions of tables, views, sequences and indexes.

use super::{Expr, InheritanceClauses, Name, PartitionBound, Query};
use orrery_types::SqlType;
use orrery_types::catalog::declared::{DeclaredColumn, DeclaredTable, ReplicaIdentity};
use orrery_types::catalog::options::{OptionChanges, StorageOptions};
use orrery_types::catalog::{Action, CheckOption};

/// CREATE VIEW
#[derive(Clone, Debug)]
pub struct CreateView {
    /// TEMPORARY
    pub temporary: bool,
    pub name: Name,
    /// OR REPLACE
    pub or_replace: bool,
    /// Names of its columns; fewer than it has, or none, keep the query's.
    pub columns: Vec<Name>,
    /// Its query.
    pub query: Query,
    /// The query's text.
    pub text: String,
    /// WITH CHECK OPTION
    pub check_option: Option<CheckOption>,
    pub security: super::ViewSecurity,
}

/// CREATE TABLE
#[derive(Clone, Debug)]
pub struct CreateTable {
    pub name: Name,
    /// TEMPORARY
    pub temporary: bool,
    /// IF NOT EXISTS
    pub if_not_exists: bool,
    pub columns: Vec<ColumnDef>,
    /// Its constraints, those written at a column too.
    pub constraints: Vec<Constraint>,
    /// LIKE
    pub likes: Vec<Like>,
    /// INHERITS, PARTITION OF, PARTITION BY.
    pub inheritance: InheritanceClauses,
    /// ON COMMIT
    pub on_commit: OnCommit,
    /// UNLOGGED, WITH
    pub declared: DeclaredTable,
}

/// What becomes of a temporary table when a transaction commits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OnCommit {
    #[default]
    PreserveRows,
    DeleteRows,
    Drop,
}

/// `LIKE table [INCLUDING …]` in CREATE TABLE.
#[derive(Clone, Debug)]
pub struct Like {
    /// After how many of the written columns.
    pub place: usize,
    pub table: Name,
    /// What is copied beside columns, types and NOT NULL: the words of INCLUDING.
    pub including: Vec<String>,
}

/// CREATE TABLE AS, SELECT INTO
#[derive(Clone, Debug)]
pub struct CreateTableAs {
    pub name: Name,
    /// TEMPORARY
    pub temporary: bool,
    /// IF NOT EXISTS
    pub if_not_exists: bool,
    /// Names for its columns; the query's where there are none.
    pub columns: Vec<Name>,
    /// What it is made of.
    pub query: Box<Query>,
    /// AS EXECUTE: the prepared statement that has the query, and its arguments.
    pub executes: Option<(Name, Vec<Expr>)>,
    /// Not WITH NO DATA.
    pub with_data: bool,
    /// CREATE MATERIALIZED VIEW: its query's text.
    pub materialized: Option<String>,
    /// ON COMMIT
    pub on_commit: OnCommit,
    /// UNLOGGED, WITH
    pub declared: DeclaredTable,
}

/// A column of CREATE TABLE.
#[derive(Clone, Debug)]
pub struct ColumnDef {
    pub name: Name,
    pub ty: super::TypeName,
    /// NOT NULL (serial too).
    pub not_null: bool,
    /// serial
    pub serial: bool,
    /// NULL was written.
    pub null: bool,
    /// DEFAULT: its text and tree.
    pub default: Option<(String, Expr)>,
    /// GENERATED … AS IDENTITY
    pub identity: Option<IdentityDef>,
    /// GENERATED ALWAYS AS (expression) STORED: its text and tree.
    pub generated: Option<(String, Expr)>,
    pub declared: DeclaredColumn,
}

/// An identity column.
#[derive(Clone, Debug)]
pub struct IdentityDef {
    /// ALWAYS
    pub always: bool,
    /// Of its sequence.
    pub options: SequenceOptions,
}

/// Options of a sequence, as far as they were said. `Some(None)`: NO MINVALUE, NO MAXVALUE, RESTART without a value, OWNED BY
/// NONE.
#[derive(Clone, Debug, Default)]
pub struct SequenceOptions {
    /// AS, and where it stands.
    pub ty: Option<(SqlType, u32)>,
    /// INCREMENT BY
    pub increment: Option<i64>,
    /// MINVALUE
    pub min: Option<Option<i64>>,
    /// MAXVALUE
    pub max: Option<Option<i64>>,
    /// START WITH
    pub start: Option<i64>,
    /// RESTART
    pub restart: Option<Option<i64>>,
    /// CACHE: checked and kept; the engine chooses how many values it reserves at once.
    pub cache: Option<i64>,
    /// CYCLE
    pub cycle: Option<bool>,
    /// OWNED BY table.column
    pub owner: Option<Option<(Name, Name)>>,
    /// SEQUENCE NAME, of an identity column's.
    pub name: Option<Name>,
}

impl SequenceOptions {
    /// Whether nothing was said.
    pub fn is_empty(&self) -> bool {
        let SequenceOptions { ty, increment, min, max, start, restart, cache, cycle, owner, name } = self;
        let numbers = increment.is_none() && start.is_none() && cache.is_none() && restart.is_none();
        let limits = min.is_none() && max.is_none() && cycle.is_none();
        numbers && limits && ty.is_none() && owner.is_none() && name.is_none()
    }
}

/// CREATE SEQUENCE
#[derive(Clone, Debug)]
pub struct CreateSequence {
    /// TEMPORARY
    pub temporary: bool,
    pub name: Name,
    /// IF NOT EXISTS
    pub if_not_exists: bool,
    /// Its options.
    pub options: SequenceOptions,
}

/// ALTER SEQUENCE
#[derive(Clone, Debug)]
pub struct AlterSequence {
    pub name: Name,
    /// IF EXISTS
    pub if_exists: bool,
    pub options: SequenceOptions,
    /// RENAME TO
    pub rename: Option<Name>,
    /// SET SCHEMA
    pub schema: Option<Name>,
}

/// A constraint of CREATE TABLE.
#[derive(Clone, Debug)]
pub struct Constraint {
    /// CONSTRAINT name
    pub name: Option<Name>,
    /// What it asks for.
    pub kind: ConstraintKind,
    /// DEFERRABLE, INITIALLY DEFERRED
    pub deferrable: (bool, bool),
    /// NOT VALID
    pub not_valid: bool,
    /// NO INHERIT
    pub no_inherit: bool,
    /// WITH of a key.
    pub options: StorageOptions,
    /// Where it stands.
    pub at: u32,
    pub not_enforced: bool,
    /// Its last column says WITHOUT OVERLAPS or PERIOD.
    pub has_period: bool,
}

impl Constraint {
    /// Whether it makes an index.
    pub fn is_key(&self) -> bool {
        matches!(
            self.kind,
            ConstraintKind::PrimaryKey(..) | ConstraintKind::Unique(_) | ConstraintKind::Exclude(_)
        )
    }
}

/// ALTER TABLE
#[derive(Clone, Debug)]
pub struct AlterTable {
    pub name: Name,
    /// ONLY
    pub only: bool,
    /// IF EXISTS
    pub if_exists: bool,
    /// The statement says MATERIALIZED VIEW.
    pub is_materialized_view: bool,
    pub actions: Vec<AlterAction>,
}

/// What follows a constraint, or ALTER CONSTRAINT, as far as it is said.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ConstraintAttributes {
    /// DEFERRABLE, and INITIALLY DEFERRED.
    pub timing: Option<(bool, bool)>,
    pub not_valid: bool,
    pub is_enforced: Option<bool>,
    pub is_inherited: Option<bool>,
}

/// A statement about how PostgreSQL stores rows or estimates their number. It changes no answer, and does nothing here.
#[derive(Clone, Debug)]
pub struct InertStatement {
    pub tag: &'static str,
    /// A table or an index that must exist.
    pub relation: Option<Name>,
    /// Why nothing is done.
    pub reason: &'static str,
}

/// One action of ALTER TABLE.
#[derive(Clone, Debug)]
pub enum AlterAction {
    AddColumn {
        definition: Box<ColumnDef>,
        constraints: Vec<Constraint>,
        if_not_exists: bool,
    },
    DropColumn {
        name: Name,
        if_exists: bool,
        cascade: bool,
    },
    SetType {
        name: Name,
        ty: super::TypeName,
        using: Option<Expr>,
        declared: DeclaredColumn,
    },
    /// `None`: DROP DEFAULT
    SetDefault {
        name: Name,
        default: Option<(String, Expr)>,
    },
    SetNotNull {
        name: Name,
        on: bool,
    },
    AddIdentity {
        name: Name,
        identity: IdentityDef,
    },
    SetIdentity {
        name: Name,
        always: Option<bool>,
        options: SequenceOptions,
    },
    DropIdentity {
        name: Name,
        if_exists: bool,
    },
    AddConstraint(Constraint),
    DropConstraint {
        name: Name,
        if_exists: bool,
        cascade: bool,
    },
    RenameColumn {
        from: Name,
        to: Name,
    },
    RenameConstraint {
        from: Name,
        to: Name,
    },
    RenameTo(Name),
    /// SET SCHEMA; bound: the table's name there.
    SetSchema(Name),
    ValidateConstraint(Name),
    /// ALTER CONSTRAINT: whether it is deferrable, and deferred at first.
    AlterConstraint(Name, ConstraintAttributes),
    /// ALTER COLUMN … SET EXPRESSION AS
    SetExpression {
        name: Name,
        expression: Expr,
    },
    DropExpression {
        name: Name,
        if_exists: bool,
    },
    /// How PostgreSQL stores the table, or a column of it.
    Storage(Option<Name>, StorageChange),
    /// ENABLE or DISABLE TRIGGER ALL. It includes foreign keys.
    EnableTriggers(bool),
    /// ENABLE or DISABLE TRIGGER with a name, or USER.
    TriggerFiring(Option<Name>, orrery_types::catalog::triggers::Firing),
    /// ENABLE or DISABLE RULE
    RuleFiring(Name, orrery_types::catalog::triggers::Firing),
    /// OWNER TO, ROW LEVEL SECURITY
    Access(super::TableAccess),
    /// INHERIT, NO INHERIT
    Inherit(Name, bool),
    /// ATTACH PARTITION
    Attach(Name, PartitionBound),
    /// DETACH PARTITION
    Detach(Name),
    /// SHARD BY, or UNSHARD
    Shard(Option<ShardKey>),
    /// SPLIT, or UNSPLIT
    Split {
        at: SplitPoints,
        merges: bool,
    },
}

#[derive(Clone, Debug)]
pub struct ShardKey {
    pub is_hashed: bool,
    /// None stands for the whole key of a row.
    pub columns: Vec<Name>,
    pub colocated_with: Option<Name>,
}

#[derive(Clone, Debug)]
pub enum SplitPoints {
    Values(Vec<Vec<Expr>>),
    Parts(usize),
}

/// What changes of [`orrery_types::catalog::declared`].
#[derive(Clone, Debug)]
pub enum StorageChange {
    /// Something that is not kept.
    Nothing,
    /// SET (…), RESET (…)
    Options(OptionChanges),
    /// The same of the index with this stored name.
    IndexOptions(String, OptionChanges),
    Unlogged(bool),
    ReplicaIdentity(ReplicaIdentity),
    /// REPLICA IDENTITY USING INDEX
    IdentityIndex(String),
    /// SET STORAGE
    Storage(Option<String>),
    /// SET STATISTICS
    Statistics(Option<u32>),
}

/// CREATE, ALTER, DROP EXTENSION
#[derive(Clone, Debug)]
pub enum ExtensionStatement {
    Create { name: Name, if_not_exists: bool, schema: Option<Name>, cascade: bool },
    SetSchema { name: Name, schema: Name },
    Drop { names: Vec<Name>, if_exists: bool, cascade: bool },
}

/// FOREIGN KEY … REFERENCES
#[derive(Clone, Debug)]
pub struct References {
    /// The referencing columns.
    pub columns: Vec<Name>,
    /// The referenced table.
    pub table: Name,
    /// The referenced columns; none: its primary key.
    pub target_columns: Vec<Name>,
    /// MATCH FULL
    pub match_full: bool,
    /// ON DELETE
    pub on_delete: Action,
    /// ON DELETE SET NULL (columns), SET DEFAULT (columns)
    pub delete_columns: Vec<Name>,
    /// ON UPDATE
    pub on_update: Action,
}

/// Constraints.
#[derive(Clone, Debug)]
pub enum ConstraintKind {
    /// EXCLUDE, as the index that enforces it, without its name and table.
    Exclude(Box<CreateIndex>),
    /// PRIMARY KEY, and its INCLUDE.
    PrimaryKey(Vec<Name>, Vec<Name>),
    /// UNIQUE
    Unique(UniqueKey),
    /// CHECK: its text and tree.
    Check(String, Expr),
    /// FOREIGN KEY
    ForeignKey(References),
    /// USING INDEX, of a primary key or not.
    UsingIndex(Name, bool),
    /// `NOT NULL column`
    NotNull(Name),
}

/// A column of an index.
#[derive(Clone, Debug)]
pub struct IndexItem {
    /// What it is of.
    pub key: IndexKey,
    /// DESC
    pub descending: bool,
    /// NULLS FIRST, said or meant
    pub nulls_first: bool,
    /// The operator class, if it is named.
    pub class: Option<Name>,
    /// COLLATE, unless it names the default.
    pub collation: Option<String>,
}

/// UNIQUE (…)
#[derive(Clone, Debug)]
pub struct UniqueKey {
    pub columns: Vec<Name>,
    /// NULLS NOT DISTINCT
    pub nulls_equal: bool,
    /// INCLUDE
    pub include: Vec<Name>,
}

/// CREATE INDEX
#[derive(Clone, Debug)]
pub struct CreateIndex {
    pub origin: orrery_types::catalog::IndexOrigin,
    pub concurrently: bool,
    /// Its name, if given.
    pub name: Option<Name>,
    /// IF NOT EXISTS
    pub if_not_exists: bool,
    /// On which table.
    pub table: Name,
    /// ONLY
    pub only: bool,
    /// What it is of.
    pub columns: Vec<IndexItem>,
    /// UNIQUE
    pub unique: bool,
    /// NULLS NOT DISTINCT
    pub nulls_equal: bool,
    /// INCLUDE
    pub include: Vec<Name>,
    /// WHERE: its text, and what it means.
    pub predicate: Option<(String, Expr)>,
    /// USING
    pub kind: orrery_types::catalog::IndexKind,
    /// WITH
    pub options: StorageOptions,
    /// For each key of GiST or BRIN, the parameters of its operator class.
    pub class_parameters: Vec<StorageOptions>,
    /// All from USING on, for GiST, SP-GiST and BRIN: see [`CreateIndex::without_placeholder`].
    pub placeholder: Option<PlaceholderDefinition>,
}

impl CreateIndex {
    /// One that says nothing yet.
    pub fn on(table: Name) -> Self {
        CreateIndex {
            origin: Default::default(),
            name: None,
            concurrently: false,
            if_not_exists: false,
            table,
            only: false,
            columns: Vec::new(),
            unique: false,
            nulls_equal: false,
            include: Vec::new(),
            predicate: None,
            kind: Default::default(),
            options: StorageOptions::default(),
            placeholder: None,
            class_parameters: Vec::new(),
        }
    }
}

/// A placeholder index: a definition without entries.
#[derive(Clone, Debug, Default)]
pub struct PlaceholderDefinition {
    pub method: String,
    pub keys: Vec<PlaceholderKey>,
    /// For each key, the operator class that it names.
    pub classes: Vec<Option<String>>,
    /// INCLUDE
    pub include: Vec<Name>,
    /// WITH, each as `name=value`.
    pub options: Vec<String>,
    /// WHERE, as it is written.
    pub predicate: Option<String>,
    /// Its definition from USING on.
    pub text: String,
}

/// What such an index is on.
#[derive(Clone, Debug)]
pub enum PlaceholderKey {
    Column(Name),
    /// As it is written.
    Expr(String),
}

impl PlaceholderDefinition {
    /// The keys that are columns.
    pub fn columns(&self) -> impl Iterator<Item = &Name> {
        self.keys.iter().filter_map(|key| match key {
            PlaceholderKey::Column(name) => Some(name),
            PlaceholderKey::Expr(_) => None,
        })
    }
}

/// What an index is on.
#[derive(Clone, Debug)]
pub enum IndexKey {
    /// A column.
    Column(Name),
    /// An expression: its text, and what it means.
    Expr(String, Expr),
}
