//! Nearest-neighbour search over bytes. It knows neither SQL nor storage, and gives the same bits on every processor (L2).

mod accelerator;
mod dispatch;
pub mod kernels;
mod space;

pub use accelerator::Accelerator;
pub use space::{Encoding, Metric, Space};
