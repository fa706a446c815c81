//! Evaluation of jsonpath: paths are read by [`orrery_types::jsonpath`].

mod conversions;
mod datetimes;
mod eval;
mod item;

pub use datetimes::{DateTime, SessionZone};
pub use eval::{Evaluator, Stop};
pub use item::{Item, array_text};
