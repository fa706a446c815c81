//! What is asked of the fleet of devices.

use super::tables::{self, ALERTS, DEVICES, Device, READINGS, SITES, TICKETS};
use crate::calendar::HISTORY;
use crate::calendar::Pattern::{Nightly, Office, Steady};
use crate::stream::{Client, Template};
use crate::value::{Value, values};

pub static TEMPLATES: &[Template] = &[
    Template {
        name: "record",
        share: 450,
        pattern: Steady,
        sql: "INSERT INTO readings VALUES ($1, $2, $3, $4, $5)",
        values: |client| {
            let id = client.new_id(&READINGS);
            [tables::reading(&client.data, id), values![client.now()]].concat()
        },
    },
    Template {
        name: "heartbeat",
        share: 170,
        pattern: Steady,
        sql: "UPDATE devices SET last_seen_at = $2 WHERE id = $1",
        values: |client| values![client.any(&DEVICES), client.now()],
    },
    Template {
        name: "identify",
        share: 50,
        pattern: Steady,
        sql: "SELECT id, model, firmware FROM devices WHERE upper(serial) = $1",
        values: |client| {
            let id = client.any(&DEVICES);
            values![tables::serial(&client.data, id).to_uppercase()]
        },
    },
    Template {
        name: "raise_alert",
        share: 30,
        pattern: Steady,
        sql: "INSERT INTO alerts VALUES ($1, $2, $3, $4, $5, NULL)",
        values: |client| {
            let id = client.new_id(&ALERTS);
            [tables::alert(&client.data, id), values![client.now()]].concat()
        },
    },
    Template {
        name: "clear_alert",
        share: 30,
        pattern: Office,
        sql: "UPDATE alerts SET cleared_at = $1 \
              WHERE id = (SELECT id FROM alerts WHERE cleared_at IS NULL ORDER BY raised_at LIMIT 1)",
        values: |client| values![client.now()],
    },
    Template {
        name: "latest_readings",
        share: 60,
        pattern: Office,
        sql: "SELECT taken_at, value FROM readings \
              WHERE device_id = $1 AND metric = $2 ORDER BY taken_at DESC LIMIT 20",
        values: series,
    },
    Template {
        name: "chart",
        share: 50,
        pattern: Office,
        sql: "SELECT date_trunc('day', taken_at), min(value), max(value) FROM readings \
              WHERE device_id = $1 AND metric = $2 AND taken_at >= $3 AND taken_at < $4 GROUP BY 1 ORDER BY 1",
        values: |client| {
            let (from, to) = client.period(30);
            [series(client), values![from, to]].concat()
        },
    },
    Template {
        name: "open_alerts",
        share: 40,
        pattern: Office,
        sql: "SELECT a.id, a.code, d.serial, s.name \
              FROM alerts a JOIN devices d ON d.id = a.device_id JOIN sites s ON s.id = d.site_id \
              WHERE a.cleared_at IS NULL AND s.region = $1 ORDER BY a.severity DESC, a.id LIMIT 20",
        values: |client| values![tables::region(client.popular(&SITES))],
    },
    Template {
        name: "ticket",
        share: 35,
        pattern: Office,
        sql: "SELECT t.state, t.summary, a.code, d.serial, s.name \
              FROM tickets t JOIN alerts a ON a.id = t.alert_id JOIN devices d ON d.id = a.device_id \
              JOIN sites s ON s.id = d.site_id WHERE t.id = $1",
        values: |client| values![client.any(&TICKETS)],
    },
    Template {
        name: "work_queue",
        share: 30,
        pattern: Office,
        sql: "SELECT id, priority, summary FROM tickets \
              WHERE assignee = $1 AND state = $2 ORDER BY opened_at DESC LIMIT 10",
        values: |client| {
            let assignee = tables::assignee(&client.data, &mut client.draws);
            values![assignee, client.draws.pick_skewed(&["open", "waiting", "closed"])]
        },
    },
    Template {
        name: "device_history",
        share: 25,
        pattern: Office,
        sql: "SELECT a.code, a.raised_at, t.state FROM alerts a LEFT JOIN tickets t ON t.alert_id = a.id \
              WHERE a.device_id = $1 ORDER BY a.raised_at DESC, t.id LIMIT 10",
        values: |client| values![client.popular(&DEVICES)],
    },
    Template {
        name: "reassign",
        share: 10,
        pattern: Office,
        sql: "UPDATE tickets SET assignee = $2 WHERE id = $1",
        values: |client| values![client.any(&TICKETS), tables::assignee(&client.data, &mut client.draws)],
    },
    Template {
        name: "daily_report",
        share: 10,
        pattern: Nightly,
        sql: "SELECT d.model, r.metric, count(*), max(r.value) \
              FROM readings r JOIN devices d ON d.id = r.device_id \
              WHERE r.taken_at >= $1 AND r.taken_at < $2 GROUP BY 1, 2 ORDER BY 1, 2",
        values: |client| {
            let (from, to) = client.period(1);
            values![from, to]
        },
    },
    Template {
        name: "silent_devices",
        share: 5,
        pattern: Nightly,
        sql: "SELECT id, last_seen_at FROM devices ORDER BY last_seen_at, id LIMIT 10",
        values: |_| values![],
    },
    Template {
        name: "expire",
        share: 5,
        pattern: Nightly,
        sql: "DELETE FROM readings WHERE taken_at < $1",
        values: expiry,
    },
];

/// A device, and a metric that it has.
fn series(client: &mut Client) -> Vec<Value> {
    let id = client.popular(&DEVICES);
    values![id, Device::of(&client.data, id).metric(&mut client.draws).0]
}

/// As many readings go as have come, but none that is younger than the history is long.
fn expiry(client: &mut Client) -> Vec<Value> {
    let first_kept = client.last_id(&READINGS) - client.data.count(&READINGS) + 1;
    values![Value::Timestamp(client.data.time(&READINGS, first_kept).min(client.sent_at - HISTORY))]
}
