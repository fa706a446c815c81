//! Tables of several parts.

use super::{Expr, IndexKey, Name};

/// What CREATE TABLE says of other tables.
#[derive(Clone, Debug, Default)]
pub struct InheritanceClauses {
    /// INHERITS
    pub parents: Vec<Name>,
    /// PARTITION OF; the table's column definitions are without types then.
    pub partition_of: Option<(Name, PartitionBound)>,
    /// PARTITION BY
    pub partition_by: Option<PartitionBy>,
}

/// PARTITION BY
#[derive(Clone, Debug)]
pub struct PartitionBy {
    /// RANGE, LIST, HASH
    pub strategy: orrery_types::catalog::Strategy,
    pub keys: Vec<IndexKey>,
    /// Where it stands.
    pub at: u32,
    /// What COLLATE names after each key.
    pub collations: Vec<Option<String>>,
}

/// FOR VALUES, DEFAULT. MINVALUE and MAXVALUE are columns of these names.
#[derive(Clone, Debug)]
pub struct PartitionBound {
    pub values: BoundValues,
    /// Where it stands.
    pub at: u32,
}

/// Which rows a partition has.
#[derive(Clone, Debug)]
pub enum BoundValues {
    /// DEFAULT
    Default,
    /// IN
    In(Vec<Expr>),
    /// FROM … TO
    FromTo(Vec<Expr>, Vec<Expr>),
    /// WITH (MODULUS, REMAINDER)
    With(i64, i64),
}
