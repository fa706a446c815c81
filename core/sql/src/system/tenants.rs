//! The columns of `orrery.api_keys`, `orrery.quotas` and `orrery.usage`.

use super::system_views::SYSTEM_VIEW_SCHEMA;
use orrery_plan::{SystemView, SystemViewKind};
use orrery_types::SqlType::{self, Bool, Float8, Int8, Text, Timestamptz};

const fn view(
    what: SystemViewKind,
    name: &'static str,
    columns: &'static [(&'static str, SqlType)],
) -> SystemView {
    SystemView { what, schema: SYSTEM_VIEW_SCHEMA, name, columns, row_estimate: 50.0 }
}

pub(super) const API_KEYS: SystemView = view(
    SystemViewKind::ApiKeys,
    "api_keys",
    &[
        ("name", Text),
        ("role", Text),
        ("created", Timestamptz),
        ("valid_until", Timestamptz),
        ("rate_limit", Int8),
        ("is_valid", Bool),
        ("scopes", Text),
    ],
);

pub(super) const QUOTAS: SystemView =
    view(SystemViewKind::Quotas, "quotas", &[("name", Text), ("quota", Int8), ("used", Int8)]);

pub(super) const USAGE: SystemView = view(
    SystemViewKind::Usage,
    "usage",
    &[
        ("hour", Timestamptz),
        ("database", Text),
        ("sessions", Int8),
        ("statements", Int8),
        ("failed", Int8),
        ("throttled", Int8),
        ("busy_ms", Float8),
        ("disk_bytes", Int8),
    ],
);
