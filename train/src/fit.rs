//! Gradient descent, by burn. Only a plan's whole time is measured, so the error is the difference between log₂ of
//! the sum of 2^output over its nodes, and log₂ of that time. The loss is its pseudo-Huber function.
//! A hinge loss is added for each two plans of a statement that are not predicted to be far enough apart, so that it learns to rank rivals.
//!
//! All that is random comes from our own generator: burn's is one for the whole process.

use std::f64::consts::LN_2;

use burn::module::{Module, Param};
use burn::nn::Linear;
use burn::optim::{AdamWConfig, GradientsParams};
use burn::tensor::activation::relu;
use burn::tensor::{Device, IndexingUpdateOp, Int, Tensor, TensorData};
use orrery_base::rng::Rng;
use orrery_learn::FEATURE_COUNT;
use orrery_learn::network::{FIRST_WIDTH, SECOND_WIDTH};

use crate::float::{Dense, FloatNetwork, dot};
use crate::samples::{Pair, Sample, mean, rival_groups, rival_pairs};

const BATCH_SIZE: usize = 32;
const PEAK_LEARNING_RATE: f64 = 0.01;
const WEIGHT_DECAY: f32 = 0.05;
/// Features are divided by this. It is one for all, since all weights of a unit are quantised in one step.
const INPUT_SCALE: f64 = 32.0;
/// The output is multiplied by this: times differ by many doublings.
const OUTPUT_SCALE: f64 = 4.0;
/// In doublings: 2 to this power, summed over a plan, is still an `f32`.
const ERROR_MAX: f64 = 100.0;
/// In doublings: beyond this the loss is linear. Larger errors come from wrong row estimates, which no weight can explain.
const HUBER_DELTA: f64 = 0.5;
/// In doublings: the slower of two rivals should be predicted so much slower, unless it is less so.
const RANKING_MARGIN: f64 = 1.0;

/// Trains on so many batches.
pub fn fit(samples: &[Sample], seed: u64, steps: u64) -> Result<FloatNetwork, String> {
    let (device, mut rng) = (Device::flex().autodiff(), Rng::new(seed));
    let centre = Centre::of(samples);
    let mut model = Model::new(&centre, &mut rng, &device);
    let mut optimizer = AdamWConfig::new().with_weight_decay(WEIGHT_DECAY).init();
    let groups = rival_groups(samples);
    let mut epoch: Vec<&Vec<&Sample>> = Vec::new();
    for step in 0..steps {
        // A statement's plans stay together, so that a batch has pairs of rivals.
        let mut batch: Vec<&Sample> = Vec::new();
        while batch.len() < BATCH_SIZE.min(samples.len()) {
            if epoch.is_empty() {
                epoch = groups.iter().collect();
                rng.shuffle(&mut epoch);
            }
            batch.extend(epoch.pop().into_iter().flatten());
        }
        let gradients = GradientsParams::from_grads(model.loss(&batch, &centre, &device).backward(), &model);
        model = optimizer.step(learning_rate(step, steps), model, gradients);
    }
    model.to_float(&centre)
}

#[derive(Module, Debug)]
struct Model {
    first: Linear,
    second: Linear,
    output: Linear,
}

/// The means that are taken off inputs and targets while training.
struct Centre {
    features: [f64; FEATURE_COUNT],
    is_varying: [bool; FEATURE_COUNT],
    log_nanos: f64,
}

impl Centre {
    fn of(samples: &[Sample]) -> Self {
        let feature = |at: usize| samples.iter().flat_map(|sample| &sample.nodes).map(move |node| node[at]);
        Centre {
            features: std::array::from_fn(|at| mean(feature(at).map(f64::from))),
            is_varying: std::array::from_fn(|at| feature(at).any(|value| value != samples[0].nodes[0][at])),
            log_nanos: mean(samples.iter().map(|sample| (sample.nanos / sample.nodes.len() as f64).log2())),
        }
    }
}

impl Model {
    /// A feature that never varies gets no gradient. Its weights begin as 0, so that it means nothing when it does vary.
    fn new(centre: &Centre, rng: &mut Rng, device: &Device) -> Self {
        Model {
            first: random_layer(&centre.is_varying, FIRST_WIDTH, rng, device),
            second: random_layer(&[true; FIRST_WIDTH], SECOND_WIDTH, rng, device),
            output: random_layer(&[true; SECOND_WIDTH], 1, rng, device),
        }
    }

    fn loss(&self, batch: &[&Sample], centre: &Centre, device: &Device) -> Tensor<1> {
        let (mut inputs, mut targets, mut owners) = (Vec::new(), Vec::new(), Vec::new());
        for (owner, sample) in (0i32..).zip(batch) {
            for node in &sample.nodes {
                let centred = node.iter().zip(&centre.features).map(|(value, mean)| f64::from(*value) - mean);
                inputs.extend(centred.map(|value| (value / INPUT_SCALE) as f32));
                targets.push((sample.nanos.log2() - centre.log_nanos) as f32);
                owners.push(owner);
            }
        }
        let count = owners.len();
        let inputs = Tensor::<2>::from_data(TensorData::new(inputs, [count, FEATURE_COUNT]), device);
        let targets = Tensor::<1>::from_data(TensorData::new(targets, [count]), device);
        let owners = Tensor::<1, Int>::from_data(TensorData::new(owners, [count]), device);
        let hidden = relu(self.second.forward(relu(self.first.forward(inputs))));
        let logs = self.output.forward(hidden).reshape([count]).mul_scalar(OUTPUT_SCALE);
        // Each node's time as a share of the plan's measured time: the shares of a plan should add up to 1.
        let shares = (logs - targets).clamp(-ERROR_MAX, ERROR_MAX).mul_scalar(LN_2).exp();
        let sums =
            Tensor::<1>::zeros([batch.len()], device).select_assign(0, owners, shares, IndexingUpdateOp::Add);
        let errors = sums.log().div_scalar(LN_2);
        let of_times = errors.clone().square().add_scalar(HUBER_DELTA * HUBER_DELTA).sqrt().mean();
        match ranking_loss(batch, errors, device) {
            Some(of_ranks) => of_times + of_ranks,
            None => of_times,
        }
    }

    /// Folds centring and scaling into the first and the last layer.
    fn to_float(&self, centre: &Centre) -> Result<FloatNetwork, String> {
        let (mut first, mut output) = (dense(&self.first)?, dense(&self.output)?);
        for (row, bias) in first.weights.iter_mut().zip(&mut first.biases) {
            row.iter_mut().for_each(|weight| *weight /= INPUT_SCALE);
            *bias -= dot(row, &centre.features);
        }
        output.weights[0].iter_mut().for_each(|weight| *weight *= OUTPUT_SCALE);
        output.biases[0] = output.biases[0] * OUTPUT_SCALE + centre.log_nanos;
        Ok(FloatNetwork { first, second: dense(&self.second)?, output })
    }
}

/// `errors` are the samples' predicted doublings less the measured ones. `None` if the batch has no rivals.
fn ranking_loss(batch: &[&Sample], errors: Tensor<1>, device: &Device) -> Option<Tensor<1>> {
    let pairs = Some(rival_pairs(batch)).filter(|pairs| !pairs.is_empty())?;
    let errors_at = |place: fn(&Pair) -> usize| {
        let places: Vec<i32> = pairs.iter().map(|pair| place(pair) as i32).collect();
        errors.clone().select(0, Tensor::<1, Int>::from_data(TensorData::new(places, [pairs.len()]), device))
    };
    // The predicted gap of a pair may fall short of the measured one by all that is beyond the margin.
    let slack = |pair: &Pair| {
        ((batch[pair.slower].nanos / batch[pair.faster].nanos).log2() - RANKING_MARGIN).max(0.0) as f32
    };
    let slacks = Tensor::<1>::from_data(
        TensorData::new(pairs.iter().map(slack).collect::<Vec<f32>>(), [pairs.len()]),
        device,
    );
    Some(relu(errors_at(|pair| pair.faster) - errors_at(|pair| pair.slower) - slacks).mean())
}

/// Rises during the first twentieth of the steps, and falls to nothing at the end.
fn learning_rate(step: u64, steps: u64) -> f64 {
    let done = (step as f64 + 0.5) / steps as f64;
    PEAK_LEARNING_RATE * (20.0 * done).min(1.0 - done)
}

/// Weights uniform within 1 / √inputs, but 0 for an input that is not used.
fn random_layer(is_used: &[bool], units: usize, rng: &mut Rng, device: &Device) -> Linear {
    let bound = (is_used.len() as f32).sqrt().recip();
    let mut draw = || (rng.below(2001) as f32 / 1000.0 - 1.0) * bound;
    let weights =
        (0..is_used.len() * units).map(|at| if is_used[at / units] { draw() } else { 0.0 }).collect();
    let weights = Tensor::from_data(TensorData::new::<f32, _>(weights, [is_used.len(), units]), device);
    Linear {
        weight: Param::from_tensor(weights),
        bias: Some(Param::from_tensor(Tensor::zeros([units], device))),
    }
}

fn dense(layer: &Linear) -> Result<Dense, String> {
    let biases = numbers(layer.bias.as_ref().expect("every layer has biases").val())?;
    let by_input = numbers(layer.weight.val())?;
    let row = |unit: usize| by_input.iter().skip(unit).step_by(biases.len()).copied().collect();
    Ok(Dense { weights: (0..biases.len()).map(row).collect(), biases })
}

fn numbers<const RANK: usize>(tensor: Tensor<RANK>) -> Result<Vec<f64>, String> {
    let numbers: Vec<f64> = tensor.into_data().iter::<f32>().map(f64::from).collect();
    match numbers.iter().all(|number| number.is_finite()) {
        true => Ok(numbers),
        false => Err("the training diverged: look for absurd times among the samples".into()),
    }
}
