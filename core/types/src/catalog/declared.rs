//! What a definition says that changes no stored row: precision 6, collations, operator classes, storage options.
//! The catalog keeps it, so that a tool which compares a model with the database finds no difference, and a dump loses nothing.

use super::options::StorageOptions;
use super::{Column, Index, Table};
use crate::SqlType;
use crate::names::quoted;
use crate::text_backed::TextBacked;

/// The collations that order by bytes, as the default does, with their numbers.
pub const COLLATIONS: [(&str, i64); 3] = [("C", 950), ("POSIX", 951), ("ucs_basic", 962)];

/// Of a column.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeclaredColumn {
    /// Its name, without a schema.
    pub collation: Option<String>,
    /// Its type of time says `(6)`, which rounds nothing and so is no [`crate::Typmod`].
    pub has_full_precision: bool,
    /// SET STORAGE: `plain`, `external`, `extended` or `main`.
    pub storage: Option<String>,
    /// SET STATISTICS
    pub statistics_target: Option<u32>,
    /// It is generated and does not say STORED. Its values are stored all the same.
    pub is_virtual: bool,
    pub not_null: DeclaredNotNull,
}

/// Of the NOT NULL constraint of a column.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeclaredNotNull {
    /// Without a schema. `None`: it is named after its table and column.
    pub name: Option<String>,
    pub no_inherit: bool,
    /// NOT VALID. Then [`Column::not_null`] is false, since older rows may be NULL.
    pub unchecked: bool,
    /// The table has declared it itself, although it also inherits it.
    pub is_redeclared: bool,
}

impl DeclaredColumn {
    /// What of it makes sense for a column of this type.
    #[must_use]
    pub fn of_type(&self, ty: SqlType) -> DeclaredColumn {
        let ty = ty.element().unwrap_or(ty);
        let is_text = matches!(ty, SqlType::Text | SqlType::Varchar(_) | SqlType::Char(_));
        let keeps_all_digits = match ty {
            SqlType::Time | SqlType::Timestamp | SqlType::Timestamptz | SqlType::Interval => true,
            SqlType::TextBacked(own) => own == TextBacked::Timetz(None),
            SqlType::Typmod(typmod) => typmod.interval_fields().is_some() && typmod.digits().is_none(),
            _ => false,
        };
        DeclaredColumn {
            collation: self.collation.clone().filter(|_| is_text),
            has_full_precision: self.has_full_precision && keeps_all_digits,
            ..self.clone()
        }
    }
}

/// Of one key of an index, as far as it is not the default.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeclaredKey {
    /// Its name, without a schema.
    pub collation: Option<String>,
    /// The operator class.
    pub class: Option<String>,
    /// Those of the class, for GiST and BRIN.
    pub parameters: StorageOptions,
}

/// Of an index.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeclaredIndex {
    /// Its keys in order; empty if none says anything.
    pub keys: Vec<DeclaredKey>,
    pub options: StorageOptions,
    /// It enforces a primary key that is deferrable, or whose values do not compare by their bytes. The table is keyed by row ids.
    pub is_primary: bool,
    /// Its last key says WITHOUT OVERLAPS.
    pub has_period: bool,
}

/// Of a table.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeclaredTable {
    pub options: StorageOptions,
    /// UNLOGGED. It is logged all the same.
    pub is_unlogged: bool,
    pub replica_identity: ReplicaIdentity,
    /// INCLUDE of its primary key: ordinals.
    pub key_include: Vec<usize>,
    /// WITH of its primary key.
    pub key_options: StorageOptions,
    /// Its writers add to the change log. Schema changes derive it: see [`super::Catalog::needs_changes_of`].
    pub is_captured: bool,
}

/// By which columns a subscriber finds a row.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum ReplicaIdentity {
    #[default]
    PrimaryKey,
    Full,
    Nothing,
    /// The stored name of an index.
    Index(String),
    /// It acts as [`ReplicaIdentity::Nothing`], but the catalog still says that an index is used.
    DroppedIndex,
}

impl ReplicaIdentity {
    /// The letter of `pg_class.relreplident`.
    pub fn letter(&self) -> u8 {
        match self {
            ReplicaIdentity::PrimaryKey => b'd',
            ReplicaIdentity::Full => b'f',
            ReplicaIdentity::Nothing => b'n',
            ReplicaIdentity::Index(_) | ReplicaIdentity::DroppedIndex => b'i',
        }
    }
}

/// An extension that was created. What it brings is built in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Extension {
    pub id: u32,
    pub name: String,
    /// The id of a user's schema; `None`: `public`.
    pub schema: Option<u32>,
}

/// ` COLLATE "name"`, or nothing.
pub fn collate_clause(collation: Option<&str>) -> String {
    collation.map(|name| format!(" COLLATE {}", quoted(name))).unwrap_or_default()
}

impl Index {
    /// Its OID is made of this, so it stays when the index is built anew.
    pub fn id(&self) -> u32 {
        self.first_tree.unwrap_or(self.tree).0
    }

    /// What its definition says after the key in this place: collation, operator class and order.
    pub fn key_words(&self, place: usize) -> String {
        let key = self.declared.keys.get(place);
        let collation = collate_clause(key.and_then(|it| it.collation.as_deref()));
        let class = key.and_then(|it| it.class.as_ref()).map(|name| format!(" {name}")).unwrap_or_default();
        let parameters = key.map(|key| key.parameters.list_after(" ")).unwrap_or_default();
        format!("{collation}{class}{parameters}{}", self.columns[place].order_words())
    }
}

impl Column {
    /// Whether it has a NOT NULL constraint, valid or not.
    pub fn refuses_nulls(&self) -> bool {
        self.not_null || self.declared.not_null.unchecked
    }

    /// Whether the children of its table have its NOT NULL constraint too.
    pub fn passes_on_not_null(&self) -> bool {
        self.refuses_nulls() && !self.declared.not_null.no_inherit
    }

    /// Whether an index added it. Unlike a dropped column it has no number in the catalog.
    pub fn is_of_index(&self) -> bool {
        self.hidden && (self.generated.is_some() || self.is_of_dropped_index)
    }
}

impl Table {
    /// `attnum` of the column with this ordinal.
    pub fn column_number(&self, ordinal: usize) -> usize {
        1 + self.columns.iter().take(ordinal).filter(|column| !column.is_of_index()).count()
    }

    /// Whether anything of this file is said of it, of its columns or of its indexes.
    pub fn has_declarations(&self) -> bool {
        self.declared != DeclaredTable::default()
            || self.columns.iter().any(|it| it.declared != DeclaredColumn::default())
            || self.indexes.iter().any(|it| it.declared != DeclaredIndex::default())
    }

    /// Makes it a table that catalog format 3 can hold.
    pub fn forget_declarations(&mut self) {
        self.declared = DeclaredTable::default();
        self.columns.iter_mut().for_each(|it| it.declared = DeclaredColumn::default());
        self.indexes.iter_mut().for_each(|it| it.declared = DeclaredIndex::default());
    }
}
