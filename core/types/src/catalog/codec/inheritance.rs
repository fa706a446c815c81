//! What ties tables to those that they inherit from. The layout is in the head of [`super`].

use super::{Reader, Writer, damaged};
use crate::catalog::{Bound, Edge, Inheritance, PartitionKey, Partitioning, Strategy};
use orrery_base::Result;

pub fn encode(out: &mut Writer, inheritance: &Inheritance) {
    let Inheritance { parents, bound, partitioning, local_columns } = inheritance;
    out.list(parents, |out, parent| out.u32(*parent));
    out.opt(bound.as_ref(), encode_bound);
    out.opt(partitioning.as_ref(), |out, partitioning| {
        let Partitioning { strategy, keys, hash: _ } = partitioning;
        out.0.push(match strategy {
            Strategy::List => 0,
            Strategy::Range => 1,
            Strategy::Hash => 2,
        });
        out.list(keys, |out, PartitionKey { expression, is_column, ty, .. }| {
            out.definition(expression);
            out.bool(*is_column);
            out.ty(*ty);
        });
    });
    out.ordinals(local_columns);
}

fn encode_bound(out: &mut Writer, bound: &Bound) {
    let edge = |out: &mut Writer, edge: &Edge| match edge {
        Edge::Min => out.0.push(0),
        Edge::Max => out.0.push(2),
        Edge::Value(value) => {
            out.0.push(1);
            out.datum(value);
        }
    };
    match bound {
        Bound::Default => out.0.push(0),
        Bound::List(values) => {
            out.0.push(1);
            out.list(values, |out, value| out.datum(value));
        }
        Bound::Range(from, to) => {
            out.0.push(2);
            out.list(from, edge);
            out.list(to, edge);
        }
        Bound::Hash(modulus, remainder) => {
            out.0.push(3);
            out.u32(*modulus);
            out.u32(*remainder);
        }
    }
}

pub fn decode(input: &mut Reader<'_>) -> Result<Inheritance> {
    Ok(Inheritance {
        parents: input.list(Reader::u32)?,
        bound: input.opt(decode_bound)?,
        partitioning: input.opt(|input| {
            let strategy = match input.u8()? {
                0 => Strategy::List,
                1 => Strategy::Range,
                2 => Strategy::Hash,
                _ => return Err(damaged()),
            };
            let key = |input: &mut Reader<'_>| {
                Ok(PartitionKey {
                    expression: input.definition()?,
                    is_column: input.bool()?,
                    ty: input.ty()?,
                    collation: None,
                    language: None,
                    is_nondeterministic: false,
                })
            };
            Ok(Partitioning { strategy, keys: input.list(key)?, hash: Default::default() })
        })?,
        local_columns: input.ordinals()?,
    })
}

fn decode_bound(input: &mut Reader<'_>) -> Result<Bound> {
    let edge = |input: &mut Reader<'_>| {
        Ok(match input.u8()? {
            0 => Edge::Min,
            1 => Edge::Value(input.datum()?),
            2 => Edge::Max,
            _ => return Err(damaged()),
        })
    };
    Ok(match input.u8()? {
        0 => Bound::Default,
        1 => Bound::List(input.list(Reader::datum)?),
        2 => Bound::Range(input.list(edge)?, input.list(edge)?),
        3 => Bound::Hash(input.u32()?, input.u32()?),
        _ => return Err(damaged()),
    })
}
