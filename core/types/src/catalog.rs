//! What the database holds: tables, columns, indexes, constraints, sequences, statistics. An immutable value, shared by
//! all statements that were bound under one version of the schema. Its rows are stored in the catalog trees (`ddl`
//! reads and writes them); schemas are versioned because those are rows like any others.

pub mod access;
mod backed_types;
mod casts;
pub mod codec;
pub mod declared;
mod definition;
mod dependencies;
mod format;
mod function_kind;
mod functions;
pub mod hypertable;
mod index_kind;
mod inheritance;
mod keys;
mod lineage;
pub mod locale;
mod lookups;
mod memo;
mod nested_types;
pub mod options;
pub mod publications;
pub mod rules;
mod statistics;
mod table_kind;
mod temporary;
pub mod text_objects;
pub mod trees;
pub mod triggers;
mod visible;

use crate::datum::Datum;
use crate::shared_map::SharedMap;
use crate::{SqlType, Typmod};
pub use casts::UserCast;
pub use definition::{ConstantType, Definition, Ref, Use, quoted_end};
pub use dependencies::{Cascade, Dependency, Node};
pub use format::CatalogFormat;
pub use function_kind::{FunctionKind, SupportFunction, UserAggregate};
pub use functions::{
    Function, FunctionParameter, Language, PSEUDO_TYPES, Parallel, ParameterMode, PlannerHints, Pseudo,
    ValueType, Volatility,
};
pub use index_kind::{DISTANCES, IndexKind, IndexOrigin};
pub use inheritance::{
    Bound, Edge, HashVersion, Inheritance, PartitionKey, Partitioning, SORT_KEY_SEPARATOR, Strategy,
    range_key,
};
pub use keys::{COLLATION_KEY, KeyComparison};
pub use lineage::Lineage;
use orrery_base::{Error, SqlState, TreeId};
pub use statistics::{ColumnGroup, ColumnStatistics, LiveRows, TableStatistics};
use std::sync::Arc;
pub use table_kind::{TableKind, TableOperation};
pub use temporary::{is_temporary, temporary_number, temporary_prefix, temporary_schema};
pub use visible::{full_name, is_visible, visible_name};

/// One version of the schema.
#[derive(Clone, Debug, Default)]
pub struct Catalog {
    /// Grows with every change of the schema.
    pub version: u64,
    /// Which forms its rows may have.
    pub format: CatalogFormat,
    /// An earlier release made its first change. Its users may rely on how that behaved, as in restarting statements.
    pub predates_format_10: bool,
    pub lineage: Lineage,
    /// The default collation.
    pub locale: Arc<locale::Locale>,
    /// It is a snapshot's catalog plus changes of temporary objects, and may lack what others have committed since (DDL5).
    pub is_private: bool,
    /// See [`Catalog::memoized`].
    pub memo: memo::Memo,
    /// By name. Names are folded to lower case by the parser unless quoted.
    pub tables: SharedMap<String, Arc<Table>>,
    /// Views, by name: tables, views and indexes share one space of names.
    pub views: SharedMap<String, Arc<View>>,
    /// Materialized views, by the id of the table that has their rows.
    pub materialized: SharedMap<u32, Arc<View>>,
    /// By name: which table holds the index.
    pub index_owner: SharedMap<String, String>,
    /// By sequence id.
    pub sequences: SharedMap<u32, Sequence>,
    /// Users' types, by id.
    pub types: SharedMap<u32, Arc<UserType>>,
    /// Users' functions, by id.
    pub functions: SharedMap<u32, Arc<Function>>,
    /// Users' schemas by id: their names. `public` is none of them.
    pub schemas: SharedMap<u32, String>,
    /// Users' collations, text search configurations and dictionaries, by id.
    pub text_objects: SharedMap<u32, Arc<text_objects::TextObject>>,
    /// By id.
    pub publications: SharedMap<u32, Arc<publications::Publication>>,
    /// The extensions that were created, by name.
    pub extensions: SharedMap<String, declared::Extension>,
    /// The schema `public` was dropped, or has another name now.
    pub lacks_public: bool,
    /// COMMENT ON: the texts.
    pub comments: SharedMap<Commented, String>,
    /// How many tables inherit from one, by its id.
    pub child_counts: SharedMap<u32, u32>,
    /// Kept by [`Catalog::insert_table`] and its like.
    pub lookups: lookups::Lookups,
    /// The next free tree id and object id.
    pub next_tree: u32,
    /// What the names of the session's temporary tables begin with, in the view of a session that has some: see
    /// [`temporary_prefix`].
    pub temporary: Option<Arc<str>>,
    /// Where the session looks for names, in its view of the catalog; `None`: in `public`.
    pub path: Option<SearchPath>,
    /// Roles, owners, privileges and policies.
    pub access: access::Access,
    /// Who the session is, in its view of the catalog.
    pub viewer: access::Viewer,
}

/// What a comment is on.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Commented {
    /// The id of a table, a view, a sequence, a type or a schema; 0: the schema `public`.
    pub object: u32,
    /// What of it.
    pub part: CommentedPart,
}

/// What of an object a comment is on. Indexes and constraints are named, as their trees and places change.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CommentedPart {
    /// All of it.
    Whole,
    /// The column of this ordinal.
    Column(usize),
    /// A table's index, or that of its primary key, of this stored name.
    Index(String),
    /// A table's constraint of this name.
    Constraint(String),
    /// A function that is built in, by its name and the types of its arguments.
    Function(String),
    /// A table's policy of this id.
    Policy(u32),
}

/// The schemas of `search_path`, in order, whether they exist or not.
pub type SearchPath = Arc<[String]>;

/// A table.
#[derive(Clone, Debug, Default)]
pub struct Table {
    /// Its id: the id of its main tree when it was made. Locks are taken on it.
    pub id: TreeId,
    /// Where its rows are stored now (another than `id` after TRUNCATE).
    pub tree: TreeId,
    pub name: String,
    /// Grows with every change of its definition: a plan made for another version does not run.
    pub schema_version: u32,
    /// Its columns, in order. The position is the column's ordinal.
    pub columns: Vec<Column>,
    /// Ordinals of the primary key's columns, in key order; empty: keyed by the hidden row id (a bigint from
    /// `row_id_sequence`).
    pub primary_key: Vec<usize>,
    /// The primary key constraint's name.
    pub primary_key_name: Option<String>,
    /// Which sequence the hidden row ids come from.
    pub row_id_sequence: Option<u32>,
    /// Its secondary indexes.
    pub indexes: Vec<Index>,
    /// CHECK constraints.
    pub checks: Vec<Check>,
    /// FOREIGN KEY constraints of this table.
    pub foreign_keys: Vec<ForeignKey>,
    /// Which tables it belongs to, and its partitions.
    pub inheritance: Inheritance,
    /// What ANALYZE found.
    pub statistics: Option<Arc<TableStatistics>>,
    /// How many rows it had when somebody last looked.
    pub live_rows: LiveRows,
    /// Indexes without entries.
    pub placeholder_indexes: Vec<PlaceholderIndex>,
    pub declared: declared::DeclaredTable,
}

/// An index that is only there to be fast, and that no operator class serves or an earlier release has recorded: no entries, only what it was said to be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlaceholderIndex {
    /// Its number: no tree has it.
    pub id: u32,
    pub name: String,
    /// Its definition from `USING` on, as it was written.
    pub text: String,
    /// It is a GIN index of an older file, and building it failed for a row.
    pub has_failed: bool,
}

/// Rows of a table that was never analysed, as long as nobody looked.
const ROW_COUNT_UNKNOWN: u64 = 1000;

impl Table {
    /// How many rows plans reckon with.
    pub fn assumed_rows(&self) -> u64 {
        match (self.live_rows.get(), &self.statistics) {
            (0, Some(statistics)) => statistics.row_count,
            (0, None) => ROW_COUNT_UNKNOWN,
            (live, _) => live,
        }
    }
}

/// A user's type.
#[derive(Clone, Debug, PartialEq)]
pub struct UserType {
    pub id: u32,
    pub name: String,
    pub kind: UserTypeKind,
}

impl UserType {
    /// Whether values of a type, or of a domain, are of this one. Arrays count as what they are of.
    pub fn is_of(&self, ty: SqlType, domain: Option<u32>) -> bool {
        is_of(self.id, ty, domain)
    }
}

/// [`UserType::is_of`], of what has this number: a type, or a table, whose rows are values.
pub fn is_of(id: u32, ty: SqlType, domain: Option<u32>) -> bool {
    let own = matches!(ty.element().unwrap_or(ty), SqlType::Record(it) | SqlType::Enum(it) if it == id);
    own || domain == Some(id)
}

/// What a user's type is.
#[derive(Clone, Debug, PartialEq)]
pub enum UserTypeKind {
    /// Its labels, in order.
    Enum(Vec<String>),
    /// The names and types of its fields; of a field of a domain, with the domain's id.
    Composite(Vec<(String, SqlType, Option<u32>)>),
    /// A domain.
    Domain(Domain),
    /// A range, its multirange, or the type of an extension.
    Backed(crate::text_backed::TextBacked),
    /// A type of the extension `vector`.
    Vector(crate::vector::VectorKind),
}

/// A domain: a type with constraints. Columns and expressions are of its base type; the constraints are looked at where a value is
/// cast to it, and where a row is written that has a column of it.
#[derive(Clone, Debug, PartialEq)]
pub struct Domain {
    /// The type under it.
    pub base: SqlType,
    /// The domain under it, whose constraints hold, too.
    pub parent: Option<u32>,
    /// NOT NULL
    pub not_null: bool,
    /// DEFAULT
    pub default: Option<Definition>,
    /// CHECK constraints, in which the value is called `value`.
    pub checks: Vec<Check>,
    /// COLLATE, or that of the domain under it.
    pub collation: Option<String>,
}

/// A view: a query under a name.
#[derive(Clone, Debug, PartialEq)]
pub struct View {
    pub id: u32,
    pub name: String,
    pub columns: Vec<ViewColumn>,
    pub query: Definition,
    /// Ids of the objects that its query names.
    pub depends: Vec<u32>,
    /// A materialized one, whose rows are stored in the table of the same id; whether they are there.
    pub materialized: Option<bool>,
    /// WITH CHECK OPTION
    pub check_option: Option<CheckOption>,
}

/// Which conditions a row must fulfil that is written through a view.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CheckOption {
    /// The view's own, and those of views below it that say so themselves.
    Local,
    /// Also those of all views below it.
    Cascaded,
}

/// A column of a view.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ViewColumn {
    pub name: String,
    /// What the query calls it.
    pub inner_name: String,
    pub ty: SqlType,
}

/// A column.
#[derive(Clone, Debug)]
pub struct Column {
    pub name: String,
    pub ty: SqlType,
    /// What of the declared type only counts when a value is given to the column.
    pub modifier: Option<Typmod>,
    /// The domain that it is of; `ty` is the type under it. Its constraints and its default are looked up where they are needed.
    pub domain: Option<u32>,
    /// NOT NULL (primary key columns too).
    pub not_null: bool,
    /// DEFAULT
    pub default: Option<Definition>,
    /// GENERATED … AS IDENTITY.
    pub identity: Option<Identity>,
    /// GENERATED ALWAYS AS … STORED: its expression.
    pub generated: Option<Definition>,
    /// Users do not see it: it was dropped (then rows written since have NULL there), or holds the values of an
    /// expression that is indexed.
    pub hidden: bool,
    /// A hidden column for an index's expression that is computed from the row whenever an entry is needed. What a row holds in its place
    /// means nothing, and after the last other column it holds nothing.
    pub is_virtual: bool,
    /// A hidden column that only keeps the place which a dropped index had in the rows.
    pub is_of_dropped_index: bool,
    /// What rows have that were written before the column was added.
    pub missing: Datum,
    pub declared: declared::DeclaredColumn,
}

impl Catalog {
    /// A domain and those under it, the lowest first.
    pub fn domains(&self, id: u32) -> Vec<&Domain> {
        let mut all = Vec::new();
        let mut next = Some(id);
        while let Some(UserTypeKind::Domain(domain)) =
            next.and_then(|id| self.types.get(&id)).map(|it| &it.kind)
        {
            all.insert(0, domain);
            next = domain.parent;
        }
        all
    }

    /// What a column gets where nothing is given: its own default, or its domain's.
    pub fn default_of<'a>(&'a self, column: &'a Column) -> Option<&'a Definition> {
        let of_domain = || {
            self.domains(column.domain.filter(|id| !self.is_array_of_domain(column.ty, *id))?)
                .pop()?
                .default
                .as_ref()
        };
        column.default.as_ref().or_else(of_domain)
    }

    /// The columns of tables that are of a domain, or of one over it: tables, and ordinals in each.
    pub fn columns_of_domain(&self, id: u32) -> Vec<(Arc<Table>, Vec<usize>)> {
        let is_over = |mut domain: Option<u32>| {
            while let Some(it) = domain.filter(|it| *it != id) {
                domain = match self.types.get(&it).map(|it| &it.kind) {
                    Some(UserTypeKind::Domain(it)) => it.parent,
                    _ => None,
                };
            }
            domain.is_some()
        };
        let own = |table: &Arc<Table>| {
            let columns = table.visible().filter(|(_, column)| is_over(column.domain));
            let ordinals: Vec<usize> = columns.map(|it| it.0).collect();
            (!ordinals.is_empty()).then(|| (table.clone(), ordinals))
        };
        self.tables.values().filter_map(own).collect()
    }
}

impl Column {
    /// A column without constraints.
    pub fn new(name: &str, ty: SqlType) -> Column {
        Column {
            name: name.to_owned(),
            ty: ty.layout(),
            modifier: modifier_of(ty),
            domain: None,
            not_null: false,
            default: None,
            identity: None,
            generated: None,
            hidden: false,
            is_virtual: false,
            is_of_dropped_index: false,
            missing: Datum::Null,
            declared: declared::DeclaredColumn::default(),
        }
    }

    /// The declared type: what is given to the column is cast to it.
    pub fn assigned(&self) -> SqlType {
        self.modifier.map_or(self.ty, SqlType::Typmod)
    }

    /// Gives it another type, or a domain over it.
    pub fn set_type(&mut self, ty: SqlType, domain: Option<u32>) {
        (self.ty, self.modifier, self.domain) = (ty.layout(), modifier_of(ty), domain);
    }
}

fn modifier_of(ty: SqlType) -> Option<Typmod> {
    match ty {
        SqlType::Typmod(typmod) => Some(typmod),
        _ => None,
    }
}

/// A FOREIGN KEY constraint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForeignKey {
    pub name: String,
    /// The referencing columns' ordinals.
    pub columns: Vec<usize>,
    /// The id of the referenced table.
    pub target: u32,
    /// The referenced columns' ordinals, in the order of `columns`: together the target's primary key or a unique index.
    pub target_columns: Vec<usize>,
    /// MATCH FULL: all columns are NULL, or none.
    pub match_full: bool,
    /// ON DELETE
    pub on_delete: Action,
    /// ON UPDATE
    pub on_update: Action,
    /// ON DELETE SET NULL (columns); empty: all.
    pub delete_columns: Vec<usize>,
    /// DEFERRABLE
    pub deferrable: bool,
    /// INITIALLY DEFERRED
    pub deferred: bool,
    /// NOT VALID: rows from before were not looked at.
    pub unchecked: bool,
    /// DISABLE TRIGGER ALL of the referencing table: its new rows are not checked.
    pub skips_check: bool,
    /// The same of the referenced table: nothing happens when its rows go or get other keys.
    pub skips_actions: bool,
    /// NOT ENFORCED. Such a key is also `unchecked`, and skips its check and its actions.
    pub not_enforced: bool,
    pub comparison: KeyComparison,
}

/// What a foreign key does when the referenced row goes or gets another key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Action {
    #[default]
    NoAction,
    Restrict,
    Cascade,
    SetNull,
    SetDefault,
}

/// An identity column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    /// GENERATED ALWAYS: explicit values are refused (428C9).
    pub always: bool,
    /// Which sequence feeds it.
    pub sequence: u32,
}

/// A CHECK constraint.
#[derive(Clone, Debug, PartialEq)]
pub struct Check {
    pub name: String,
    pub expression: Definition,
    /// NOT VALID: rows from before were not looked at.
    pub unchecked: bool,
    /// NO INHERIT: of this table alone.
    pub no_inherit: bool,
    /// The table has it of a parent only.
    pub inherited: bool,
    /// NOT ENFORCED. Such a constraint is also `unchecked`.
    pub not_enforced: bool,
}

impl Check {
    /// One that holds for all rows, and that nobody inherited.
    pub fn new(name: String, expression: Definition) -> Check {
        Check { name, expression, unchecked: false, no_inherit: false, inherited: false, not_enforced: false }
    }
}

/// A secondary index: a tree whose keys are the indexed columns followed, unless the index is unique and none of them is
/// NULL (or NULLs are equal in it), by the row's primary key. The value of an entry is the row's primary key (encoded as the main tree's key).
#[derive(Clone, Debug)]
pub struct Index {
    pub tree: TreeId,
    /// The tree that it was created with, if REINDEX, TRUNCATE or a rewrite has given it another.
    pub first_tree: Option<TreeId>,
    pub name: String,
    /// Its columns in order.
    pub columns: Vec<IndexColumn>,
    /// Whether equal keys are refused.
    pub unique: bool,
    /// NULLS NOT DISTINCT: NULLs are equal keys, too.
    pub nulls_equal: bool,
    /// Of a UNIQUE constraint: DEFERRABLE, INITIALLY DEFERRED. Entries of such an index end in the primary key always, as two of one
    /// key may be there for a while; `exec` looks for them when the time comes.
    pub timing: (bool, bool),
    /// Whether it belongs to a UNIQUE constraint (then it cannot be dropped alone).
    pub is_constraint: bool,
    /// WHERE: the index is about the rows that pass.
    pub predicate: Option<Definition>,
    /// INCLUDE: ordinals of columns that are no part of the key. Kept for what it says; entries do not hold them.
    pub include: Vec<usize>,
    /// How its entries were made.
    pub entries: Entries,
    pub kind: IndexKind,
    pub origin: IndexOrigin,
    /// Rows that do not pass the predicate have no entry. So is every partial index that is not unique, unless it is of a file from before
    /// format version 2, and from version 10 on a unique one over expressions.
    pub is_sparse: bool,
    /// It refuses long keys even if it is not unique, because catalog format 3 has none. Not stored.
    pub limits_keys: bool,
    pub declared: declared::DeclaredIndex,
}

/// How the entries of an index were made. Versions before the mark in the catalog wrote some entries of NULLS NOT DISTINCT as if NULLs
/// differed, so equal rows may have come in.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Entries {
    /// All by [`crate::encode::entry_key`].
    #[default]
    Sound,
    /// Maybe by such a version, or with another function than its expression means now: nobody reads the index. Opening a database to write rebuilds it.
    Unchecked,
    /// Rows are equal that should not be: until REINDEX finds them gone, NULLs differ in the entries, and no further row with a NULL in
    /// the key comes in. An index in which NULLs differ has the entries of a deferrable one until then.
    Repeated,
    /// Sound, and stored so, but built after the snapshot of the transaction that has this catalog, which must not read it.
    AfterSnapshot,
}

impl Index {
    pub fn is_automatic(&self) -> bool {
        self.origin == IndexOrigin::Tuning
    }

    /// Whether no two rows ever have equal keys without NULLs.
    pub fn is_always_unique(&self) -> bool {
        self.unique && !self.timing.0
    }

    /// How many of its columns are its key's: the last one of a partial index is its predicate.
    pub fn key_column_count(&self) -> usize {
        self.columns.len() - usize::from(self.predicate.is_some())
    }

    /// What its definition says of NULLs.
    pub fn nulls_words(&self) -> &'static str {
        if self.nulls_equal { " NULLS NOT DISTINCT" } else { "" }
    }
}

/// What a constraint's definition says of the time when it is checked.
pub fn timing_words((deferrable, deferred): (bool, bool)) -> &'static str {
    match (deferrable, deferred) {
        (_, true) => " DEFERRABLE INITIALLY DEFERRED",
        (true, false) => " DEFERRABLE",
        (false, false) => "",
    }
}

/// A column of an index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IndexColumn {
    /// The column's ordinal in the table.
    pub ordinal: usize,
    /// Descending order.
    pub descending: bool,
    /// NULLS FIRST or LAST, where the order would have it otherwise. Kept for what it says: in the tree they are last, of descending
    /// columns first.
    pub other_nulls: bool,
}

impl IndexColumn {
    /// An ascending one.
    pub fn new(ordinal: usize) -> IndexColumn {
        IndexColumn { ordinal, descending: false, other_nulls: false }
    }

    /// What the index's definition says of its order.
    pub fn order_words(&self) -> &'static str {
        match (self.descending, self.other_nulls) {
            (false, false) => "",
            (false, true) => " NULLS FIRST",
            (true, false) => " DESC",
            (true, true) => " DESC NULLS LAST",
        }
    }
}

/// A sequence: the user's own, those of serial and identity columns, and hidden row ids. The value is stored in the sequence tree;
/// blocks are reserved by small transactions of their own, so a crash leaves a gap, never a repeat.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sequence {
    pub id: u32,
    /// The key of its value: another than `id` once ALTER SEQUENCE or RESTART IDENTITY gave it a new one.
    pub value_id: u32,
    /// Its name, in the space of tables' names; hidden row ids have none.
    pub name: Option<String>,
    /// smallint, integer or bigint.
    pub ty: SqlType,
    /// START
    pub start: i64,
    /// INCREMENT
    pub increment: i64,
    /// MINVALUE
    pub min: i64,
    /// MAXVALUE
    pub max: i64,
    /// How many values one reservation takes.
    pub cache: u32,
    /// CACHE, which is kept for what it says.
    pub declared_cache: i64,
    /// CYCLE
    pub cycle: bool,
    /// OWNED BY, or whose identity it is: the table's id and the column's ordinal.
    pub owner: Option<(u32, usize)>,
    /// Where it stands before the first reservation: the last value, and whether that was handed out.
    pub position: (i64, bool),
}

impl Sequence {
    /// One with PostgreSQL's defaults, of bigint.
    pub fn new(id: u32, start: i64, increment: i64, cache: u32) -> Sequence {
        let (min, max) = if increment < 0 { (i64::MIN, -1) } else { (1, i64::MAX) };
        let (min, max) = (min.min(start), max.max(start));
        Sequence {
            id,
            value_id: id,
            name: None,
            ty: SqlType::Int8,
            start,
            increment,
            min,
            max,
            cache,
            declared_cache: 1,
            cycle: false,
            owner: None,
            position: (start, false),
        }
    }

    /// What comes after this position; `None` at the end.
    pub fn after(&self, (value, is_called): (i64, bool)) -> Option<i64> {
        if !is_called {
            return Some(value);
        }
        let next = value.checked_add(self.increment).filter(|next| (self.min..=self.max).contains(next));
        next.or_else(|| self.cycle.then_some(if self.increment < 0 { self.max } else { self.min }))
    }

    /// 2200H: there is no further value.
    pub fn exhausted(&self) -> Error {
        let name = self.name.as_deref().unwrap_or("");
        let (end, limit) = if self.increment < 0 { ("minimum", self.min) } else { ("maximum", self.max) };
        let message = format!("nextval: reached {end} value of sequence \"{name}\" ({limit})");
        Error::new(SqlState::SEQUENCE_GENERATOR_LIMIT_EXCEEDED, message)
    }
}

impl Catalog {
    /// A stored name as users read it: with its schema, unless that is `public`.
    pub fn shown_name(&self, stored: &str) -> String {
        let own = crate::names::last(stored);
        let is_public = crate::names::schema_of(stored).is_none() && !is_temporary(stored);
        if is_public { stored.to_owned() } else { format!("{}.{own}", self.schema_name(stored)) }
    }

    /// The id of a user's schema.
    pub fn schema(&self, name: &str) -> Option<u32> {
        self.schemas.iter().find(|it| it.1 == name).map(|it| *it.0)
    }

    /// The name of the schema that something of this stored name is in.
    pub fn schema_name<'a>(&'a self, stored: &'a str) -> &'a str {
        match crate::names::schema_of(stored) {
            Some(id) => self.schemas.get(&id).map_or("", String::as_str),
            None => temporary_schema(stored).unwrap_or("public"),
        }
    }

    /// The table of this name.
    pub fn table(&self, name: &str) -> Option<&Arc<Table>> {
        self.tables.get(name)
    }

    /// The view of this name.
    pub fn view(&self, name: &str) -> Option<&Arc<View>> {
        self.views.get(name)
    }

    /// The stored name of a table, a view or a sequence.
    pub fn relation_name(&self, id: u32) -> Option<&str> {
        let table = self.table_by_id(id).map(|it| it.name.as_str());
        let view = || self.views.values().find(|it| it.id == id).map(|it| it.name.as_str());
        table.or_else(view).or_else(|| self.sequences.get(&id)?.name.as_deref())
    }

    /// Whether a table, a view, an index or a sequence has this name: they share one space.
    pub fn is_taken(&self, name: &str) -> bool {
        self.tables.contains_key(name)
            || self.views.contains_key(name)
            || self.has_index_named(name)
            || self.sequence(name).is_some()
            || self.user_type(name).is_some()
    }

    /// Tables, each with the name of an index that passes the test.
    pub fn indexes_where(&self, passes: &dyn Fn(&Arc<Table>, &Index) -> bool) -> Vec<(Arc<Table>, String)> {
        let all =
            self.tables.values().flat_map(|table| table.indexes.iter().map(move |index| (table, index)));
        all.filter(|(table, index)| passes(table, index))
            .map(|(table, index)| (table.clone(), index.name.clone()))
            .collect()
    }

    /// The user's type of this name.
    pub fn user_type(&self, name: &str) -> Option<&Arc<UserType>> {
        self.types.values().find(|it| it.name == name)
    }
}

impl Table {
    /// The names of its secondary indexes, those without entries among them.
    pub fn index_names(&self) -> impl Iterator<Item = &String> {
        self.indexes.iter().map(|it| &it.name).chain(self.placeholder_indexes.iter().map(|it| &it.name))
    }

    /// Whether an index may lack entries without any damage. The values of an expression are stored if they may change, as when a
    /// function is replaced.
    pub fn may_be_stale(&self, index: &Index) -> bool {
        let mut keys = index.columns.iter().map(|key| &self.columns[key.ordinal]);
        index.entries != Entries::Sound || keys.any(|column| column.hidden && !column.is_virtual)
    }

    /// The positions of the indexes that may be read.
    pub fn readable_indexes(&self) -> impl Iterator<Item = usize> {
        (0..self.indexes.len())
            .filter(|&index| matches!(self.indexes[index].entries, Entries::Sound | Entries::Repeated))
    }

    /// The stored name of the constraint that users call so: some are stored with their schema.
    pub fn constraint_named(&self, own: &str) -> Option<&str> {
        let indexes = self.indexes.iter().filter(|it| it.is_constraint).map(|it| &it.name);
        let others = self.checks.iter().map(|it| &it.name).chain(self.foreign_keys.iter().map(|it| &it.name));
        let mut all = self.primary_key_name.iter().chain(indexes).chain(others);
        all.find(|name| crate::names::last(name) == own).map(String::as_str)
    }

    /// The ordinal of the column of this name.
    pub fn column(&self, name: &str) -> Option<usize> {
        match Ref::of(name) {
            Some(Ref::Attribute { place, .. }) => Some(place as usize).filter(|it| *it < self.columns.len()),
            _ => self.columns.iter().position(|column| !column.hidden && column.name == name),
        }
    }

    /// The columns that users see, with their ordinals.
    pub fn visible(&self) -> impl Iterator<Item = (usize, &Column)> {
        self.columns.iter().enumerate().filter(|(_, column)| !column.hidden)
    }
}
