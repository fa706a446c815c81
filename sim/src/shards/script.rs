//! One seed of the workload `shards`: clients, changes of the map and faults for a while, then none. Every client must end, every shard must
//! have its replicas again, and the history must be true. In a *calm* seed there are no faults, and only a deadlock may fail a transaction.

use super::clients::{Client, draw_row, key, tree};
use super::history::History;
use super::world::{METADATA_NODE_COUNT, Setup, World};
use crate::network::Weather;
use crate::report::{SeedOutcome, SeedReport};
use crate::seed::{SeedOptions, caught};
use orrery_base::rng::Rng;
use orrery_base::sharding::{ShardAction, Sharding};
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{BoxFuture, Duty, Error, Result, SimHooks, SqlState, TreeId};
use orrery_shard::Policy;
use orrery_store::sharded::Shards;
use std::sync::{Arc, Mutex};

const TROUBLE_MICROS: Micros = 8_000_000;
const HEALING_MICROS: Micros = 90_000_000;
const CLIENT_COUNT_MAX: usize = 24;

#[derive(Clone, Copy, Debug)]
enum Trouble {
    Kill,
    Crash,
    Blackout,
    Restart,
    Cut,
    Repair,
    /// A node is cut off from some others, and its timers stand still.
    Stall,
    /// Its timers stand still, and only its replicas of shards are cut off.
    StallReplicas,
    SetClock,
    TransferMetadata,
    FailDisk,
}

type Errand = for<'a> fn(&'a mut Client) -> BoxFuture<'a, Result<()>>;

pub(super) struct Script {
    pub world: World,
    pub history: Arc<Mutex<History>>,
    client_count: u64,
}

pub(crate) fn run_seed(seed: u64, options: &SeedOptions) -> SeedReport {
    let rng = &mut Rng::fork(seed, "shard knobs");
    let policy = Policy {
        split_bytes: *rng.pick(&[40_000, 1 << 30, 1 << 30]),
        split_operations_per_second: *rng.pick(&[100, 10_000]),
        dead_ticks: *rng.pick(&[60, 6_000]),
        pause_ticks: 4,
        hold_micros: 1_000_000,
        settle_micros: 2_000_000,
        retention_micros: *rng.pick(&[0, 0, 100_000_000]),
        collect_ticks: *rng.pick(&[10, 40, 1_000]),
        read_lease_micros: *rng.pick(&[20_000, 5_000_000]),
        journal_bytes: *rng.pick(&[32 << 10, 256 << 10]),
        move_ticks: *rng.pick(&[40, 1_200]),
        ..Policy::default()
    };
    let setup = Setup {
        node_count: *rng.pick(&[3, 4, 5, 6]),
        metadata_node_count: METADATA_NODE_COUNT,
        has_sql: seed % 4 == 3,
        store: crate::cluster::Setup::default().store,
        policy,
        disk_micros_max: *rng.pick(&[100, 100, 3_000]),
    };
    let hooks = SimHooks::simulated(seed, *rng.pick(&[0, 0, 20]), options.bug);
    let mut script = Script::new(World::new(seed, setup, hooks, options.keep_trace));
    script.world.upgraded_at = *rng.pick(&[0, 0, 0, 0, 6_000_000]);
    let outcome = caught(|| script.follow().err().unwrap_or(SeedOutcome::Pass));
    let (mut reached, trace) = (
        script.world.hooks.probes(),
        std::mem::replace(&mut script.world.trace, crate::trace::Trace::new(false)),
    );
    reached.insert("shards: milliseconds", script.world.now / 1000);
    SeedReport {
        seed,
        trace_hash: trace.hash(),
        reached,
        outcome,
        trace: trace.into_lines(),
        options: options.clone(),
    }
}

impl Script {
    pub fn new(world: World) -> Script {
        Script { world, history: Arc::default(), client_count: 0 }
    }

    /// Waits for the metadata group's members, and makes the first shard.
    pub fn found(&mut self) -> Result<(), SeedOutcome> {
        self.advance(1_000_000)?;
        self.until_done("making the first shard", |client| {
            Box::pin(async {
                let txn = client
                    .at
                    .metadata
                    .as_ref()
                    .expect("it leads the metadata group")
                    .begin(Default::default())?;
                txn.shard_tree(&client.cx, TreeId(999), tree(0).scheme).await
            })
        })
    }

    fn follow(&mut self) -> Result<(), SeedOutcome> {
        self.found()?;
        let (has_sql, is_calm) = (self.world.setup.has_sql, self.world.rng.chance(1, 5));
        if has_sql {
            self.until_done("making the tables", |it| Box::pin(it.create_tables()))?;
        }
        lock(&self.history).is_calm = is_calm;
        if !is_calm {
            self.world.network.weather = Weather::draw(&mut self.world.rng);
        }
        let (end, fault_count) =
            (self.world.now + TROUBLE_MICROS, if is_calm { 0 } else { *self.world.rng.pick(&[4, 12]) });
        while self.world.now < end {
            let (pause, place) = (
                self.world.rng.below(24_000),
                self.world.rng.below(self.world.machines.len() as u64) as usize,
            );
            match self.world.rng.below(600) {
                draw if draw < fault_count => self.cause_trouble(place),
                draw if draw < 30 => self.start(place, false, |it| Box::pin(change_map(it))),
                _ if Arc::strong_count(&self.history) > CLIENT_COUNT_MAX => {}
                draw if draw < 70 && has_sql => {
                    self.start(self.world.leader().unwrap_or(0), false, |it| Box::pin(it.run_sql()))
                }
                draw if draw < 300 && has_sql => {
                    self.start(place % METADATA_NODE_COUNT, false, |it| Box::pin(it.run_sql()))
                }
                draw if (360..380).contains(&draw) => self.start(place, true, |it| Box::pin(it.archive())),
                draw if draw < 380 => self.start(place, true, |it| Box::pin(it.read())),
                _ => self.start(place, true, |it| Box::pin(it.update())),
            }
            if std::mem::take(&mut lock(&self.history).has_paused_writer)
                && !is_calm
                && self.world.rng.chance(1, 2)
            {
                // Random faults seldom end its leases and give their locks away within the pause.
                self.transfer_metadata();
                self.advance(200_000)?;
                self.start(self.world.leader().unwrap_or(0), false, |it| Box::pin(it.hold_up_transfers()));
            }
            self.advance(pause)?;
        }
        self.heal()?;
        self.until_done("setting the usual number of replicas", |client| Box::pin(undo_settings(client)))?;
        let ending = self.world.rng.below(8);
        if ending < 2 {
            self.until_settled()?;
            self.lose_and_recover_a_shard()?;
        }
        self.until_done("the last read", |it| Box::pin(it.judge()))?;
        if has_sql {
            self.until_done("the last query", |it| Box::pin(it.judge_sql()))?;
        }
        if ending == 2 {
            self.until_settled()?;
            self.lose_and_abandon_a_shard()?;
        }
        self.until_settled()
    }

    pub fn until_settled(&mut self) -> Result<(), SeedOutcome> {
        self.until_done("the end of all moves", |client| {
            Box::pin(async {
                let unsettled = client
                    .at
                    .node
                    .status(&client.cx)
                    .await?
                    .0
                    .into_iter()
                    .find(|it| it.is_changing || it.replicas.len() != 3);
                unsettled
                    .map_or(Ok(()), |it| Err(Error::new(SqlState::CANNOT_CONNECT_NOW, format!("{it:?}"))))
            })
        })
    }

    pub fn advance(&mut self, micros: Micros) -> Result<(), SeedOutcome> {
        for moved in std::mem::take(&mut lock(&self.history).moves) {
            self.world.spawn(self.world.leader().unwrap_or(0), |cx, at| moved.run(cx, at));
        }
        self.world
            .advance(micros)
            .and_then(|()| lock(&self.history).failure.clone().map_or(Ok(()), Err))
            .map_err(SeedOutcome::Wrong)
    }

    fn cause_trouble(&mut self, place: usize) {
        use Trouble::*;
        let (leader, world) = (self.world.leader(), &mut self.world);
        let all = [
            Kill,
            Crash,
            Crash,
            Blackout,
            Restart,
            Restart,
            Restart,
            Cut,
            Cut,
            Repair,
            Repair,
            Stall,
            StallReplicas,
            SetClock,
            SetClock,
            TransferMetadata,
            FailDisk,
        ];
        let (trouble, count) = (*world.rng.pick(&all), world.machines.len());
        world.trace.event(0, world.now, "trouble", format_args!("{trouble:?} of node {}", place + 1));
        if let Kill | Crash | Blackout | Restart = trouble {
            (0..count).filter(|_| matches!(trouble, Blackout)).for_each(|it| world.stop(it, true));
            (0..count).for_each(|it| world.start(it));
        }
        match trouble {
            Kill | Crash => world.stop(place, matches!(trouble, Crash)),
            Blackout | Restart => {}
            Cut => world.network.cut_anew(place, count),
            Repair => world.network.cuts.clear(),
            Stall => {
                world.network.isolate(place, count);
                world
                    .network
                    .cuts
                    .retain(|it| Some(it.0) != leader && Some(it.1) != leader || leader == Some(place));
                world.machines[place].skips_ticks_until = world.now + 3_000_000;
            }
            StallReplicas => {
                let machine = &mut world.machines[place];
                (machine.skips_ticks_until, machine.deaf_until) =
                    (world.now + 3_000_000, world.now + 3_000_000);
            }
            SetClock => {
                world.machines[place].clock_error =
                    *world.rng.pick(&[-3_600_000_000, -3_000_000, -200_000, 200_000, 3_000_000])
            }
            TransferMetadata => self.transfer_metadata(),
            FailDisk => {
                world.machines[place].disks.values_mut().for_each(|it| it.faults.sync_error_per_mille = 20)
            }
        }
    }

    fn transfer_metadata(&mut self) {
        self.world.spawn(self.world.leader().unwrap_or(0), |_, at| async move {
            drop(
                at.metadata
                    .and_then(|it| it.member())
                    .expect("it has the metadata group")
                    .transfer(None)
                    .await,
            );
        });
    }

    pub fn heal(&mut self) -> Result<(), SeedOutcome> {
        (self.world.network.weather, self.world.network.cuts) = (Weather::FAIR, Default::default());
        self.world
            .machines
            .iter_mut()
            .flat_map(|it| it.disks.values_mut())
            .for_each(|it| it.faults = Default::default());
        self.wait_for_clients("the end of the clients")
    }

    fn wait_for_clients(&mut self, what: &str) -> Result<(), SeedOutcome> {
        let end = self.world.now + HEALING_MICROS;
        while self.world.now < end {
            (0..self.world.machines.len()).for_each(|it| self.world.start(it));
            self.advance(50_000)?;
            if Arc::strong_count(&self.history) == 1 {
                return Ok(());
            }
        }
        Err(SeedOutcome::Stuck(format!("{what} takes for ever")))
    }

    /// Repeats an errand on the metadata leader until it succeeds.
    pub fn until_done(&mut self, what: &str, errand: Errand) -> Result<(), SeedOutcome> {
        let (end, last) = (self.world.now + HEALING_MICROS, Arc::new(Mutex::new(None)));
        while self.world.now < end {
            let outcome = last.clone();
            self.start_with(self.world.leader().unwrap_or(0), false, errand, move |it| {
                *lock(&outcome) = Some(it)
            });
            self.wait_for_clients(what)?;
            if matches!(*lock(&last), Some(Ok(()))) {
                return Ok(());
            }
        }
        Err(SeedOutcome::Stuck(format!("{what} does not succeed: {:?}", lock(&last))))
    }

    pub fn start(&mut self, place: usize, needs_fault_to_fail: bool, errand: Errand) {
        self.start_with(place, needs_fault_to_fail, errand, drop);
    }

    fn start_with(
        &mut self,
        place: usize,
        needs_fault_to_fail: bool,
        errand: Errand,
        then: impl FnOnce(Result<()>) + Send + 'static,
    ) {
        self.client_count += 1;
        let (number, rng, history) =
            (self.client_count, Rng::new(self.world.rng.next_u64()), self.history.clone());
        self.world.spawn(place, |cx, at| async move {
            let mut client = Client { cx, at, rng, number, history };
            let outcome = errand(&mut client).await;
            let mut history = lock(&client.history);
            if let Some(error) =
                outcome.as_ref().err().filter(|it| !is_legal(it, history.is_calm && needs_fault_to_fail))
            {
                history.failure.get_or_insert(format!("client {number} on node {}: {error:?}", place + 1));
            }
            then(outcome);
        });
    }
}

pub(super) fn is_legal(error: &Error, is_calm: bool) -> bool {
    let of_faults = [
        SqlState::READ_ONLY_SQL_TRANSACTION,
        SqlState::TRANSACTION_RESOLUTION_UNKNOWN,
        SqlState::IO_ERROR,
        SqlState::SNAPSHOT_TOO_OLD,
        SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
    ];
    let is_on_follower = error.message().contains("does not lead");
    error.code() == SqlState::DEADLOCK_DETECTED
        || !is_calm && (of_faults.contains(&error.code()) || error.duty() == Duty::Retry || is_on_follower)
}

/// With fewer replicas, more nodes could be drained than the usual number allows.
async fn undo_settings(Client { cx, at, .. }: &mut Client) -> Result<()> {
    for node in 1..7 {
        at.node.change(cx, ShardAction::Drain { node, is_on: false }).await?;
    }
    at.node.change(cx, ShardAction::SetReplicaCount { count: None }).await
}

async fn change_map(Client { cx, at, rng, .. }: &mut Client) -> Result<()> {
    let (shards, decisions) = at.node.status(cx).await?;
    let (shard, any_node) = (rng.pick(&shards), rng.range(1..7) as u16);
    let action = match rng.below(14) {
        0..5 if shards.len() < 5 => ShardAction::Split { at: key(draw_row(rng)).position() },
        0..7 => ShardAction::Merge { at: shard.span.start.clone() },
        7 => ShardAction::Move { shard: shard.id, from: Some(*rng.pick(&shard.replicas)), to: any_node },
        8 => ShardAction::Drain { node: any_node, is_on: rng.chance(1, 2) },
        9 if !decisions.is_empty() => ShardAction::Revert { decision: rng.pick(&decisions).id },
        12 => ShardAction::SetReplicaCount { count: Some(*rng.pick(&[2, 3, 4, 5])) },
        // This calls a move off if the replica is still joining.
        13 if shard.replicas.len() > 3 => {
            ShardAction::Remove { shard: shard.id, node: *rng.pick(&shard.replicas) }
        }
        _ => ShardAction::Lead { shard: shard.id, node: *rng.pick(&shard.replicas) },
    };
    at.node
        .change(cx, action)
        .await
        .or_else(|it| if it.code() == SqlState::INVALID_PARAMETER_VALUE { Ok(()) } else { Err(it) })
}
