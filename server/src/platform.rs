//! What the server needs from its environment: a runtime with a clock, connections, and a place for databases.

use orrery_base::task::BoxFuture;
use orrery_base::time::Micros;
use orrery_base::{Error, Result};
use orrery_drivers::Driver;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};
use tokio::io::{AsyncRead, AsyncWrite};

/// Time, tasks and chance.
pub trait Platform: Send + Sync {
    /// The wall clock.
    fn now(&self) -> Micros;

    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()>;

    fn spawn(&self, future: BoxFuture<'static, ()>);

    /// Does work that may hold its thread for long, without holding up other tasks.
    fn block(&self, work: &mut dyn FnMut());

    /// Starts such work on another thread. That costs less than [`Platform::block`] if it is done again and again.
    fn offload(&self, work: Box<dyn FnOnce() + Send>) {
        let mut work = Some(work);
        self.block(&mut || work.take().into_iter().for_each(|work| work()));
    }

    /// Is ready when the tasks that can run now have run.
    fn gather(&self) -> BoxFuture<'static, ()> {
        Box::pin(async {})
    }

    /// Bytes that nobody can guess.
    fn fill_random(&self, bytes: &mut [u8]);

    /// What the process uses, where the system tells.
    fn usage(&self) -> Option<Usage> {
        None
    }

    /// How many files and sockets the process may have open.
    fn descriptor_limit(&self) -> Option<usize> {
        None
    }

    /// The addresses that a node's `HOST:PORT` stands for.
    fn resolve<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Vec<String>>> {
        Box::pin(async move { Ok(vec![address.to_owned()]) })
    }

    /// Calls another node of a cluster, at `HOST:PORT`.
    fn connect<'a>(&'a self, _address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Stream>>> {
        Box::pin(async { Err(io::ErrorKind::Unsupported.into()) })
    }

    /// Like [`Platform::connect`], for a connection that must last while the other end reads nothing.
    fn connect_for_bulk<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Stream>>> {
        self.connect(address)
    }
}

/// See [`Platform::usage`].
#[derive(Clone, Copy, Debug)]
pub struct Usage {
    pub resident_bytes: u64,
    pub descriptor_count: u64,
}

impl dyn Platform + '_ {
    /// Runs work as a task of its own, so that it is not left half done when whoever waits for it is told to end.
    pub(crate) fn to_its_end<T: Send + 'static>(
        &self,
        work: impl Future<Output = Result<T>> + Send + 'static,
    ) -> BoxFuture<'static, Result<T>> {
        let (sender, answer) = tokio::sync::oneshot::channel();
        // The send fails only if the caller no longer waits.
        self.spawn(Box::pin(async move { drop(sender.send(work.await)) }));
        Box::pin(async {
            answer.await.unwrap_or_else(|_| Err(Error::internal("a task ended without an answer")))
        })
    }

    /// [`Platform::block`] for work with an answer.
    pub(crate) fn blocking<T>(&self, work: impl FnOnce() -> T) -> T {
        let (mut work, mut answer) = (Some(work), None);
        self.block(&mut || answer = work.take().map(|work| work()));
        answer.expect("the platform does the work once")
    }

    pub(crate) fn random<const N: usize>(&self) -> [u8; N] {
        let mut bytes = [0; N];
        self.fill_random(&mut bytes);
        bytes
    }

    /// The future's answer, unless it takes longer.
    pub(crate) async fn within<T>(&self, limit: Duration, future: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            answer = future => Some(answer),
            // Most futures are ready at once, and then need no timer.
            () = async { self.sleep(limit).await } => None,
        }
    }

    /// Waits for something that is seldom waited for, by looking again and again.
    pub(crate) async fn until(&self, holds: impl Fn() -> bool) {
        while !holds() {
            self.sleep(Duration::from_millis(5)).await;
        }
    }
}

/// A connection's bytes.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// Where connections come from.
pub trait Listener: Send {
    /// The next one. Dropping the future loses none.
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(Box<dyn Stream>, Peer)>>;
}

/// Who is at the other end, as far as the system knows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Peer {
    /// Through the Unix socket, the system user who runs the server and has its files anyway.
    Owner,
    /// Through the Unix socket, another system user, with a name or without.
    Local(Option<String>),
    /// Through TCP: its address, and the server's that it has reached.
    Remote(SocketAddr, SocketAddr),
}

impl fmt::Display for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Peer::Owner | Peer::Local(_) => f.write_str("[local]"),
            Peer::Remote(address, _) => address.fmt(f),
        }
    }
}

/// The disks of databases, by name. All methods may block.
pub trait Storage: Send + Sync {
    /// The databases that there are, in order.
    fn names(&self) -> Result<Vec<String>>;

    /// The disk of a database; an empty one where there is none.
    fn open(&self, name: &str) -> Result<Arc<dyn Driver>>;

    /// The disk of a replica of a shard; an empty one where there is none. `database` is the id of its database's group.
    fn open_shard(&self, _database: u64, _volume: u64) -> Result<Arc<dyn Driver>> {
        Err(Error::unsupported("shards"))
    }

    fn shard_volumes(&self, _database: u64) -> Vec<u64> {
        Vec::new()
    }

    /// The size of the disk that has the shards, if it is known.
    fn disk_space(&self) -> Option<orrery_shard::DiskSpace> {
        None
    }

    /// Removes one volume, or all.
    fn remove_shards(&self, _database: u64, _volume: Option<u64>) -> Result<()> {
        Ok(())
    }

    /// What unlocks the databases and encrypts new ones.
    fn encryption(&self) -> Result<Option<orrery_store::Encryption>> {
        Ok(None)
    }

    /// Makes a database with what is committed in another, which may be open.
    fn copy(&self, from: &str, to: &str) -> Result<()>;

    /// Opens a throw-away copy of an open database. There may be one at a time.
    fn scratch_copy(&self, _name: &str) -> Result<crate::assist::ScratchCopy> {
        Err(Error::unsupported("a throw-away copy"))
    }

    /// What a process that wants to attach to a database knows its file by; `None` where there is no such file.
    fn identity(&self, _name: &str) -> Option<String> {
        None
    }

    /// Removes, durably, whatever there is of a database that is not open.
    fn remove(&self, name: &str) -> Result<()>;

    /// As [`Storage::remove`], but keeps it where a person finds it. Says where.
    fn set_aside(&self, _name: &str) -> Result<String> {
        Err(Error::unsupported("putting a database aside"))
    }

    /// Gives a database that is closed another name, atomically and durably.
    fn rename(&self, _from: &str, _to: &str) -> Result<()> {
        Err(Error::unsupported("renaming a database"))
    }

    /// Where an open database keeps its tables of the tier `object`.
    fn object_store(&self, _name: &str) -> Option<Arc<dyn orrery_store::pages::ObjectStore>> {
        None
    }

    /// Whether databases must retain their logs for an archive.
    fn is_archived(&self) -> bool {
        false
    }

    /// Bytes that a database and its log take.
    fn size(&self, _name: &str) -> Option<u64> {
        None
    }

    /// The hours, counted from 1970, that it has records of usage for.
    fn usage_hours(&self) -> Vec<u64> {
        Vec::new()
    }

    fn read_usage(&self, _hour: u64) -> Result<Option<Vec<u8>>> {
        Ok(None)
    }

    /// Replaces an hour's record atomically, or removes it.
    fn write_usage(&self, _hour: u64, _bytes: Option<&[u8]>) -> Result<()> {
        Ok(())
    }

    /// The server's list of roles. Without one, it is made from the databases' copies.
    fn read_roles(&self) -> Result<Option<Vec<u8>>> {
        Ok(None)
    }

    /// Replaces the list, atomically and durably.
    fn write_roles(&self, _bytes: &[u8]) -> Result<()> {
        Ok(())
    }
}
