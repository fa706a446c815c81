//! The bank under turmoil: tokio on a simulated clock and network, and a fault every few hundred milliseconds.

use crate::bank::{Bank, Network, TELLER_COUNT};
use crate::journal::Journal;
use crate::machine::{Machine, Runtime};
use crate::{Fsync, Verdict};
use orrery_base::rng::Rng;
use orrery_base::task::BoxFuture;
use orrery_server::Protocol;
use orrery_server::platform::{Listener, Peer, Stream};
use std::io;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};
use tokio::sync::Notify;
use turmoil::Sim;
use turmoil::net::{TcpListener, TcpStream};

const SERVER: &str = "server";
const PORT: u16 = 5432;
const FAULT_COUNT: usize = 12;

pub const RUNTIME: Runtime = Runtime {
    elapsed: || turmoil::sim_elapsed().unwrap_or_default(),
    sleep: |duration| Box::pin(tokio::time::sleep(duration)),
    // Other tasks are dropped at a crash in the order of numbers that count through the whole process.
    spawn: |future| drop(tokio::task::spawn_local(future)),
    connect: |address| Box::pin(async move { Ok(Box::new(TcpStream::connect(address).await?) as _) }),
};

#[derive(Clone, Copy, Debug)]
enum Fault {
    /// A teller's packets are held back, and come all at once.
    Delay,
    /// They are lost: it gives up, and the server's side stays open.
    Cut,
    /// Only the answers are lost.
    Deafness,
    /// SIGTERM, and a new start.
    Restart,
    /// The process dies, its machine does not.
    Kill,
    PowerCut,
    FullDisk,
}

pub fn run(seed: u64, fsync: Fsync, journal: &Journal) -> Verdict {
    let options = fsync.options();
    let sim = turmoil::Builder::new()
        .rng_seed(seed)
        .epoch(UNIX_EPOCH)
        .enable_random_order()
        .max_message_latency(Duration::from_millis(10))
        .tcp_capacity(4096)
        .simulation_duration(Duration::from_secs(600))
        .build();
    let (machine, rng) = (Machine::new(seed, options, RUNTIME), Rng::fork(seed, "faults"));
    Scenario { sim, machine, stop: Arc::default(), rng }
        .run(seed, journal)
        .map_err(|finding| finding.to_string())
}

struct Scenario {
    sim: Sim<'static>,
    machine: Machine,
    stop: Arc<Notify>,
    rng: Rng,
}

impl Scenario {
    fn run(&mut self, seed: u64, journal: &Journal) -> turmoil::Result {
        use Fault::{Cut, Deafness, Delay, FullDisk, Kill, PowerCut, Restart};
        let (machine, stop) = (self.machine.clone(), self.stop.clone());
        self.sim.host(SERVER, move || serve(machine.clone(), stop.clone()));
        let bank = Bank::new(Turmoil, journal, Duration::from_millis(600), 1500);
        self.client("founder", bank.clone().open());
        self.sim.run()?;
        for number in 0..TELLER_COUNT {
            self.client(&format!("teller-{number}"), bank.clone().teller(seed, number));
        }
        for _ in 0..FAULT_COUNT {
            let fault = *self.rng.pick(&[Delay, Cut, Deafness, Restart, Kill, PowerCut, FullDisk]);
            journal.record(format!("{:?}", self.sim.elapsed()), format!("{fault:?}"));
            self.inject(fault)?;
            self.pass_a_while()?;
        }
        bank.close();
        self.finish_clients()?;
        self.client("auditor", bank.audit());
        self.finish_clients()
    }

    fn client(&mut self, name: &str, work: impl Future<Output = Verdict> + 'static) {
        self.sim.client(name, async { Ok(work.await?) });
    }

    fn inject(&mut self, fault: Fault) -> turmoil::Result {
        let teller = &*format!("teller-{}", self.rng.below(TELLER_COUNT));
        match fault {
            Fault::Delay => self.sim.hold(teller, SERVER),
            Fault::Cut => self.sim.partition(teller, SERVER),
            Fault::Deafness => self.sim.partition_oneway(SERVER, teller),
            Fault::Restart => self.stop.notify_one(),
            Fault::Kill => self.sim.bounce(SERVER),
            Fault::PowerCut => self.machine.cut_power_after(self.rng.below(40)),
            Fault::FullDisk => self.machine.set_full(true),
        }
        self.pass_a_while()?;
        match fault {
            Fault::Delay => self.sim.release(teller, SERVER),
            Fault::Cut | Fault::Deafness => self.sim.repair(teller, SERVER),
            Fault::FullDisk => self.machine.set_full(false),
            Fault::Restart | Fault::Kill | Fault::PowerCut => {}
        }
        Ok(())
    }

    fn pass_a_while(&mut self) -> turmoil::Result {
        (0..self.rng.below(700)).try_for_each(|_| self.step().map(drop))
    }

    fn finish_clients(&mut self) -> turmoil::Result {
        while !self.step()? {}
        Ok(())
    }

    /// A millisecond; whether the clients are done.
    fn step(&mut self) -> turmoil::Result<bool> {
        if self.machine.has_lost_power() {
            self.sim.crash(SERVER);
            self.machine.reboot();
            if self.rng.chance(1, 4) {
                self.machine.cut_power_after(self.rng.below(20));
            }
            self.sim.bounce(SERVER);
        }
        self.sim.step()
    }
}

/// The server, and what starts it again when it has stopped.
async fn serve(machine: Machine, stop: Arc<Notify>) -> turmoil::Result {
    loop {
        let server = machine.start().await?;
        server.listen(Box::new(Port(TcpListener::bind(("0.0.0.0", PORT)).await?)), Protocol::Postgres);
        stop.notified().await;
        if let Err(error) = server.stop(std::future::pending()).await {
            tracing::error!(%error, "it did not close");
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// A listener whose every client counts as the owner of the server.
pub struct Port(pub TcpListener);

impl Listener for Port {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(Box<dyn Stream>, Peer)>> {
        Box::pin(async { Ok((Box::new(self.0.accept().await?.0) as _, Peer::Owner)) })
    }
}

struct Turmoil;

impl Network for Turmoil {
    fn connect(&self) -> BoxFuture<'_, io::Result<Box<dyn Stream>>> {
        Box::pin(async { Ok(Box::new(TcpStream::connect((SERVER, PORT)).await?) as _) })
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        (RUNTIME.sleep)(duration)
    }

    fn elapsed(&self) -> Duration {
        (RUNTIME.elapsed)()
    }
}
