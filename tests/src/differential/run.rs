//! One seed from its tables to its reports.

use super::changes::Change;
use super::draw::Draw;
use super::engines::WAYS;
use super::forms::FORMS;
use super::generate::Generator;
use super::oracle::{Finding, Lab};
use super::shrink::{self, Case};
use super::tables::{self, Table};
use std::collections::BTreeMap;
use std::fmt::Write as _;

/// Queries of a seed: a third over rows that were just inserted, a third after a checkpoint and ANALYZE, a third after changes.
pub const QUERY_COUNT: u64 = 60;
/// Statements of a seed that change rows.
const CHANGE_COUNT: u64 = 6;

/// What all seeds came to.
#[derive(Default)]
pub struct Total {
    /// Queries generated.
    pub query_count: u64,
    /// Statements that change rows.
    pub change_count: u64,
    /// Pairs of answers compared.
    pub comparison_count: u64,
    /// Findings.
    pub finding_count: u64,
    /// What was refused, and how often.
    pub refused: BTreeMap<String, u64>,
}

/// Runs a seed; gives a report a finding.
pub fn seed(seed: u64, total: &mut Total) -> Vec<String> {
    let mut rng = Draw::new(seed);
    let tables = tables::tables(&mut rng);
    let mut reports = Vec::new();
    let mut lab = match Lab::new(&tables) {
        Ok(lab) => lab,
        Err(error) => {
            total.finding_count += 1;
            return vec![format!("seed {seed}: the tables: {} {}", error.code(), error.message())];
        }
    };
    let mut changes = Vec::new();
    for number in 0..QUERY_COUNT {
        if number == QUERY_COUNT / 3
            && let Err(error) = lab.settle()
        {
            reports.push(format!("seed {seed}: {}", error.message()));
        }
        if number == QUERY_COUNT / 3 * 2
            && let Some(finding) = change(&mut lab, &mut rng, &tables, &mut changes)
        {
            let log = log_of(true, &changes);
            reports.push(script(seed, &tables, &log, &finding));
            break;
        }
        if lab.is_over {
            break;
        }
        let query = Generator::new(&mut rng, &tables).statement();
        let form = FORMS[number as usize % FORMS.len()];
        let way = (seed.wrapping_add(number * 3) % WAYS.len() as u64) as usize;
        total.query_count += 1;
        if let Some(finding) = lab.query(&query, form, way) {
            let is_settled = number >= QUERY_COUNT / 3;
            let (tables, changes) = (tables.clone(), changes.clone());
            let case = shrink::shrink(Case { tables, is_settled, changes, form, way, query, finding });
            reports.push(report(seed, number, &case));
        }
    }
    total.change_count += changes.len() as u64;
    total.comparison_count += lab.comparison_count;
    total.finding_count += reports.len() as u64;
    for (what, count) in lab.refused {
        *total.refused.entry(what).or_default() += count;
    }
    reports
}

/// Makes the seed's changes, up to the first finding.
fn change(lab: &mut Lab, rng: &mut Draw, tables: &[Table], changes: &mut Vec<Change>) -> Option<Finding> {
    (0..CHANGE_COUNT).find_map(|number| {
        changes.push(Generator::new(rng, tables).change(number + 1));
        lab.change(&changes[changes.len() - 1])
    })
}

fn report(seed: u64, number: u64, case: &Case) -> String {
    let mut log = log_of(case.is_settled, &case.changes);
    log.push(case.query.to_string());
    format!("query {number} of {}", script(seed, &case.tables, &log, &case.finding))
}

fn log_of(is_settled: bool, changes: &[Change]) -> Vec<String> {
    let settling: &[&str] = if is_settled { &["CHECKPOINT", "ANALYZE"] } else { &[] };
    let settling = settling.iter().map(|it| (*it).to_owned());
    settling.chain(changes.iter().map(|it| it.ours.clone())).collect()
}

fn script(seed: u64, tables: &[Table], log: &[String], finding: &Finding) -> String {
    let mut text = format!("seed {seed}: {}\n", finding.oracle);
    for table in tables {
        for sql in std::iter::once(table.create()).chain(table.inserts()).chain(table.create_indexes()) {
            writeln!(text, "{sql};").expect("writing to a string");
        }
    }
    for sql in super::mirror::mirrored(tables).map(super::mirror::create).iter().chain(log) {
        writeln!(text, "{sql};").expect("writing to a string");
    }
    if log.last() != Some(&finding.sql) {
        writeln!(text, "-- {};", finding.sql).expect("writing to a string");
    }
    write!(text, "-- expected {:?}\n-- actual   {:?}", finding.expected, finding.actual)
        .expect("writing to a string");
    text
}
