//! What the database learns from its own work, and the rules by which it decides. All of it is computed in integers, so that a decision
//! has the same bits on every platform (L2). Nothing here knows SQL, a plan or a clock.

pub mod anomaly;
pub mod corrections;
pub mod decision;
pub mod fixed;
pub mod forecast;
pub mod growth;
pub mod network;
pub mod shared_model;
pub mod times;
pub mod trust;

pub use corrections::{Corrections, Term};
pub use network::{FEATURE_COUNT, Features, Network};

/// Whether training leaves the statement of this id out: a model can be judged by those.
pub fn is_held_out(statement: u64) -> bool {
    statement.is_multiple_of(5)
}
