//! The keys of the configuration that are about the cluster.

use crate::config::{Config, invalid};
use orrery_base::Result;
use orrery_store::{ADDRESS_BYTES_MAX, MEMBER_COUNT_MAX, Member, NodeNumber, NodeOptions, Placement};
use std::collections::BTreeMap;

impl Config {
    /// The nodes' addresses by their numbers; `None` for a server that is no node. Errors: F0000.
    pub(crate) fn cluster_peers(&self) -> Result<Option<(NodeNumber, BTreeMap<NodeNumber, String>)>> {
        let Some(number) = self.node else {
            let is_plain = self.peers.is_empty()
                && !self.non_voting
                && [&self.zone, &self.preferred_leader, &self.election_timeout].iter().all(|it| it.is_none())
                && self.cluster_listen.is_none()
                && self.advertise.is_none()
                && self.cluster_key.is_none();
            return if is_plain {
                Ok(None)
            } else {
                Err(invalid(
                    "peers, a cluster's key and the other options of a cluster are for a node: give --node NUMBER",
                ))
            };
        };
        let mut peers = BTreeMap::new();
        for peer in self.peers.iter().map(|it| it.trim()) {
            let has_port = |address: &str| {
                address.rsplit_once(':').is_some_and(|it| !it.0.is_empty() && it.1.parse::<u16>().is_ok())
            };
            let parsed = peer.split_once('=').filter(|it| has_port(it.1) && it.1.len() <= ADDRESS_BYTES_MAX);
            let parsed = parsed
                .and_then(|(number, address)| Some((number.parse().ok().filter(|it| *it > 0)?, address)));
            let (number, address) = parsed.ok_or_else(|| {
                invalid(format!("a peer is NUMBER=HOST:PORT, with a number from 1, not \"{peer}\""))
            })?;
            if peers.values().any(|it| it == address) || peers.insert(number, address.to_owned()).is_some() {
                return Err(invalid(format!("the peers name the number or the address of \"{peer}\" twice")));
            }
        }
        if !peers.contains_key(&number) || peers.len() > MEMBER_COUNT_MAX {
            return Err(invalid(format!(
                "the peers must name node {number} itself, and at most {MEMBER_COUNT_MAX} nodes"
            )));
        }
        if self.cluster_key.is_none() {
            return Err(invalid("the nodes of a cluster share a secret: give --cluster-key FILE"));
        }
        let options = self.database_options()?;
        if options.seed.is_some() || options.durability != orrerydb::Durability::Full {
            return Err(invalid("the options seed and durability are not for a node"));
        }
        Ok(Some((number, peers)))
    }

    /// Errors: F0000.
    pub(super) fn shard_policy(&self) -> Result<orrery_shard::Policy> {
        let usual = orrery_shard::Policy::default();
        match self.shard_size_mb {
            None => Ok(usual),
            Some(size @ 1..=0x10_0000) => Ok(orrery_shard::Policy { split_bytes: size << 20, ..usual }),
            Some(size) => Err(invalid(format!("shard_size_mb is from 1 to 1048576, not {size}"))),
        }
    }

    /// What each of the node's stores is opened with. Errors: F0000.
    pub(super) fn node_options(
        &self,
        number: NodeNumber,
        peers: &BTreeMap<NodeNumber, String>,
    ) -> Result<NodeOptions> {
        let is_preferred = self
            .preferred_leader
            .as_ref()
            .is_some_and(|it| *it == number.to_string() || self.zone.as_ref() == Some(it));
        let placement = Placement { zone: self.zone.clone(), is_non_voting: self.non_voting, is_preferred };
        let address = placement.after(&peers[&number]);
        let is_word = |zone: &String| !zone.is_empty() && zone.bytes().all(|it| it.is_ascii_graphic());
        if !self.zone.iter().all(is_word) || address.len() > ADDRESS_BYTES_MAX {
            return Err(invalid(format!(
                "a zone is one word, which takes at most {ADDRESS_BYTES_MAX} bytes with the node's address"
            )));
        }
        Ok(NodeOptions {
            number,
            address,
            peers: peers.keys().copied().collect(),
            election_ticks: self.election_timeout.as_deref().map(election_ticks).transpose()?,
            is_archived: self.archive.is_some(),
            ..NodeOptions::default()
        })
    }
}

fn election_ticks(text: &str) -> Result<u32> {
    let in_unit = |(unit, millis): (&str, f64)| {
        Some(text.trim().strip_suffix(unit)?.trim().parse::<f64>().ok()? * millis)
    };
    match [("ms", 1.0), ("s", 1000.0)].into_iter().find_map(in_unit) {
        Some(millis @ 200.0..=60_000.0) => Ok((millis as u64 * 1000).div_ceil(Member::TICK_MICROS) as u32),
        _ => Err(invalid(format!("election_timeout is from 200ms to 60s, not \"{text}\""))),
    }
}
