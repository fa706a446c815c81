//! k-means, in sub-tasks that the driver may run on other threads.

use super::builder::Builder;
use orrery_base::rng::Rng;
use orrery_base::task::SubTaskBody;
use orrery_base::{Cx, Result};
use orrery_vector::kernels::{difference, normalize};
use orrery_vector::{Centroids, Codebook, Matrix};
use std::sync::Arc;

const ITERATION_COUNT: usize = 6;
const PART_ROW_COUNT: usize = 1024;
/// Multiplications between two chances to give way. Fewer are not worth a trip to the GPU either.
const STEP_WORK: usize = 8 << 20;
const CODEBOOK_SAMPLE_COUNT: usize = 16 * Codebook::WORD_COUNT;

impl Builder<'_> {
    /// The nearest centroid of each row.
    pub(super) async fn assign(&self, rows: &Arc<Matrix>, centroids: &Arc<Centroids>) -> Result<Vec<usize>> {
        let row_work = centroids.matrix().values.len();
        let is_large = rows.row_count().min(PART_ROW_COUNT) >= STEP_WORK / row_work;
        let part = |first: usize| -> SubTaskBody<Vec<usize>> {
            let (rows, centroids) = (rows.clone(), centroids.clone());
            let accelerator = self.index.runtime.accelerator.get().filter(|_| is_large).cloned();
            let step_count = if accelerator.is_some() {
                PART_ROW_COUNT
            } else {
                (STEP_WORK / row_work + 1).next_multiple_of(16)
            };
            Box::new(move |cx: Cx| {
                Box::pin(async move {
                    let (end, mut nearest) = (rows.row_count().min(first + PART_ROW_COUNT), Vec::new());
                    for step in rows.values[first * rows.dimensions..end * rows.dimensions]
                        .chunks(step_count * rows.dimensions)
                    {
                        nearest.extend(centroids.assign(step, accelerator.as_deref()));
                        cx.charge(step.len() / 8 * centroids.matrix().row_count()).await?;
                    }
                    Ok(nearest)
                })
            })
        };
        let parts = (0..rows.row_count()).step_by(PART_ROW_COUNT).map(part).collect();
        Ok(self.index.at.cx.join(parts).await?.concat())
    }

    /// Lloyd's algorithm, from `count` of the rows, or all if there are fewer. There is at least one.
    pub(super) async fn cluster(&self, rows: &Arc<Matrix>, count: usize) -> Result<Arc<Centroids>> {
        let mut numbers: Vec<usize> = (0..rows.row_count()).collect();
        Rng::new(0).shuffle(&mut numbers);
        let mut centroids = Arc::new(Centroids::new(Matrix::of(
            rows.dimensions,
            numbers.iter().take(count).map(|it| rows.row(*it)),
        )));
        for _ in 0..ITERATION_COUNT {
            let clusters = self.assign(rows, &centroids).await?;
            centroids = Arc::new(Centroids::new(rows.means(&clusters, centroids.matrix())));
        }
        Ok(centroids)
    }

    /// The words of product quantisation, for the directions of these rows' residuals; none if they are too few.
    pub(super) async fn train_codebook(&self, rows: &Matrix, centroids: &Arc<Centroids>) -> Result<Vec<f32>> {
        if rows.row_count() < 2 * Codebook::WORD_COUNT {
            return Ok(Vec::new());
        }
        let rows = Arc::new(Matrix::of(
            rows.dimensions,
            rows.rows().step_by(rows.row_count().div_ceil(CODEBOOK_SAMPLE_COUNT)),
        ));
        let clusters = self.assign(&rows, centroids).await?;
        let mut directions: Vec<_> =
            rows.rows().zip(clusters).map(|(row, it)| difference(row, centroids.matrix().row(it))).collect();
        directions.iter_mut().for_each(|it| normalize(it));
        let mut words = Vec::new();
        for first in (0..rows.dimensions).step_by(Codebook::WORD_DIMENSIONS) {
            let parts = Matrix::of(
                Codebook::WORD_DIMENSIONS,
                directions.iter().map(|it| &it[first..][..Codebook::WORD_DIMENSIONS]),
            );
            words.extend_from_slice(
                &self.cluster(&Arc::new(parts), Codebook::WORD_COUNT).await?.matrix().values,
            );
        }
        Ok(words)
    }
}
