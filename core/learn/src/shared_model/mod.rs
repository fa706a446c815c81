//! Federated fine-tuning of the cost model, and the file that carries it.
//!
//! Networks that were trained apart cannot be averaged, since their hidden units do not correspond. So the base network stays as it is,
//! and each database fits a linear adapter to its own samples. It shares the normal equations of that fit ([`equations`]). They are sums
//! over samples, so adding them weights each database by its samples of each kind of operator.
//!
//! - SHARE1: the file holds integers, and a merge adds them: no order or grouping of merges changes its bytes.
//! - SHARE2: no export counts twice.
//!
//! | bytes | field |
//! |---|---|
//! | 0–7 | `ORRYSHAR` |
//! | 8 | version, 1 |
//! | 9… | as [`orrery_base::codec`] writes them: the base network's file, the hashes of the exports, the equations |
//! | last 4 | CRC-32 of all before it, little-endian |

mod equations;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use orrery_base::codec::{Bytes, Stored};
use orrery_base::hash::{checksum, hash64};
use orrery_base::{Error, Result, SqlState};

use crate::network::{self, invalid};
use crate::{Features, Network};
use equations::Equations;

/// Sums over fewer different plans would teach little, and say much about each.
pub const PLAN_COUNT_MIN: usize = 16;
/// No file is longer.
pub const FILE_BYTES_MAX: usize = 1 << 20;

const EXPORT_COUNT_MAX: usize = 100_000;
const MAGIC: [u8; 8] = *b"ORRYSHAR";
const VERSION: u8 = 1;

/// A plan and how long it took.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Sample {
    pub nodes: Vec<Features>,
    pub nanos: u64,
}

/// A base network, and what one or more databases have learned on top of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SharedModel {
    base: Network,
    exports: BTreeSet<u64>,
    equations: Equations,
}

impl SharedModel {
    /// Fine-tunes `base` on one machine's samples. The runs of a plan count once, with their median.
    ///
    /// # Errors
    /// 55000 for fewer than [`PLAN_COUNT_MIN`] different plans.
    pub fn fit(base: &Network, mut samples: Vec<Sample>) -> Result<SharedModel> {
        samples.sort();
        let runs = samples.chunk_by(|a, b| a.nodes == b.nodes);
        let plans: Vec<&Sample> = runs.map(|it| &it[(it.len() - 1) / 2]).collect();
        if plans.len() < PLAN_COUNT_MIN {
            let message = format!(
                "an export needs {PLAN_COUNT_MIN} different measured plans, and there are {}",
                plans.len()
            );
            return Err(Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
                .with_hint("Plans are measured when statements read tables of more than 1,000 rows."));
        }
        let base = base.with_adapter(None);
        let equations = Equations::fit(&base, &plans)?;
        Ok(SharedModel { base, exports: [hash64(0, &equations.to_bytes())].into(), equations })
    }

    /// What both have learned.
    ///
    /// # Errors
    /// 22023 if their base networks differ, or an export is in both.
    pub fn merge(&self, other: &SharedModel) -> Result<SharedModel> {
        let refused = |cause: &str| {
            Error::new(SqlState::INVALID_PARAMETER_VALUE, format!("cannot merge cost models: {cause}"))
        };
        if self.base != other.base {
            return Err(refused("they were fine-tuned from different base models")
                .with_hint("Export all of them with the same release."));
        }
        if !self.exports.is_disjoint(&other.exports) {
            return Err(refused("the same export would count twice"));
        }
        let exports = &self.exports | &other.exports;
        let equations = self.equations.plus(&other.equations).filter(|_| exports.len() <= EXPORT_COUNT_MAX);
        let equations = equations.ok_or_else(|| refused("together they are too large"))?;
        Ok(SharedModel { base: self.base.clone(), exports, equations })
    }

    /// The base with the adapter that fits all exports best.
    ///
    /// # Errors
    /// 22023 for equations that no samples give.
    pub fn network(&self) -> Result<Network> {
        Ok(self.base.with_adapter(Some(self.equations.solve()?)))
    }

    pub fn export_count(&self) -> usize {
        self.exports.len()
    }

    pub fn plan_count(&self) -> u64 {
        self.equations.plan_count
    }

    /// Its file.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = [&MAGIC[..], &[VERSION]].concat();
        Bytes(self.base.to_bytes().into()).put(&mut bytes);
        self.exports.put(&mut bytes);
        self.equations.put(&mut bytes);
        bytes.extend(checksum(&bytes).to_le_bytes());
        bytes
    }

    /// Reads what [`SharedModel::to_bytes`] wrote.
    ///
    /// # Errors
    /// 22023 for anything else, with the cause.
    pub fn from_bytes(bytes: &[u8]) -> Result<SharedModel> {
        if bytes.starts_with(&network::MAGIC) {
            return Err(invalid("it is a separately trained network, which can be imported but not merged"));
        }
        let rest =
            bytes.strip_prefix(&MAGIC).ok_or_else(|| invalid("it does not begin as a model's file does"))?;
        let sealed =
            rest.split_last_chunk().filter(|it| *it.1 == checksum(&bytes[..bytes.len() - 4]).to_le_bytes());
        let Some(([version, body @ ..], _)) = sealed else {
            return Err(invalid("its checksum does not match"));
        };
        if *version != VERSION {
            return Err(invalid(&format!("it is of version {version}, and this release reads {VERSION}")));
        }
        let (Bytes(base), (exports, equations)) =
            Stored::from_bytes(body).ok_or_else(|| invalid("its fields are damaged"))?;
        let model = SharedModel { base: Network::from_bytes(&base)?, exports, equations };
        model.network()?;
        Ok(model)
    }
}

/// The network in a shared model's file, or in one that `train` wrote.
///
/// # Errors
/// 22023 for anything else, with the cause.
pub fn network_of_file(bytes: &[u8]) -> Result<Network> {
    if bytes.starts_with(&MAGIC) {
        SharedModel::from_bytes(bytes)?.network()
    } else {
        Network::from_bytes(bytes)
    }
}
