//! Evaluation of jsonpath: paths are read by [`orrery_types::jsonpath`].

mod datetimes;
mod eval;
mod item;

pub use eval::{Evaluator, Stop};
pub use item::Item;
