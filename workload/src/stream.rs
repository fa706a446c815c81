//! The stream of statements: templates, their values, and the times at which they are sent.
//!
//! Times are drawn by thinning: candidates come at the rate of every template's peak, and each is kept as often as its
//! template's pattern says for that hour.

use std::collections::BTreeMap;
use std::num::NonZeroU32;

use orrery_base::time::Micros;

use crate::calendar::{DAY, HISTORY, HOUR, HOURS_A_WEEK, Pattern, START};
use crate::data::{Data, Table};
use crate::draws::Draws;
use crate::value::Value;

/// One statement, in two forms that do the same.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Statement {
    /// When it is sent, in microseconds since 1970: later than the one before.
    pub sent_at: Micros,
    /// The name of its template.
    pub template: &'static str,
    /// With literals.
    pub text: String,
    /// With `$1`, `$2`, …: the same for all statements of a template.
    pub parameterized: &'static str,
    /// What the parameters stand for.
    pub values: Vec<Value>,
}

/// An endless stream of statements.
#[derive(Clone, Debug)]
pub struct Statements {
    client: Client,
    /// Each template with its rate at its peak.
    peaks: Vec<(&'static Template, u64)>,
    /// The mean time between candidates.
    gap: Micros,
}

/// A kind of statement.
#[derive(Debug)]
pub struct Template {
    pub name: &'static str,
    /// Its share of a week's statements, in thousandths.
    pub share: u64,
    pub pattern: Pattern,
    /// A query's ORDER BY leaves no ties, so that every plan gives the same rows.
    pub sql: &'static str,
    pub values: fn(&mut Client) -> Vec<Value>,
}

/// Who sends the statements: what a template takes its values from.
#[derive(Clone, Debug)]
pub struct Client {
    pub data: Data,
    pub draws: Draws,
    pub sent_at: Micros,
    /// How many rows the stream has inserted, by table.
    inserted: BTreeMap<&'static str, u64>,
}

impl Statements {
    pub(crate) fn new(data: Data, templates: &'static [Template], per_day: NonZeroU32) -> Self {
        const PRECISION: u64 = 1000;
        let peak = |template: &Template| {
            let week: u64 = (0..HOURS_A_WEEK).map(|hour| template.pattern.percent(hour)).sum();
            PRECISION * template.share * HOURS_A_WEEK * 100 / week
        };
        let peaks: Vec<_> = templates.iter().map(|template| (template, peak(template))).collect();
        let kept: u64 = templates.iter().map(|template| PRECISION * template.share).sum();
        let candidates: u64 = peaks.iter().map(|(_, peak)| peak).sum();
        let gap = (DAY * kept / candidates / u64::from(per_day.get())).max(1);
        let client =
            Client { data, draws: data.draws("stream", 0), sent_at: START, inserted: BTreeMap::new() };
        Statements { client, peaks, gap }
    }
}

impl Iterator for Statements {
    type Item = Statement;

    fn next(&mut self) -> Option<Statement> {
        let client = &mut self.client;
        loop {
            client.sent_at += client.draws.between(1, 2 * self.gap - 1);
            let template = client.draws.pick_weighted(&self.peaks);
            if client.draws.percent(template.pattern.percent((client.sent_at - START) / HOUR)) {
                let values = (template.values)(client);
                return Some(Statement {
                    sent_at: client.sent_at,
                    template: template.name,
                    text: with_literals(template.sql, &values),
                    parameterized: template.sql,
                    values,
                });
            }
        }
    }
}

impl Client {
    /// The number of a loaded row, all alike.
    pub fn any(&mut self, table: &Table) -> u64 {
        self.data.any(table, &mut self.draws)
    }

    /// The number of a loaded row, by popularity.
    pub fn popular(&mut self, table: &Table) -> u64 {
        self.data.popular(table, &mut self.draws)
    }

    /// The number for a row that is inserted.
    pub fn new_id(&mut self, table: &Table) -> u64 {
        *self.inserted.entry(table.name).or_default() += 1;
        self.last_id(table)
    }

    /// The highest number that the table has had.
    pub fn last_id(&self, table: &Table) -> u64 {
        self.data.count(table) + self.inserted.get(table.name).unwrap_or(&0)
    }

    pub fn now(&self) -> Value {
        Value::Timestamp(self.sent_at)
    }

    /// The beginning and the end of so many whole days in the later half of the history.
    pub fn period(&mut self, days: u64) -> (Value, Value) {
        let end = START - self.draws.below(HISTORY / DAY / 2 - days) * DAY;
        (Value::Timestamp(end - days * DAY), Value::Timestamp(end))
    }
}

fn with_literals(sql: &str, values: &[Value]) -> String {
    let mut pieces = sql.split('$');
    let mut text = pieces.next().unwrap_or_default().to_string();
    for piece in pieces {
        let rest = piece.trim_start_matches(|c: char| c.is_ascii_digit());
        let number: usize = piece[..piece.len() - rest.len()].parse().expect("every $ is a parameter");
        text += &values[number - 1].literal();
        text += rest;
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::value::values;

    #[test]
    fn literals_take_the_place_of_parameters() {
        let values = values!["it's $2", -5i64, None::<i64>, Value::Timestamp(START)];
        assert_eq!(
            with_literals("f($2, $1, $3, $4, $2)", &values),
            "f(-5, 'it''s $2', NULL, '2025-01-06 00:00:00', -5)"
        );
    }
}
