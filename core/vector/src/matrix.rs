//! Rows of floats, and the update step of k-means.

#[derive(Clone, Debug, PartialEq)]
pub struct Matrix {
    pub dimensions: usize,
    pub values: Vec<f32>,
}

impl Matrix {
    pub fn new(dimensions: usize) -> Self {
        Matrix { dimensions, values: Vec::new() }
    }

    pub fn of<R: AsRef<[f32]>>(dimensions: usize, rows: impl IntoIterator<Item = R>) -> Self {
        let mut matrix = Matrix::new(dimensions);
        rows.into_iter().for_each(|row| matrix.push(row.as_ref()));
        matrix
    }

    pub fn row_count(&self) -> usize {
        self.values.len() / self.dimensions
    }

    pub fn row(&self, number: usize) -> &[f32] {
        &self.values[number * self.dimensions..][..self.dimensions]
    }

    pub fn rows(&self) -> std::slice::ChunksExact<'_, f32> {
        self.values.chunks_exact(self.dimensions)
    }

    /// Pads or cuts the row to the dimensions.
    pub fn push(&mut self, row: &[f32]) {
        let length = self.values.len() + self.dimensions;
        self.values.extend_from_slice(row);
        self.values.resize(length, 0.0);
    }

    /// The mean of each cluster's rows. A cluster without rows keeps its centroid.
    pub fn means(&self, clusters: &[usize], centroids: &Matrix) -> Matrix {
        let (mut means, mut counts) = (centroids.clone(), vec![0_u32; centroids.row_count()]);
        for (row, &cluster) in self.rows().zip(clusters) {
            counts[cluster] += 1;
            let (mean, weight) =
                (&mut means.values[cluster * self.dimensions..], 1.0 / counts[cluster] as f32);
            mean.iter_mut().zip(row).for_each(|(mean, value)| *mean += (value - *mean) * weight);
        }
        means
    }

    /// The median of each column: a centre that outliers do not move.
    pub(crate) fn medians(&self) -> Vec<f32> {
        let median = |column| {
            let mut values: Vec<f32> = self.rows().map(|row| row[column]).collect();
            values.sort_unstable_by(f32::total_cmp);
            values.get(values.len() / 2).copied().unwrap_or(0.0)
        };
        (0..self.dimensions).map(median).collect()
    }
}
