//! A sharded bank that a person steers, for the page `wasm/cluster/shards.html`. Time passes in whole steps, so a run depends only on its seed
//! and on the steps of its commands, and not on the frames of a browser.

use super::clients::{exclusive, key, think, tree};
use super::process::Running;
use super::script::Script;
use super::world::{Setup, World};
use orrery_base::codec::{Bytes, Stored};
use orrery_base::rng::Rng;
use orrery_base::sharding::{ShardAction, ShardDecision, ShardStatus};
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Cx, Result, SimHooks, SqlState};
use orrery_shard::Policy;
use orrery_store::sharded::Shards;
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::{Arc, Mutex};

pub const ACCOUNT_COUNT: u8 = 100;
const HOT_ACCOUNTS: Range<u64> = 80..100;
const STEP_MICROS: Micros = 20_000;
/// Between two readings of the shard map.
const WATCH_STEPS: u64 = 5;
/// Between two transfers, without a hot spot.
const CALM_STEPS: u64 = 5;
const CLIENT_COUNT_MAX: usize = 16;

/// Nodes are known by their places from 0, and shards by their ids.
#[derive(Clone, Copy, Debug)]
pub enum Command {
    Kill(usize),
    PullPlug(usize),
    Start(usize),
    CutOff(usize),
    ToggleDrain(usize),
    RestoreLinks,
    ToggleHotSpot,
    Split(u64),
    MergeLeft(u64),
    /// Moves the shard's leader there if the node has a replica, and otherwise a replica.
    MoveTo(u64, usize),
    /// Starts all nodes, restores all links, and audits the accounts.
    Check,
}

/// What the page shows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct View {
    /// As the cluster's leader last reported them.
    pub shards: Vec<ShardStatus>,
    pub decisions: Vec<ShardDecision>,
    pub draining: BTreeSet<usize>,
    pub has_hot_spot: bool,
    pub committed_count: u64,
    pub unknown_count: u64,
    /// `pass` after a check, or why the last command was refused.
    pub answer: String,
    /// A broken invariant. It stays.
    pub finding: Option<String>,
}

pub struct Bank {
    script: Script,
    view: Arc<Mutex<View>>,
    step_count: u64,
    /// Transfers that have asked to commit.
    attempt_count: Arc<Mutex<u64>>,
}

impl Bank {
    /// `node_count` is at least 3.
    pub fn new(seed: u64, node_count: usize) -> Bank {
        // Small and quick enough to be watched.
        let policy = Policy {
            split_operations_per_second: 100,
            dead_ticks: 200,
            hold_micros: 30_000_000,
            settle_micros: 5_000_000,
            retention_micros: 30_000_000,
            ..Policy::default()
        };
        let setup = Setup {
            node_count,
            metadata_node_count: super::world::METADATA_NODE_COUNT,
            has_sql: false,
            store: crate::cluster::Setup::default().store,
            policy,
            disk_micros_max: 500,
        };
        let mut script = Script::new(World::new(seed, setup, SimHooks::quiet(), false));
        let view = View { finding: script.found().err().map(|it| it.to_string()), ..View::default() };
        let bank = Bank { script, view: Arc::new(view.into()), step_count: 0, attempt_count: Arc::default() };
        bank.change([66, 33].map(|it| ShardAction::Split { at: key((0, it)).position() }).into());
        bank
    }

    pub fn view(&self) -> View {
        lock(&self.view).clone()
    }

    pub fn now(&self) -> Micros {
        self.step_count * STEP_MICROS
    }

    /// For each node: `up`, `down` or `cut off`.
    pub fn node_states(&self) -> Vec<&'static str> {
        let World { machines, network, .. } = &self.script.world;
        let state = |place: usize| match machines[place].running {
            None => "down",
            Some(_) if network.cuts.iter().filter(|it| it.0 == place).count() + 1 >= machines.len() => {
                "cut off"
            }
            Some(_) => "up",
        };
        (0..machines.len()).map(state).collect()
    }

    /// The place of the cluster's leader, which keeps the map.
    pub fn leader(&self) -> Option<usize> {
        self.script.world.leader()
    }

    pub fn advance_to(&mut self, time: Micros) {
        while self.now() + STEP_MICROS <= time {
            self.step_count += 1;
            self.start_transfer();
            if let Some(leader) = self.leader().filter(|_| self.step_count.is_multiple_of(WATCH_STEPS)) {
                self.watch(leader);
            }
            if let Err(finding) = self.script.advance(STEP_MICROS) {
                lock(&self.view).finding.get_or_insert(finding.to_string());
            }
        }
    }

    pub fn act(&mut self, command: Command) {
        lock(&self.view).answer.clear();
        let world = &mut self.script.world;
        match command {
            Command::Kill(place) => world.stop(place, false),
            Command::PullPlug(place) => world.stop(place, true),
            Command::Start(place) => world.start(place),
            Command::CutOff(place) => world.network.isolate(place, world.machines.len()),
            Command::RestoreLinks => world.network.cuts.clear(),
            Command::ToggleHotSpot => lock(&self.view).has_hot_spot ^= true,
            Command::Check => self.check(),
            _ => self.change(Vec::from_iter(action_for(&self.view(), command))),
        }
    }

    fn change(&self, actions: Vec<ShardAction>) {
        let view = self.view.clone();
        let Some(leader) = self.leader() else {
            return "the cluster has no leader".clone_into(&mut lock(&view).answer);
        };
        self.script.world.spawn(leader, |cx, at| async move {
            for action in actions {
                let (outcome, mut view) = (at.node.change(&cx, action.clone()).await, lock(&view));
                match (outcome, action) {
                    (Err(error), _) => view.answer = error.message().into(),
                    (_, ShardAction::Drain { node, is_on: true }) => {
                        _ = view.draining.insert(usize::from(node) - 1)
                    }
                    (_, ShardAction::Drain { node, .. }) => {
                        _ = view.draining.remove(&(usize::from(node) - 1))
                    }
                    _ => {}
                }
            }
        });
    }

    fn watch(&self, leader: usize) {
        let view = self.view.clone();
        self.script.world.spawn(leader, |cx, at| async move {
            if let Ok(status) = at.node.status(&cx).await {
                let view = &mut *lock(&view);
                (view.shards, view.decisions) = status;
            }
        });
    }

    fn start_transfer(&mut self) {
        let (is_calm, view, attempts) =
            (self.step_count.is_multiple_of(CALM_STEPS), self.view.clone(), self.attempt_count.clone());
        let (states, world) = (self.node_states(), &mut self.script.world);
        let place = world.rng.below(states.len() as u64) as usize;
        if !(is_calm || lock(&view).has_hot_spot)
            || states[place] != "up"
            || Arc::strong_count(&attempts) > CLIENT_COUNT_MAX
        {
            return;
        }
        let (mut rng, accounts) =
            (Rng::new(world.rng.next_u64()), if is_calm { 0..ACCOUNT_COUNT.into() } else { HOT_ACCOUNTS });
        let from = rng.range(accounts.start..accounts.end - 1);
        let pair = [from, rng.range(from + 1..accounts.end)].map(|it| it as u8);
        world.spawn(place, |cx, at| async move {
            match transfer(&cx, &at, pair, &attempts).await {
                Ok(()) => lock(&view).committed_count += 1,
                Err(error) => {
                    lock(&view).unknown_count +=
                        u64::from(error.code() == SqlState::TRANSACTION_RESOLUTION_UNKNOWN)
                }
            }
        });
    }

    fn check(&mut self) {
        self.act(Command::RestoreLinks);
        (0..self.node_states().len()).for_each(|it| self.act(Command::Start(it)));
        self.advance_to(self.now() + 1_000_000);
        let (view, attempts) = (self.view.clone(), self.attempt_count.clone());
        self.script.world.spawn(self.leader().unwrap_or(0), |cx, at| async move {
            let acknowledged = lock(&view).committed_count;
            let (sent, received) = loop {
                match audit(&cx, &at).await {
                    Ok(sums) => break sums,
                    Err(_) => think(&cx, STEP_MICROS).await,
                }
            };
            match sent == received && (acknowledged..=*lock(&attempts)).contains(&sent) {
                true => lock(&view).answer = "pass".into(),
                false => {
                    lock(&view).finding = Some(format!(
                        "{acknowledged} transfers were acknowledged, {sent} sent and {received} received"
                    ))
                }
            }
        });
    }
}

/// The first account at or after a position.
pub fn account_at(position: &[u8]) -> u8 {
    (0..ACCOUNT_COUNT).find(|it| *tree(0).scheme.position(&[*it]) >= *position).unwrap_or(ACCOUNT_COUNT)
}

/// `None` if the shard is gone, or too small to be split.
fn action_for(view: &View, command: Command) -> Option<ShardAction> {
    let shard = |id| view.shards.iter().find(|it| it.id == id);
    match command {
        Command::ToggleDrain(place) => {
            Some(ShardAction::Drain { node: place as u16 + 1, is_on: !view.draining.contains(&place) })
        }
        Command::Split(id) => {
            let (start, end) = (account_at(&shard(id)?.span.start), account_at(&shard(id)?.span.end));
            (end > start + 1).then(|| ShardAction::Split { at: key((0, start.midpoint(end))).position() })
        }
        Command::MergeLeft(id) => Some(ShardAction::Merge { at: shard(id)?.span.start.clone() }),
        Command::MoveTo(id, place) => {
            let (ShardStatus { replicas, leader, .. }, node) = (shard(id)?, place as u16 + 1);
            let from = replicas.iter().copied().find(|it| Some(*it) != *leader);
            Some(if replicas.contains(&node) {
                ShardAction::Lead { shard: id, node }
            } else {
                ShardAction::Move { shard: id, from, to: node }
            })
        }
        _ => None,
    }
}

/// An account has the numbers of coins that it has sent and received.
fn coins(row: Option<Bytes>) -> (u64, u64) {
    row.and_then(|it| Stored::from_bytes(&it.0)).unwrap_or_default()
}

async fn transfer(cx: &Cx, at: &Running, accounts: [u8; 2], attempts: &Mutex<u64>) -> Result<()> {
    let txn = at.node.coordinate(cx).await?;
    for (account, more) in accounts.into_iter().zip([(1, 0), (0, 1)]) {
        let found = txn.lock(cx, &key((0, account)), exclusive(&txn)).await?;
        let (sent, received) = coins(found.and_then(|found| found.value));
        txn.write(key((0, account)), Some(&(sent + more.0, received + more.1).to_bytes()), 0)?;
    }
    *lock(attempts) += 1;
    txn.commit(cx).await.map(drop)
}

/// The sums over all accounts, in one snapshot.
async fn audit(cx: &Cx, at: &Running) -> Result<(u64, u64)> {
    let (txn, mut sums) = (at.node.coordinate(cx).await?, (0, 0));
    for account in 0..ACCOUNT_COUNT {
        let (sent, received) = coins(txn.read(cx, &key((0, account)), txn.start(), false).await?.value);
        sums = (sums.0 + sent, sums.1 + received);
    }
    Ok(sums)
}
