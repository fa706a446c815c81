//! How nodes form exactly one cluster, by themselves or by `orrery cluster init`.
//!
//! A node first declares that it is founding, and then asks its peers. Of two that do so at once, at least one sees
//! the other, and the one with the higher number yields.

use super::calls::Purpose;
use super::{ClusterNode, Command, TICK};
use crate::server::Server;
use orrery_base::{Error, Result, SqlState};
use orrery_store::NodeNumber;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// How often `init` asks its peers before it gives up.
const ATTEMPT_COUNT_MAX: usize = 100;
const NO_CLUSTER: &str = "no cluster is formed";

#[derive(Default)]
pub(super) struct Founding {
    turn: tokio::sync::Mutex<()>,
    is_declared: AtomicBool,
}

/// What a node answers a peer that may found a cluster.
#[derive(Deserialize, Serialize)]
pub(super) struct Survey {
    pub stage: Stage,
    is_founding: bool,
    is_non_voting: bool,
    peers: Vec<NodeNumber>,
}

#[derive(Clone, Copy, Deserialize, PartialEq, Eq, Serialize)]
pub(super) enum Stage {
    /// Its database is not open.
    Unknown,
    Empty,
    OwnData,
    Member {
        cluster: u64,
        hears_leader: bool,
    },
}

type Surveys = BTreeMap<NodeNumber, Result<Survey>>;

enum Verdict {
    Found,
    /// A cluster exists, which will admit this node.
    Join,
    Wait(String),
    Refuse(String),
}

impl ClusterNode {
    pub(super) fn survey(&self) -> Survey {
        // Read first: it is cleared only after the stage has changed.
        let is_founding = self.founding.is_declared.load(Ordering::SeqCst);
        let stage = match self.member().map(|it| it.status()) {
            Some(it) if it.cluster != 0 => {
                Stage::Member { cluster: it.cluster, hears_leader: it.leader.is_some() }
            }
            Some(_) => Stage::Empty,
            None if self.first.has_own_data() => Stage::OwnData,
            None => Stage::Unknown,
        };
        Survey {
            stage,
            is_founding,
            is_non_voting: self.server().is_ok_and(|it| it.config.non_voting),
            peers: self.options.peers.clone(),
        }
    }

    pub(super) async fn survey_peers(self: &Arc<Self>) -> Surveys {
        let ask = |&number: &NodeNumber| {
            let node = self.clone();
            (
                number,
                self.platform
                    .to_its_end(async move { node.call(number, Purpose::Survey).await.map(|it| it.0) }),
            )
        };
        let mut surveys = Surveys::new();
        for (number, answer) in Vec::from_iter(self.peers.keys().filter(|it| **it != self.number).map(ask)) {
            surveys.insert(number, answer.await);
        }
        surveys
    }

    /// The declarative start.
    pub(super) async fn found_if_due(self: &Arc<Self>, server: &Server) {
        if !matches!(self.survey().stage, Stage::Empty | Stage::OwnData)
            || server.is_stopping.load(Ordering::SeqCst)
        {
            return self.withdraw_complaints(NO_CLUSTER);
        }
        // It declares itself only when it expects to found, so that it does not keep `init` elsewhere waiting.
        let mut verdict = self.judge(&self.survey_peers().await, false);
        if let Verdict::Found = verdict {
            verdict =
                self.try_to_found(server, false).await.unwrap_or_else(|it| Verdict::Refuse(it.to_string()));
        }
        if let Verdict::Wait(why) | Verdict::Refuse(why) = verdict {
            self.complain(&format!("{NO_CLUSTER} here: {why}"));
            self.platform.sleep(2 * TICK).await;
        }
    }

    /// `orrery cluster init`, which does not wait for peers that are down. Errors: 55000, the disk's.
    pub(super) async fn init(self: &Arc<Self>) -> Result<()> {
        let server = self.server()?;
        for attempt in 1.. {
            match self.try_to_found(&server, true).await? {
                Verdict::Found | Verdict::Join => break,
                Verdict::Wait(_) if attempt < ATTEMPT_COUNT_MAX => self.platform.sleep(TICK).await,
                Verdict::Wait(why) | Verdict::Refuse(why) => {
                    return Err(Error::new(
                        SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
                        format!("{NO_CLUSTER} here: {why}"),
                    ));
                }
            }
        }
        let is_serving = || {
            self.member()
                .is_some_and(|it| it.is_leading() || it.leader().is_some_and(|it| it.0 != self.number))
        };
        self.platform.within(self.leader_timeout(), self.platform.until(is_serving)).await;
        Ok(())
    }

    async fn try_to_found(self: &Arc<Self>, server: &Server, is_ordered: bool) -> Result<Verdict> {
        let _turn = self.founding.turn.lock().await;
        self.platform.until(|| self.first.has_started()).await;
        self.founding.is_declared.store(true, Ordering::SeqCst);
        let is_founding = |it: (_, &Result<Survey>)| it.1.as_ref().is_ok_and(|it| it.is_founding);
        let verdict = loop {
            let surveys = self.survey_peers().await;
            match (self.judge(&surveys, is_ordered), surveys.iter().find(|it| is_founding((*it.0, it.1)))) {
                (Verdict::Found, Some((rival, _))) if *rival < self.number => {
                    break Verdict::Wait(format!("node {rival} is forming one"));
                }
                (Verdict::Found, Some(_)) => self.platform.sleep(TICK).await,
                (verdict, _) => break verdict,
            }
        };
        let mut outcome = Ok(());
        if let Verdict::Found = verdict {
            outcome = server
                .databases
                .found_cluster(async {
                    tracing::info!(
                        cause = if is_ordered { "orrery cluster init" } else { "all peers are up" },
                        "this node forms a new cluster"
                    );
                    self.first.order(Command::Init).await
                })
                .await;
        }
        self.founding.is_declared.store(false, Ordering::SeqCst);
        outcome.map(|()| verdict)
    }

    fn judge(&self, surveys: &Surveys, is_ordered: bool) -> Verdict {
        let own = self.survey();
        let has_data = own.stage == Stage::OwnData;
        let find = |test: &dyn Fn(&Survey) -> bool| {
            surveys.iter().find(|it| it.1.as_ref().is_ok_and(test)).map(|it| *it.0)
        };
        // After the loss of a majority, the operator begins anew beside nodes of the old cluster.
        let is_formed = |it: &Survey| matches!(it.stage, Stage::Member { hears_leader, .. } if hears_leader || !(has_data && is_ordered));
        let is_earlier =
            |it: &Result<Survey>| it.as_ref().is_err_and(|it| it.code() == SqlState::FEATURE_NOT_SUPPORTED);
        match (own.stage, find(&is_formed), find(&|it| it.stage == Stage::OwnData)) {
            (Stage::Member { .. }, ..) | (Stage::Empty, Some(_), _) => return Verdict::Join,
            (Stage::Unknown, ..) => return Verdict::Wait("this node's database is not open".to_owned()),
            (_, Some(node), _) => {
                return Verdict::Refuse(format!(
                    "node {node} belongs to a cluster, and this node has data of its own: \"orrery cluster join\" puts that aside"
                ));
            }
            (Stage::Empty, _, Some(node)) => {
                return Verdict::Wait(format!("node {node} has data, so the cluster must begin there"));
            }
            (_, _, Some(node)) if !is_ordered => {
                return Verdict::Refuse(format!(
                    "both this node and node {node} have data: run \"orrery cluster init\" at the one to keep, and \"join\" at the other"
                ));
            }
            (Stage::Empty, ..) if surveys.values().any(is_earlier) => {
                return Verdict::Wait(
                    "a peer runs an earlier release, and cannot say whether it has one".to_owned(),
                );
            }
            _ => {}
        }
        let absent = surveys.iter().find(|it| it.1.is_err() && !is_ordered).map(|it| *it.0);
        if let Some(node) = absent.or(find(&|it| it.stage == Stage::Unknown && !(has_data && is_ordered))) {
            return Verdict::Wait(format!("waiting for node {node}"));
        }
        let is_lowest = !own.is_non_voting && find(&|it| !it.is_non_voting).is_none_or(|it| it > self.number);
        match find(&|it| it.peers != own.peers && !is_ordered) {
            Some(node) => Verdict::Refuse(format!("node {node} names other peers")),
            None if is_ordered || has_data || is_lowest => Verdict::Found,
            None => Verdict::Join,
        }
    }
}
