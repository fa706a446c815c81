//! A file run and compared.

use super::spec::Spec;
use super::{Outcome, Turn, expected, run};
use std::path::Path;

/// What a file came to.
#[derive(Clone, Debug, Default)]
pub struct Score {
    /// Interleavings.
    pub counted: usize,
    /// Those that went as PostgreSQL's.
    pub equal: usize,
    /// What was not equal: the interleaving, the first turn that differs.
    pub failures: Vec<(String, String)>,
    /// Statements of the setups that failed, each once.
    pub refused: Vec<String>,
}

/// Runs the interleavings of `name` in the suite in `dir` (`specs`, `expected`).
///
/// # Errors
/// A file that cannot be read, a database that cannot be opened.
pub fn file(dir: &Path, name: &str) -> Result<Score, String> {
    let read =
        |path: String| std::fs::read_to_string(dir.join(&path)).map_err(|error| format!("{path}: {error}"));
    let spec =
        Spec::parse(&read(format!("specs/{name}.spec"))?).map_err(|error| format!("{name}: {error}"))?;
    let mut variants = vec![expected::permutations(&spec, &read(format!("expected/{name}.out"))?)];
    for number in 1..10 {
        let Ok(out) = read(format!("expected/{name}_{number}.out")) else { break };
        variants.push(expected::permutations(&spec, &out));
    }
    let mut score = Score::default();
    for (number, starts) in spec.permutations.iter().enumerate() {
        let run = run::permutation(&spec, starts)?;
        for refused in run.refused {
            if !score.refused.contains(&refused) {
                score.refused.push(refused);
            }
        }
        score.counted += 1;
        let expected = variants.iter().filter_map(|variant| variant.get(number));
        let mut differences = expected.map(|turns| difference(turns, &run.turns));
        let first = differences.next().unwrap_or_else(|| Some("nothing is expected".to_owned()));
        let is_equal = first.is_none() || differences.any(|it| it.is_none());
        let what = if is_equal { None } else { first };
        match what.or_else(|| run.damage.first().cloned()) {
            None => score.equal += 1,
            Some(what) => {
                let names: Vec<&str> = starts.iter().map(|it| spec.step(it.step).name.as_str()).collect();
                score.failures.push((names.join(" "), what));
            }
        }
    }
    Ok(score)
}

/// The first turn that went otherwise.
fn difference(expected: &[Turn], actual: &[Turn]) -> Option<String> {
    for (number, turn) in actual.iter().enumerate() {
        let Some(wanted) = expected.get(number) else { return Some(format!("{}: not expected", turn.step)) };
        if !is_equal(wanted, turn, number + 1 == actual.len()) {
            return Some(format!(
                "{}: expected {:?}\n      {:>width$}  given    {:?}",
                turn.step,
                wanted.ended,
                "",
                turn.ended,
                width = turn.step.len()
            ));
        }
    }
    (expected.len() > actual.len()).then(|| "it ends early".to_owned())
}

fn is_equal(expected: &Turn, actual: &Turn, is_last: bool) -> bool {
    expected.step == actual.step
        && expected.ended.len() == actual.ended.len()
        && expected.ended.iter().zip(&actual.ended).all(|((name, wanted), (actual_name, given))| {
            // After the last step come the tables of what ends the sessions.
            let is_of_end = |it: &Outcome| is_last && matches!(it, Outcome::Rows(_));
            name == actual_name
                && wanted.len() >= given.len()
                && wanted.iter().zip(given).all(|(wanted, given)| is_same(wanted, given))
                && wanted[given.len()..].iter().all(is_of_end)
        })
}

fn is_same(expected: &Outcome, actual: &Outcome) -> bool {
    match (expected, actual) {
        (Outcome::Failed(code), Outcome::Failed(error)) => {
            // What is not built is no answer to anything.
            error.starts_with(code.as_str()) && !error.starts_with("0A000")
        }
        _ => expected == actual,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn turn(ended: &[(&str, Outcome)]) -> Turn {
        let ended = ended.iter().map(|(name, outcome)| ((*name).to_owned(), vec![outcome.clone()])).collect();
        Turn { step: "a".to_owned(), ended }
    }

    #[test]
    fn errors_are_equal_by_kind_and_refusals_never() {
        let failed = |text: &str| turn(&[("a", Outcome::Failed(text.to_owned()))]);
        let expected = [failed("40001")];
        assert_eq!(difference(&expected, &[failed("40001 in our words")]), None);
        assert!(difference(&expected, &[failed("40P01 deadlock detected")]).is_some());
        assert!(difference(&[failed("")], &[failed("0A000 not built")]).is_some());
        assert!(difference(&expected, &[turn(&[])]).is_some());
        assert!(difference(&expected, &[]).is_some());
    }

    #[test]
    fn tables_after_the_last_step_are_the_teardown() {
        let rows = |text: &str| Outcome::Rows(vec![vec![text.to_owned()]]);
        let mut expected = turn(&[("a", rows("1"))]);
        expected.ended[0].1.push(rows("of the end"));
        assert_eq!(difference(&[expected.clone()], &[turn(&[("a", rows("1"))])]), None);
        assert!(difference(&[expected.clone()], &[turn(&[("a", rows("2"))])]).is_some());
        assert!(difference(&[expected.clone(), expected], &[turn(&[("a", rows("1"))]), turn(&[])]).is_some());
    }
}
