//! The bank on a real process with real files: kill -9 under load, and a disk that fills up and gets space again.

use crate::Verdict;
use crate::bank::{ACKNOWLEDGED, Bank, Network, TELLER_COUNT};
use crate::journal::{Journal, Tally};
use orrery_base::task::BoxFuture;
use orrery_server::platform::Stream;
use std::error::Error;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use tokio::net::UnixStream;

/// Whatever takes longer hangs. Using up the space that a database has reserved can take a minute.
const TIMEOUT: Duration = Duration::from_secs(600);
const DISK_FULL: &str = "53100";

pub fn run(kill_count: u64) -> Verdict {
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(|it| it.to_string())?;
    let (verdict, journal) = Journal::of(|journal| runtime.block_on(scenario(kill_count, journal)));
    let mut tally = Tally::default();
    tally.add(&journal);
    println!("real processes: {tally}");
    if !verdict.map_err(|finding| finding.to_string())? {
        crate::skip("the kills passed, but this user cannot mount a tmpfs for the full disk");
    }
    Ok(())
}

/// Returns whether the full disk was tried, too.
async fn scenario(kill_count: u64, journal: &Journal) -> Result<bool, Box<dyn Error>> {
    let home = tempfile::tempdir()?;
    let disk = SmallDisk::mount(home.path().join("data"))?;
    let mut server = Process::start(home.path())?;
    let network = Socket { path: home.path().join(".s.PGSQL.5432"), begun: Instant::now() };
    let bank = Bank::new(network, journal, TIMEOUT, 50_000);
    bank.clone().open().await?;
    let tellers: Vec<_> =
        (0..TELLER_COUNT).map(|number| tokio::spawn(bank.clone().teller(0, number))).collect();
    let faults = async {
        for kill in 0..kill_count {
            further(journal, ACKNOWLEDGED).await?;
            server.kill_and_restart()?;
            journal.record(kill, "Kill");
        }
        let Some(SmallDisk(folder)) = &disk else { return Ok(()) };
        for is_killed_meanwhile in [false, true] {
            further(journal, ACKNOWLEDGED).await?;
            let ballast = folder.join("ballast");
            io::copy(&mut io::repeat(0), &mut File::create(&ballast)?).expect_err("the disk has an end");
            further(journal, DISK_FULL).await?;
            if is_killed_meanwhile {
                server.kill_and_restart()?;
                further(journal, "balanced").await?;
            }
            fs::remove_file(&ballast)?;
        }
        further(journal, ACKNOWLEDGED).await
    };
    let survived = faults.await;
    bank.close();
    for teller in tellers {
        teller.await??;
    }
    survived.map_err(|finding| {
        format!("{finding}\n{}", fs::read_to_string(home.path().join("log")).unwrap_or_default())
    })?;
    bank.audit().await?;
    Ok(disk.is_some())
}

/// Waits for some more of an event.
pub async fn further(journal: &Journal, event: &str) -> Result<(), Box<dyn Error>> {
    let (wanted, begun) = (journal.count(event) + 10, Instant::now());
    while journal.count(event) < wanted {
        if begun.elapsed() > TIMEOUT {
            return Err(format!("waited in vain for: {event}").into());
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    Ok(())
}

/// A server, which listens on a Unix socket in its home alone. Killed when it is dropped.
struct Process {
    command: Command,
    child: Child,
}

impl Process {
    fn start(home: &Path) -> io::Result<Process> {
        let config = "data = 'data'\nsocket = '.'\nlisten = []\noptions = 'memory=64MB memtable=1MB'";
        let mut command = Command::new(std::env::current_exe()?);
        command
            .args(["serve", config])
            .current_dir(home)
            .stdout(Stdio::null())
            .stderr(File::create(home.join("log"))?);
        Ok(Process { child: command.spawn()?, command })
    }

    fn kill_and_restart(&mut self) -> io::Result<()> {
        self.child.kill().and_then(|()| self.child.wait())?;
        self.child = self.command.spawn()?;
        Ok(())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        drop(self.child.kill().and_then(|()| self.child.wait()));
    }
}

pub struct SmallDisk(PathBuf);

impl SmallDisk {
    /// Makes the folder; `None` where nothing can be mounted on it.
    pub fn mount(folder: PathBuf) -> io::Result<Option<SmallDisk>> {
        fs::create_dir(&folder)?;
        let mounted =
            Command::new("mount").args(["-t", "tmpfs", "-o", "size=512m", "none"]).arg(&folder).output();
        Ok(mounted.is_ok_and(|it| it.status.success()).then(|| SmallDisk(folder)))
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        drop(Command::new("umount").arg(&self.0).status());
    }
}

struct Socket {
    path: PathBuf,
    begun: Instant,
}

impl Network for Socket {
    fn connect(&self) -> BoxFuture<'_, io::Result<Box<dyn Stream>>> {
        Box::pin(async { Ok(Box::new(UnixStream::connect(&self.path).await?) as _) })
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        Box::pin(tokio::time::sleep(duration))
    }

    fn elapsed(&self) -> Duration {
        self.begun.elapsed()
    }
}
