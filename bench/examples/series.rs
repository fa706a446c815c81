//! Runs the forecaster or the anomaly detector over a series, for `bench/nab.py`: `series forecast|anomaly`, with one integer a line on
//! standard input.

use orrery_learn::anomaly::{Detector, HOLD_COUNT};
use orrery_learn::forecast::{DAY_HOURS, Forecaster, HISTORY_HOURS};
use std::io::Write;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let values: Vec<u64> =
        std::io::read_to_string(std::io::stdin())?.lines().map(str::parse).collect::<Result<_, _>>()?;
    let mut out = std::io::stdout().lock();
    if std::env::args().nth(1).as_deref() == Some("forecast") {
        // Each line has the number of hours seen, and the forecasts for 1 and 24 hours after them.
        for seen in 0..values.len() {
            if let Some(it) =
                Forecaster::new(values[seen.saturating_sub(HISTORY_HOURS)..seen].iter().copied())
            {
                writeln!(out, "{seen} {} {}", it.ahead(1).value, it.ahead(DAY_HOURS).value)?;
            }
        }
        return Ok(());
    }
    // Each line has the place at which an alert begins.
    let (mut detector, mut last) = (Detector::default(), None);
    for (place, value) in (0_u64..).zip(values) {
        if detector.observe(value).is_some() && last.replace(place).is_none_or(|it| place - it > HOLD_COUNT) {
            writeln!(out, "{place}")?;
        }
    }
    Ok(())
}
