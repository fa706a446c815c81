//! Measured plans: reading them from JSON Lines, and holding some out.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::Path;

use orrery_base::hash::hash64;
use orrery_learn::{FEATURE_COUNT, Features};
use serde_json::Value;

/// One statement in so many is held out.
const HELD_OUT_ONE_IN: usize = 5;

/// One execution of a plan.
#[derive(Debug)]
pub struct Sample {
    pub statement: i128,
    /// At least one.
    pub nodes: Vec<Features>,
    /// Above 0.
    pub nanos: f64,
    /// What the planner's fixed prices came to; not below 0.
    pub cost: f64,
}

/// Two sets of samples, neither empty, with no statement in common.
#[derive(Debug)]
pub struct Split {
    pub training: Vec<Sample>,
    pub held_out: Vec<Sample>,
}

/// The samples of a file. An error names the file and the line.
pub fn read(path: &Path) -> Result<Vec<Sample>, String> {
    let name = path.display();
    let file = File::open(path).map_err(|error| format!("{name}: {error}"))?;
    let mut samples = Vec::new();
    for (number, line) in (1..).zip(BufReader::new(file).lines()) {
        let located = |cause: String| format!("{name}:{number}: {cause}");
        let line = line.map_err(|error| located(error.to_string()))?;
        if !line.trim().is_empty() {
            samples.push(parse(&line).map_err(located)?);
        }
    }
    Ok(samples)
}

/// Holds a fifth of the statements out. Which, depends on their ids alone, so that trainings of different seeds compare.
pub fn split(samples: Vec<Sample>) -> Result<Split, String> {
    let key = |sample: &Sample| (hash64(0, &sample.statement.to_le_bytes()), sample.statement);
    let statements: BTreeSet<_> = samples.iter().map(key).collect();
    let count = statements.len();
    if count < HELD_OUT_ONE_IN {
        return Err(format!("the samples are of {count} statements: at least {HELD_OUT_ONE_IN} are needed"));
    }
    let chosen: BTreeSet<_> = statements.into_iter().take(count / HELD_OUT_ONE_IN).collect();
    let (held_out, training) = samples.into_iter().partition(|sample| chosen.contains(&key(sample)));
    Ok(Split { training, held_out })
}

/// The mean of what is not empty.
pub fn mean(numbers: impl Iterator<Item = f64>) -> f64 {
    let (sum, count) = numbers.fold((0.0, 0.0), |(sum, count), number| (sum + number, count + 1.0));
    sum / count
}

fn parse(line: &str) -> Result<Sample, String> {
    let object: Value =
        serde_json::from_str(line).map_err(|error| format!("not JSON, from column {} on", error.column()))?;
    let field = |key: &str| object.get(key).ok_or_else(|| format!("\"{key}\" is missing"));
    let statement = field("statement")?.as_number().and_then(|number| number.as_i128());
    Ok(Sample {
        statement: statement.ok_or("\"statement\" is not an integer")?,
        nodes: nodes(field("nodes")?.as_str().ok_or("\"nodes\" is not a string")?)?,
        nanos: field("nanos")?
            .as_f64()
            .filter(|nanos| *nanos > 0.0)
            .ok_or("\"nanos\" is not a number above 0")?,
        cost: field("cost")?
            .as_f64()
            .filter(|cost| *cost >= 0.0)
            .ok_or("\"cost\" is not a number from 0 on")?,
    })
}

/// Hexadecimal digits, with or without the `\x` of a `bytea`.
fn nodes(text: &str) -> Result<Vec<Features>, String> {
    let digits = text.strip_prefix("\\x").unwrap_or(text).chars().map(|digit| digit.to_digit(16));
    let digits: Vec<u32> = digits.collect::<Option<_>>().ok_or("\"nodes\" is not hexadecimal")?;
    if digits.is_empty() || !digits.len().is_multiple_of(2 * FEATURE_COUNT) {
        return Err(format!("\"nodes\" has {} digits, and a node has {}", digits.len(), 2 * FEATURE_COUNT));
    }
    let features = digits.chunks(2).map(|pair| i8::try_from(pair[0] * 16 + pair[1]).ok());
    let features: Vec<i8> = features.collect::<Option<_>>().ok_or("\"nodes\" has a feature above 127")?;
    Ok(features.as_chunks().0.to_vec())
}
