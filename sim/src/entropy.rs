//! The entropy of a simulated run, and the checker of CIPHER1. One source serves all processes, nodes and restored copies of
//! a run, and fails the run if a key and a nonce are used together twice.

use orrery_base::rng::Rng;
use orrery_base::task::lock;
use orrery_cipher::{Credentials, Entropy, Secret};
use orrery_store::Encryption;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

struct CheckedEntropy {
    rng: Mutex<Rng>,
    nonces: Mutex<BTreeSet<Vec<u8>>>,
}

/// The key of one run in three.
pub(crate) fn draw_encryption(seed: u64) -> Option<Encryption> {
    let mut rng = Rng::fork(seed, "encryption knobs");
    rng.chance(1, 3).then(|| encryption(rng))
}

pub(crate) fn encryption(rng: Rng) -> Encryption {
    let entropy = CheckedEntropy { rng: Mutex::new(rng), nonces: Mutex::default() };
    Credentials::new(Secret::new(vec![7; 32], false), Arc::new(entropy)).into()
}

impl Entropy for CheckedEntropy {
    fn fill(&self, bytes: &mut [u8]) {
        lock(&self.rng).fill(bytes);
    }

    fn observe_nonce(&self, nonce: &[u8]) {
        assert!(
            lock(&self.nonces).insert(nonce.to_vec()),
            "a key and a nonce are used together twice (CIPHER1)"
        );
    }
}
