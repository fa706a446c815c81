//! Keys and foreign keys whose values do not compare by their bytes: those with a period, or with a nondeterministic collation.

use super::{Check, Column, Definition, ForeignKey, Index, Table};

/// The function of an index's definition that takes a text and the version of its collation. It is printed as the text alone.
pub const COLLATION_KEY: &str = "pg_collation_key";

/// When the values of a foreign key match those of a referenced row.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum KeyComparison {
    #[default]
    Exact,
    /// PERIOD: the last column is a range, which the referenced rows must cover together.
    Period,
    /// For each column, the language tag of its nondeterministic collation, if it has one.
    Collated(Vec<Option<String>>),
}

impl Definition {
    /// What an index stores in place of this text.
    pub fn collation_key(&self, version: &str) -> Definition {
        Definition::resolved(&format!("{COLLATION_KEY}({}, '{version}')", self.code()))
    }
}

impl Column {
    /// The column among these whose [collation key](Definition::collation_key) this one holds.
    pub fn keyed_column(&self, columns: &[Column]) -> Option<usize> {
        let arguments = self
            .generated
            .as_ref()
            .filter(|_| self.hidden)?
            .code()
            .strip_prefix(COLLATION_KEY)?
            .strip_prefix('(')?;
        let (input, _) = arguments.rsplit_once(", ")?;
        columns.iter().position(|column| !column.hidden && Definition::column(&column.name).code() == input)
    }
}

impl Table {
    /// The column that users take an index's key for: itself, unless it holds the collation key of another.
    pub fn declared_column(&self, ordinal: usize) -> usize {
        self.columns[ordinal].keyed_column(&self.columns).unwrap_or(ordinal)
    }

    /// The keys of an index, each as its [`Table::declared_column`].
    pub fn declared_keys(&self, index: &Index) -> Vec<usize> {
        index.columns[..index.key_column_count()]
            .iter()
            .map(|key| self.declared_column(key.ordinal))
            .collect()
    }

    /// The index of a primary key that cannot be the key of the rows.
    pub fn primary_index(&self) -> Option<&Index> {
        self.indexes.iter().find(|index| index.declared.is_primary)
    }

    /// The columns of the primary key, unless that is deferrable: then two rows may share their values for a while.
    pub fn identifying_columns(&self) -> Vec<usize> {
        match self.primary_index() {
            Some(index) if index.is_referable() => self.declared_keys(index),
            _ => self.primary_key.clone(),
        }
    }
}

impl Index {
    /// Whether users know it as unique. A key WITHOUT OVERLAPS is an exclusion constraint inside.
    pub fn is_key(&self) -> bool {
        self.unique || self.declared.has_period
    }

    /// Whether a foreign key can refer to it.
    pub fn is_referable(&self) -> bool {
        let (is_deferrable, _) = self.timing;
        self.is_key() && !is_deferrable && self.predicate.is_none()
    }
}

impl ForeignKey {
    /// The caller checks the rows of a key that becomes enforced.
    pub fn set_enforced(&mut self, is_enforced: bool) {
        [self.not_enforced, self.unchecked, self.skips_check, self.skips_actions] = [!is_enforced; 4];
    }

    /// What ends its definition.
    pub fn validity_words(&self) -> &'static str {
        validity_words(self.not_enforced, self.unchecked)
    }
}

impl Check {
    /// What ends its definition.
    pub fn validity_words(&self) -> &'static str {
        validity_words(self.not_enforced, self.unchecked)
    }
}

fn validity_words(not_enforced: bool, unchecked: bool) -> &'static str {
    match (not_enforced, unchecked) {
        (true, _) => " NOT ENFORCED",
        (false, true) => " NOT VALID",
        (false, false) => "",
    }
}
