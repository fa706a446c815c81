//! The types of SQLite's columns. Any column there can hold any value, so a declared type counts only if all values have it.

use super::{Transfer, sql};
use crate::error::Result;
use orrery_files::text::infer::ColumnType;
use rusqlite::Row;
use rusqlite::types::ValueRef;

/// A double holds all integers up to this one.
const EXACT_INTEGER_MAX: u64 = 1 << f64::MANTISSA_DIGITS;

#[derive(Clone, Copy, PartialEq)]
enum Type {
    Plain(ColumnType),
    Json,
    Bytes,
}

#[derive(Default)]
pub(super) struct SqliteColumn {
    pub(super) name: String,
    declared: String,
    is_not_null: bool,
    pub(super) default: Option<String>,
    /// Its place in the primary key, from 1; 0 if it has none.
    pub(super) key_place: u32,
    pub(super) has_null: bool,
    pub(super) greatest_integer: i64,
    /// What the declared type asks for, while all values fit.
    meant: Option<Type>,
    /// What holds all values as they are stored.
    stored: Option<Type>,
    has_long_integer: bool,
}

impl Transfer<'_> {
    /// Reads the whole table.
    pub(super) fn columns(&mut self, table: &str) -> Result<Vec<SqliteColumn>> {
        let query = r#"SELECT name, upper(type), "notnull", dflt_value, pk, hidden FROM pragma_table_xinfo(?) ORDER BY cid"#;
        let mut columns = Vec::new();
        for (name, declared, is_not_null, default, key_place, is_generated) in
            self.rows::<(String, String, bool, Option<String>, u32, bool)>(query, [table])?
        {
            if sql::column_name(&name) != sql::name(&name) {
                self.notes.push(format!(
                    "column {table}.{name} is called {}, because a system column has its name",
                    sql::column_name(&name)
                ));
            }
            if is_generated {
                self.notes.push(format!("column {table}.{name} has its values, but is no longer generated"));
            }
            columns.push(SqliteColumn {
                meant: declared_type(&declared),
                name,
                declared,
                is_not_null,
                default,
                key_place,
                ..SqliteColumn::default()
            });
        }
        let mut statement = self.source.prepare(&sql::select_all(table))?;
        let mut rows = statement.query([])?;
        while let Some(row) = rows.next()? {
            for (place, column) in columns.iter_mut().enumerate() {
                column.observe(row.get_ref(place)?);
            }
        }
        for column in columns
            .iter()
            .filter(|column| column.meant.is_none() && declared_type(&column.declared).is_some())
        {
            self.notes.push(format!(
                "column {table}.{} is {}, because not all its values are {}",
                column.name,
                column.type_name(),
                column.declared
            ));
        }
        for column in columns.iter().filter(|column| column.ty() == Type::Json) {
            self.notes.push(format!(
                "column {table}.{} is jsonb, which keeps neither the order of keys nor a repeated key",
                column.name
            ));
        }
        Ok(columns)
    }
}

impl SqliteColumn {
    pub(super) fn definition(&self) -> String {
        format!(
            "{} {}{}",
            sql::column_name(&self.name),
            self.type_name(),
            if self.is_not_null { " NOT NULL" } else { "" }
        )
    }

    /// Whether SQLite numbers the rows in it, if it is the whole primary key.
    pub(super) fn is_rowid(&self) -> bool {
        self.declared == "INTEGER" && self.meant.is_some() && !self.has_null
    }

    pub(super) fn type_name(&self) -> &'static str {
        match self.ty() {
            Type::Plain(ty) => ty.sql_name(),
            Type::Json => "jsonb",
            Type::Bytes => "bytea",
        }
    }

    fn ty(&self) -> Type {
        match self.meant.or(self.stored).unwrap_or(Type::Plain(ColumnType::Text)) {
            Type::Plain(ColumnType::Double) if self.has_long_integer => Type::Plain(ColumnType::Numeric),
            ty => ty,
        }
    }

    fn observe(&mut self, value: ValueRef<'_>) {
        use ColumnType::{BigInt, Double, Text};
        let own = match value {
            ValueRef::Null => {
                self.has_null = true;
                return;
            }
            ValueRef::Integer(number) => {
                self.greatest_integer = self.greatest_integer.max(number);
                self.has_long_integer |= number.unsigned_abs() > EXACT_INTEGER_MAX;
                Type::Plain(BigInt)
            }
            ValueRef::Real(_) => Type::Plain(Double),
            ValueRef::Text(_) if text_of(value).is_some() => Type::Plain(Text),
            ValueRef::Text(_) | ValueRef::Blob(_) => Type::Bytes,
        };
        self.meant = self.meant.and_then(|meant| fitted(meant, value, self.stored.is_none()));
        self.stored = Some(match (self.stored.unwrap_or(own), own) {
            (before, own) if before == own => own,
            (Type::Bytes, _) | (_, Type::Bytes) => Type::Bytes,
            (Type::Plain(BigInt | Double), Type::Plain(BigInt | Double)) => Type::Plain(Double),
            _ => Type::Plain(Text),
        });
    }
}

/// The first word that occurs in the name decides, much as for SQLite's affinities.
fn declared_type(name: &str) -> Option<Type> {
    use ColumnType::{BigInt, Boolean, Date, Double, Numeric, Text, Time, Timestamp, Uuid};
    let words: [(&[&str], Type); 11] = [
        (&["BOOL"], Type::Plain(Boolean)),
        (&["INT"], Type::Plain(BigInt)),
        (&["JSON"], Type::Json),
        (&["CHAR", "CLOB", "TEXT"], Type::Plain(Text)),
        (&["BLOB", "BINARY", "BYTEA"], Type::Bytes),
        (&["REAL", "FLOA", "DOUB"], Type::Plain(Double)),
        (&["NUM", "DEC", "MONEY"], Type::Plain(Numeric)),
        (&["DATETIME", "TIMESTAMP"], Type::Plain(Timestamp)),
        (&["DATE"], Type::Plain(Date)),
        (&["TIME"], Type::Plain(Time)),
        (&["UUID", "GUID"], Type::Plain(Uuid)),
    ];
    words.into_iter().find(|(words, _)| words.iter().any(|word| name.contains(word))).map(|(_, ty)| ty)
}

/// The type `meant`, or a wider one of its kind, if that holds the value.
fn fitted(meant: Type, value: ValueRef<'_>, is_first: bool) -> Option<Type> {
    use ColumnType::{BigInt, Boolean, Date, Double, Numeric, Text, Time, Timestamp, TimestampTz, Uuid};
    let fits = match (meant, value) {
        (Type::Bytes, ValueRef::Blob(_))
        | (Type::Plain(Boolean), ValueRef::Integer(0 | 1))
        | (Type::Json | Type::Plain(BigInt), ValueRef::Integer(_))
        | (Type::Plain(Double | Numeric), ValueRef::Integer(_) | ValueRef::Real(_)) => true,
        (Type::Json, ValueRef::Real(number)) => number.is_finite(),
        (Type::Json, _) => text_of(value).is_some_and(|text| {
            !text.contains("\\u0000") && serde_json::from_str::<serde_json::Value>(text).is_ok()
        }),
        (Type::Plain(Text), _) => text_of(value).is_some(),
        (Type::Plain(Boolean), _) => matches!(text_of(value)?, "t" | "f" | "true" | "false"),
        (Type::Plain(ty @ (Date | Time | Timestamp | TimestampTz | Uuid)), _) => {
            return match ColumnType::of(text_of(value)?) {
                TimestampTz if is_first && matches!(ty, Date | Timestamp) => Some(Type::Plain(TimestampTz)),
                own => Some(ty.join(own)).filter(|joined| *joined != Text).map(Type::Plain),
            };
        }
        _ => false,
    };
    fits.then_some(meant)
}

/// A text that SQL's `text` can hold.
fn text_of(value: ValueRef<'_>) -> Option<&str> {
    value.as_str().ok().filter(|text| !text.contains('\0'))
}

/// A row for COPY.
pub(super) fn csv_line(columns: &[SqliteColumn], row: &Row<'_>) -> Result<Vec<u8>> {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    let mut line = Vec::new();
    for (place, column) in columns.iter().enumerate() {
        line.extend((place > 0).then_some(b','));
        let bytes: std::borrow::Cow<'_, [u8]> = match row.get_ref(place)? {
            ValueRef::Null => continue,
            ValueRef::Integer(number) => number.to_string().into_bytes().into(),
            // This is the shortest text that gives the same double.
            ValueRef::Real(number) => format!("{number:?}").into_bytes().into(),
            ValueRef::Text(bytes) | ValueRef::Blob(bytes) => bytes.into(),
        };
        line.push(b'"');
        if column.ty() == Type::Bytes {
            line.extend(br"\x");
            line.extend(
                bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]).map(|digit| DIGITS[usize::from(digit)]),
            );
        } else {
            line.extend(
                bytes.iter().flat_map(|byte| std::iter::repeat_n(byte, 1 + usize::from(*byte == b'"'))),
            );
        }
        line.push(b'"');
    }
    line.push(b'\n');
    Ok(line)
}
