//! What MySQL declares about a column, and the engine has no type for. It is kept as the name of a CHECK constraint on the column, so
//! that it lasts as long as the column does, and is in every backup and dump.

use super::collation::Rules;
use super::relation::{NAME_BYTES_MAX, short_name};
use super::value::quoted;
use orrery_types::catalog::{Column, Table};
use std::borrow::Cow;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Mark {
    Boolean,
    TinyInt,
    MediumInt,
    UnsignedTinyInt,
    UnsignedSmallInt,
    UnsignedMediumInt,
    UnsignedInt,
    UnsignedBigInt,
    /// An unsigned DECIMAL, FLOAT or DOUBLE.
    NotNegative,
    /// `FLOAT(m, d)`, which is stored as a decimal.
    FixedFloat,
    FixedDouble,
    Year,
    Char,
    Text(Size),
    Blob(Size),
    Binary(u64),
    VarBinary(u64),
    OnUpdate,
    /// The collation of an ENUM, unless it is the default.
    Labels(Rules),
}

/// That of a TEXT or a BLOB, as the count of the bytes that hold its length.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Size {
    Tiny = 1,
    Plain,
    Medium,
    Long,
}

/// The marks without an argument. The words for a type are its name.
const WORDS: [(Mark, &str); 22] = [
    (Mark::Boolean, "tinyint(1)"),
    (Mark::TinyInt, "tinyint"),
    (Mark::MediumInt, "mediumint"),
    (Mark::UnsignedTinyInt, "tinyint unsigned"),
    (Mark::UnsignedSmallInt, "smallint unsigned"),
    (Mark::UnsignedMediumInt, "mediumint unsigned"),
    (Mark::UnsignedInt, "int unsigned"),
    (Mark::UnsignedBigInt, "bigint unsigned"),
    (Mark::NotNegative, "unsigned"),
    (Mark::FixedFloat, "float"),
    (Mark::FixedDouble, "double"),
    (Mark::Year, "year"),
    (Mark::Char, "char"),
    (Mark::Text(Size::Tiny), "tinytext"),
    (Mark::Text(Size::Plain), "text"),
    (Mark::Text(Size::Medium), "mediumtext"),
    (Mark::Text(Size::Long), "longtext"),
    (Mark::Blob(Size::Tiny), "tinyblob"),
    (Mark::Blob(Size::Plain), "blob"),
    (Mark::Blob(Size::Medium), "mediumblob"),
    (Mark::Blob(Size::Long), "longblob"),
    (Mark::OnUpdate, "on update"),
];

/// A check whose name begins so only tells the collation of a table's new texts.
const TABLE_COLLATION: &str = "collate ";

impl Mark {
    pub(super) fn words(self) -> Cow<'static, str> {
        match self {
            Mark::Binary(length) => format!("binary({length})").into(),
            Mark::VarBinary(length) => format!("varbinary({length})").into(),
            Mark::Labels(rules) => rules.name().into(),
            _ => WORDS.iter().find(|(mark, _)| *mark == self).expect("each other mark has words").1.into(),
        }
    }

    fn parse(words: &str) -> Option<Mark> {
        let length =
            |name: &str| words.strip_prefix(name)?.strip_prefix('(')?.strip_suffix(')')?.parse().ok();
        let plain = WORDS.iter().find(|(_, own)| *own == words).map(|(mark, _)| *mark);
        plain
            .or_else(|| length("binary").map(Mark::Binary))
            .or_else(|| length("varbinary").map(Mark::VarBinary))
            .or_else(|| Rules::named(words).map(Mark::Labels))
    }

    /// The values of an integer type.
    fn range(self) -> Option<(i64, i64)> {
        Some(match self {
            Mark::Boolean | Mark::TinyInt => (i8::MIN.into(), i8::MAX.into()),
            Mark::MediumInt => (-(1 << 23), (1 << 23) - 1),
            Mark::UnsignedTinyInt => (0, u8::MAX.into()),
            Mark::UnsignedSmallInt => (0, u16::MAX.into()),
            Mark::UnsignedMediumInt => (0, (1 << 24) - 1),
            Mark::UnsignedInt => (0, u32::MAX.into()),
            Mark::UnsignedBigInt => (0, i64::MAX),
            Mark::Year => (1901, 2155),
            _ => return None,
        })
    }

    pub(super) fn is_unsigned_integer(self) -> bool {
        matches!(self.range(), Some((0, _)))
    }

    /// The name of its check.
    pub(super) fn constraint(self, column: &str) -> String {
        short_name(&format!("{}: {column}", self.words()))
    }

    /// Its check, as CREATE TABLE has it.
    pub(super) fn definition(self, column: &str) -> String {
        let name = quoted(column);
        let condition = match (self, self.range()) {
            (_, Some((low, high))) => format!("{name} BETWEEN {low} AND {high}"),
            (Mark::NotNegative, _) => format!("{name} >= 0"),
            (Mark::Text(size) | Mark::Blob(size), _) => {
                format!("octet_length({name}) < {}", 1_u64 << (8 * size as u8))
            }
            (Mark::Binary(length), _) => format!("length({name}) = {length}"),
            (Mark::VarBinary(length), _) => format!("length({name}) <= {length}"),
            // Every row meets it. The check only needs to depend on its column.
            _ => format!("{name} IS NULL OR {name} IS NOT NULL"),
        };
        format!("CONSTRAINT {} CHECK ({condition})", quoted(&self.constraint(column)))
    }

    pub(super) fn of(table: &Table, column: &Column) -> impl Iterator<Item = Mark> {
        table.checks.iter().filter_map(|check| {
            let (words, rest) = check.name.split_once(": ")?;
            if rest == column.name {
                return Mark::parse(words);
            }
            // Only a name that was too long has to be made anew for the comparison.
            let is_shortened = words.len() + 2 + column.name.len() > NAME_BYTES_MAX;
            is_shortened
                .then(|| Mark::parse(words))?
                .filter(|mark| check.name == mark.constraint(&column.name))
        })
    }

    pub(super) fn is_on(self, table: &Table, column: &Column) -> bool {
        Mark::of(table, column).any(|mark| mark == self)
    }
}

/// That of a table's texts that name none.
pub(super) fn table_collation(table: &Table) -> Rules {
    let mut names = table.checks.iter().filter_map(|check| check.name.strip_prefix(TABLE_COLLATION));
    names.find_map(Rules::named).unwrap_or(Rules::Insensitive)
}

/// The check from which [`table_collation`] learns. The default needs none.
pub(super) fn table_collation_check(rules: Rules) -> Option<String> {
    (rules != Rules::Insensitive)
        .then(|| format!("CONSTRAINT \"{TABLE_COLLATION}{}\" CHECK (true)", rules.name()))
}
