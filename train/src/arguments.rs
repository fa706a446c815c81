//! The command line. It is read by hand: a parser's crate would add more to the first build than this file is long.

use std::ffi::OsString;
use std::path::PathBuf;

pub const USAGE: &str = "usage: orrery-train SAMPLES... --out FILE [--seed N] [--steps N]";

const DEFAULT_STEPS: u64 = 3_000;

#[derive(Debug)]
pub struct Arguments {
    /// Files of JSON Lines.
    pub samples: Vec<PathBuf>,
    /// Where the model goes.
    pub out: PathBuf,
    /// Of the first weights and of the order of samples.
    pub seed: u64,
    /// How many batches are trained on.
    pub steps: u64,
}

/// Reads the words after the program's name; `None` if they ask for help.
pub fn parse(mut words: impl Iterator<Item = OsString>) -> Result<Option<Arguments>, String> {
    let (mut samples, mut out, mut seed, mut steps) = (Vec::new(), None, 0, DEFAULT_STEPS);
    while let Some(word) = words.next() {
        match word.to_str() {
            Some("-h" | "--help") => return Ok(None),
            Some("--out") => out = Some(words.next().ok_or("--out needs a file")?.into()),
            Some("--seed") => seed = number(words.next()).ok_or("--seed needs a whole number")?,
            Some("--steps") => {
                steps = number(words.next())
                    .filter(|steps| *steps > 0)
                    .ok_or("--steps needs a number above 0")?;
            }
            Some(option) if option.starts_with('-') => return Err(format!("no option {option}")),
            _ => samples.push(word.into()),
        }
    }
    if samples.is_empty() {
        return Err("no file of samples is named".into());
    }
    Ok(Some(Arguments { samples, out: out.ok_or("--out is missing")?, seed, steps }))
}

fn number(word: Option<OsString>) -> Option<u64> {
    word?.to_str()?.parse().ok()
}
