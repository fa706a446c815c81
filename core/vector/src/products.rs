//! Compares many vectors with many, by a matrix product on the CPU or an [`Accelerator`]. The product only gives bounds, and whatever
//! they leave open is decided by an exact distance.

use crate::kernels::{LANE_COUNT, dot, l2_squared};
use crate::{Accelerator, Matrix, Metric, Rank, Space};
use orrery_base::simd::simd;

/// Rows that are multiplied with a panel at once: their sums fill half of AVX2's registers.
const BLOCK_ROW_COUNT: usize = 4;

/// A matrix that many rows are compared with.
pub struct Centroids {
    matrix: Matrix,
    /// Each 16 rows, transposed.
    panels: Vec<[f32; LANE_COUNT]>,
    squares: Vec<f32>,
}

impl Centroids {
    pub fn new(matrix: Matrix) -> Self {
        let mut panels = vec![[0.0; LANE_COUNT]; matrix.row_count().div_ceil(LANE_COUNT) * matrix.dimensions];
        for (number, row) in matrix.rows().enumerate() {
            for (lanes, value) in panels[number / LANE_COUNT * matrix.dimensions..].iter_mut().zip(row) {
                lanes[number % LANE_COUNT] = *value;
            }
        }
        Centroids { squares: matrix.rows().map(|it| dot(it, it)).collect(), matrix, panels }
    }

    pub fn matrix(&self) -> &Matrix {
        &self.matrix
    }

    /// For each row, the first of the nearest centroids. There is at least one.
    pub fn assign(&self, rows: &[f32], accelerator: Option<&dyn Accelerator>) -> Vec<usize> {
        let bounds = self.lower_bounds(rows, false, accelerator);
        let nearest = |(row, bounds): (&[f32], &[f32])| {
            let least = bounds.iter().fold(f32::INFINITY, |least, it| if *it < least { *it } else { least });
            let limit =
                l2_squared(row, self.matrix.row(bounds.iter().position(|it| *it == least).unwrap_or(0)));
            let open = (0..bounds.len()).filter(|it| bounds[*it] <= limit);
            open.min_by_key(|it| Rank::of(l2_squared(row, self.matrix.row(*it)))).unwrap_or(0)
        };
        rows.chunks_exact(self.matrix.dimensions)
            .zip(bounds.chunks_exact(self.squares.len()))
            .map(nearest)
            .collect()
    }

    /// Of the squared distances, or of the negated dot products, by rows.
    fn lower_bounds(
        &self,
        rows: &[f32],
        are_products: bool,
        accelerator: Option<&dyn Accelerator>,
    ) -> Vec<f32> {
        let Matrix { dimensions, ref values } = self.matrix;
        let offloaded = accelerator.and_then(|it| it.dot_products(rows, values, dimensions));
        let mut bounds = offloaded.unwrap_or_else(|| self.products(rows));
        // Rounding errors of the product and of the exact distance, in any order of the sums, stay below this share of the squares.
        let error = 4.0 * (dimensions + 16) as f32 * f32::EPSILON;
        let (of_squares, of_product) = if are_products { (-error, 1.0) } else { (1.0 - error, 2.0) };
        for (row, bounds) in rows.chunks_exact(dimensions).zip(bounds.chunks_exact_mut(self.squares.len())) {
            let square = dot(row, row);
            for (bound, other) in bounds.iter_mut().zip(&self.squares) {
                *bound = (square + other) * of_squares - *bound * of_product - 1e-30;
            }
        }
        bounds
    }

    fn products(&self, rows: &[f32]) -> Vec<f32> {
        let (dimensions, count) = (self.matrix.dimensions, self.squares.len());
        let rows: Vec<&[f32]> = rows.chunks_exact(dimensions).collect();
        let mut products = vec![0.0; rows.len() * count];
        for (panel, first) in self.panels.chunks_exact(dimensions).zip((0..).step_by(LANE_COUNT)) {
            let width = LANE_COUNT.min(count - first);
            for (block, products) in
                rows.chunks(BLOCK_ROW_COUNT).zip(products.chunks_mut(BLOCK_ROW_COUNT * count))
            {
                let sums = multiply(std::array::from_fn(|it| block[it.min(block.len() - 1)]), panel);
                for (products, sums) in products.chunks_exact_mut(count).zip(&sums) {
                    products[first..][..width].copy_from_slice(&sums[..width]);
                }
            }
        }
        products
    }
}

fn multiply(
    rows: [&[f32]; BLOCK_ROW_COUNT],
    panel: &[[f32; LANE_COUNT]],
) -> [[f32; LANE_COUNT]; BLOCK_ROW_COUNT] {
    #[inline(always)]
    fn add(sums: &mut [f32; LANE_COUNT], lanes: &[f32; LANE_COUNT], factor: f32) {
        for lane in 0..LANE_COUNT {
            sums[lane] += lanes[lane] * factor;
        }
    }
    simd(
        #[inline(always)]
        || {
            let mut sums = [[0.0; LANE_COUNT]; BLOCK_ROW_COUNT];
            for ((((lanes, a), b), c), d) in panel.iter().zip(rows[0]).zip(rows[1]).zip(rows[2]).zip(rows[3])
            {
                add(&mut sums[0], lanes, *a);
                add(&mut sums[1], lanes, *b);
                add(&mut sums[2], lanes, *c);
                add(&mut sums[3], lanes, *d);
            }
            sums
        },
    )
}

/// Rules out most pairs of a batch of queries and a block of vectors.
pub struct Prefilter {
    space: Space,
    byte_count: usize,
    queries: Centroids,
}

impl Prefilter {
    /// `None` if a matrix product does not help.
    pub fn new(space: Space, queries: &[&[u8]]) -> Option<Self> {
        let first = queries.first().filter(|it| space.is_euclidean() && !it.is_empty())?;
        let rows = queries.iter().map(|it| boundable(space, it, first.len()).unwrap_or(vec![f32::MAX]));
        let queries = Centroids::new(Matrix::of(space.elements(first).len(), rows));
        queries.squares.iter().any(|it| it.is_finite()).then_some(Prefilter {
            space,
            byte_count: first.len(),
            queries,
        })
    }

    /// The pairs of a vector's and a query's number whose [`Space::score`] may be within that query's limit. NaN is no limit.
    pub fn pairs(
        &self,
        vectors: &[&[u8]],
        limits: &[f32],
        accelerator: Option<&dyn Accelerator>,
    ) -> Vec<(usize, usize)> {
        let rows: Vec<_> = vectors.iter().map(|it| boundable(self.space, it, self.byte_count)).collect();
        let block = Matrix::of(
            self.queries.matrix.dimensions,
            rows.iter().map(|it| it.as_deref().unwrap_or_default()),
        );
        let bounds =
            self.queries.lower_bounds(&block.values, self.space.metric == Metric::InnerProduct, accelerator);
        let mut pairs = Vec::new();
        for (vector, bounds) in bounds.chunks_exact(limits.len()).enumerate() {
            let is_ruled_out = |query: usize| {
                bounds[query] > limits[query] && bounds[query].is_finite() && rows[vector].is_some()
            };
            pairs.extend((0..limits.len()).filter(|it| !is_ruled_out(*it)).map(|query| (vector, query)));
        }
        pairs
    }
}

/// `None` for a vector of other dimensions, or one whose exact distances may overflow or underflow.
fn boundable(space: Space, vector: &[u8], byte_count: usize) -> Option<Vec<f32>> {
    let elements = space.elements(vector);
    (vector.len() == byte_count && (1e-20..1e20).contains(&dot(&elements, &elements)))
        .then(|| space.floats(vector))
}
