//! Sequences. The layout is in the head of [`super`].

use super::{Reader, VERSION_2, Writer};
use crate::catalog::Sequence;
use orrery_base::Result;

/// Encodes a sequence.
pub fn encode_sequence(sequence: &Sequence) -> Vec<u8> {
    let Sequence {
        id,
        value_id,
        name,
        ty,
        start,
        increment,
        min,
        max,
        cache,
        declared_cache,
        cycle,
        owner,
        position: (value, is_called),
    } = sequence;
    let mut out = Writer(vec![VERSION_2]);
    out.u32(*id);
    out.i64(*start);
    out.i64(*increment);
    out.u32(*cache);
    out.u32(*value_id);
    out.opt(name.as_ref(), |out, name| out.name(name));
    out.ty(*ty);
    out.i64(*min);
    out.i64(*max);
    out.bool(*cycle);
    out.opt(owner.as_ref(), |out, (table, column)| {
        out.u32(*table);
        out.u32(*column as u32);
    });
    out.i64(*value);
    out.bool(*is_called);
    if *declared_cache != 1 {
        out.i64(*declared_cache);
    }
    out.0
}

/// The other way round.
pub fn decode_sequence(bytes: &[u8]) -> Result<Sequence> {
    let (mut input, version) = Reader::versioned(bytes)?;
    let (id, start, increment, cache) = (input.u32()?, input.i64()?, input.i64()?, input.u32()?);
    let mut sequence = Sequence::new(id, start, increment, cache);
    if version >= VERSION_2 {
        sequence.value_id = input.u32()?;
        sequence.name = input.opt(Reader::name)?;
        sequence.ty = input.ty()?;
        sequence.min = input.i64()?;
        sequence.max = input.i64()?;
        sequence.cycle = input.bool()?;
        sequence.owner = input.opt(|input| Ok((input.u32()?, input.u32()? as usize)))?;
        sequence.position = (input.i64()?, input.bool()?);
        if !input.0.is_empty() {
            sequence.declared_cache = input.i64()?;
        }
    }
    input.end()?;
    Ok(sequence)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SqlType;

    #[test]
    fn sequences_come_back() {
        let sequence = Sequence {
            value_id: 1007,
            name: Some("s".into()),
            ty: SqlType::Int2,
            min: -9,
            max: 9,
            cycle: true,
            declared_cache: 20,
            owner: Some((1000, 2)),
            position: (4, true),
            ..Sequence::new(1001, -5, -1, 32)
        };
        assert_eq!(decode_sequence(&encode_sequence(&sequence)).unwrap(), sequence);
        // Written before version 2.
        let mut old = vec![1, 0xe9, 3, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0];
        old.extend((-1i64).to_le_bytes());
        old.extend(32u32.to_le_bytes());
        assert_eq!(decode_sequence(&old).unwrap(), Sequence::new(1001, 1, -1, 32));
    }

    #[test]
    fn golden_bytes() {
        let sequence = Sequence { name: Some("s".into()), ..Sequence::new(1001, 1, 1, 32) };
        let hex: String = encode_sequence(&sequence).iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(
            hex,
            "02e9030000010000000000000001000000000000002000000\
             0e90300000101000000730401000000000000 00ffffffffffffff7f0000010000000000000000"
                .replace(' ', "")
        );
    }
}
