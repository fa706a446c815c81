//! The relations of the audit log.

use super::TEXT;
use super::system_views::SYSTEM_VIEW_SCHEMA;
use orrery_plan::{SystemView, SystemViewKind};
use orrery_types::SqlType::{Int4, Int8, Timestamptz};

pub(super) static VIEWS: &[SystemView] = &[
    SystemView {
        what: SystemViewKind::Audit,
        schema: SYSTEM_VIEW_SCHEMA,
        name: "audit",
        columns: &[
            ("id", Int8),
            ("time", Timestamptz),
            ("kind", TEXT),
            ("role", TEXT),
            ("login", TEXT),
            ("address", TEXT),
            ("session", Int8),
            ("node", Int8),
            ("transaction", Int8),
            ("tables", super::array_of(TEXT)),
            ("statement", TEXT),
            ("detail", TEXT),
            ("sqlstate", TEXT),
            ("calls", Int8),
            ("rows", Int8),
            ("hash", TEXT),
        ],
        row_estimate: 100_000.0,
    },
    SystemView {
        what: SystemViewKind::AuditChain,
        schema: SYSTEM_VIEW_SCHEMA,
        name: "audit_chain",
        columns: &[("entries", Int8), ("last_id", Int8), ("bytes", Int8), ("hash", TEXT)],
        row_estimate: 1.0,
    },
    SystemView {
        what: SystemViewKind::AuditPolicy,
        schema: SYSTEM_VIEW_SCHEMA,
        name: "audit_policy",
        columns: &[("class", TEXT), ("relation", TEXT), ("retention_days", Int4)],
        row_estimate: 10.0,
    },
];
