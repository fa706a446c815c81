//! The approximate parts against exact distances.

use crate::kernels::{dot, l2_squared, to_bytes};
use crate::*;
use orrery_base::hash::hash64;
use orrery_base::rng::Rng;

const METRICS: [Metric; 4] = [Metric::L2, Metric::InnerProduct, Metric::Cosine, Metric::L1];

fn random(seed: u64, count: usize, dimensions: usize) -> Matrix {
    let mut rng = Rng::new(seed);
    Matrix {
        dimensions,
        values: (0..count * dimensions).map(|_| rng.below(2001) as f32 / 1000.0 - 1.0).collect(),
    }
}

fn stored(matrix: &Matrix) -> Vec<Vec<u8>> {
    matrix.rows().map(to_bytes).collect()
}

fn slices(all: &[Vec<u8>]) -> Vec<&[u8]> {
    all.iter().map(Vec::as_slice).collect()
}

#[test]
fn a_rotation_keeps_products() {
    for dimensions in [1, 3, 64, 100, 384, 2000] {
        let (rotation, pair) = (Rotation::new(dimensions), random(1, 2, dimensions));
        let [a, b] = [0, 1].map(|it| rotation.apply(pair.row(it).to_vec()));
        assert!((dot(&a, &b) - dot(pair.row(0), pair.row(1))).abs() < 1e-3);
    }
}

#[test]
fn stored_codes_never_change() {
    let (vector, mut code) = (Rotation::new(130).apply(random(1, 1, 130).values), Vec::new());
    Quantizer { is_inner_product: false, codebook: None }.encode(&vector, &[0.25; 192], &mut code);
    assert_eq!(hash64(0, &code), 15_527_393_792_261_626_584);
}

#[test]
fn estimates_have_no_bias_and_the_deviation_that_they_claim() {
    let (vectors, others) = (random(2, 1000, 128), random(3, 2, 128));
    let (query, centroid) = (others.row(0), Vec::from_iter(others.row(1).iter().map(|it| it / 4.0)));
    let words: Vec<f32> = random(4, 256, 128).values.iter().map(|it| it / 8.0).collect();
    for (is_inner_product, is_pq) in [(false, false), (true, false), (false, true), (true, true)] {
        let quantizer = Quantizer { is_inner_product, codebook: is_pq.then(|| Codebook::new(&words)) };
        let (mut codes, mut found) = (Vec::new(), Vec::new());
        vectors.rows().for_each(|it| quantizer.encode(it, &centroid, &mut codes));
        let codes = Codes::new(128, &Vec::from_iter(codes.chunks(Quantizer::code_bytes(128))));
        quantizer.estimator(query.to_vec()).scan(&centroid, &codes, (f32::MAX, 0.0), &mut found);
        let exact = |row| if is_inner_product { -dot(row, query) } else { l2_squared(row, query) };
        let errors: Vec<f32> =
            found.iter().map(|(row, it)| (it.score - exact(vectors.row(*row))) / it.deviation).collect();
        let (mean, variance) = (errors.iter().sum::<f32>() / 1000.0, dot(&errors, &errors) / 1000.0);
        assert!(mean.abs() < 0.3 && (0.7..1.3).contains(&variance), "{mean} {variance}");
    }
}

#[test]
fn a_stored_graph_finds_the_nearest_despite_duplicates() {
    for (metric, dimensions) in METRICS.into_iter().flat_map(|it| [(it, 8), (it, 70)]) {
        let (space, mut vectors) =
            (Space { encoding: Encoding::F32, metric }, stored(&random(5, 600, dimensions)));
        (1..100).for_each(|it| vectors[it] = vectors[0].clone());
        let (mut graph, mut bytes) =
            (Graph::new(&Points::like(space, &slices(&vectors), dimensions), 8), Vec::new());
        vectors.iter().for_each(|it| graph.insert(&graph.points().encode(it), 64));
        graph.put(&mut bytes);
        assert!(Graph::take(space, &mut &bytes[..bytes.len() - 1]).is_none());
        let graph = Graph::take(space, &mut &bytes[..]).unwrap();
        let finds = |query: &&Vec<u8>| {
            let rank = |node: usize| Rank::of(space.distance(&vectors[node], query));
            graph.search(query, 64).iter().map(|it| rank(it.0)).min() == (0..600).map(rank).min()
        };
        assert!(
            stored(&random(6, 50, dimensions)).iter().filter(finds).count() >= 46,
            "{metric:?} {dimensions}"
        );
    }
}

/// Sums in another order than the CPU.
#[derive(Debug)]
struct Backwards;

impl Accelerator for Backwards {
    fn dot_products(&self, left: &[f32], right: &[f32], dimensions: usize) -> Option<Vec<f32>> {
        let product = |a: &[f32], b: &[f32]| a.iter().zip(b).rev().map(|(a, b)| a * b).sum();
        Some(
            left.chunks(dimensions)
                .flat_map(|a| right.chunks(dimensions).map(move |b| product(a, b)))
                .collect(),
        )
    }
}

#[test]
fn rounding_in_matrix_products_changes_no_result() {
    // Far from the origin the products lose most of their digits.
    for (scale, offset) in [(1.0, 0.0), (1.0, 3000.0), (1e-22, 0.0), (1e14, 0.0)] {
        let [mut rows, mut others] = [random(7, 101, 50), random(8, 21, 50)];
        rows.values.iter_mut().chain(&mut others.values).for_each(|it| *it = *it * scale + offset);
        let nearest = |row| (0..21).min_by_key(|it| Rank::of(l2_squared(row, others.row(*it)))).unwrap();
        let (vectors, queries) = (stored(&rows), stored(&others));
        for accelerator in [None, Some(&Backwards as &dyn Accelerator)] {
            assert_eq!(
                Centroids::new(others.clone()).assign(&rows.values, accelerator),
                Vec::from_iter(rows.rows().map(nearest))
            );
            for space in METRICS.map(|metric| Space { encoding: Encoding::F32, metric }) {
                let Some(prefilter) = Prefilter::new(space, &slices(&queries)) else { continue };
                let limits = Vec::from_iter(
                    queries.iter().zip(&vectors).map(|(a, b)| space.score(space.distance(a, b))),
                );
                let pairs = prefilter.pairs(&slices(&vectors), &limits, accelerator);
                assert!((0..21).all(|it| pairs.contains(&(it, it))) && (offset > 0.0 || pairs.len() < 1500));
            }
        }
    }
}

#[test]
fn ranks_are_in_the_order_of_sql() {
    let ranks = [f64::NEG_INFINITY, -2.0, -1.0, 0.0, 1e-300, f64::INFINITY, -f64::NAN].map(Rank::of);
    assert!([&[Rank::FIRST], &ranks[..], &[Rank::NULL]].concat().is_sorted_by(|a, b| a < b));
    assert_eq!((Rank::of(-0.0), ranks[1].distance()), (ranks[3], -2.0));
}
