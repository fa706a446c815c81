//! The rows of `orrery.statements` and of self-tuning's relations. Who may not read the statements of all roles gets no texts of the former,
//! and no rows of the others.

use super::decisions::Decision;
use super::own_indexes::drop_statement;
use super::switches::Part;
use super::{Tuner, advisor};
use crate::observe::days::DAY_MICROS;
use crate::observe::statements::{Logged, Record};
use crate::observe::system_views::{HIDDEN, Rows, int, milliseconds, moment, sees_all_sessions, text};
use crate::session::schema;
use crate::session::sequences::StatementEnvironment;
use orrery_base::time::Micros;
use orrery_base::{Cx, Result};
use orrery_learn::decision::{Facts, REFUSED};
use orrery_plan::{TuningView, factor};
use orrery_types::SqlType;
use orrery_types::array::ArrayValue;
use orrery_types::datum::Datum;
use orrery_types::json::{self, Node, Value};
use std::sync::Arc;

/// A statement is slow from this 95th percentile on.
const SLOW_MICROS: u64 = 100_000;
/// It is wasteful if a call scans so many rows, and so many for each that it gives.
const WASTED_ROW_COUNT: u64 = 1000;
const WASTE_FACTOR: u64 = 100;
/// It is unusual with so many times its usual calls, or its usual time, once it has so many calls.
const UNUSUAL_CALLS_FACTOR: u64 = 3;
const UNUSUAL_TIME_FACTOR: u64 = 2;
const UNUSUAL_CALL_COUNT_MIN: u64 = 10;

type Entry = (Arc<Logged>, Record);

/// Suspends for the advisor. Errors: 57014.
pub(crate) async fn rows(environment: &StatementEnvironment, cx: &Cx, view: TuningView) -> Result<Rows> {
    let tuner = &*environment.db.tuner;
    Ok(match view {
        TuningView::Tuning => parts(environment),
        _ if !sees_all_sessions(environment) => Vec::new(),
        TuningView::Advice => Box::pin(advice(environment, cx)).await?,
        TuningView::Decisions => tuner.state().decisions.all.iter().map(decision).collect(),
        TuningView::HotStatements => hot(log(tuner)),
        TuningView::PlanSamples => samples(tuner),
        TuningView::Plans => log(tuner).iter().flat_map(plans).collect(),
        TuningView::SlowStatements => ranked(log(tuner), slow),
        TuningView::UnusualStatements => unusual(log(tuner), cx.now()),
        TuningView::WastefulStatements => ranked(log(tuner), wasteful),
    })
}

pub(crate) fn statement_rows(environment: &StatementEnvironment) -> Rows {
    let sees_all = sees_all_sessions(environment);
    let row = |(logged, Record { figures: it, times, tuned, .. }): Entry| {
        let timed = |micros| if it.timed_calls > 0 { milliseconds(micros) } else { Datum::Null };
        let mut indexes: Vec<&String> = tuned.plans.iter().flat_map(|plan| &plan.indexes).collect();
        indexes.sort();
        indexes.dedup();
        let shown = |value| if sees_all { value } else { Datum::Null };
        vec![
            text(if sees_all { &logged.text } else { HIDDEN }),
            int(it.calls),
            int(it.errors),
            int(it.rows),
            int(it.timed_calls),
            timed(it.micros),
            timed(it.micros_min),
            timed(it.micros_max),
            int(it.spilled_bytes),
            shown(int(logged.id)),
            if it.timed_calls > 0 {
                Datum::Float8(it.micros as f64 / 1e3 / it.timed_calls as f64)
            } else {
                Datum::Null
            },
            timed(times.percentile(95).unwrap_or(0).clamp(it.micros_min, it.micros_max)),
            int(it.scanned_rows),
            int(it.memory_bytes_max),
            shown(array(SqlType::Int8, tuned.plans.iter().map(|plan| int(plan.outline.id(logged.id))))),
            shown(array(SqlType::Text, indexes.into_iter().map(text))),
            moment(it.first_seen),
            moment(it.last_seen),
        ]
    };
    log(&environment.db.tuner).into_iter().map(row).collect()
}

fn log(tuner: &Tuner) -> Vec<Entry> {
    let entry = |logged: Arc<Logged>| {
        let record = logged.record().clone();
        (logged, record)
    };
    tuner.statements.list().into_iter().map(entry).collect()
}

fn array(ty: SqlType, items: impl Iterator<Item = Datum>) -> Datum {
    Datum::Array(ArrayValue::of(ty, items.collect()).into())
}

/// The statements of which `own` has something to say, by its rank, the highest first; each row begins with their id and text.
fn ranked(all: Vec<Entry>, own: impl Fn(&Record) -> Option<(u64, Vec<Datum>)>) -> Rows {
    let row = |(logged, record): &Entry| {
        let (rank, own) = own(record)?;
        Some((rank, [vec![int(logged.id), text(&logged.text)], own].concat()))
    };
    let mut rows: Vec<(u64, Vec<Datum>)> = all.iter().filter_map(row).collect();
    rows.sort_by_key(|it| std::cmp::Reverse(it.0));
    rows.into_iter().map(|it| it.1).collect()
}

/// The tenth that took the most time, and five at least.
fn hot(all: Vec<Entry>) -> Rows {
    let (count, whole) =
        (all.len().div_ceil(10).max(5), all.iter().map(|it| it.1.figures.estimated_micros()).sum::<u64>());
    let mut rows = ranked(all, |Record { figures, .. }| {
        let micros = figures.estimated_micros();
        Some((
            micros,
            vec![
                int(figures.calls),
                milliseconds(micros),
                Datum::Float8(micros as f64 / whole.max(1) as f64),
            ],
        ))
    });
    rows.truncate(count);
    rows
}

fn slow(Record { figures, times, .. }: &Record) -> Option<(u64, Vec<Datum>)> {
    let micros = times.percentile(95)?.clamp(figures.micros_min, figures.micros_max);
    (micros > SLOW_MICROS)
        .then(|| (micros, vec![int(figures.calls), milliseconds(micros), milliseconds(figures.micros_max)]))
}

fn wasteful(Record { figures: it, .. }: &Record) -> Option<(u64, Vec<Datum>)> {
    let is_so = it.scanned_rows / WASTED_ROW_COUNT >= it.calls && it.scanned_rows / WASTE_FACTOR >= it.rows;
    is_so.then(|| (it.scanned_rows, vec![int(it.calls), int(it.scanned_rows), int(it.rows)]))
}

fn unusual(all: Vec<Entry>, now: Micros) -> Rows {
    let has_yesterday = all.iter().any(|it| it.1.figures.first_seen / DAY_MICROS < now / DAY_MICROS);
    ranked(all, |record| {
        let days = record.days.at(now);
        let (is_often, mean) = (days.calls >= UNUSUAL_CALL_COUNT_MIN, days.mean_micros());
        let is_slower =
            mean.is_some_and(|it| days.usual_micros > 0 && it >= UNUSUAL_TIME_FACTOR * days.usual_micros);
        let reason = match days.earlier_count {
            0 if has_yesterday => "new today",
            0 => return None,
            _ if is_often && is_slower => "slower than usual",
            _ if is_often && days.calls >= UNUSUAL_CALLS_FACTOR * days.usual_calls => "more often than usual",
            _ => return None,
        };
        let times = [mean, Some(days.usual_micros).filter(|_| days.earlier_count > 0)].map(optional_time);
        Some((
            days.calls * mean.unwrap_or(1),
            [vec![text(reason), int(days.calls), int(days.usual_calls)], times.into()].concat(),
        ))
    })
}

fn optional_time(micros: Option<u64>) -> Datum {
    micros.map_or(Datum::Null, milliseconds)
}

fn plans((logged, Record { tuned, .. }): &Entry) -> Rows {
    let row = |(age, plan): (usize, &super::record::PlanRecord)| {
        vec![
            int(plan.outline.id(logged.id)),
            int(logged.id),
            text(&logged.text),
            text(&plan.sketch),
            text(tuned.guard.state_of(&plan.outline).unwrap_or(if age == 0 { "latest" } else { "earlier" })),
            int(plan.calls),
            optional_time((plan.times.times().len() > 0).then(|| plan.times.median())),
            Datum::Float8(plan.cost as f64 / 100.0),
            array(SqlType::Text, plan.indexes.iter().map(text)),
            moment(plan.last_seen),
        ]
    };
    tuned.plans.iter().rev().enumerate().map(row).collect()
}

async fn advice(environment: &StatementEnvironment, cx: &Cx) -> Result<Rows> {
    let (db, tuner) = (&*environment.db, &*environment.db.tuner);
    if !tuner.switches(environment.settings.tuning).has(Part::Indexes) {
        return Ok(Vec::new());
    }
    let catalog = schema::newest(db, cx).await?;
    let create = |advice: advisor::Advice| {
        let sum = |of: fn(&advisor::Effect) -> u64| {
            advice.effects.iter().map(|it| it.calls as f64 * of(it) as f64).sum::<f64>()
        };
        let (before, after) = (sum(|it| it.before_micros), sum(|it| it.after_micros));
        let obstacle =
            tuner.obstacle(&advice).map_or(String::new(), |it| format!("(not built by itself: {it}) "));
        vec![
            text(format!("CREATE INDEX {}", advice.candidate.definition)),
            text(obstacle + &tuner.reason(&advice)),
            Datum::Float8((before - after) / 1e3),
            Datum::Float8((10.0 * before / after.max(sum(|_| 1))).round() / 10.0),
            int(advice.candidate.bytes),
            milliseconds(advice.upkeep_micros),
            text(catalog.shown_name(&advice.candidate.table.name)),
            array(SqlType::Int8, advice.effects.iter().map(|it| int(it.statement))),
        ]
    };
    let mut rows: Rows =
        tuner.advise(cx, &catalog, tuner.free_bytes(db, &catalog)).await?.into_iter().map(create).collect();
    rows.extend(tuner.unused(&catalog, cx.now(), 0).into_iter().map(|it| {
        let (statement, bytes) =
            (drop_statement(&catalog, &it.index), db.store.tree_stats(it.index.tree).page_bytes);
        let (relation, helps) =
            (catalog.shown_name(&it.table.name), array(SqlType::Int8, std::iter::empty()));
        vec![
            text(statement),
            text(it.reason),
            Datum::Null,
            Datum::Null,
            int(bytes),
            Datum::Null,
            text(relation),
            helps,
        ]
    }));
    Ok(rows)
}

fn decision(it: &Decision) -> Vec<Datum> {
    let alternative = |(alternative, score): (&orrery_learn::decision::Alternative, i64)| {
        let score = if score == REFUSED { Value::Null.into() } else { number(score) };
        let own = [
            ("name".to_owned(), Value::String(alternative.name.clone()).into()),
            ("score".to_owned(), score),
        ];
        Value::Object(own.into_iter().chain(members(&alternative.facts)).collect()).into()
    };
    let alternatives = it.question.alternatives.iter().zip(it.question.scores()).map(alternative).collect();
    let as_json = |value: Value| {
        let mut written = String::new();
        json::write(&mut written, &value.into());
        text(written)
    };
    vec![
        int(it.id),
        moment(it.at),
        text(it.kind()),
        text(&it.subject),
        text(it.action()),
        text(&it.reason),
        text(it.state.name()),
        optional_time(it.before_micros),
        optional_time(it.predicted_micros),
        optional_time(it.measured_micros),
        as_json(Value::Object(members(&it.question.known).collect())),
        as_json(Value::Array(alternatives)),
    ]
}

fn members(facts: &Facts) -> impl Iterator<Item = (String, Node)> {
    facts.all.iter().map(|fact| match (fact.is_list, fact.values.as_slice()) {
        (false, [one]) => (fact.name.clone(), number(*one)),
        (_, all) => (fact.name.clone(), Value::Array(all.iter().copied().map(number).collect()).into()),
    })
}

fn number(value: i64) -> Node {
    Value::Number(value.to_string()).into()
}

fn samples(tuner: &Tuner) -> Rows {
    let row = |it: &super::feedback::Sample| {
        let nodes: String = it.nodes.iter().map(|byte| format!("{byte:02x}")).collect();
        vec![int(it.statement), text(nodes), int(it.nanos), Datum::Float8(it.cost as f64 / 100.0)]
    };
    tuner.state().samples.iter().map(row).collect()
}

fn parts(environment: &StatementEnvironment) -> Rows {
    let tuner = &*environment.db.tuner;
    let switches = tuner.switches(environment.settings.tuning);
    let row = |part: Part| {
        let mut row = vec![text(part.name()), Datum::Bool(switches.has(part))];
        if matches!(part, Part::Estimates | Part::Network) {
            let trust = tuner.state().trust(part).clone();
            let state = if trust.is_trusted { "in use" } else { "in shadow" };
            row.extend([
                text(format!("{state}{}", if trust.is_by_hand { ", by hand" } else { "" })),
                int(trust.count.into()),
            ]);
            let error = |log| {
                if trust.count > 0 {
                    Datum::Float8((100.0 * factor(log)).round() / 100.0)
                } else {
                    Datum::Null
                }
            };
            row.extend(<[i32; 2]>::from(trust.errors()).map(error));
        }
        row.resize(6, Datum::Null);
        row
    };
    Part::ALL.map(row).into()
}
