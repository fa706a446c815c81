//! The trained network in floating point, as plain numbers: features as they are in, log₂ of nanoseconds out.

use orrery_learn::Features;

/// A fully connected layer.
#[derive(Clone, Debug)]
pub struct Dense {
    /// A row for each unit.
    pub weights: Vec<Vec<f64>>,
    pub biases: Vec<f64>,
}

/// The layers of `orrery_learn::Network`.
#[derive(Clone, Debug)]
pub struct FloatNetwork {
    pub first: Dense,
    pub second: Dense,
    pub output: Dense,
}

impl Dense {
    fn apply(&self, inputs: &[f64]) -> impl Iterator<Item = f64> {
        self.weights.iter().zip(&self.biases).map(|(row, bias)| bias + dot(row, inputs))
    }
}

impl FloatNetwork {
    /// What goes into each of the three layers.
    pub fn activations(&self, node: &Features) -> [Vec<f64>; 3] {
        let features = node.map(f64::from).to_vec();
        let first: Vec<f64> = self.first.apply(&features).map(|sum| sum.max(0.0)).collect();
        let second = self.second.apply(&first).map(|sum| sum.max(0.0)).collect();
        [features, first, second]
    }

    /// The plan's nanoseconds.
    pub fn nanos(&self, nodes: &[Features]) -> f64 {
        let own = |node| self.output.apply(&self.activations(node)[2]).sum::<f64>().exp2();
        nodes.iter().map(own).sum()
    }
}

pub fn dot(left: &[f64], right: &[f64]) -> f64 {
    left.iter().zip(right).map(|(a, b)| a * b).sum()
}
