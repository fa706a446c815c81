//! What SQL tells the store about a table's rows, so that it can keep their long values out of line (`core/store/src/long_values`).

use crate::TreeId;

/// The trees that hold long values. Each belongs to the table's tree whose number is lower by the start of this range.
pub const LONG_VALUE_TREES: std::ops::Range<u32> = 0x8000_0000..0xA000_0000;

/// How a row with values out of line begins. No table has that many columns.
pub const HEAD_MARKER: [u8; 4] = [0xff; 4];

impl TreeId {
    /// Where the long values of this tree's rows are. `None` if it cannot have any.
    #[inline]
    pub fn long_values(self) -> Option<TreeId> {
        (TreeId::FIRST_USER.0..LONG_VALUE_TREES.end - LONG_VALUE_TREES.start)
            .contains(&self.0)
            .then(|| TreeId(LONG_VALUE_TREES.start + self.0))
    }

    /// The tree whose long values this one holds.
    #[inline]
    pub fn owner(self) -> Option<TreeId> {
        LONG_VALUE_TREES.contains(&self.0).then(|| TreeId(self.0 - LONG_VALUE_TREES.start))
    }

    pub fn with_long_values(self) -> impl Iterator<Item = TreeId> {
        std::iter::once(self).chain(self.long_values())
    }
}

/// The columns that somebody reads, and perhaps more: ordinals that are 128 apart count as one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ColumnSet(u128);

impl ColumnSet {
    pub const NONE: ColumnSet = ColumnSet(0);
    pub const ALL: ColumnSet = ColumnSet(u128::MAX);

    #[inline]
    pub fn contains(self, ordinal: usize) -> bool {
        self.0 >> (ordinal % 128) & 1 == 1
    }

    #[must_use]
    pub fn union(self, other: ColumnSet) -> ColumnSet {
        ColumnSet(self.0 | other.0)
    }

    #[must_use]
    pub fn without(self, other: ColumnSet) -> ColumnSet {
        ColumnSet(self.0 & !other.0)
    }
}

impl FromIterator<usize> for ColumnSet {
    fn from_iter<I: IntoIterator<Item = usize>>(ordinals: I) -> ColumnSet {
        ColumnSet(ordinals.into_iter().fold(0, |bits, ordinal| bits | 1 << (ordinal % 128)))
    }
}

/// Where the variable-length fields of a row are.
#[derive(Clone, Copy, Debug)]
pub struct VariableFields<'a> {
    /// The offset of their ends, which their bytes follow.
    pub ends_at: usize,
    pub ordinals: &'a [u16],
}

/// A change of a table's row. Its writer holds a lock on the key or on the table.
#[derive(Clone, Copy, Debug)]
pub enum RowWrite<'a> {
    /// No row has the key.
    Insert {
        row: &'a [u8],
        fields: VariableFields<'a>,
    },
    /// `read` is what was wanted of the newest version. The long values that this left out are still NULL in `row`, and are kept.
    Update {
        row: &'a [u8],
        fields: VariableFields<'a>,
        read: ColumnSet,
    },
    Delete,
}

impl<'a> RowWrite<'a> {
    #[inline]
    pub fn row(&self) -> Option<&'a [u8]> {
        match self {
            RowWrite::Insert { row, .. } | RowWrite::Update { row, .. } => Some(row),
            RowWrite::Delete => None,
        }
    }
}
