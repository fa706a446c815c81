//! Nearest-neighbour search over bytes. It knows neither SQL nor storage, and gives the same bits on every processor (L2).

mod accelerator;
mod best;
mod byte_kernels;
mod codes;
mod exact;
mod graph;
pub mod kernels;
mod matrix;
mod points;
mod products;
mod rotation;
mod space;
#[cfg(test)]
mod tests;

pub use accelerator::Accelerator;
pub use best::{Best, Rank};
pub use codes::{Codebook, Codes, Estimator, Quantizer};
pub use exact::ExactSearch;
pub use graph::Graph;
pub use matrix::Matrix;
pub use points::Points;
pub use products::{Centroids, Prefilter};
pub use rotation::Rotation;
pub use space::{Encoding, Estimate, Metric, Query, Space};
