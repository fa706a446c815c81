//! Decisions as data (L7). Whoever decides writes down a [`Question`]: what is known, and the alternatives with their facts. Its
//! [`Rule`] scores them from that record alone, so asking the record again is the very computation that decided.
//!
//! The least score wins, and of equal ones the first. The first alternative is to leave things as they are; the others carry a margin.

use crate::times::median;
use orrery_base::stored;

/// The score of what is not allowed.
pub const REFUSED: i64 = i64::MAX;
/// Building an index must be paid for when the logged work has come so many times.
const PAYBACK_PERIODS: i64 = 20;
/// What a plan must gain on another, in microseconds: less is the clock's noise.
const MICROS_MIN: i64 = 50;
/// What postponing a job must save, in microseconds.
const POSTPONED_MICROS_MIN: i64 = 100_000;
/// An hour with fewer calls is no peak.
const PEAK_CALLS_MIN: i64 = 100;
/// An index is unused once so many statements on its table went without it.
pub const UNUSED_STATEMENT_COUNT: i64 = 100;

/// How alternatives are scored, and by which facts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// Known: `micros` and `costs` of statements, `budget_bytes`. Each: their `costs` with it, `upkeep_micros`, `build_micros`, `bytes`.
    /// The score is the time that the statements would have taken.
    BuildIndex,
    /// Known: `calls` of statements. Each: their `micros` a call, `upkeep_micros`. To keep is the second alternative: it must gain.
    KeepIndex,
    /// Known: `statements` on the table and `idle_seconds` since the last use, `idle_seconds_min`. To drop is the second alternative.
    UnusedIndex,
    /// Each: the `micros` of runs. The score is their median.
    FasterPlan,
    /// Each: its `cost`, in hundredths.
    CheaperPlan,
    /// Each: the `nanos` that the network predicts.
    PredictedPlan,
    /// Each: its mean `error`, a logarithm in 1/256.
    Trust,
    /// One alternative: somebody asked for it, or there was no other way.
    Forced,
    /// Known: the `calls_before` a peak, and its forecast `calls`. To warm up is the second alternative.
    WarmUp,
    /// Known: `job_micros`. Each: the `load` of its hour, in thousandths of a running statement, and the `waiting_micros` that statements
    /// lose until then. The score is the time that statements lose, if the job halves their speed.
    QuietHour,
    /// Each: the `micros` that the same calls took in each pair of periods. The new value is the second alternative: it must win every pair.
    FasterSetting,
    /// Known: how a table is used. The second alternative has thresholds under the same names, and wins if one is reached.
    Layout,
    /// Known: the `calls` of a statement, and the `micros` of computing one. Each: its `hits`. To cache is the second alternative.
    CacheResults,
    /// As [`Rule::FasterPlan`], of a plan and a rival that ran with the same values. Known: how many `rivals` were tried.
    TriedPlan,
}
stored!(
    enum Rule {
        BuildIndex,
        KeepIndex,
        UnusedIndex,
        FasterPlan,
        CheaperPlan,
        PredictedPlan,
        Trust,
        Forced,
        WarmUp,
        QuietHour,
        FasterSetting,
        Layout,
        CacheResults,
        TriedPlan,
    }
);

/// A number, or a list of them, under a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fact {
    pub name: String,
    pub is_list: bool,
    pub values: Vec<i64>,
}
stored!(Fact { name, is_list, values });

/// Facts in the order in which they were stated. One that is missing counts as 0, or as empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Facts {
    pub all: Vec<Fact>,
}
stored!(Facts { all });

/// One thing that could be done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Alternative {
    pub name: String,
    pub facts: Facts,
}
stored!(Alternative { name, facts });

/// See the module.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Question {
    pub rule: Rule,
    pub known: Facts,
    pub alternatives: Vec<Alternative>,
}
stored!(Question { rule, known, alternatives });

impl Facts {
    /// With one more number.
    pub fn one(mut self, name: &str, value: impl TryInto<i64>) -> Self {
        self.all.push(Fact { name: name.to_owned(), is_list: false, values: vec![saturated(value)] });
        self
    }

    /// With one more list.
    pub fn list(mut self, name: &str, values: impl IntoIterator<Item = impl TryInto<i64>>) -> Self {
        let values = values.into_iter().map(saturated).collect();
        self.all.push(Fact { name: name.to_owned(), is_list: true, values });
        self
    }

    pub fn values(&self, name: &str) -> &[i64] {
        self.all.iter().find(|it| it.name == name).map_or(&[], |it| &it.values)
    }

    pub fn value(&self, name: &str) -> i64 {
        self.values(name).first().copied().unwrap_or(0)
    }
}

impl Alternative {
    pub fn new(name: impl Into<String>, facts: Facts) -> Self {
        Alternative { name: name.into(), facts }
    }
}

impl Question {
    /// The place of the alternative that wins.
    pub fn answer(&self) -> usize {
        self.scores().enumerate().min_by_key(|it| it.1).map_or(0, |it| it.0)
    }

    /// Of each alternative.
    pub fn scores(&self) -> impl Iterator<Item = i64> {
        self.alternatives.iter().enumerate().map(|(place, it)| saturated(self.score(&it.facts, place > 0)))
    }

    fn score(&self, facts: &Facts, is_change: bool) -> i128 {
        let (known, value) = (&self.known, |name| i128::from(facts.value(name)));
        let margin = |score: i128, percent: i128, least: i64| match is_change {
            true => score + score * percent / 100 + i128::from(least),
            false => score,
        };
        match self.rule {
            Rule::BuildIndex if is_change && facts.value("bytes") > known.value("budget_bytes") => {
                REFUSED.into()
            }
            Rule::BuildIndex => {
                let build = value("build_micros") / i128::from(PAYBACK_PERIODS);
                time_by_costs(known, facts) + value("upkeep_micros") + build
            }
            Rule::KeepIndex => {
                let pairs = known.values("calls").iter().zip(facts.values("micros"));
                let time: i128 = pairs.map(|(&calls, &micros)| i128::from(calls) * i128::from(micros)).sum();
                margin(time + value("upkeep_micros"), 5, 0)
            }
            Rule::UnusedIndex => {
                let is_unused = known.value("statements") >= UNUSED_STATEMENT_COUNT
                    && known.value("idle_seconds") >= known.value("idle_seconds_min");
                (is_change != is_unused).into()
            }
            Rule::FasterPlan | Rule::TriedPlan => {
                margin(median(facts.values("micros").iter().copied()).into(), 20, MICROS_MIN)
            }
            Rule::CheaperPlan => value("cost"),
            Rule::PredictedPlan => margin(value("nanos"), 25, 0),
            Rule::Trust => margin(value("error"), 15, 16),
            Rule::Forced => 0,
            Rule::CacheResults => {
                let misses = i128::from(known.value("calls")) - value("hits");
                margin(misses * i128::from(known.value("micros")), 10, 0)
            }
            Rule::Layout => {
                let is_due = |it: &Alternative| {
                    it.facts.all.iter().any(|fact| known.value(&fact.name) >= it.facts.value(&fact.name))
                };
                (is_change != self.alternatives.iter().any(is_due)).into()
            }
            Rule::WarmUp => (is_change != is_peak(known.value("calls_before"), known.value("calls"))).into(),
            Rule::QuietHour => margin(
                i128::from(known.value("job_micros")) * value("load") / 1000 + value("waiting_micros"),
                25,
                POSTPONED_MICROS_MIN,
            ),
            Rule::FasterSetting => {
                let own = || facts.values("micros").iter().map(|it| margin((*it).into(), 3, 0));
                let before = self.alternatives[0].facts.values("micros");
                let has_lost = is_change && own().zip(before).any(|(own, before)| own >= (*before).into());
                if has_lost { REFUSED.into() } else { own().sum() }
            }
        }
    }
}

/// Whether an hour with so many calls begins a peak.
pub fn is_peak(calls_before: i64, calls: i64) -> bool {
    calls >= PEAK_CALLS_MIN && calls / 2 >= calls_before
}

/// The statements' measured time, each scaled as its cost is. Of the time of one whose plan changes, a tenth is added: a small gain is
/// not worth the risk.
fn time_by_costs(known: &Facts, facts: &Facts) -> i128 {
    let costs = known.values("costs").iter().zip(facts.values("costs"));
    let time = |(&micros, (&before, &after)): (&i64, (&i64, &i64))| {
        let micros = i128::from(micros);
        if before == after {
            micros
        } else {
            micros * i128::from(after) / i128::from(before.max(1)) + micros / 10
        }
    };
    known.values("micros").iter().zip(costs).map(time).sum()
}

fn saturated(value: impl TryInto<i64>) -> i64 {
    value.try_into().unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ask(rule: Rule, known: Facts, each: Vec<Facts>) -> (Vec<i64>, usize) {
        let alternatives = each.into_iter().map(|facts| Alternative::new("", facts)).collect();
        let question = Question { rule, known, alternatives };
        (question.scores().collect(), question.answer())
    }

    #[test]
    fn an_index_is_judged_by_all_that_it_speeds_up_and_slows_down() {
        let known =
            Facts::default().list("micros", [1000, 500]).list("costs", [100, 50]).one("budget_bytes", 9);
        let with = |costs: [i64; 2]| Facts::default().list("costs", costs);
        let each = vec![
            with([100, 50]),
            with([10, 50]).one("upkeep_micros", 900),
            with([1, 1]).one("bytes", 10),
            with([95, 50]),
            with([20, 50]).one("build_micros", 2000),
        ];
        assert_eq!(ask(Rule::BuildIndex, known, each), (vec![1500, 1600, REFUSED, 1550, 900], 4));
    }

    #[test]
    fn a_plan_must_be_clearly_faster() {
        let runs = |micros: [i64; 3]| Facts::default().list("micros", micros);
        let answer = |a, b| ask(Rule::FasterPlan, Facts::default(), vec![runs(a), runs(b)]).1;
        assert_eq!(answer([1000, 1000, 1000], [700, 700, 90_000]), 1);
        assert_eq!(answer([1000, 1000, 1000], [900, 900, 900]), 0);
        assert_eq!(answer([40, 40, 40], [5, 5, 5]), 0);
    }
}
