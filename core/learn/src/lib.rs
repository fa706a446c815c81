//! What the database learns from its own work. All of it is computed in integers, so that a decision has the same bits
//! on every platform (L2). Nothing here knows SQL, a plan or a clock.

pub mod fixed;
pub mod network;

pub use network::{FEATURE_COUNT, Features, Network};
