//! The engine's values, descriptions and errors as bytes, with nothing lost.

use super::codec::{Codec, malformed, record, variants};
use orrery_base::task::lock;
use orrery_base::{Error, Result, SqlState, Subject, TreeId};
use orrery_engine::{
    CheckDescription, ColumnDescription, Field, IdentityDescription, IndexDescription, Piece, SchemaScript,
    StatementDescription, TableDescription, TableRows, Tag,
};
use orrery_sql::binary::Reader;
use orrery_sql::system::{type_of_oid, type_oid};
use orrery_types::catalog::Catalog;
use orrery_types::civil::{DateOrder, DateStyle, IntervalStyle, Zone};
use orrery_types::columns::{Batch, array_of, datum_at};
use orrery_types::datum::Datum;
use orrery_types::text::FormatSettings;
use orrery_types::value_bytes::{read_datum, write_datum};
use orrery_types::{Element, SqlType};
use std::collections::BTreeSet;
use std::sync::Mutex;

/// A batch on its way.
pub struct Columns {
    pub(crate) types: Vec<SqlType>,
    row_count: usize,
    /// Column by column.
    values: Vec<u8>,
}

impl Columns {
    /// Errors: XX000 when the columns are not of these types.
    pub fn of(batch: &Batch, mut types: Vec<SqlType>) -> Result<Columns> {
        let mut values = Vec::new();
        for (column, ty) in batch.columns.iter().zip(&mut types) {
            for row in 0..batch.row_count {
                let value = datum_at(&**column, *ty, row)?;
                // Literals that nothing gave a type are texts.
                if *ty == SqlType::Unknown {
                    *ty = value.natural_type();
                }
                write_datum(&mut values, &value);
            }
        }
        Ok(Columns { types, row_count: batch.row_count, values })
    }

    /// Errors: 08P01.
    pub fn batch(&self) -> Result<Batch> {
        let mut rest = &self.values[..];
        let columns = self.types.iter().map(|&ty| {
            let values: Option<Vec<Datum>> = (0..self.row_count).map(|_| read_datum(&mut rest, ty)).collect();
            array_of(&values.ok_or_else(malformed)?, ty)
        });
        Ok(Batch { columns: columns.collect::<Result<_>>()?, row_count: self.row_count })
    }
}

record!(Columns { types, row_count, values });
record!(Field { name, ty });
record!(Piece { tree, lengths, bytes });
record!(StatementDescription { parameters, fields });
record!(TableDescription {
    name,
    columns,
    indexes,
    checks,
    row_estimate,
    byte_estimate,
    analyzed_row_count,
    view,
    inheritance
});
record!(ColumnDescription { name, ty, not_null, default, identity });
record!(IdentityDescription { always, start, increment });
record!(IndexDescription { name, columns, unique, is_primary, is_constraint, predicate, byte_estimate });
record!(CheckDescription { name, expression });
record!(SchemaScript { before, tables, after });
record!(TableRows { table, target, column_count, query });
record!(FormatSettings {
    zone,
    date_style,
    date_order,
    interval_style,
    extra_float_digits,
    escapes_bytea,
    now
});
variants!(DateStyle { 0 => Iso, 1 => Postgres, 2 => Sql, 3 => German });
variants!(DateOrder { 0 => Mdy, 1 => Dmy, 2 => Ymd });
variants!(IntervalStyle { 0 => Postgres, 1 => PostgresVerbose, 2 => SqlStandard, 3 => Iso8601 });

impl Codec for TreeId {
    fn encode(&self, into: &mut Vec<u8>) {
        self.0.encode(into);
    }

    fn decode(reader: &mut Reader<'_>) -> Result<Self> {
        reader.u32().map(TreeId)
    }
}

impl Codec for SqlType {
    fn encode(&self, into: &mut Vec<u8>) {
        let (kind, number) = match self.element() {
            // Their codes are those of the integers that they are made of.
            _ if self.is_vector() || matches!(self, SqlType::Reg(_)) => {
                (b'o', i64::from(type_oid(*self) as u32))
            }
            Some(element) => (b'a', element.code()),
            None => (b's', self.code()),
        };
        into.push(kind);
        number.encode(into);
    }

    fn decode(reader: &mut Reader<'_>) -> Result<Self> {
        match (reader.u8()?, reader.i64()?) {
            (b'o', oid) => type_of_oid(&Catalog::default(), oid as u32),
            (b'a', code) => Ok(SqlType::Array(Element::new(SqlType::of_code(code)).unwrap_or(Element::ANY))),
            (b's', code) => Ok(SqlType::of_code(code)),
            _ => Err(malformed()),
        }
    }
}

impl Codec for Datum {
    fn encode(&self, into: &mut Vec<u8>) {
        match self {
            Datum::Array(_) => SqlType::Array(Element::ANY).encode(into),
            _ => self.natural_type().encode(into),
        }
        write_datum(into, self);
    }

    fn decode(reader: &mut Reader<'_>) -> Result<Self> {
        let ty = SqlType::decode(reader)?;
        read_datum(&mut reader.0, ty).ok_or_else(malformed)
    }
}

impl Codec for Zone {
    fn encode(&self, into: &mut Vec<u8>) {
        let (kind, text) = match *self {
            Zone::Fixed(seconds) => (b'f', seconds.to_string()),
            Zone::Named { name, .. } => (b'n', name.to_owned()),
            Zone::Word { word, .. } => (b'w', word.to_owned()),
        };
        into.push(kind);
        text.encode(into);
    }

    fn decode(reader: &mut Reader<'_>) -> Result<Self> {
        let zone = match (reader.u8()?, String::decode(reader)?) {
            (b'f', seconds) => seconds.parse().ok().map(Zone::Fixed),
            (b'n', name) => Zone::named(&name),
            (b'w', word) => Zone::of_word(&word),
            _ => None,
        };
        zone.ok_or_else(malformed)
    }
}

impl Codec for Tag {
    fn encode(&self, into: &mut Vec<u8>) {
        self.command.to_owned().encode(into);
        self.row_count.encode(into);
        self.notice.encode(into);
    }

    fn decode(reader: &mut Reader<'_>) -> Result<Self> {
        let command = interned(String::decode(reader)?);
        Ok(Tag { command, row_count: Codec::decode(reader)?, notice: Codec::decode(reader)? })
    }
}

/// Commands are constants of the server's program, so there are few. Only clients decode them.
fn interned(command: String) -> &'static str {
    static KNOWN: Mutex<BTreeSet<&str>> = Mutex::new(BTreeSet::new());
    let mut known = lock(&KNOWN);
    let command = known.get(command.as_str()).copied().unwrap_or_else(|| command.leak());
    known.insert(command);
    command
}

const SUBJECTS: [Subject; 6] = [
    Subject::Schema,
    Subject::Table,
    Subject::Column,
    Subject::DataType,
    Subject::Constraint,
    Subject::Context,
];

impl Codec for Error {
    fn encode(&self, into: &mut Vec<u8>) {
        into.extend(self.code().0);
        self.message().to_owned().encode(into);
        self.position().encode(into);
        for text in [self.detail(), self.hint()].into_iter().chain(SUBJECTS.map(|it| self.subject(it))) {
            text.map(str::to_owned).encode(into);
        }
    }

    fn decode(reader: &mut Reader<'_>) -> Result<Self> {
        let mut error =
            Error::new(SqlState(reader.array()?), String::decode(reader)?).moved_to(Codec::decode(reader)?);
        let mut text = || Option::<String>::decode(reader);
        if let Some(detail) = text()? {
            error = error.with_detail(detail);
        }
        if let Some(hint) = text()? {
            error = error.with_hint(hint);
        }
        for subject in SUBJECTS {
            if let Some(name) = text()? {
                error = error.about(subject, name);
            }
        }
        Ok(error)
    }
}
