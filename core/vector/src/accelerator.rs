//! The seam for a GPU. It only narrows the candidates: the CPU ranks them, so results do not depend on it.

/// A device that multiplies matrices.
pub trait Accelerator: Send + Sync + std::fmt::Debug {
    /// The dot product of each row of `left` with each row of `right`, by rows of `left`. Rows have `dimensions` floats.
    ///
    /// It may sum in any order, in at least single precision, and flush subnormal numbers to zero. `None` if the device failed: the CPU
    /// then does the work.
    fn dot_products(&self, left: &[f32], right: &[f32], dimensions: usize) -> Option<Vec<f32>>;
}
