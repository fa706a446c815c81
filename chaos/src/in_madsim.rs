//! The bank under madsim, which has no tokio runtime and runs ready tasks in any order: a clogged network, then a power cut, a few times.

use crate::bank::{Bank, Network, TELLER_COUNT};
use crate::journal::Journal;
use crate::machine::{Machine, Runtime};
use crate::{Fsync, Verdict};
use madsim::net::{NetSim, TcpListener, TcpStream};
use madsim::runtime::Handle;
use madsim::time::{TimeHandle, sleep};
use orrery_base::rng::Rng;
use orrery_base::task::BoxFuture;
use orrery_server::Protocol;
use orrery_server::platform::{Listener, Peer, Stream};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

/// In the simulated network.
const SERVER: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)), 5432);
const CLIENTS: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 2));

const RUNTIME: Runtime = Runtime {
    elapsed: || TimeHandle::current().elapsed(),
    sleep: |duration| Box::pin(sleep(duration)),
    spawn: |future| drop(madsim::task::spawn(future)),
    connect: |_| Box::pin(async { Err(io::ErrorKind::Unsupported.into()) }),
};

/// Unoptimised frames are large.
const STACK_BYTES: usize = 16 << 20;

/// On a thread of its own: madsim can seed the hash tables of a thread only once.
pub fn run(seed: u64, fsync: Fsync, journal: &Journal) -> Verdict {
    let options = fsync.options();
    let log = tracing::dispatcher::get_default(Clone::clone);
    let sim = || {
        let _logging = tracing::dispatcher::set_default(&log);
        let runtime = madsim::runtime::Runtime::with_seed_and_config(seed, madsim::Config::default());
        runtime.block_on(scenario(seed, Machine::new(seed, options, RUNTIME), journal))
    };
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, sim);
        thread.expect("a thread starts").join().expect("a panic ends the process")
    })
}

async fn scenario(seed: u64, machine: Machine, journal: &Journal) -> Verdict {
    let (sim, booted) = (Handle::current(), machine.clone());
    let server = sim.create_node().ip(SERVER.ip()).init(move || serve(booted.clone())).build().id();
    let clients = sim.create_node().ip(CLIENTS).build();
    let bank = Bank::new(Madsim, journal, Duration::from_millis(600), 1500);
    clients.spawn(bank.clone().open()).await.expect("clients are not killed")?;
    let tellers: Vec<_> =
        (0..TELLER_COUNT).map(|number| clients.spawn(bank.clone().teller(seed, number))).collect();
    let mut rng = Rng::fork(seed, "faults");
    let mut a_while = || sleep(Duration::from_millis(rng.below(1000)));
    for round in 0..4 {
        a_while().await;
        NetSim::current().clog_node(server);
        a_while().await;
        NetSim::current().unclog_node(server);
        a_while().await;
        sim.kill(server);
        machine.reboot();
        journal.record(round, "PowerCut");
        a_while().await;
        sim.restart(server);
    }
    bank.close();
    for teller in tellers {
        teller.await.expect("clients are not killed")?;
    }
    clients.spawn(bank.audit()).await.expect("clients are not killed")
}

async fn serve(machine: Machine) {
    let server = machine.start().await.expect("the server starts");
    server.listen(
        Box::new(Port(TcpListener::bind(SERVER).await.expect("the port is free"))),
        Protocol::Postgres,
    );
    std::future::pending().await
}

struct Port(TcpListener);

impl Listener for Port {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(Box<dyn Stream>, Peer)>> {
        Box::pin(async { Ok((Box::new(self.0.accept().await?.0) as _, Peer::Owner)) })
    }
}

struct Madsim;

impl Network for Madsim {
    fn connect(&self) -> BoxFuture<'_, io::Result<Box<dyn Stream>>> {
        Box::pin(async { Ok(Box::new(TcpStream::connect(SERVER).await?) as _) })
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        (RUNTIME.sleep)(duration)
    }

    fn elapsed(&self) -> Duration {
        (RUNTIME.elapsed)()
    }
}
