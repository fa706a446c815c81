//! Values and types in the protocol's text format.

use crate::protocol::{Reader, malformed};
use orrery_base::Result;
use orrery_engine::Field;
use orrery_sql::system::{type_of_oid, type_oid};
use orrery_types::SqlType;
use orrery_types::catalog::Catalog;
use orrery_types::columns::{Batch, array_of};
use orrery_types::datum::Datum;
use orrery_types::text;
use orrery_types::vector::VectorKind;
use std::sync::LazyLock;

/// Types that only the server's catalog knows come as text.
pub(crate) fn type_of(oid: u32, modifier: u32) -> SqlType {
    static EMPTY: LazyLock<Catalog> = LazyLock::new(Catalog::default);
    let vector = [VectorKind::Full, VectorKind::Half, VectorKind::Sparse]
        .into_iter()
        .find(|it| it.oids().0 == i64::from(oid));
    let modifier = Some(modifier).filter(|it| *it != u32::MAX);
    if let Some(kind) = vector {
        return SqlType::Vector(kind, modifier.and_then(|it| it.try_into().ok()));
    }
    let (ty, limit) =
        (type_of_oid(&EMPTY, oid).unwrap_or(SqlType::Text), modifier.and_then(|it| it.checked_sub(4)));
    match (ty, limit.map(|it| (it >> 16, it & 0xffff))) {
        (SqlType::Numeric, Some((precision @ 1..=38, scale))) if scale <= precision => {
            SqlType::Decimal { precision: precision as u8, scale: scale as u8 }
        }
        (SqlType::Varchar(_), _) => SqlType::Varchar(limit),
        (SqlType::Char(_), _) => SqlType::Char(limit),
        (SqlType::Reg(orrery_types::Reg::Oid), _) => SqlType::Int8,
        _ if matches!(
            ty.element().unwrap_or(ty),
            SqlType::Record(_) | SqlType::Reg(_) | SqlType::Unknown
        ) =>
        {
            SqlType::Text
        }
        _ => ty,
    }
}

/// The type that a parameter is declared with. With 0 the server infers it, as for a string literal.
pub(crate) fn declared_oid(value: &Datum) -> u32 {
    match value.natural_type() {
        // `200 * 300` must not overflow.
        SqlType::Int2 => type_oid(SqlType::Int4) as u32,
        _ if matches!(value, Datum::Array(it) if it.items.is_empty()) => 0,
        SqlType::Unknown | SqlType::Text | SqlType::Record(_) => 0,
        ty => type_oid(ty) as u32,
    }
}

pub(crate) fn text_of(value: &Datum) -> Option<String> {
    (!value.is_null()).then(|| text::format(value, value.natural_type(), Default::default()))
}

/// Reads a RowDescription.
pub(crate) fn fields(body: &[u8]) -> Result<Vec<Field>> {
    let mut reader = Reader(body);
    (0..reader.u16()?)
        .map(|_| {
            let (name, _table, _column) = (reader.text()?.to_owned(), reader.u32()?, reader.u16()?);
            let (oid, _length, modifier, _format) =
                (reader.u32()?, reader.u16()?, reader.u32()?, reader.u16()?);
            Ok(Field { name, ty: type_of(oid, modifier) })
        })
        .collect()
}

/// Reads DataRows.
pub(crate) fn batch(fields: &[Field], rows: &[Vec<u8>]) -> Result<Batch> {
    let mut readers =
        rows.iter().map(|it| it.get(2..).map(Reader).ok_or_else(malformed)).collect::<Result<Vec<_>>>()?;
    let column = |field: &Field| {
        let values =
            readers.iter_mut().map(|it| it.value()?.map_or(Ok(Datum::Null), |it| text::parse(it, field.ty)));
        array_of(&values.collect::<Result<Vec<_>>>()?, field.ty)
    };
    Ok(Batch { columns: fields.iter().map(column).collect::<Result<_>>()?, row_count: rows.len() })
}
