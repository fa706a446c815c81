//! The workload: tellers move money between accounts and write each transfer down, in the database and in a record of their own.
//!
//! 1. Every transfer that was acknowledged is there at the end; none is that was refused, or whose COMMIT was never sent.
//! 2. At any time each balance is the sum of the transfers that are there.
//! 3. The only errors are those that the faults explain.
//! 4. When the faults are over, every account can be written again: nobody who is gone still holds a lock.

use crate::Verdict;
use crate::client::{Answer, Client, Failure};
use crate::journal::Journal;
use orrery_base::rng::Rng;
use orrery_base::task::{BoxFuture, lock};
use orrery_server::platform::Stream;
use std::collections::BTreeSet;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

pub const TELLER_COUNT: u64 = 4;
/// In the finding about a broken promise.
pub const LOST: &str = "was acknowledged and is lost";
/// The journal's event for a transfer that was.
pub const ACKNOWLEDGED: &str = "acknowledged";

const ACCOUNT_COUNT: u64 = 8;
/// Errors that leave nothing: serialization, deadlock, full disk.
const REFUSALS: [&str; 3] = ["40001", "40P01", "53100"];
/// Errors of a disk that has died: a commit may have reached it.
const DOUBTS: [&str; 3] = ["08007", "58030", "57P03"];

const UNBALANCED: &str = "SELECT id FROM accounts a WHERE balance <>
    (SELECT coalesce(sum(amount * ((payee = a.id)::int - (payer = a.id)::int)), 0) FROM transfers)";

/// The clients' side of a run.
pub trait Network: Send + Sync {
    fn connect(&self) -> BoxFuture<'_, io::Result<Box<dyn Stream>>>;

    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()>;

    /// Since the run began.
    fn elapsed(&self) -> Duration;

    /// Further errors that leave nothing, and that this run explains.
    fn refusals(&self) -> &'static [&'static str] {
        &[]
    }
}

/// What a teller knows of a transfer.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Fate {
    NotDone,
    Unknown,
    Done,
}

pub struct Bank {
    network: Box<dyn Network>,
    journal: Journal,
    /// How long a client waits before it takes its connection for cut.
    timeout: Duration,
    /// What each transfer adds to the database beside its numbers.
    note_bytes: usize,
    /// By the transfers' ids.
    fates: Mutex<Vec<Fate>>,
    is_closing: AtomicBool,
}

impl Bank {
    pub fn new(
        network: impl Network + 'static,
        journal: &Journal,
        timeout: Duration,
        note_bytes: usize,
    ) -> Arc<Bank> {
        let (network, journal) = (Box::new(network), journal.clone());
        Arc::new(Bank {
            network,
            journal,
            timeout,
            note_bytes,
            fates: Mutex::default(),
            is_closing: false.into(),
        })
    }

    /// Makes the tables, before any fault.
    pub async fn open(self: Arc<Self>) -> Verdict {
        let schema = format!(
            "CREATE TABLE accounts (id int PRIMARY KEY, balance bigint);
             CREATE TABLE transfers (id int PRIMARY KEY, payer int, payee int, amount int, note text);
             INSERT INTO accounts SELECT generate_series(0, {ACCOUNT_COUNT} - 1), 0"
        );
        self.retry_until_answered(&schema).await?;
        self.retry_until_answered("CHECKPOINT").await.map(drop)
    }

    /// Works until [`Bank::close`], on a new connection after any trouble.
    pub async fn teller(self: Arc<Self>, seed: u64, number: u64) -> Verdict {
        let (mut rng, mut client) = (Rng::fork(seed, &format!("teller {number}")), None);
        while !self.is_closing.load(Ordering::SeqCst) {
            self.network.sleep(Duration::from_millis(rng.range(1..30))).await;
            let outcome = self.with_timeout(self.step(&mut client, &mut rng)).await;
            client.take_if(|_| outcome.is_err());
            let event = match outcome {
                Ok(verdict) => verdict?.to_owned(),
                Err(Failure::Cut) => "cut".to_owned(),
                Err(Failure::Refused(code)) if self.is_refusal(&code) || DOUBTS.contains(&code.as_str()) => {
                    code
                }
                Err(Failure::Refused(code)) => return Err(format!("no fault explains the error {code}")),
            };
            self.journal.record(format!("{:?} teller {number}", self.network.elapsed()), event);
        }
        Ok(())
    }

    pub fn close(&self) {
        self.is_closing.store(true, Ordering::SeqCst);
    }

    /// Holds the database against the record, when faults and tellers have ended.
    pub async fn audit(self: Arc<Self>) -> Verdict {
        self.retry_until_answered("UPDATE accounts SET balance = balance").await?;
        balanced(&self.retry_until_answered(UNBALANCED).await?)?;
        let there: BTreeSet<String> =
            self.retry_until_answered("SELECT id FROM transfers").await?.into_iter().collect();
        for (id, fate) in lock(&self.fates).iter().enumerate() {
            match (fate, there.contains(&id.to_string())) {
                (Fate::Done, false) => return Err(format!("transfer {id} {LOST}")),
                (Fate::NotDone, true) => return Err(format!("transfer {id} was not committed and is there")),
                (Fate::Unknown, true) => self.journal.record(id, "in doubt, and there"),
                _ => {}
            }
        }
        Ok(())
    }

    async fn step(
        &self,
        client: &mut Option<Client>,
        rng: &mut Rng,
    ) -> Result<Verdict<&'static str>, Failure> {
        let client = match client {
            Some(client) => client,
            None => client.insert(self.connect().await?),
        };
        if rng.chance(1, 12) {
            return Ok(balanced(&client.query(UNBALANCED).await?).map(|()| "balanced"));
        }
        let id = {
            let mut fates = lock(&self.fates);
            fates.push(Fate::NotDone);
            fates.len() - 1
        };
        let answer = self.transfer(client, id, rng).await;
        match &answer {
            Ok(_) => lock(&self.fates)[id] = Fate::Done,
            Err(Failure::Refused(code)) if self.is_refusal(code) => lock(&self.fates)[id] = Fate::NotDone,
            Err(_) => {}
        }
        answer.map(|_| Ok(ACKNOWLEDGED))
    }

    /// As one Query, as a pipeline, or statement by statement.
    async fn transfer(&self, client: &mut Client, id: usize, rng: &mut Rng) -> Answer {
        let (payer, payee, amount) = (rng.below(ACCOUNT_COUNT), rng.below(ACCOUNT_COUNT), rng.range(1..100));
        let mut statements = vec![
            format!("UPDATE accounts SET balance = balance - {amount} WHERE id = {payer}"),
            format!(
                "INSERT INTO transfers VALUES ({id}, {payer}, {payee}, {amount},
                 (SELECT coalesce(string_agg(md5(k::text), ''), '') FROM generate_series(1, {} / 32) k))",
                self.note_bytes
            ),
            format!("UPDATE accounts SET balance = balance + {amount} WHERE id = {payee}"),
        ];
        if rng.chance(1, 2) {
            client.query(rng.pick::<&str>(&["BEGIN", "BEGIN ISOLATION LEVEL SERIALIZABLE"])).await?;
            for statement in std::mem::replace(&mut statements, vec!["COMMIT".to_owned()]) {
                client.pipeline(&[statement]).await?;
            }
        }
        lock(&self.fates)[id] = Fate::Unknown;
        if rng.chance(1, 2) {
            client.pipeline(&statements).await
        } else {
            client.query(&statements.join(";")).await
        }
    }

    fn is_refusal(&self, code: &str) -> bool {
        REFUSALS.contains(&code) || self.network.refusals().contains(&code)
    }

    /// Asks until it gets an answer, of a server that may still be recovering.
    pub async fn retry_until_answered(&self, sql: &str) -> Verdict<Vec<String>> {
        let (begun, limit) = (self.network.elapsed(), 10 * self.timeout);
        loop {
            match self.with_timeout(async { self.connect().await?.query(sql).await }).await {
                Ok(rows) => return Ok(rows),
                Err(failure) if self.network.elapsed() > begun + limit => {
                    return Err(format!("{failure:?} for good: {sql}"));
                }
                Err(_) => self.network.sleep(Duration::from_millis(50)).await,
            }
        }
    }

    async fn connect(&self) -> Result<Client, Failure> {
        Client::log_in(self.network.connect().await?).await
    }

    async fn with_timeout<T>(&self, work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
        tokio::select! {
            biased;
            outcome = work => outcome,
            () = self.network.sleep(self.timeout) => Err(Failure::Cut),
        }
    }
}

fn balanced(unbalanced: &[String]) -> Verdict {
    if unbalanced.is_empty() {
        Ok(())
    } else {
        Err(format!("accounts {unbalanced:?} are not the sums of their transfers"))
    }
}
