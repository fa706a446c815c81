//! The rows of self-tuning's system views. The statement layer has already checked that the user may read
//! them.

use super::decisions::Decision;
use super::own_indexes::drop_statement;
use super::{Tuner, advisor, gains, summaries};
use crate::state::catalog_cache;
use crate::state::database::DatabaseState;
use crate::state::settings::tuning::{Feature, Overrides, Switches};
use crate::state::statement_log::days::DAY_MICROS;
use crate::state::statement_log::plan_history::PlanRecord;
use crate::state::statement_log::{LoggedStatement, Record};
use crate::state::tuning_hooks::TuningHooks as _;
use crate::statement::system_views::{ViewRows, array, int, milliseconds, text, timestamp};
use crate::tools::export::create_index;
use crate::tuning::advisor::Audience;
use orrery_base::time::Micros;
use orrery_base::{Cx, Result};
use orrery_learn::decision::{Facts, REFUSED};
use orrery_plan::{TuningView, factor};
use orrery_types::SqlType;
use orrery_types::catalog::{Catalog, is_temporary};
use orrery_types::datum::Datum;
use orrery_types::json::{self, Node, Value};
use orrery_types::names;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A statement is slow from this 95th percentile on.
const SLOW_MICROS: u64 = 100_000;
/// A statement is wasteful if each call scans at least this many rows, and this many per row returned.
const WASTED_ROW_COUNT: u64 = 1000;
const WASTE_FACTOR: u64 = 100;
/// A statement is unusual if its calls or its duration exceed the average by these factors, once it has
/// enough calls.
const UNUSUAL_CALLS_FACTOR: u64 = 3;
const UNUSUAL_TIME_FACTOR: u64 = 2;
const UNUSUAL_CALL_COUNT_MIN: u64 = 10;

type Entry = (Arc<LoggedStatement>, Record);

/// Suspends for the advisor. Errors: 57014.
pub(super) async fn rows(
    tuner: &Tuner,
    db: &Arc<DatabaseState>,
    cx: &Cx,
    view: TuningView,
    overrides: Overrides,
) -> Result<ViewRows> {
    Ok(match view {
        TuningView::Tuning => features(tuner, tuner.switches(overrides)),
        TuningView::Advice if !tuner.switches(overrides).has(Feature::Indexes) => Vec::new(),
        TuningView::Advice => Box::pin(advice(tuner, db, cx)).await?,
        TuningView::Alerts => Box::pin(tuner.alert_rows(db, cx)).await?,
        TuningView::Forecasts => Box::pin(tuner.forecast_rows(db, cx)).await?,
        TuningView::MetricsHistory => Box::pin(tuner.history_rows(db, cx)).await?,
        TuningView::TunedSettings => tuner.setting_rows(&db.store),
        TuningView::Decisions => decisions(tuner),
        TuningView::Gains => {
            gains::all(tuner, &*catalog_cache::newest(db, cx).await?).into_iter().map(gain).collect()
        }
        TuningView::HotStatements => hot(log(tuner)),
        TuningView::Indexes => indexes(tuner, db, &*catalog_cache::newest(db, cx).await?),
        TuningView::PlanSamples => samples(tuner),
        TuningView::Plans => log(tuner).iter().flat_map(plans).collect(),
        TuningView::SchemaAdvice | TuningView::ShardAdvice => {
            return Err(orrery_base::Error::internal("this advice needs a transaction"));
        }
        TuningView::SlowStatements => ranked(log(tuner), slow),
        TuningView::UnusualStatements => unusual(log(tuner), cx.now()),
        TuningView::WastefulStatements => ranked(log(tuner), wasteful),
    })
}

fn log(tuner: &Tuner) -> Vec<Entry> {
    let entry = |logged: Arc<LoggedStatement>| {
        let record = logged.record().clone();
        (logged, record)
    };
    tuner.statements.list().into_iter().map(entry).collect()
}

/// Returns a row for each statement that `own` ranks, highest first. Each row begins with the statement's id
/// and text.
fn ranked(all: Vec<Entry>, own: impl Fn(&Record) -> Option<(u64, Vec<Datum>)>) -> ViewRows {
    let row = |(logged, record): &Entry| {
        let (rank, own) = own(record)?;
        Some((rank, [vec![int(logged.id), text(&logged.text)], own].concat()))
    };
    let mut rows: Vec<(u64, Vec<Datum>)> = all.iter().filter_map(row).collect();
    rows.sort_by_key(|it| std::cmp::Reverse(it.0));
    rows.into_iter().map(|it| it.1).collect()
}

/// The statements with the most total time: the top tenth, and at least five.
fn hot(all: Vec<Entry>) -> ViewRows {
    let (count, whole) =
        (all.len().div_ceil(10).max(5), all.iter().map(|it| it.1.counters.estimated_micros()).sum::<u64>());
    let mut rows = ranked(all, |Record { counters, .. }| {
        let micros = counters.estimated_micros();
        Some((
            micros,
            vec![
                int(counters.calls),
                milliseconds(micros),
                Datum::Float8(micros as f64 / whole.max(1) as f64),
            ],
        ))
    });
    rows.truncate(count);
    rows
}

fn slow(Record { counters, times, .. }: &Record) -> Option<(u64, Vec<Datum>)> {
    let micros = times.percentile(95)?.clamp(counters.micros_min, counters.micros_max);
    (micros > SLOW_MICROS)
        .then(|| (micros, vec![int(counters.calls), milliseconds(micros), milliseconds(counters.micros_max)]))
}

fn wasteful(Record { counters: it, .. }: &Record) -> Option<(u64, Vec<Datum>)> {
    let is_so = it.scanned_rows / WASTED_ROW_COUNT >= it.calls && it.scanned_rows / WASTE_FACTOR >= it.rows;
    is_so.then(|| (it.scanned_rows, vec![int(it.calls), int(it.scanned_rows), int(it.rows)]))
}

fn unusual(all: Vec<Entry>, now: Micros) -> ViewRows {
    let has_yesterday = all.iter().any(|it| it.1.counters.first_seen / DAY_MICROS < now / DAY_MICROS);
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
        let times = [mean, (days.earlier_count > 0).then_some(days.usual_micros)].map(optional_time);
        Some((
            days.calls * mean.unwrap_or(1),
            [vec![text(reason), int(days.calls), int(days.usual_calls)], times.into()].concat(),
        ))
    })
}

fn optional_time(micros: Option<u64>) -> Datum {
    micros.map_or(Datum::Null, milliseconds)
}

fn plans((logged, Record { history, .. }): &Entry) -> ViewRows {
    let row = |(age, plan): (usize, &PlanRecord)| {
        vec![
            int(plan.outline.id(logged.id)),
            int(logged.id),
            text(&logged.text),
            text(&plan.sketch),
            text(history.guard.state_of(&plan.outline).unwrap_or(if age == 0 {
                "latest"
            } else {
                "earlier"
            })),
            int(plan.calls),
            optional_time((plan.times.times().len() > 0).then(|| plan.times.median())),
            Datum::Float8(plan.cost as f64 / 100.0),
            array(SqlType::Text, plan.indexes.iter().map(text)),
            timestamp(plan.last_seen),
        ]
    };
    history.plans.iter().rev().enumerate().map(row).collect()
}

async fn advice(tuner: &Tuner, db: &DatabaseState, cx: &Cx) -> Result<ViewRows> {
    let catalog = catalog_cache::newest(db, cx).await?;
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
    let mut rows: ViewRows = tuner
        .advise(cx, &catalog, tuner.free_bytes(db, &catalog), Audience::User)
        .await?
        .into_iter()
        .map(create)
        .collect();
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

fn indexes(tuner: &Tuner, db: &DatabaseState, catalog: &Catalog) -> ViewRows {
    let mut rows = Vec::new();
    for table in catalog.tables.values().filter(|it| !is_temporary(&it.name)) {
        for index in table.indexes.iter().filter(|it| it.is_automatic()) {
            let name = names::last(&index.name);
            let is_on_trial = tuner.state().trials.iter().any(|it| it.index == name);
            rows.push(vec![
                text(name),
                text(catalog.shown_name(&table.name)),
                text(create_index(
                    catalog,
                    table,
                    &orrery_types::catalog::Index { origin: Default::default(), ..index.clone() },
                )),
                text(if is_on_trial { "on trial" } else { "kept" }),
                int(db.store.tree_stats(index.tree).page_bytes),
                int(tuner.index_scan_count(index)),
            ]);
        }
    }
    rows
}

fn decisions(tuner: &Tuner) -> ViewRows {
    let texts =
        BTreeMap::from_iter(tuner.statements.list().iter().map(|logged| (logged.id, logged.text.clone())));
    let row = |made: &Decision| {
        let statement = summaries::statement_id(made).and_then(|id| texts.get(&id));
        let mut row = decision(made);
        row.push(text(summaries::summary(made)));
        row.push(statement.map_or(Datum::Null, |statement| text(&**statement)));
        row.push(Datum::Bool(summaries::is_routine(made)));
        row
    };
    tuner.state().decisions.all.iter().map(row).collect()
}

fn gain(gain: gains::Gain) -> Vec<Datum> {
    let saved_ms = gain.saved_micros() / 1000.0;
    vec![
        int(gain.statement.id),
        text(&*gain.statement.text),
        optional_time(Some(gain.before_micros)),
        optional_time(Some(gain.now_micros)),
        int(gain.calls),
        Datum::Float8(saved_ms),
        array(SqlType::Int8, gain.decisions.into_iter().map(int)),
    ]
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
        timestamp(it.at),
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

fn samples(tuner: &Tuner) -> ViewRows {
    let row = |it: &super::feedback::Sample| {
        let nodes: String = it.nodes.iter().map(|byte| format!("{byte:02x}")).collect();
        vec![int(it.statement), text(nodes), int(it.nanos), Datum::Float8(it.cost as f64 / 100.0)]
    };
    tuner.state().samples.iter().map(row).collect()
}

fn features(tuner: &Tuner, switches: Switches) -> ViewRows {
    let row = |feature: Feature| {
        let mut row = vec![text(feature.name()), Datum::Bool(switches.has(feature))];
        if matches!(feature, Feature::Estimates | Feature::Network) {
            let trust = tuner.state().trust(feature).clone();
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
    Feature::ALL.map(row).into()
}
