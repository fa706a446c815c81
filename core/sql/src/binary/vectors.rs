//! Reads pgvector's binary forms. [`VectorKind::send`] writes them.

use super::Reader;
use orrery_base::{Error, Result, SqlState};
use orrery_types::vector::{VectorKind, check_entry_count, encode_sparse, invalid};

/// Errors: 22000, 54000, 08P01.
pub(super) fn receive(reader: &mut Reader<'_>, kind: VectorKind) -> Result<Vec<u8>> {
    if kind == VectorKind::Sparse {
        return sparse(reader);
    }
    let count = reader.u16()?;
    kind.check_dimensions(count.into())?;
    check_unused(reader.u16()?.into())?;
    if kind == VectorKind::Full {
        return kind.encode(&floats(reader, count.into())?);
    }
    let halves = reader.bytes(2 * usize::from(count))?.as_chunks::<2>().0;
    kind.convert(&Vec::from_iter(halves.iter().flat_map(|it| [it[1], it[0]])), kind)
}

fn sparse(reader: &mut Reader<'_>) -> Result<Vec<u8>> {
    let dimensions = i64::from(reader.i32()?);
    VectorKind::Sparse.check_dimensions(dimensions)?;
    let count = usize::try_from(reader.i32()?)
        .map_err(|_| invalid("sparsevec cannot have negative number of elements"))?;
    check_entry_count(count)?;
    if count as i64 > dimensions {
        return Err(Error::new(
            SqlState::PROGRAM_LIMIT_EXCEEDED,
            "sparsevec cannot have more elements than dimensions",
        ));
    }
    check_unused(reader.i32()?)?;
    let indexes = reader.bytes(4 * count)?.as_chunks().0.iter().map(|it| u32::from_be_bytes(*it));
    let elements = floats(reader, count)?;
    if elements.contains(&0.0) {
        return Err(invalid("binary representation of sparsevec cannot contain zero values"));
    }
    encode_sparse(dimensions, indexes.zip(elements))
}

fn floats(reader: &mut Reader<'_>, count: usize) -> Result<Vec<f32>> {
    Ok(reader.bytes(4 * count)?.as_chunks().0.iter().map(|it| f32::from_be_bytes(*it)).collect())
}

fn check_unused(field: i32) -> Result<()> {
    if field == 0 { Ok(()) } else { Err(invalid(format!("expected unused to be 0, not {field}"))) }
}
