//! The bank on three real servers under turmoil, with their TLS links, Raft ticks and restarts, all from one seed.
//!
//! Beside the bank's checks: while at most one node is faulty, the other two must go on acknowledging transfers.

use crate::bank::{ACKNOWLEDGED, Bank, Network, TELLER_COUNT};
use crate::in_turmoil::{Port, RUNTIME};
use crate::journal::Journal;
use crate::machine::Machine;
use crate::{Fsync, Verdict};
use orrery_base::rng::Rng;
use orrery_base::task::BoxFuture;
use orrery_server::Protocol;
use orrery_server::platform::Stream;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, UNIX_EPOCH};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::Notify;
use turmoil::Sim;
use turmoil::net::{TcpListener, TcpStream};

const HOSTS: [&str; 3] = ["node1", "node2", "node3"];
const CLIENT_PORT: u16 = 5432;
const NODE_PORT: u16 = 7432;
const ADMIN_PORT: u16 = 7433;
const FAULT_COUNT: usize = 8;
const TICK: Duration = Duration::from_millis(4);
/// Simulated time within which a majority must commit again.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug)]
enum Fault {
    /// One node is cut off from the others, while clients still reach it. Packets are held, since TCP would send them again.
    Isolate,
    /// Only the link between two nodes is cut.
    CutLink,
    /// SIGTERM: a leader hands over first.
    Restart,
    Kill,
    /// The power fails at some disk request.
    PowerCut,
    /// All lose their power at once.
    Blackout,
}

pub fn run(seed: u64, fsync: Fsync, journal: &Journal) -> Verdict {
    let sim = turmoil::Builder::new()
        .rng_seed(seed)
        .epoch(UNIX_EPOCH)
        .enable_random_order()
        .tick_duration(TICK)
        .max_message_latency(Duration::from_millis(10))
        .tcp_capacity(4096)
        .simulation_duration(Duration::from_secs(900))
        .build();
    let mut cluster = Cluster { sim, nodes: Vec::new(), rng: Rng::fork(seed, "faults"), journal };
    cluster.run(seed, fsync).map_err(|finding| finding.to_string())
}

struct Cluster<'a> {
    sim: Sim<'static>,
    nodes: Vec<Node>,
    rng: Rng,
    journal: &'a Journal,
}

#[derive(Clone)]
struct Node {
    machine: Machine,
    stop: Arc<Notify>,
}

impl Cluster<'_> {
    fn run(&mut self, seed: u64, fsync: Fsync) -> turmoil::Result {
        use Fault::{Blackout, CutLink, Isolate, Kill, PowerCut, Restart};
        let key = tempfile::NamedTempFile::new()?;
        std::fs::write(&key, "the secret of a cluster that only this run reaches")?;
        let peers: Vec<String> =
            (1..).zip(HOSTS).map(|(number, host)| format!("{number}={host}:{NODE_PORT}")).collect();
        for (number, host) in (1..).zip(HOSTS) {
            let machine = Machine::new(Rng::fork(seed, host).next_u64(), "", RUNTIME);
            let node =
                Node { machine: machine.into_node(number, peers.clone(), key.path()), stop: Arc::default() };
            self.nodes.push(node.clone());
            self.sim.host(host, move || node.clone().serve());
        }
        self.sim.client("operator", init_cluster());
        self.finish_clients()?;
        let bank = Bank::new(AnyNode::default(), self.journal, Duration::from_secs(2), 1500);
        self.client("founder", bank.clone().open());
        self.finish_clients()?;
        // Until the other two are voters, the first node is a majority by itself.
        self.pass(Duration::from_secs(3))?;
        for number in 0..TELLER_COUNT {
            self.client(&format!("teller-{number}"), bank.clone().teller(seed, number));
        }
        if fsync == Fsync::Off {
            self.nodes.iter().for_each(|node| node.machine.ignore_fsync());
            self.await_progress()?;
            self.inject(Blackout)?;
        } else {
            for _ in 0..FAULT_COUNT {
                let fault = *self.rng.pick(&[Isolate, Isolate, CutLink, Restart, Kill, PowerCut, Blackout]);
                self.inject(fault)?;
            }
        }
        bank.close();
        self.finish_clients()?;
        self.client("auditor", bank.audit());
        self.finish_clients()
    }

    fn client(&mut self, name: &str, work: impl Future<Output = Verdict> + 'static) {
        self.sim.client(name, async { Ok(work.await?) });
    }

    /// Injects a fault, waits for commits while it lasts, ends it, and waits for commits again.
    fn inject(&mut self, fault: Fault) -> turmoil::Result {
        let index = self.rng.below(3) as usize;
        let [victim, second, third] = [0, 1, 2].map(|offset| HOSTS[(index + offset) % 3]);
        self.journal.record(format!("{:?} {victim}", self.sim.elapsed()), format!("{fault:?}"));
        match fault {
            Fault::Isolate => [second, third].into_iter().for_each(|other| self.sim.hold(victim, other)),
            Fault::CutLink => self.sim.hold(victim, second),
            Fault::Restart => self.nodes[index].stop.notify_one(),
            Fault::Kill => self.sim.crash(victim),
            Fault::PowerCut => self.nodes[index].machine.cut_power_after(self.rng.below(20)),
            Fault::Blackout => self.nodes.iter().for_each(|node| node.machine.cut_power_after(0)),
        }
        let duration = Duration::from_millis(self.rng.range(100..1500));
        self.pass(duration)?;
        self.await_progress().map_err(|finding| format!("during {fault:?} of {victim}: {finding}"))?;
        [second, third].into_iter().for_each(|other| self.sim.release(victim, other));
        if matches!(fault, Fault::Restart | Fault::Kill) {
            self.sim.bounce(victim);
        }
        self.await_progress().map_err(|finding| format!("after {fault:?} of {victim}: {finding}").into())
    }

    /// Waits for more acknowledgements than can have been on their way.
    fn await_progress(&mut self) -> turmoil::Result {
        let wanted = self.journal.count(ACKNOWLEDGED) + TELLER_COUNT as usize + 1;
        let end = self.sim.elapsed() + PROGRESS_TIMEOUT;
        while self.journal.count(ACKNOWLEDGED) < wanted {
            if self.sim.elapsed() > end {
                return Err(format!("no commit for {PROGRESS_TIMEOUT:?}").into());
            }
            self.pass(Duration::from_millis(100))?;
        }
        Ok(())
    }

    fn pass(&mut self, duration: Duration) -> turmoil::Result {
        (0..duration.as_millis() / TICK.as_millis()).try_for_each(|_| self.step().map(drop))
    }

    fn finish_clients(&mut self) -> turmoil::Result {
        while !self.step()? {}
        Ok(())
    }

    /// One tick; returns whether the clients are done.
    fn step(&mut self) -> turmoil::Result<bool> {
        for (node, host) in self.nodes.iter().zip(HOSTS).filter(|(node, _)| node.machine.has_lost_power()) {
            self.sim.crash(host);
            node.machine.reboot();
            self.sim.bounce(host);
        }
        self.sim.step()
    }
}

impl Node {
    /// The server's process, from its start to a clean stop.
    async fn serve(self) -> turmoil::Result {
        let server = self.machine.start().await?;
        let ports = [
            (CLIENT_PORT, Protocol::Postgres),
            (NODE_PORT, Protocol::Nodes),
            (ADMIN_PORT, Protocol::ClusterAdmin),
        ];
        for (port, protocol) in ports {
            server.listen(Box::new(Port(TcpListener::bind(("0.0.0.0", port)).await?)), protocol);
        }
        self.stop.notified().await;
        if let Err(error) = server.stop(std::future::pending()).await {
            tracing::error!(%error, "it did not close");
        }
        Ok(())
    }
}

/// What `orrery cluster init` sends to the first node.
async fn init_cluster() -> turmoil::Result {
    tokio::time::sleep(Duration::from_millis(200)).await;
    let (mut stream, mut answer) = (TcpStream::connect((HOSTS[0], ADMIN_PORT)).await?, String::new());
    stream.write_all(b"\"Init\"\n").await?;
    stream.read_to_string(&mut answer).await?;
    if answer.starts_with("{\"Ok\"") { Ok(()) } else { Err(format!("init: {answer}").into()) }
}

/// Each connection goes to the next node.
#[derive(Default)]
struct AnyNode(AtomicUsize);

impl Network for AnyNode {
    fn connect(&self) -> BoxFuture<'_, io::Result<Box<dyn Stream>>> {
        let host = HOSTS[self.0.fetch_add(1, Ordering::Relaxed) % HOSTS.len()];
        Box::pin(async move { Ok(Box::new(TcpStream::connect((host, CLIENT_PORT)).await?) as _) })
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        (RUNTIME.sleep)(duration)
    }

    fn elapsed(&self) -> Duration {
        (RUNTIME.elapsed)()
    }

    /// A write, and SERIALIZABLE, on a node that ceases to lead just as the statement begins.
    fn refusals(&self) -> &'static [&'static str] {
        &["25006", "0A000"]
    }
}
