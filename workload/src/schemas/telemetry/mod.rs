//! A fleet of devices: machines write all the time, so every index has a price; operators look at ranges of time by day.

mod tables;
mod templates;

use super::Definition;
use tables::{ALERTS, DEVICES, READINGS, SITES, TICKETS};

pub static DEFINITION: Definition = Definition {
    tables: &[&SITES, &DEVICES, &READINGS, &ALERTS, &TICKETS],
    templates: templates::TEMPLATES,
    // None on `devices (last_seen_at)`: it would serve one rare query, and be changed by every heartbeat. `IS NULL` bounds no
    // key, so `alerts_open` is on the condition itself.
    indexes: &[
        "CREATE INDEX devices_serial ON devices (upper(serial))",
        "CREATE INDEX readings_series ON readings (device_id, metric, taken_at, value)",
        "CREATE INDEX readings_taken ON readings (taken_at)",
        "CREATE INDEX alerts_open ON alerts ((cleared_at IS NULL), raised_at)",
        "CREATE INDEX alerts_device ON alerts (device_id, raised_at)",
        "CREATE INDEX tickets_alert ON tickets (alert_id)",
        "CREATE INDEX tickets_queue ON tickets (assignee, state, opened_at)",
    ],
    // An outage opens most alerts again, and most tickets.
    drift: &[
        "UPDATE alerts SET cleared_at = NULL WHERE id % 4 > 0",
        "UPDATE tickets SET state = 'open' WHERE id % 4 > 0",
    ],
};
