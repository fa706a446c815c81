//! The functions of the extension `timescaledb` that compute values. The binder chooses among their forms and casts their arguments
//! (`core/sql/src/bind/expressions/time_series.rs`), so they have no signatures here.

mod buckets;
mod gaps;

pub use crate::functions::aggregates::bookends::{FIRST, LAST};
pub use buckets::{BUCKET, BUCKET_IN_ZONE, SHIFTED_BUCKET, SHIFTED_BUCKET_IN_ZONE};
pub use gaps::{FILL_BOUND, FILLED_BUCKET, FILLED_TIMES, INTERPOLATE, INTERPOLATED, LOCF};

use super::{Availability, Extension};
use orrery_types::catalog::CatalogFormat;

pub(super) static EXTENSION: Extension = Extension {
    availability: Availability::Created(CatalogFormat::V4),
    ..Extension::new(
        orrery_types::catalog::hypertable::EXTENSION,
        "2.20.0",
        "hypertables, time buckets and retention policies under TimescaleDB's names",
    )
};

/// The names under which they are called.
pub const NAMES: [&str; 6] = ["first", "interpolate", "last", "locf", "time_bucket", "time_bucket_gapfill"];
