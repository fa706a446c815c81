//! The learned cost model: a perceptron of 32-32-16-1 that says how long a node of a plan takes, and its file.
//!
//! Invariants:
//! 1. No sum leaves `i32`, whatever the features: a layer adds 32 products of an `i8` and an `i16` (at most 2^27 together)
//!    to a bias of at most [`BIAS_MAX`], and an adapter less than 2^20. [`Network::new`] is the only way to layers, and checks that.
//! 2. What comes out is in `0..=LOG_MAX`.
//!
//! It does not train (`train/` does), and does not know what a feature means.

use std::sync::LazyLock;

use orrery_base::hash::checksum;
use orrery_base::{Error, Result, SqlState};

use crate::fixed::{ONE, exp2, log2};

/// How many numbers describe a node.
pub const FEATURE_COUNT: usize = 32;
/// Units of the first hidden layer.
pub const FIRST_WIDTH: usize = 32;
/// Units of the second hidden layer.
pub const SECOND_WIDTH: usize = 16;
/// The largest magnitude of a bias.
pub const BIAS_MAX: i32 = 1 << 30;
/// The largest shift of a layer.
pub const SHIFT_MAX: u8 = 31;
/// The longest time that is predicted, as a logarithm: 2^63 nanoseconds.
pub const LOG_MAX: i32 = 63 * ONE;

/// One node of a plan, each number in `0..=127`. One-hots are 64; counts are 4 × log₂(1 + n).
pub type Features = [i8; FEATURE_COUNT];

/// Three layers with ReLU between them. A hidden unit saturates at `i16::MAX`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Network {
    first: Layer<FEATURE_COUNT, FIRST_WIDTH>,
    second: Layer<FIRST_WIDTH, SECOND_WIDTH>,
    output: Layer<SECOND_WIDTH, 1>,
    adapter: Option<Adapter>,
}

/// A linear function of the features that is added to the output: what [`crate::shared_model`] fine-tunes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Adapter {
    /// In 1/256 of a doubling.
    pub(crate) bias: i16,
    /// In 1/65,536 of a doubling.
    pub(crate) weights: [i16; FEATURE_COUNT],
}

/// A fully connected layer. A unit is `(bias + weights · inputs) >> shift`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Layer<const INPUTS: usize, const UNITS: usize> {
    /// By how many bits a sum is shifted to the right; that rounds down.
    pub shift: u8,
    /// One for each unit.
    pub biases: [i32; UNITS],
    /// A row for each unit.
    pub weights: [[i8; INPUTS]; UNITS],
}

impl Network {
    /// The network of these layers.
    ///
    /// # Errors
    /// 22023 for a shift above [`SHIFT_MAX`] or a bias beyond [`BIAS_MAX`].
    pub fn new(
        first: Layer<FEATURE_COUNT, FIRST_WIDTH>,
        second: Layer<FIRST_WIDTH, SECOND_WIDTH>,
        output: Layer<SECOND_WIDTH, 1>,
    ) -> Result<Network> {
        check_limits(1, first.shift, &first.biases)?;
        check_limits(2, second.shift, &second.biases)?;
        check_limits(3, output.shift, &output.biases)?;
        Ok(Network { first, second, output, adapter: None })
    }

    /// The same layers with this adapter, or with none.
    pub(crate) fn with_adapter(&self, adapter: Option<Adapter>) -> Network {
        Network { adapter, ..self.clone() }
    }

    /// The network that comes with this release.
    pub fn shipped() -> &'static Network {
        static SHIPPED: LazyLock<Network> = LazyLock::new(|| {
            Network::from_bytes(include_bytes!("../model.bin")).expect("a test reads the shipped model")
        });
        &SHIPPED
    }

    /// log₂ of the nanoseconds that the node takes without its inputs, in 1/256.
    pub fn node(&self, features: &Features) -> i32 {
        let first = self.first.apply(&features.map(i16::from)).map(relu);
        let second = self.second.apply(&first).map(relu);
        let [log] = self.output.apply(&second);
        (log + self.adapter.as_ref().map_or(0, |it| it.apply(features))).clamp(0, LOG_MAX)
    }

    /// log₂ of the sum of the nodes' nanoseconds, in 1/256; 0 for no nodes.
    pub fn plan(&self, nodes: &[Features]) -> i32 {
        // Times are added in units of 2^-10 ns, so that short ones keep their fractions. A sum of 2^54 ns (200 days)
        // saturates so, and the longest node stands for it.
        const FINER: i32 = 10 * ONE;
        let (sum, longest) = nodes
            .iter()
            .map(|node| self.node(node))
            .fold((0u64, 0), |(sum, longest), log| (sum.saturating_add(exp2(log + FINER)), longest.max(log)));
        (log2(sum) - FINER).max(longest)
    }

    /// The model's file. Integers are little-endian.
    ///
    /// | offset | bytes | |
    /// |---|---|---|
    /// | 0 | 8 | `ORRYMODL` |
    /// | 8 | 4 | version: 1, or 2 with an adapter |
    /// | 12 | 1,153 | first layer: shift (`u8`), 32 biases (`i32`), 32 rows of 32 weights (`i8`) |
    /// | 1,165 | 577 | second layer: shift, 16 biases, 16 rows of 32 weights |
    /// | 1,742 | 21 | output: shift, one bias, 16 weights |
    /// | 1,763 | 66 | in version 2 only, the adapter: a bias and 32 weights (`i16`) |
    /// | then | 4 | CRC-32 of all before it |
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(FILE_BYTES);
        bytes.extend(MAGIC);
        bytes.extend(if self.adapter.is_some() { ADAPTER_VERSION } else { VERSION }.to_le_bytes());
        self.first.encode(&mut bytes);
        self.second.encode(&mut bytes);
        self.output.encode(&mut bytes);
        if let Some(Adapter { bias, weights }) = &self.adapter {
            bytes.extend([bias].into_iter().chain(weights).flat_map(|it| it.to_le_bytes()));
        }
        bytes.extend(checksum(&bytes).to_le_bytes());
        bytes
    }

    /// Reads what [`Network::to_bytes`] wrote.
    ///
    /// # Errors
    /// 22023 for anything else, with the cause.
    pub fn from_bytes(bytes: &[u8]) -> Result<Network> {
        let Some(mut rest) = bytes.strip_prefix(&MAGIC) else {
            return Err(invalid("it does not begin as a model's file does"));
        };
        let version = rest.first_chunk().map(|version| u32::from_le_bytes(*version));
        if let Some(version) = version.filter(|version| ![VERSION, ADAPTER_VERSION].contains(version)) {
            return Err(invalid(&format!(
                "it is of version {version}, and this release reads up to {ADAPTER_VERSION}"
            )));
        }
        let has_adapter = version == Some(ADAPTER_VERSION);
        let len = FILE_BYTES + if has_adapter { Adapter::BYTES } else { 0 };
        if bytes.len() != len {
            return Err(invalid(&format!("it has {} bytes, not {len}", bytes.len())));
        }
        take::<4>(&mut rest);
        let layers = (Layer::decode(&mut rest), Layer::decode(&mut rest), Layer::decode(&mut rest));
        let adapter = has_adapter.then(|| Adapter::decode(&mut rest));
        if u32::from_le_bytes(take(&mut rest)) != checksum(&bytes[..len - 4]) {
            return Err(invalid("its checksum does not match"));
        }
        Ok(Network { adapter, ..Network::new(layers.0, layers.1, layers.2)? })
    }
}

pub(crate) const MAGIC: [u8; 8] = *b"ORRYMODL";
const VERSION: u32 = 1;
const ADAPTER_VERSION: u32 = 2;
const FILE_BYTES: usize = MAGIC.len()
    + 4
    + Layer::<FEATURE_COUNT, FIRST_WIDTH>::BYTES
    + Layer::<FIRST_WIDTH, SECOND_WIDTH>::BYTES
    + Layer::<SECOND_WIDTH, 1>::BYTES
    + 4;

impl<const INPUTS: usize, const UNITS: usize> Layer<INPUTS, UNITS> {
    const BYTES: usize = 1 + UNITS * (4 + INPUTS);

    fn apply(&self, inputs: &[i16; INPUTS]) -> [i32; UNITS] {
        const { assert!(BIAS_MAX as i64 + ((INPUTS as i64) << 22) <= i32::MAX as i64, "invariant 1") };
        std::array::from_fn(|unit| {
            let pairs = self.weights[unit].iter().zip(inputs);
            let sum: i32 = pairs.map(|(weight, input)| i32::from(*weight) * i32::from(*input)).sum();
            (self.biases[unit] + sum) >> self.shift
        })
    }

    fn encode(&self, bytes: &mut Vec<u8>) {
        bytes.push(self.shift);
        bytes.extend(self.biases.iter().flat_map(|bias| bias.to_le_bytes()));
        bytes.extend(self.weights.as_flattened().iter().map(|weight| weight.cast_unsigned()));
    }

    fn decode(rest: &mut &[u8]) -> Self {
        let [shift] = take(rest);
        let biases = std::array::from_fn(|_| i32::from_le_bytes(take(rest)));
        let weights = std::array::from_fn(|_| take(rest).map(u8::cast_signed));
        Layer { shift, biases, weights }
    }
}

impl Adapter {
    const BYTES: usize = 2 * (1 + FEATURE_COUNT);

    fn apply(&self, features: &Features) -> i32 {
        let products =
            self.weights.iter().zip(features).map(|(weight, it)| i32::from(*weight) * i32::from(*it));
        i32::from(self.bias) + products.sum::<i32>() / ONE
    }

    fn decode(rest: &mut &[u8]) -> Self {
        let mut next = || i16::from_le_bytes(take(rest));
        Adapter { bias: next(), weights: std::array::from_fn(|_| next()) }
    }
}

fn relu(sum: i32) -> i16 {
    sum.clamp(0, i16::MAX.into()) as i16
}

fn check_limits(layer: u8, shift: u8, biases: &[i32]) -> Result<()> {
    if shift > SHIFT_MAX {
        return Err(invalid(&format!("layer {layer} shifts by {shift} bits, more than {SHIFT_MAX}")));
    }
    match biases.iter().find(|bias| !(-BIAS_MAX..=BIAS_MAX).contains(bias)) {
        Some(bias) => Err(invalid(&format!("layer {layer} has a bias of {bias}, beyond {BIAS_MAX}"))),
        None => Ok(()),
    }
}

fn take<const N: usize>(rest: &mut &[u8]) -> [u8; N] {
    let (head, tail) = rest.split_first_chunk().expect("the file's length was checked");
    *rest = tail;
    *head
}

pub(crate) fn invalid(cause: &str) -> Error {
    Error::new(SqlState::INVALID_PARAMETER_VALUE, format!("invalid cost model: {cause}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Weights and biases from a formula, so that another program can compute the same.
    fn patterned<const INPUTS: usize, const UNITS: usize>(shift: u8, bias: i32) -> Layer<INPUTS, UNITS> {
        let weight = |unit: usize, input: usize| ((unit * 37 + input * input * 11 + 5) % 256) as u8 as i8;
        Layer {
            shift,
            biases: std::array::from_fn(|unit| bias - 100 * unit as i32),
            weights: std::array::from_fn(|unit| std::array::from_fn(|input| weight(unit, input))),
        }
    }

    fn uniform<const INPUTS: usize, const UNITS: usize>(bias: i32, weight: i8) -> Layer<INPUTS, UNITS> {
        Layer { shift: 0, biases: [bias; UNITS], weights: [[weight; INPUTS]; UNITS] }
    }

    fn example() -> Network {
        Network::new(patterned(3, 1000), patterned(7, 500), patterned(8, 1_000_000)).unwrap()
    }

    fn features(step: usize) -> Features {
        std::array::from_fn(|at| (at * step % 128) as i8)
    }

    /// The figures were computed apart from this code, with unbounded integers and floating-point logarithms.
    #[test]
    fn golden_forward_pass() {
        let nodes = [0, 1, 7, 29].map(features);
        assert_eq!(nodes.map(|node| example().node(&node)), [3839, 2983, 2160, 0]);
        assert_eq!(example().plan(&nodes), 3877);
    }

    #[test]
    fn golden_file() {
        let bytes = example().to_bytes();
        assert_eq!(bytes[..17], *b"ORRYMODL\x01\0\0\0\x03\xe8\x03\0\0");
        assert_eq!((bytes.len(), bytes[1165], bytes[1742]), (1767, 7, 8));
        assert_eq!(bytes[1763..], 0xfc35_91b7_u32.to_le_bytes());
        assert_eq!(Network::from_bytes(&bytes).unwrap(), example());
    }

    #[test]
    fn an_adapter_is_added_and_stored() {
        let network = example().with_adapter(Some(Adapter { bias: -3, weights: [512; FEATURE_COUNT] }));
        assert_eq!(network.node(&features(1)), 2983 - 3 + 2 * (0..32).sum::<i32>());
        let bytes = network.to_bytes();
        assert_eq!((bytes.len(), bytes[8], &bytes[1763..1767]), (1833, 2, &[0xfd, 0xff, 0, 2][..]));
        assert_eq!(Network::from_bytes(&bytes).unwrap(), network);
    }

    #[test]
    fn a_plan_takes_the_sum_of_its_nodes() {
        for log in [0, 1, 300, 5000, 50 * ONE] {
            let network = Network::new(uniform(0, 0), uniform(0, 0), uniform(log, 0)).unwrap();
            let plans = [0, 1, 3, 8].map(|count| network.plan(&vec![features(1); count]));
            assert_eq!(plans, [0, log, log + log2(3), log + 3 * ONE]);
        }
    }

    #[test]
    fn extreme_models_do_not_overflow() {
        let extremes = [(BIAS_MAX, i8::MAX), (BIAS_MAX, i8::MIN), (-BIAS_MAX, i8::MIN)];
        for ((hidden_bias, hidden), (bias, weight)) in extremes.iter().flat_map(|a| extremes.map(|b| (*a, b)))
        {
            let (first, second) = (uniform(BIAS_MAX, hidden), uniform(hidden_bias, hidden));
            let network = Network::new(first, second, uniform(bias, weight)).unwrap();
            let log = network.plan(&[[i8::MIN; FEATURE_COUNT], [i8::MAX; FEATURE_COUNT]]);
            assert_eq!(log, if bias > 0 { LOG_MAX } else { ONE });
        }
    }

    #[test]
    fn a_wrong_file_is_refused_with_its_cause() {
        let check = |bytes: &[u8], cause: &str| {
            let error = Network::from_bytes(bytes).unwrap_err();
            assert_eq!(error.code(), SqlState::INVALID_PARAMETER_VALUE);
            assert!(error.message().contains(cause), "{}", error.message());
        };
        let good = example().to_bytes();
        let resealed = |at: usize, byte: u8| {
            let mut bytes = good[..FILE_BYTES - 4].to_vec();
            bytes[at] = byte;
            bytes.extend(checksum(&bytes).to_le_bytes());
            bytes
        };
        check(b"", "does not begin");
        check(&resealed(8, 3), "version 3");
        check(&good[..10], "10 bytes");
        check(&[&good[..], &[0]].concat(), "1768 bytes");
        check(&resealed(1165, 32), "layer 2 shifts by 32");
        check(&resealed(16, 0x80), "layer 1 has a bias");
        for at in 12..FILE_BYTES {
            let mut bytes = good.clone();
            bytes[at] ^= 1;
            check(&bytes, "checksum");
        }
    }

    #[test]
    fn the_shipped_model_is_whole() {
        assert_eq!(Network::shipped().to_bytes(), include_bytes!("../model.bin"));
    }
}
