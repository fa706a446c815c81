//! What rows must fulfil, and who asks it.

/// Where a condition on new rows comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Rule {
    /// A CHECK constraint of the table, by its name.
    Check(String),
    /// WITH CHECK OPTION of a view, by its name.
    View(String),
    /// Row security. Its expression raises the error itself, before any constraint tells of the row.
    Policy(Written),
    /// The table's place among its partitions.
    Partition,
    /// The same, where only ON CONFLICT could break it.
    PartitionOnConflict,
    /// A column's domain.
    Domain {
        domain: String,
        /// The constraint's own; `None`: NOT NULL.
        constraint: Option<String>,
    },
    /// The NOT NULL constraint of this column, which is NOT VALID.
    NotNull(String),
    /// This column says WITHOUT OVERLAPS, so it may not be empty.
    Period(String),
}

/// Which rows of a statement that both inserts and updates a rule is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Written {
    Any,
    Inserted,
    Updated,
}

impl Rule {
    /// Whether it holds for rows that are written in this way.
    pub fn is_for(&self, written: Written) -> bool {
        !matches!(self, Rule::Policy(own) if ![Written::Any, written].contains(own))
    }

    /// Whether it is the table's CHECK constraint of this name.
    pub fn is_check(&self, name: &str) -> bool {
        matches!(self, Rule::Check(own) if own == name)
    }
}
