//! Measured plans: reading them from JSON Lines, and holding some out.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::Path;

use orrery_learn::{FEATURE_COUNT, Features, is_held_out};
use serde_json::Value;

const GROUP_SIZE_MAX: usize = 8;
/// A trial is won by this much.
const CLEAR_FACTOR: f64 = 1.2;

/// Two places in a list of samples.
#[derive(Clone, Copy, Debug)]
pub struct Pair {
    pub slower: usize,
    pub faster: usize,
}

/// One execution of a plan.
#[derive(Debug)]
pub struct Sample {
    pub statement: u64,
    /// At least one.
    pub nodes: Vec<Features>,
    /// Above 0.
    pub nanos: f64,
    /// What the planner's fixed prices came to; not below 0.
    pub cost: f64,
}

/// Two sets of samples with no statement in common; `training` is not empty.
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

/// Holds a fifth of the statements out. The database knows which, and judges the model by those.
pub fn split(samples: Vec<Sample>) -> Result<Split, String> {
    let (held_out, training): (Vec<_>, Vec<_>) =
        samples.into_iter().partition(|it| is_held_out(it.statement));
    if training.is_empty() {
        return Err(
            "too few statements: those whose ids 5 divides are held out, and there is no other".to_owned()
        );
    }
    Ok(Split { training, held_out })
}

/// The samples of each statement, in groups of a size that fits a batch.
pub fn rival_groups(samples: &[Sample]) -> Vec<Vec<&Sample>> {
    let mut sorted: Vec<&Sample> = samples.iter().collect();
    sorted.sort_by_key(|sample| sample.statement);
    let statements = sorted.chunk_by(|left, right| left.statement == right.statement);
    statements.flat_map(|own| own.chunks(GROUP_SIZE_MAX)).map(<[&Sample]>::to_vec).collect()
}

/// The places of each slower and faster plan of one statement, where a trial would tell them apart.
pub fn rival_pairs(samples: &[&Sample]) -> Vec<Pair> {
    let is_pair = |pair: &Pair| {
        let (slower, faster) = (samples[pair.slower], samples[pair.faster]);
        slower.statement == faster.statement
            && slower.nodes != faster.nodes
            && slower.nanos >= CLEAR_FACTOR * faster.nanos
    };
    let with_each = |slower| (0..samples.len()).map(move |faster| Pair { slower, faster });
    (0..samples.len()).flat_map(with_each).filter(is_pair).collect()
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
    let statement = field("statement")?.as_u64();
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
