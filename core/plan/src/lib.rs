//! Plans. The physical plan here is what the optimizer gives and the executor runs.

pub mod catalog_rows;
mod checks;
pub mod external;
mod features;
mod key_bounds;
mod likeness;
pub mod logical;
pub mod nodes;
pub mod optimize;
mod outline;
mod partitioned;
pub mod physical;
mod reasons;
mod relations;
pub mod triggers;
pub mod virtual_table;
mod walk;
mod with;
pub use checks::*;
pub use key_bounds::*;
pub use outline::Outline;
pub use partitioned::*;
pub use physical::*;
pub use reasons::{Basis, Chooser, Demand, Estimates, Reasons, Rival, factor, log_of};
pub use relations::*;
pub use virtual_table::{SystemView, SystemViewKind, TuningView};
pub use with::*;
