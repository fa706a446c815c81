//! Evaluation of jsonpath: paths are read by [`orrery_types::jsonpath`].

mod datetimes;
mod eval;

pub use eval::{Evaluator, Stop};
