//! The relations in which self-tuning tells what it knows and what it did. `docs/guides/tuning.md` says what their columns mean.

use super::system_views::SYSTEM_VIEW_SCHEMA;
use super::{BOOL, TEXT, array_of};
use orrery_plan::{SystemView, SystemViewKind, TuningView};
use orrery_types::SqlType::{self, Float8, Int8, Json, Timestamptz};

const fn view(
    what: TuningView,
    name: &'static str,
    columns: &'static [(&'static str, SqlType)],
) -> SystemView {
    SystemView {
        what: SystemViewKind::Tuning(what),
        schema: SYSTEM_VIEW_SCHEMA,
        name,
        columns,
        row_estimate: 100.0,
    }
}

pub(super) static VIEWS: &[SystemView] = &[
    view(
        TuningView::Advice,
        "advice",
        &[
            ("statement", TEXT),
            ("reason", TEXT),
            ("gain_ms", Float8),
            ("speedup", Float8),
            ("bytes", Int8),
            ("upkeep_ms", Float8),
            ("relation", TEXT),
            ("helps", array_of(Int8)),
        ],
    ),
    view(
        TuningView::Decisions,
        "decisions",
        &[
            ("id", Int8),
            ("at", Timestamptz),
            ("kind", TEXT),
            ("subject", TEXT),
            ("action", TEXT),
            ("reason", TEXT),
            ("state", TEXT),
            ("before_ms", Float8),
            ("predicted_ms", Float8),
            ("measured_ms", Float8),
            ("known", Json),
            ("alternatives", Json),
            ("summary", TEXT),
            ("statement", TEXT),
            ("is_routine", BOOL),
        ],
    ),
    view(
        TuningView::HotStatements,
        "hot_statements",
        &[("id", Int8), ("statement", TEXT), ("calls", Int8), ("total_ms", Float8), ("share", Float8)],
    ),
    view(
        TuningView::Indexes,
        "indexes",
        &[
            ("name", TEXT),
            ("relation", TEXT),
            ("definition", TEXT),
            ("state", TEXT),
            ("bytes", Int8),
            ("scans", Int8),
        ],
    ),
    view(
        TuningView::PlanSamples,
        "plan_samples",
        &[("statement", Int8), ("nodes", TEXT), ("nanos", Int8), ("cost", Float8)],
    ),
    view(
        TuningView::Plans,
        "plans",
        &[
            ("id", Int8),
            ("statement_id", Int8),
            ("statement", TEXT),
            ("plan", TEXT),
            ("state", TEXT),
            ("calls", Int8),
            ("median_ms", Float8),
            ("cost", Float8),
            ("indexes", array_of(TEXT)),
            ("last_seen", Timestamptz),
        ],
    ),
    view(
        TuningView::SchemaAdvice,
        "schema_advice",
        &[("kind", TEXT), ("relation", TEXT), ("column_name", TEXT), ("evidence", TEXT), ("statement", TEXT)],
    ),
    view(
        TuningView::ShardAdvice,
        "shard_advice",
        &[
            ("relation", TEXT),
            ("shard_key", TEXT),
            ("colocate_with", TEXT),
            ("single_shard_share", Float8),
            ("share_if_skipped", Float8),
            ("transactions", Int8),
            ("evidence", TEXT),
            ("statement", TEXT),
        ],
    ),
    view(
        TuningView::SlowStatements,
        "slow_statements",
        &[("id", Int8), ("statement", TEXT), ("calls", Int8), ("p95_ms", Float8), ("max_ms", Float8)],
    ),
    view(
        TuningView::Tuning,
        "tuning",
        &[
            ("part", TEXT),
            ("is_on", BOOL),
            ("state", TEXT),
            ("predictions", Int8),
            ("error", Float8),
            ("error_without", Float8),
        ],
    ),
    view(
        TuningView::UnusualStatements,
        "unusual_statements",
        &[
            ("id", Int8),
            ("statement", TEXT),
            ("reason", TEXT),
            ("calls_today", Int8),
            ("usual_calls", Int8),
            ("mean_ms_today", Float8),
            ("usual_mean_ms", Float8),
        ],
    ),
    view(
        TuningView::WastefulStatements,
        "wasteful_statements",
        &[("id", Int8), ("statement", TEXT), ("calls", Int8), ("rows_scanned", Int8), ("rows", Int8)],
    ),
    view(
        TuningView::Alerts,
        "alerts",
        &[
            ("id", Int8),
            ("kind", TEXT),
            ("severity", TEXT),
            ("state", TEXT),
            ("subject", TEXT),
            ("message", TEXT),
            ("advice", TEXT),
            ("statement", TEXT),
            ("since", Timestamptz),
            ("resolved_at", Timestamptz),
            ("due_at", Timestamptz),
        ],
    ),
    view(
        TuningView::Forecasts,
        "forecasts",
        &[
            ("at", Timestamptz),
            ("metric", TEXT),
            ("subject", TEXT),
            ("value", Float8),
            ("error", Float8),
            ("relative_error", Float8),
        ],
    ),
    view(
        TuningView::MetricsHistory,
        "metrics_history",
        &[
            ("at", Timestamptz),
            ("step_seconds", Int8),
            ("metric", TEXT),
            ("subject", TEXT),
            ("value", Float8),
        ],
    ),
    view(
        TuningView::TunedSettings,
        "tuned_settings",
        &[("name", TEXT), ("value", TEXT), ("initial", TEXT), ("state", TEXT)],
    ),
    view(
        TuningView::Gains,
        "gains",
        &[
            ("id", Int8),
            ("statement", TEXT),
            ("before_ms", Float8),
            ("now_ms", Float8),
            ("calls", Int8),
            ("saved_ms", Float8),
            ("decisions", array_of(Int8)),
        ],
    ),
];
