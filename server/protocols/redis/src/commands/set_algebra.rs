//! Unions, intersections and differences of sets and sorted sets.

use super::members::{self, Member};
use super::prelude::*;
use Operation::{Difference, Intersection, Union};
use std::collections::BTreeMap;

pub(super) const COMMANDS: &[Command] = &commands! {
    "sdiff", 1.., Read, combine(Kind::Set, Difference);
    "sdiffstore", 2.., Write, combine(Kind::Set, Difference);
    "sinter", 1.., Read, combine(Kind::Set, Intersection);
    "sintercard", 2.., Read, count_common(Kind::Set);
    "sinterstore", 2.., Write, combine(Kind::Set, Intersection);
    "sunion", 1.., Read, combine(Kind::Set, Union);
    "sunionstore", 2.., Write, combine(Kind::Set, Union);
    "zdiff", 2.., Read, combine(Kind::SortedSet, Difference);
    "zdiffstore", 3.., Write, combine(Kind::SortedSet, Difference);
    "zinter", 2.., Read, combine(Kind::SortedSet, Intersection);
    "zintercard", 2.., Read, count_common(Kind::SortedSet);
    "zinterstore", 3.., Write, combine(Kind::SortedSet, Intersection);
    "zunion", 2.., Read, combine(Kind::SortedSet, Union);
    "zunionstore", 3.., Write, combine(Kind::SortedSet, Union);
};

#[derive(Clone, Copy, PartialEq)]
enum Operation {
    Union,
    Intersection,
    Difference,
}

type Aggregate = fn(f64, f64) -> f64;
/// With their weights.
type Inputs = Vec<(Object, f64)>;

/// A score is never NaN or a negative zero.
fn normal(score: f64) -> f64 {
    if score.is_nan() { 0.0 } else { score + 0.0 }
}

fn sum(left: f64, right: f64) -> f64 {
    normal(left + right)
}

async fn inputs(txn: &mut Txn<'_>, keys: &[Bytes], kind: Kind) -> Step<Inputs> {
    let mut inputs = Vec::new();
    for key in keys {
        let object = txn.find(key).await?.unwrap_or_else(|| Object::new(key, kind));
        ensure(object.kind == kind || object.kind == Kind::Set, WRONG_TYPE)?;
        inputs.push((object, 1.0));
    }
    Ok(inputs)
}

async fn evaluate(
    txn: &mut Txn<'_>,
    operation: Operation,
    mut inputs: Inputs,
    aggregate: Aggregate,
) -> Step<Vec<Member>> {
    if operation != Difference {
        inputs.sort_by_key(|it| it.0.length);
    }
    // Only a union reads all inputs whole. The others look up the members of the first.
    let (read, probed) = inputs.split_at(if operation == Union { inputs.len() } else { 1 });
    let mut scores = BTreeMap::new();
    for (object, weight) in read {
        for member in members::all(txn, object).await? {
            let score = normal(member.score() * weight);
            scores.entry(member.name).and_modify(|it| *it = aggregate(*it, score)).or_insert(score);
        }
    }
    for (object, weight) in probed {
        for (name, score) in std::mem::take(&mut scores) {
            match (operation, members::get(txn, object, &name).await?) {
                (Intersection, Some(other)) => {
                    scores.insert(name, aggregate(score, normal(other.score() * weight)))
                }
                (Difference, None) => scores.insert(name, score),
                _ => None,
            };
        }
    }
    let mut result: Vec<_> =
        scores.into_iter().map(|(name, score)| Member { name, value: Float8(score) }).collect();
    result.sort_by(Member::order);
    Ok(result)
}

async fn combine(txn: &mut Txn<'_>, mut args: Args<'_>, kind: Kind, operation: Operation) -> Answer {
    let target = txn.is_writing.then(|| args.word()).transpose()?;
    let keys = if kind == Kind::Set { std::mem::take(&mut args.rest) } else { args.keys()? };
    let (mut inputs, mut aggregate, mut with_scores) =
        (inputs(txn, keys, kind).await?, sum as Aggregate, false);
    while let Some(option) = args.keyword() {
        match &*option {
            "withscores" if target.is_none() => with_scores = true,
            _ if operation == Difference => return Err(SYNTAX),
            "weights" => {
                for (_, weight) in &mut inputs {
                    *weight = args::float(args.word()?).ok_or(refused("ERR weight value is not a float"))?;
                }
            }
            "aggregate" if args.flag("sum") => aggregate = sum,
            "aggregate" => aggregate = if args.either("min", "max")? { f64::max } else { f64::min },
            _ => return Err(SYNTAX),
        }
    }
    let result = evaluate(txn, operation, inputs, aggregate).await?;
    match target {
        Some(target) => members::store(txn, target, kind, result, args.name).await,
        None if kind == Kind::Set => Ok(members::set_reply(result)),
        None => Ok(members::reply(&result, with_scores)),
    }
}

async fn count_common(txn: &mut Txn<'_>, mut args: Args<'_>, kind: Kind) -> Answer {
    let inputs = inputs(txn, args.keys()?, kind).await?;
    let limit = if args.flag("limit") { args.at_least(0, "ERR LIMIT can't be negative")? } else { 0 };
    args.end()?;
    let count = evaluate(txn, Intersection, inputs, sum).await?.len() as i64;
    Ok(if limit > 0 { count.min(limit) } else { count }.into())
}
