//! The columns of `orrery.jobs`.

use super::system_views::SYSTEM_VIEW_SCHEMA;
use orrery_plan::{SystemView, SystemViewKind};
use orrery_types::SqlType::{Int8, Text, Timestamptz};

pub(super) const JOBS: SystemView = SystemView {
    what: SystemViewKind::Jobs,
    schema: SYSTEM_VIEW_SCHEMA,
    name: "jobs",
    columns: &[
        ("name", Text),
        ("relation", Text),
        ("running_since", Timestamptz),
        ("runs", Int8),
        ("failures", Int8),
        ("consecutive_failures", Int8),
        ("last_success", Timestamptz),
        ("last_failure", Timestamptz),
        ("last_error_code", Text),
        ("last_error", Text),
    ],
    row_estimate: 20.0,
};
