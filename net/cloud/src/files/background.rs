//! The thread on which the requests for files run. Their callers block, and may be on a thread of any runtime or of none.

use crate::Bucket;
use crate::bucket::Environment;
use orrery_base::task::lock;
use orrery_base::{Error, Governor, Result, SqlState};
use std::collections::BTreeMap;
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::runtime::{Builder, Handle, Runtime, RuntimeFlavor};

/// How long a statement's request is repeated.
pub(super) const RETRY_TIMEOUT: Duration = Duration::from_secs(15);
const CANCEL_CHECK_INTERVAL: Duration = Duration::from_millis(20);
const BUCKET_COUNT_MAX: usize = 64;

pub(super) struct Background {
    /// A forked child has none of its parent's threads.
    process_id: u32,
    runtime: Runtime,
    /// By URL, with the variables that they were opened under. They keep their connections and credentials.
    buckets: Mutex<BTreeMap<String, (Environment, Bucket)>>,
}

impl Background {
    /// Starts it at the first call of a process. Errors: 58000.
    pub fn get() -> Result<Arc<Background>> {
        static CURRENT: Mutex<Option<Arc<Background>>> = Mutex::new(None);
        let mut current = lock(&CURRENT);
        if let Some(own) = current.as_ref().filter(|known| known.process_id == std::process::id()) {
            return Ok(own.clone());
        }
        let runtime =
            Builder::new_multi_thread().worker_threads(1).thread_name("orrery-urls").enable_all().build();
        let runtime = runtime.map_err(|error| {
            Error::new(SqlState::SYSTEM_ERROR, format!("could not start a thread: {error}"))
        })?;
        let own = Arc::new(Background { process_id: std::process::id(), runtime, buckets: Mutex::default() });
        // Dropping the parent's runtime would wait for threads that this process lacks.
        let _of_parent = std::mem::ManuallyDrop::new(current.replace(own.clone()));
        Ok(own)
    }

    /// Errors: F0000.
    pub fn bucket(&self, url: &str) -> Result<Bucket> {
        let environment = Environment::of_process();
        let mut buckets = lock(&self.buckets);
        if let Some((_, bucket)) = buckets.get(url).filter(|(opened_in, _)| *opened_in == environment) {
            return Ok(bucket.clone());
        }
        let bucket = Bucket::open_in(&environment, url, RETRY_TIMEOUT)?;
        if buckets.len() >= BUCKET_COUNT_MAX {
            buckets.clear();
        }
        buckets.insert(url.to_owned(), (environment, bucket.clone()));
        Ok(bucket)
    }

    /// Waits for `work`, unless the governor ends the statement.
    pub fn run<T: Send + 'static>(
        &self,
        work: impl Future<Output = Result<T>> + Send + 'static,
        governor: &Governor,
    ) -> Result<T> {
        let (sender, receiver) = sync_channel(1);
        // The receiver is gone only after a cancellation.
        let task = self.runtime.spawn(async move { drop(sender.send(work.await)) });
        let wait = || loop {
            match receiver.recv_timeout(CANCEL_CHECK_INTERVAL) {
                Ok(outcome) => return outcome,
                Err(RecvTimeoutError::Timeout) => governor.check().inspect_err(|_| task.abort())?,
                Err(RecvTimeoutError::Disconnected) => {
                    return Err(Error::internal("a request for a file has panicked"));
                }
            }
        };
        // A server's other connections must not wait with this one.
        match Handle::try_current().map(|caller| caller.runtime_flavor()) {
            Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(wait),
            _ => wait(),
        }
    }
}
