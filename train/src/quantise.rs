//! From floating point to the integers of `orrery_learn::Network`.
//!
//! ReLU commutes with a positive factor. So each hidden unit gets a scale of its own, by which its weights fill an `i8`,
//! and the next layer takes it back. What rounding the weights adds on average over the samples is taken off the bias.

use orrery_learn::Network;
use orrery_learn::fixed::ONE;
use orrery_learn::network::{BIAS_MAX, Layer, SHIFT_MAX};

use crate::float::{Dense, FloatNetwork};
use crate::samples::Sample;

const WEIGHT_MAX: f64 = i8::MAX as f64;
/// The most that a hidden unit comes to on the samples: larger plans than theirs have headroom before it saturates.
const ACTIVATION_MAX: f64 = (i16::MAX / 4) as f64;

/// The integer network that is near to `float` on such plans as those of `samples`.
pub fn quantise(float: &FloatNetwork, samples: &[Sample]) -> Result<Network, String> {
    let [features, first, second] = calibrate(float, samples);
    let inputs = Inputs { steps: vec![1.0; features.means.len()], means: features.means };
    let (first_layer, inputs) = hidden(&float.first, &inputs, first);
    let (second_layer, inputs) = hidden(&float.second, &inputs, second);
    Network::new(first_layer, second_layer, output(&float.output, &inputs))
        .map_err(|error| error.message().into())
}

/// What the units of a layer come to over the samples.
struct Observed {
    means: Vec<f64>,
    peaks: Vec<f64>,
}

/// The integers that go into a layer.
struct Inputs {
    /// What 1 stands for; 0 for a unit that never fires.
    steps: Vec<f64>,
    /// In floating point.
    means: Vec<f64>,
}

impl Inputs {
    /// The factor by which the largest weight of the row fills an `i8`.
    fn fullest_scale(&self, row: &[f64]) -> f64 {
        WEIGHT_MAX
            / row.iter().zip(&self.steps).map(|(weight, step)| (weight * step).abs()).fold(0.0, f64::max)
    }
}

fn calibrate(float: &FloatNetwork, samples: &[Sample]) -> [Observed; 3] {
    let nodes = || samples.iter().flat_map(|sample| &sample.nodes);
    let count = nodes().count() as f64;
    let empty = |layer: &Dense| {
        let zeros = vec![0.0; layer.weights[0].len()];
        Observed { means: zeros.clone(), peaks: zeros }
    };
    let mut layers = [&float.first, &float.second, &float.output].map(empty);
    for node in nodes() {
        for (layer, activations) in layers.iter_mut().zip(float.activations(node)) {
            for (unit, value) in activations.into_iter().enumerate() {
                layer.means[unit] += value / count;
                layer.peaks[unit] = layer.peaks[unit].max(value);
            }
        }
    }
    layers
}

fn hidden<const INPUTS: usize, const UNITS: usize>(
    dense: &Dense,
    inputs: &Inputs,
    observed: Observed,
) -> (Layer<INPUTS, UNITS>, Inputs) {
    let fullest: Vec<f64> = dense.weights.iter().map(|row| inputs.fullest_scale(row)).collect();
    // The shift suits the usual unit. One with a far larger sum is mostly bias, and can do with coarser weights.
    let sums = fullest.iter().zip(&observed.peaks).map(|(scale, peak)| scale * peak);
    let mut sums: Vec<f64> = sums.filter(|sum| sum.is_normal()).collect();
    sums.sort_by(f64::total_cmp);
    let usual = sums.get(sums.len() / 2).copied().unwrap_or(1.0);
    let shift = (4.0 * usual / ACTIVATION_MAX).log2().ceil().clamp(0.0, 16.0);
    let scale = |unit: usize| match observed.peaks[unit] {
        0.0 => 0.0,
        peak => fullest[unit].min(ACTIVATION_MAX * shift.exp2() / peak),
    };
    let scales: [f64; UNITS] = std::array::from_fn(scale);
    let steps = scales.iter().map(|scale| if *scale > 0.0 { shift.exp2() / scale } else { 0.0 }).collect();
    (rounded(dense, inputs, scales, shift as u8), Inputs { steps, means: observed.means })
}

/// The output's unit is given, 1/256 of a doubling: only the shift is free.
fn output<const INPUTS: usize>(dense: &Dense, inputs: &Inputs) -> Layer<INPUTS, 1> {
    let headroom = inputs.fullest_scale(&dense.weights[0]).min(f64::from(BIAS_MAX / 2) / dense.biases[0].abs());
    let shift = (headroom / f64::from(ONE)).log2().floor().clamp(0.0, SHIFT_MAX.into());
    rounded(dense, inputs, [f64::from(ONE) * shift.exp2()], shift as u8)
}

/// The layer whose sums are those of `dense` times `scales`.
fn rounded<const INPUTS: usize, const UNITS: usize>(
    dense: &Dense,
    inputs: &Inputs,
    scales: [f64; UNITS],
    shift: u8,
) -> Layer<INPUTS, UNITS> {
    let mut layer = Layer { shift, biases: [0; UNITS], weights: [[0; INPUTS]; UNITS] };
    for (unit, scale) in scales.into_iter().enumerate() {
        // Half a step, since the shift rounds down.
        let mut bias = dense.biases[unit] * scale + f64::from((1u32 << shift) / 2);
        for (input, step) in inputs.steps.iter().enumerate().filter(|(_, step)| **step > 0.0) {
            let exact = dense.weights[unit][input] * step * scale;
            let weight = exact.round() as i8;
            layer.weights[unit][input] = weight;
            bias += (exact - f64::from(weight)) * inputs.means[input] / step;
        }
        layer.biases[unit] = bias.round() as i32;
    }
    layer
}
