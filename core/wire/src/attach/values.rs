//! The forms in which the engine's values, descriptions and errors are sent. The conversions lose nothing.

use super::Executed;
use super::codec::{Codec, as_tuple, malformed, unchanged};
use bincode::{Decode, Encode};
use orrery_base::task::lock;
use orrery_base::{Error, Result, SqlState, Subject, TreeId};
use orrery_engine::{
    BackupChunk, CheckDescription, ColumnDescription, Field, IdentityDescription, IndexDescription,
    SchemaScript, StatementDescription, TableDescription, TableRows, Tag,
};
use orrery_sql::system::{type_of_oid, type_oid};
use orrery_types::catalog::Catalog;
use orrery_types::civil::{DateOrder, DateStyle, IntervalStyle, Zone};
use orrery_types::columns::{Batch, array_of, datum_at};
use orrery_types::datum::Datum;
use orrery_types::notice::{Notice, Severity};
use orrery_types::text::{FormatSettings, Thresholds};
use orrery_types::value_bytes::{read_datum, write_datum};
use orrery_types::{Element, SqlType};
use std::collections::BTreeSet;
use std::sync::Mutex;

/// A list of values, each with its own type: parameters, or one row.
#[derive(Clone, Debug, Default, PartialEq, Encode, Decode)]
pub struct Values {
    types: Vec<TypeForm>,
    bytes: Vec<u8>,
}

impl Values {
    pub fn of(values: &[Datum]) -> Values {
        let mut packed = Values::default();
        for value in values {
            let ty = if matches!(value, Datum::Array(_)) {
                SqlType::Array(Element::ANY)
            } else {
                value.natural_type()
            };
            packed.types.push(ty.pack());
            write_datum(&mut packed.bytes, value);
        }
        packed
    }

    /// Errors: 08P01.
    pub fn datums(&self) -> Result<Vec<Datum>> {
        let mut rest = &self.bytes[..];
        self.types
            .iter()
            .map(|&ty| read_datum(&mut rest, SqlType::unpack(ty)?).ok_or_else(malformed))
            .collect()
    }
}

/// A batch of rows.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct Columns {
    types: Vec<TypeForm>,
    row_count: usize,
    /// The values, column by column.
    bytes: Vec<u8>,
}

impl Columns {
    /// Errors: XX000 if the columns are not of these types.
    pub fn of(batch: &Batch, mut types: Vec<SqlType>) -> Result<Columns> {
        let mut bytes = Vec::new();
        for (column, ty) in batch.columns.iter().zip(&mut types) {
            for row in 0..batch.row_count {
                let value = datum_at(&**column, *ty, row)?;
                // An untyped literal is a string.
                if *ty == SqlType::Unknown {
                    *ty = value.natural_type();
                }
                write_datum(&mut bytes, &value);
            }
        }
        Ok(Columns { types: types.pack(), row_count: batch.row_count, bytes })
    }

    /// Errors: 08P01.
    pub(crate) fn types(&self) -> Result<Vec<SqlType>> {
        Codec::unpack(self.types.clone())
    }

    /// Errors: 08P01.
    pub fn batch(&self) -> Result<Batch> {
        let mut rest = &self.bytes[..];
        let columns = self.types()?.into_iter().map(|ty| {
            let values: Option<Vec<Datum>> = (0..self.row_count).map(|_| read_datum(&mut rest, ty)).collect();
            array_of(&values.ok_or_else(malformed)?, ty)
        });
        Ok(Batch { columns: columns.collect::<Result<_>>()?, row_count: self.row_count })
    }
}

unchanged!(Columns, Values);

as_tuple! {
    Field { name: String, ty: SqlType }
    BackupChunk { tree: TreeId, lengths: Vec<(u32, u32)>, bytes: Vec<u8> }
    StatementDescription { parameters: Vec<SqlType>, fields: Option<Vec<Field>> }
    TableDescription {
        name: String,
        columns: Vec<ColumnDescription>,
        indexes: Vec<IndexDescription>,
        checks: Vec<CheckDescription>,
        row_estimate: u64,
        byte_estimate: u64,
        analyzed_row_count: Option<u64>,
        view: Option<String>,
        inheritance: Vec<String>,
    }
    ColumnDescription {
        name: String,
        ty: SqlType,
        not_null: bool,
        default: Option<String>,
        identity: Option<IdentityDescription>,
    }
    IdentityDescription { always: bool, start: i64, increment: i64 }
    IndexDescription {
        name: String,
        columns: Vec<(String, bool)>,
        unique: bool,
        is_primary: bool,
        is_constraint: bool,
        predicate: Option<String>,
        byte_estimate: u64,
    }
    CheckDescription { name: String, expression: String }
    SchemaScript { before: Vec<String>, tables: Vec<TableRows>, after: Vec<String> }
    TableRows { table: String, target: String, column_count: usize, query: String }
    FormatSettings {
        zone: Zone,
        date_style: DateStyle,
        date_order: DateOrder,
        interval_style: IntervalStyle,
        extra_float_digits: i8,
        escapes_bytea: bool,
        now: Option<i64>,
        thresholds: Thresholds,
    }
    Thresholds { whole: u32, word: u32, strict_word: u32 }
}

/// Implements [`Codec`] for an enum of another crate that has no fields.
macro_rules! as_number {
    ($($name:ident { $($number:literal => $variant:ident),* })*) => {$(
        impl Codec for $name {
            type Form = u8;

            fn pack(self) -> u8 {
                match self { $($name::$variant => $number),* }
            }

            fn unpack(form: u8) -> Result<Self> {
                match form {
                    $($number => Ok($name::$variant),)*
                    _ => Err(malformed()),
                }
            }
        }
    )*};
}

as_number! {
    DateStyle { 0 => Iso, 1 => Postgres, 2 => Sql, 3 => German }
    DateOrder { 0 => Mdy, 1 => Dmy, 2 => Ymd }
    IntervalStyle { 0 => Postgres, 1 => PostgresVerbose, 2 => SqlStandard, 3 => Iso8601 }
}

#[derive(Encode, Decode)]
pub enum ExecutedForm {
    Done(<Tag as Codec>::Form),
    Row(<(Vec<Field>, FormatSettings) as Codec>::Form, Option<Values>),
    Rows(<(Vec<Field>, FormatSettings) as Codec>::Form, <Tag as Codec>::Form, u64),
}

impl Codec for Executed {
    type Form = ExecutedForm;

    fn pack(self) -> ExecutedForm {
        match self {
            Executed::Done { tag } => ExecutedForm::Done(tag.pack()),
            Executed::Row { fields, format, values } => {
                ExecutedForm::Row((fields, format).pack(), values.as_deref().map(Values::of))
            }
            Executed::Rows { fields, format, tag, handle } => {
                ExecutedForm::Rows((fields, format).pack(), tag.pack(), handle)
            }
        }
    }

    fn unpack(form: ExecutedForm) -> Result<Self> {
        Ok(match form {
            ExecutedForm::Done(tag) => Executed::Done { tag: Tag::unpack(tag)? },
            ExecutedForm::Row(layout, values) => {
                let (fields, format) = Codec::unpack(layout)?;
                Executed::Row { fields, format, values: values.map(|it| it.datums()).transpose()? }
            }
            ExecutedForm::Rows(layout, tag, handle) => {
                let (fields, format) = Codec::unpack(layout)?;
                Executed::Rows { fields, format, tag: Tag::unpack(tag)?, handle }
            }
        })
    }
}

impl Codec for TreeId {
    type Form = u32;

    fn pack(self) -> u32 {
        self.0
    }

    fn unpack(form: u32) -> Result<Self> {
        Ok(TreeId(form))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Encode, Decode)]
pub enum TypeForm {
    /// A type by its [`SqlType::code`].
    Scalar(i64),
    /// An array by the code of its elements.
    Array(i64),
    /// A vector or `reg*` type by its OID, because it shares its code with the integers that it is made of.
    Oid(u32),
}

impl Codec for SqlType {
    type Form = TypeForm;

    fn pack(self) -> TypeForm {
        match self.element() {
            _ if self.is_vector() || matches!(self, SqlType::Reg(_)) => TypeForm::Oid(type_oid(self) as u32),
            Some(element) => TypeForm::Array(element.code()),
            None => TypeForm::Scalar(self.code()),
        }
    }

    fn unpack(form: TypeForm) -> Result<Self> {
        match form {
            TypeForm::Scalar(code) => Ok(SqlType::of_code(code)),
            TypeForm::Array(code) => {
                Ok(SqlType::Array(Element::new(SqlType::of_code(code)).unwrap_or(Element::ANY)))
            }
            TypeForm::Oid(oid) => type_of_oid(&Catalog::default(), oid),
        }
    }
}

#[derive(Encode, Decode)]
pub enum ZoneForm {
    Fixed(i32),
    Named(String),
    Word(String),
}

impl Codec for Zone {
    type Form = ZoneForm;

    fn pack(self) -> ZoneForm {
        match self {
            Zone::Fixed(seconds) => ZoneForm::Fixed(seconds),
            Zone::Named { name, .. } => ZoneForm::Named(name.to_owned()),
            Zone::Word { word, .. } => ZoneForm::Word(word.to_owned()),
        }
    }

    fn unpack(form: ZoneForm) -> Result<Self> {
        match form {
            ZoneForm::Fixed(seconds) => Ok(Zone::Fixed(seconds)),
            ZoneForm::Named(name) => Zone::named(&name).ok_or_else(malformed),
            ZoneForm::Word(word) => Zone::of_word(&word).ok_or_else(malformed),
        }
    }
}

impl Codec for Tag {
    type Form = (String, Option<u64>, Option<String>);

    fn pack(self) -> Self::Form {
        (self.command.to_owned(), self.row_count, self.notice)
    }

    fn unpack((command, row_count, notice): Self::Form) -> Result<Self> {
        Ok(Tag { command: interned(command), row_count, notice })
    }
}

/// Leaks each distinct command once. Commands are constants of the server, so there are few, and only clients
/// decode them.
fn interned(command: String) -> &'static str {
    static KNOWN: Mutex<BTreeSet<&str>> = Mutex::new(BTreeSet::new());
    let mut known = lock(&KNOWN);
    let command = known.get(command.as_str()).copied().unwrap_or_else(|| command.leak());
    known.insert(command);
    command
}

pub(super) const SUBJECTS: [Subject; 6] = [
    Subject::Schema,
    Subject::Table,
    Subject::Column,
    Subject::DataType,
    Subject::Constraint,
    Subject::Context,
];

#[derive(Encode, Decode)]
pub struct ErrorForm {
    code: [u8; 5],
    message: String,
    position: Option<u32>,
    detail: Option<String>,
    hint: Option<String>,
    /// In the order of [`SUBJECTS`].
    subjects: [Option<String>; 6],
}

impl Codec for Notice {
    type Form = (u8, ErrorForm);

    fn pack(self) -> Self::Form {
        (self.severity as u8, self.report.pack())
    }

    fn unpack((severity, report): Self::Form) -> Result<Self> {
        Ok(Notice {
            severity: Severity::ALL.get(usize::from(severity)).copied().unwrap_or(Severity::Notice),
            report: Error::unpack(report)?,
        })
    }
}

impl Codec for Error {
    type Form = ErrorForm;

    fn pack(self) -> ErrorForm {
        ErrorForm {
            code: self.code().0,
            message: self.message().to_owned(),
            position: self.position(),
            detail: self.detail().map(str::to_owned),
            hint: self.hint().map(str::to_owned),
            subjects: SUBJECTS.map(|subject| self.subject(subject).map(str::to_owned)),
        }
    }

    fn unpack(form: ErrorForm) -> Result<Self> {
        let mut error = Error::new(SqlState(form.code), form.message).moved_to(form.position);
        error = form.detail.into_iter().fold(error, Error::with_detail);
        error = form.hint.into_iter().fold(error, Error::with_hint);
        for (subject, name) in SUBJECTS.into_iter().zip(form.subjects) {
            error = name.into_iter().fold(error, |error, name| error.about(subject, name));
        }
        Ok(error)
    }
}
