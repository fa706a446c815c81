//! The simulated machine of a server: the disks of `orrery_sim`, which outlive its processes, and a platform on a simulator's clock.

use orrery_base::disk::{DiskError, DiskErrorKind, DiskOp, DiskReply, DiskResult};
use orrery_base::rng::Rng;
use orrery_base::task::{BoxFuture, lock};
use orrery_base::time::Micros;
use orrery_base::{Error, Result};
use orrery_drivers::Driver;
use orrery_server::platform::{Platform, Storage, Stream};
use orrery_server::{Config, Server};
use orrery_sim::disk::{Disk, DiskFaults};
use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// When simulated runs begin.
const EPOCH: Micros = 1_800_000_000_000_000;

type Connecting<'a> = BoxFuture<'a, io::Result<Box<dyn Stream>>>;

/// What a simulator gives its hosts.
#[derive(Clone, Copy)]
pub struct Runtime {
    pub elapsed: fn() -> Duration,
    pub sleep: fn(Duration) -> BoxFuture<'static, ()>,
    pub spawn: fn(BoxFuture<'static, ()>),
    /// Calls another node of a cluster.
    pub connect: fn(&str) -> Connecting<'_>,
}

#[derive(Clone)]
pub struct Machine {
    runtime: Runtime,
    config: Config,
    hardware: Arc<Mutex<Hardware>>,
}

struct Hardware {
    disks: BTreeMap<String, Disk>,
    /// The server's list of roles.
    roles: Option<Vec<u8>>,
    rng: Rng,
    /// Requests until the power goes.
    requests_until_power_cut: Option<u64>,
    ignores_fsync: bool,
}

impl Hardware {
    /// Counts a request.
    fn draw_power(&mut self) -> Result<(), DiskError> {
        if let Some(left) = &mut self.requests_until_power_cut {
            *left = left.checked_sub(1).ok_or_else(|| DiskError::new(DiskErrorKind::Other, "no power"))?;
        }
        Ok(())
    }
}

impl Machine {
    /// Budgets are small, so that checkpoints fall into the faults; fewer sessions may work than there are tellers.
    pub fn new(seed: u64, options: &str, runtime: Runtime) -> Machine {
        let config = format!(
            "options = 'memory=16MB memtable=128kB {options}'
             max_active = 3
             drain_seconds = 1
             login_timeout_seconds = 1
             settings.idle_in_transaction_session_timeout = 300"
        );
        let hardware = Hardware {
            disks: BTreeMap::new(),
            roles: None,
            rng: Rng::fork(seed, "machine"),
            requests_until_power_cut: None,
            ignores_fsync: false,
        };
        Machine { runtime, config: config.parse().expect("it is valid"), hardware: Arc::new(hardware.into()) }
    }

    /// Makes it node `number` of a cluster.
    pub fn into_node(mut self, number: u16, peers: Vec<String>, key: &std::path::Path) -> Machine {
        (self.config.node, self.config.peers, self.config.cluster_key) =
            (Some(number), peers, Some(key.into()));
        self
    }

    /// From now on its disks acknowledge fsync without doing it.
    pub fn ignore_fsync(&self) {
        lock(&self.hardware).ignores_fsync = true;
    }

    pub async fn start(&self) -> Result<Arc<Server>> {
        Server::start(self.config.clone(), "postgres", Arc::new(self.clone()), Box::new(self.clone())).await
    }

    /// The power goes after so many further requests: also between a write and its sync, and within recovery.
    pub fn cut_power_after(&self, request_count: u64) {
        lock(&self.hardware).requests_until_power_cut.get_or_insert(request_count);
    }

    pub fn has_lost_power(&self) -> bool {
        lock(&self.hardware).requests_until_power_cut == Some(0)
    }

    /// Its process is gone, and what was not synced may be.
    pub fn reboot(&self) {
        let mut hardware = lock(&self.hardware);
        hardware.requests_until_power_cut = None;
        hardware.disks.values_mut().for_each(|disk| disk.crash(Vec::new()));
    }

    /// Only the databases' copies of the roles are left.
    pub fn lose_roles(&self) {
        lock(&self.hardware).roles = None;
    }

    /// As on a file system that copies on write, where not even overwriting finds space.
    pub fn set_full(&self, is_full: bool) {
        for disk in lock(&self.hardware).disks.values_mut() {
            disk.faults.copies_on_write = true;
            disk.faults.capacity_bytes = if is_full { disk.used_bytes() } else { u64::MAX };
        }
    }
}

impl Platform for Machine {
    fn now(&self) -> Micros {
        EPOCH + (self.runtime.elapsed)().as_micros() as u64
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        (self.runtime.sleep)(duration)
    }

    fn spawn(&self, future: BoxFuture<'static, ()>) {
        (self.runtime.spawn)(future);
    }

    fn block(&self, work: &mut dyn FnMut()) {
        work();
    }

    fn fill_random(&self, bytes: &mut [u8]) {
        lock(&self.hardware).rng.fill(bytes);
    }

    fn connect<'a>(&'a self, address: &'a str) -> Connecting<'a> {
        (self.runtime.connect)(address)
    }
}

impl Storage for Machine {
    fn names(&self) -> Result<Vec<String>> {
        Ok(lock(&self.hardware).disks.keys().cloned().collect())
    }

    fn open(&self, name: &str) -> Result<Arc<dyn Driver>> {
        let Hardware { disks, rng, .. } = &mut *lock(&self.hardware);
        disks.entry(name.to_owned()).or_insert_with(|| Disk::new(rng.next_u64(), DiskFaults::default()));
        Ok(Arc::new(Volume { hardware: self.hardware.clone(), name: name.to_owned() }))
    }

    fn copy(&self, _: &str, _: &str) -> Result<()> {
        Err(Error::unsupported("a template on a simulated machine"))
    }

    fn remove(&self, name: &str) -> Result<()> {
        lock(&self.hardware).disks.remove(name);
        Ok(())
    }

    fn read_roles(&self) -> Result<Option<Vec<u8>>> {
        Ok(lock(&self.hardware).roles.clone())
    }

    fn write_roles(&self, bytes: &[u8]) -> Result<()> {
        let mut hardware = lock(&self.hardware);
        hardware.draw_power()?;
        hardware.roles = Some(bytes.to_vec());
        Ok(())
    }
}

/// The disk of one database.
struct Volume {
    hardware: Arc<Mutex<Hardware>>,
    name: String,
}

impl Driver for Volume {
    fn perform(&self, op: DiskOp) -> DiskResult {
        let mut hardware = lock(&self.hardware);
        hardware.draw_power()?;
        let Hardware { disks, ignores_fsync, .. } = &mut *hardware;
        if *ignores_fsync && matches!(op, DiskOp::Sync { .. }) {
            return Ok(DiskReply::Done);
        }
        let disk = disks.get_mut(&self.name).expect("an open database has its disk");
        disk.perform(op, disk.submission_mark())
    }
}
