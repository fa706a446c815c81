//! Plans. The physical plan here is what the optimizer gives and the executor runs.

pub mod catalog_rows;
mod checks;
mod likeness;
pub mod live;
pub mod logical;
pub mod nodes;
pub mod optimize;
mod partitioned;
pub mod physical;
mod relations;
mod walk;
mod with;
pub use checks::*;
pub use live::{Live, LiveView};
pub use partitioned::*;
pub use physical::*;
pub use relations::*;
pub use with::*;
