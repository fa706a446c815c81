//! A register that only counts up, written on whichever node leads and read on all. It must be linearizable: nobody is shown less than
//! anybody had been shown when they asked, and a write gives more than that.

use crate::Verdict;
use crate::bank::Network;
use crate::client::{Client, Failure};
use crate::journal::Journal;
use orrery_base::task::lock;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

pub(super) const SCHEMA: &str =
    "CREATE TABLE register (id int PRIMARY KEY, n bigint); INSERT INTO register VALUES (1, 0)";
const TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Default)]
pub(super) struct Register {
    /// The most that anybody was shown.
    shown: AtomicU64,
    tried_count: AtomicU64,
    written: Mutex<BTreeSet<u64>>,
    /// When the last write began that was acknowledged.
    pub(super) last_write: Mutex<Option<Instant>>,
    pub(super) is_closing: AtomicBool,
}

impl Register {
    /// Works until it is closed, on a new connection after any trouble.
    pub(super) async fn client(
        self: Arc<Self>,
        network: impl Network,
        journal: Journal,
        writes: bool,
    ) -> Verdict {
        let mut client = None;
        while !self.is_closing.load(SeqCst) {
            tokio::time::sleep(Duration::from_millis(5)).await;
            let ask = async {
                let client = match &mut client {
                    Some(client) => client,
                    None => client.insert(Client::log_in(network.connect().await?).await?),
                };
                let (least, begun) = (self.shown.load(SeqCst) + u64::from(writes), Instant::now());
                self.tried_count.fetch_add(writes.into(), SeqCst);
                let sql = if writes {
                    "UPDATE register SET n = n + 1 WHERE id = 1 RETURNING n"
                } else {
                    "SELECT n FROM register WHERE id = 1"
                };
                Ok::<_, Failure>((least, begun, client.query(sql).await?))
            };
            let Ok(Ok((least, begun, rows))) = tokio::time::timeout(TIMEOUT, ask).await else {
                client = None;
                continue;
            };
            let value: u64 = rows.concat().parse().map_err(|_| format!("the register holds {rows:?}"))?;
            if !(least..=self.tried_count.load(SeqCst)).contains(&value)
                || writes && !lock(&self.written).insert(value)
            {
                return Err(format!(
                    "the register shows {value}, where it must show {least} at least, and each write another"
                ));
            }
            self.shown.fetch_max(value, SeqCst);
            if writes {
                *lock(&self.last_write) = Some(begun);
            }
            journal.record(value, if writes { "register written" } else { "register read" });
        }
        Ok(())
    }
}
