//! The fleet's rows. A site mostly has one model; firmware and metrics follow the model, values the metric; an alert's code
//! follows its severity, and so does the priority of its ticket.

use crate::calendar::{HOUR, START};
use crate::data::{Data, Size, Table};
use crate::draws::Draws;
use crate::value::Value::{self, Timestamp};
use crate::value::values;

const REGIONS: [&str; 4] = ["north", "south", "east", "west"];
const MODELS: [&str; 6] = ["thermostat", "pump", "valve", "meter", "fan", "gateway"];
/// Each with its usual value.
const METRICS: [(&str, u64); 8] = [
    ("temperature", 290),
    ("pressure", 101_000),
    ("flow", 4_000),
    ("voltage", 230),
    ("speed", 1_400),
    ("latency", 40),
    ("load", 70),
    ("battery", 3_600),
];
const ASSIGNEE_COUNT: u64 = 40;

pub static SITES: Table = Table {
    name: "sites",
    columns: &["id bigint PRIMARY KEY", "name text NOT NULL", "region text NOT NULL"],
    size: Size::Fixed(50),
    row: |data, id| values![id, data.draws("sites", id).name(), region(id)],
};

pub static DEVICES: Table = Table {
    name: "devices",
    columns: &[
        "id bigint PRIMARY KEY",
        "serial text NOT NULL",
        "site_id bigint NOT NULL",
        "model text NOT NULL",
        "firmware text NOT NULL",
        "last_seen_at timestamp NOT NULL",
    ],
    size: Size::Scaled(4_000),
    row: |data, id| {
        let (device, mut draws) = (Device::of(data, id), data.draws("devices", id));
        let firmware = format!("{}.{}", device.model + 1, 4 - draws.zipf(5, 0));
        let last_seen_at = Timestamp(START - (1 + draws.zipf(1_000_000, 10)) * 1_000_000);
        values![id, serial(data, id), device.site_id, MODELS[device.model as usize], firmware, last_seen_at]
    },
};

pub static READINGS: Table = Table {
    name: "readings",
    columns: &[
        "id bigint PRIMARY KEY",
        "device_id bigint NOT NULL",
        "metric text NOT NULL",
        "value bigint NOT NULL",
        "taken_at timestamp NOT NULL",
    ],
    size: Size::Scaled(168_000),
    row: |data, id| [reading(data, id), values![Timestamp(data.time(&READINGS, id))]].concat(),
};

pub static ALERTS: Table = Table {
    name: "alerts",
    columns: &[
        "id bigint PRIMARY KEY",
        "device_id bigint NOT NULL",
        "severity bigint NOT NULL",
        "code text NOT NULL",
        "raised_at timestamp NOT NULL",
        "cleared_at timestamp",
    ],
    size: Size::Scaled(20_000),
    row: |data, id| {
        let raised_at = data.time(&ALERTS, id);
        let cleared_at = raised_at + data.draws("cleared", id).below(36 * HOUR / severity(data, id));
        let cleared_at = (!data.is_recent(&ALERTS, id)).then_some(Timestamp(cleared_at));
        [alert(data, id), values![Timestamp(raised_at), cleared_at]].concat()
    },
};

pub static TICKETS: Table = Table {
    name: "tickets",
    columns: &[
        "id bigint PRIMARY KEY",
        "alert_id bigint NOT NULL",
        "assignee text NOT NULL",
        "priority text NOT NULL",
        "state text NOT NULL",
        "summary text NOT NULL",
        "opened_at timestamp NOT NULL",
    ],
    size: Size::Scaled(8_000),
    row: ticket,
};

/// What other tables know of a device.
pub struct Device {
    site_id: u64,
    model: u64,
}

impl Device {
    pub fn of(data: &Data, id: u64) -> Self {
        let mut draws = data.draws("device", id);
        let (site_id, models) = (data.popular(&SITES, &mut draws), MODELS.len() as u64);
        Device { site_id, model: if draws.percent(80) { site_id % models } else { draws.below(models) } }
    }

    /// One of the three that its model has, with its usual value.
    pub fn metric(&self, draws: &mut Draws) -> (&'static str, u64) {
        draws.pick_skewed(&METRICS[self.model as usize..][..3])
    }
}

pub fn region(site_id: u64) -> &'static str {
    REGIONS[(site_id % REGIONS.len() as u64) as usize]
}

pub fn serial(data: &Data, device_id: u64) -> String {
    format!("sn-{:04x}-{device_id}", data.draws("serial", device_id).below(1 << 16))
}

pub fn assignee(data: &Data, draws: &mut Draws) -> String {
    let number = draws.zipf(ASSIGNEE_COUNT, 1);
    format!("{}{number}", data.draws("assignee", number).word())
}

/// A reading without its time.
pub fn reading(data: &Data, id: u64) -> Vec<Value> {
    let mut draws = data.draws("readings", id);
    let device_id = data.popular(&DEVICES, &mut draws);
    let (metric, usual) = Device::of(data, device_id).metric(&mut draws);
    values![id, device_id, metric, usual * 9 / 10 + draws.below(usual / 10) + draws.below(usual / 10)]
}

/// An alert without its times.
pub fn alert(data: &Data, id: u64) -> Vec<Value> {
    let (severity, mut draws) = (severity(data, id), data.draws("alerts", id));
    values![id, data.popular(&DEVICES, &mut draws), severity, format!("E{severity}{:02}", draws.zipf(20, 0))]
}

fn ticket(data: &Data, id: u64) -> Vec<Value> {
    let (alert_id, mut draws) = (data.contemporary(&ALERTS, &TICKETS, id), data.draws("tickets", id));
    let priority = ["low", "normal", "high", "urgent"][severity(data, alert_id) as usize - 1];
    let is_young = id * 10 > data.count(&TICKETS) * 9;
    let states = [("open", 30), ("waiting", 15), ("closed", if is_young { 55 } else { 4_500 })];
    let (assignee, state) = (assignee(data, &mut draws), draws.pick_weighted(&states));
    values![id, alert_id, assignee, priority, state, draws.sentence(8), Timestamp(data.time(&TICKETS, id))]
}

fn severity(data: &Data, alert_id: u64) -> u64 {
    data.draws("severity", alert_id).pick_weighted(&[(1, 70), (2, 20), (3, 8), (4, 2)])
}
