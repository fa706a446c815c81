//! Three real servers as a cluster, under the bank and a register: kill -9, SIGSTOP, links cut by nftables, full disks, lost disks.
//!
//! Clients come through the Unix sockets, which no cut touches: so they also reach a leader that has lost its followers.

mod net;
mod register;

use crate::Verdict;
use crate::bank::{ACKNOWLEDGED, Bank, Network, TELLER_COUNT};
use crate::journal::{Journal, Tally};
use crate::processes::{SmallDisk, further};
use orrery_base::rng::Rng;
use orrery_base::task::{BoxFuture, lock};
use orrery_server::cluster::admin::{Request, Status, ask};
use orrery_server::platform::Stream;
use register::Register;
use std::error::Error;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use tokio::net::UnixStream;
use tokio::time::sleep;

type Outcome<T = ()> = Result<T, Box<dyn Error>>;

const NODE_COUNT: usize = 3;
/// Whatever takes longer hangs.
const TIMEOUT: Duration = Duration::from_secs(180);

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Fault {
    KillLeader,
    KillAll,
    /// SIGSTOP, until another leads.
    StopLeader,
    IsolateLeader,
    /// It is heard, and hears nothing.
    DeafenLeader,
    IsolateFollower,
    FillLeadersDisk,
    /// It comes back without its files.
    WipeLeader,
    Transfer,
}

/// Each fault once a round, in an order drawn from its number.
pub fn run(round_count: u64, faults: &[Fault]) -> Verdict {
    match net::run_inside() {
        Ok(None) => {}
        Ok(Some(has_passed)) => {
            return if has_passed { Ok(()) } else { Err("the cluster has failed".to_owned()) };
        }
        Err(error) => crate::skip(format_args!("the cluster needs namespaces, ip and nft: {error}")),
    }
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(|it| it.to_string())?;
    let home = tempfile::tempdir().map_err(|it| it.to_string())?;
    let faults = if faults.is_empty() { clap::ValueEnum::value_variants() } else { faults };
    let (verdict, journal) =
        Journal::of(|journal| runtime.block_on(scenario(home.path(), round_count, faults, journal)));
    let mut tally = Tally::default();
    tally.add(&journal);
    println!("a cluster of real processes: {tally}");
    let log = |number| fs::read_to_string(home.path().join(format!("log{number}"))).unwrap_or_default();
    verdict
        .map_err(|finding| format!("{finding}\n{}", (1..=NODE_COUNT).map(log).collect::<Vec<_>>().join("\n")))
}

async fn scenario(home: &Path, round_count: u64, faults: &[Fault], journal: &Journal) -> Outcome {
    fs::write(home.join("key"), "the secret of a cluster that only this run reaches")?;
    let nodes = net::make(NODE_COUNT)?
        .into_iter()
        .zip(1..)
        .map(|(namespace, number)| Node::start(home, number, namespace));
    let mut cluster =
        Cluster { nodes: nodes.collect::<io::Result<_>>()?, register: Arc::default(), failovers: Vec::new() };
    until("the first node founds the cluster", || {
        ask(&cluster.nodes[0].data, Request::Init).is_ok_and(|it| it.is_ok()).then_some(())
    })
    .await?;
    cluster.whole().await?;
    let sockets =
        |first| Sockets { home: home.to_owned(), next: AtomicUsize::new(first), begun: Instant::now() };
    let bank = Bank::new(sockets(0), journal, Duration::from_secs(10), 20_000);
    bank.clone().open().await?;
    bank.retry_until_answered(register::SCHEMA).await?;
    let tellers = (0..TELLER_COUNT).map(|number| tokio::spawn(bank.clone().teller(0, number)));
    let counters = (0..NODE_COUNT + 2).map(|it| {
        tokio::spawn(cluster.register.clone().client(sockets(it), journal.clone(), it >= NODE_COUNT))
    });
    let clients: Vec<_> = tellers.chain(counters).collect();
    let survived = async {
        for round in 0..round_count {
            let mut faults = faults.to_vec();
            Rng::new(round).shuffle(&mut faults);
            for fault in faults {
                further(journal, ACKNOWLEDGED).await?;
                cluster.inject(fault).await.map_err(|finding| format!("{fault:?}: {finding}"))?;
                journal.record(round, format!("{fault:?}"));
            }
        }
        further(journal, ACKNOWLEDGED).await
    };
    let survived = survived.await;
    bank.close();
    cluster.register.is_closing.store(true, Ordering::SeqCst);
    for client in clients {
        client.await??;
    }
    survived?;
    bank.audit().await?;
    cluster.failovers.sort_unstable();
    if let (Some(median), Some(longest)) =
        (cluster.failovers.get(cluster.failovers.len() / 2), cluster.failovers.last())
    {
        println!(
            "from a leader's kill to the next commit, {} times: median {median:.2?}, at most {longest:.2?}",
            cluster.failovers.len()
        );
    }
    Ok(())
}

struct Cluster {
    nodes: Vec<Node>,
    register: Arc<Register>,
    failovers: Vec<Duration>,
}

impl Cluster {
    /// It begins and ends with a cluster that is whole, and the cluster must take writes while it lasts.
    async fn inject(&mut self, fault: Fault) -> Outcome {
        let leader = self.whole().await?;
        let follower = (leader + 1) % NODE_COUNT;
        match fault {
            Fault::KillLeader | Fault::WipeLeader => {
                self.nodes[leader].kill()?;
                let took = self.written().await?;
                self.failovers.push(took);
                if fault == Fault::WipeLeader {
                    self.nodes[leader].wipe()?;
                }
                self.nodes[leader].restart()?;
            }
            Fault::KillAll => {
                self.nodes.iter_mut().try_for_each(Node::kill)?;
                self.nodes.iter_mut().try_for_each(Node::restart)?;
            }
            Fault::StopLeader => {
                self.nodes[leader].signal("-STOP")?;
                sleep(Duration::from_millis(100)).await;
                self.written().await?;
                self.nodes[leader].signal("-CONT")?;
            }
            Fault::IsolateLeader => self.cut(leader, true).await?,
            Fault::DeafenLeader => self.cut(leader, false).await?,
            Fault::IsolateFollower => self.cut(follower, true).await?,
            Fault::FillLeadersDisk => {
                let ballast = self.nodes[leader].data.join("ballast");
                io::copy(&mut io::repeat(0), &mut File::create(&ballast)?).expect_err("the disk has an end");
                until("another leads", || self.nodes[leader].status().filter(|it| it.role == "follower"))
                    .await?;
                self.written().await?;
                fs::remove_file(&ballast)?;
            }
            Fault::Transfer => {
                _ = ask(&self.nodes[follower].data, Request::Transfer(Some(follower as u16 + 1)))?
                    .map_err(|it| it.1)?
            }
        }
        self.whole().await.map(drop)
    }

    async fn cut(&self, victim: usize, both_ways: bool) -> Outcome {
        let hosts: Vec<&str> = self.nodes.iter().map(|it| it.namespace.host.as_str()).collect();
        self.nodes[victim].namespace.deafen(&hosts)?;
        self.nodes
            .iter()
            .filter(|_| both_ways)
            .filter(|it| it.namespace.host != hosts[victim])
            .try_for_each(|it| it.namespace.deafen(&[hosts[victim]]))?;
        sleep(Duration::from_secs(1)).await;
        self.written().await?;
        sleep(Duration::from_secs(1)).await;
        Ok(self.nodes.iter().try_for_each(|it| it.namespace.deafen(&[]))?)
    }

    /// Waits for a write that begins from now on; gives how long that took.
    async fn written(&self) -> Outcome<Duration> {
        let begun = Instant::now();
        until("a write", || lock(&self.register.last_write).filter(|it| *it > begun))
            .await
            .map(|_| begun.elapsed())
    }

    /// Waits until all vote and have what is committed now; gives the leader's place.
    async fn whole(&self) -> Outcome<usize> {
        let mut committed = None;
        let look = || {
            let all: Vec<Status> = self.nodes.iter().map(Node::status).collect::<Option<_>>()?;
            let leader = all.iter().position(|it| it.role == "leader")?;
            let committed = *committed.get_or_insert(all[leader].commit_index);
            let is_well = |it: &Status| {
                let has_all = it.members.len() == NODE_COUNT && it.members.iter().all(|it| it.is_voter);
                has_all
                    && it.applied_index >= committed
                    && it.leader == all[leader].leader
                    && it.role != "learner"
                    && !it.is_stuck
            };
            all.iter().all(is_well).then_some(leader)
        };
        until("a whole cluster", look).await
    }
}

async fn until<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> Outcome<T> {
    let begun = Instant::now();
    while begun.elapsed() < TIMEOUT {
        if let Some(found) = look() {
            return Ok(found);
        }
        sleep(Duration::from_millis(10)).await;
    }
    Err(format!("waited in vain for: {what}").into())
}

/// A server in its namespace, on a small disk. Killed when it is dropped.
struct Node {
    command: Command,
    child: Child,
    data: PathBuf,
    namespace: net::Namespace,
    _disk: SmallDisk,
}

impl Node {
    fn start(home: &Path, number: usize, namespace: net::Namespace) -> io::Result<Node> {
        let data = home.join(format!("data{number}"));
        let disk =
            SmallDisk::mount(data.clone())?.ok_or_else(|| io::Error::other("no tmpfs can be mounted"))?;
        let peers: Vec<String> = (1..=NODE_COUNT).map(|it| format!("{it}=10.99.0.{it}:7432")).collect();
        let config = format!(
            "data = 'data{number}'\nsocket = 'socket{number}'\nlisten = []\nnode = {number}\npeers = {peers:?}\ncluster_key = 'key'\n\
             options = 'memory=128MB memtable=1MB'"
        );
        let mut command = namespace.command();
        command
            .arg(std::env::current_exe()?)
            .args(["serve", &config])
            .current_dir(home)
            .stdout(Stdio::null());
        command.stderr(File::create(home.join(format!("log{number}")))?);
        Ok(Node { child: command.spawn()?, command, data, namespace, _disk: disk })
    }

    fn status(&self) -> Option<Status> {
        ask(&self.data, Request::Status).ok()?.ok()
    }

    fn kill(&mut self) -> io::Result<()> {
        self.child.kill().and_then(|()| self.child.wait()).map(drop)
    }

    fn restart(&mut self) -> io::Result<()> {
        self.command.spawn().map(|child| self.child = child)
    }

    fn signal(&self, name: &str) -> io::Result<()> {
        net::run(Command::new("sh").args(["-c", &format!("kill {name} {}", self.child.id())]))
    }

    fn wipe(&self) -> io::Result<()> {
        fs::remove_file(self.data.join("postgres.db"))
            .and_then(|()| fs::remove_dir_all(self.data.join("postgres.db-log")))
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        drop(self.kill());
    }
}

/// Each connection goes to the next node.
struct Sockets {
    home: PathBuf,
    next: AtomicUsize,
    begun: Instant,
}

impl Network for Sockets {
    fn connect(&self) -> BoxFuture<'_, io::Result<Box<dyn Stream>>> {
        let number = self.next.fetch_add(1, Ordering::Relaxed) % NODE_COUNT + 1;
        Box::pin(async move {
            Ok(Box::new(UnixStream::connect(self.home.join(format!("socket{number}/.s.PGSQL.5432"))).await?)
                as _)
        })
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        Box::pin(sleep(duration))
    }

    fn elapsed(&self) -> Duration {
        self.begun.elapsed()
    }

    /// A write, and SERIALIZABLE, on a node that ceases to lead just as the statement begins.
    fn refusals(&self) -> &'static [&'static str] {
        &["25006", "0A000"]
    }
}
