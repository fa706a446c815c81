//! SQL over sharded tables and one that is not, while their schema changes:
//!
//! - money moves between accounts and a vault, and each snapshot has the same sum;
//! - a reader that has caught up finds every transfer that was acknowledged, and none that was refused;
//! - SERIALIZABLE transactions never take the last doctor off call, whose rows are in both kinds of table;
//! - whoever locks the table of transfers sees all that had written to it before, unless they fail;
//! - a join and a sort that run in the shards give what they would give outside them;
//! - every erasure ends;
//! - no child outlives its parent, and in the end every index fits its table.

use super::clients::{Client, think};
use super::follower::{finish_on_leader, run_here};
use crate::workload::tuning::{number, query};
use orrery_base::task::lock;
use orrery_base::{Error, Result, SqlState};
use orrery_engine::Session;
use std::collections::BTreeSet;

const SCHEMA: &str = "BEGIN;
    CREATE TABLE accounts (id int PRIMARY KEY, balance bigint, on_call bool);
    INSERT INTO accounts SELECT n, 0, n < 2 FROM generate_series(0, 9) AS s(n);
    CREATE TABLE vault AS SELECT 0 AS id, 0::bigint AS balance, true AS on_call;
    CREATE TABLE transfers (account int REFERENCES accounts, id bigint UNIQUE, PRIMARY KEY (account, id));
    CREATE TABLE cards (account int PRIMARY KEY);
    INSERT INTO cards SELECT id FROM accounts;
    CREATE TABLE proofs (n int);
    CREATE TABLE parents (id int PRIMARY KEY);
    CREATE TABLE children (parent int REFERENCES parents ON DELETE CASCADE);
    CREATE INDEX ON children (parent);
    CREATE TABLE heirs (parent int REFERENCES parents ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED);
    ALTER TABLE heirs SHARD BY HASH;
    ALTER TABLE accounts SHARD BY HASH (id);
    ALTER TABLE transfers SHARD BY HASH (account) COLOCATE WITH accounts;
    ALTER TABLE cards SHARD BY HASH (account) COLOCATE WITH accounts;
    ALTER TABLE children SHARD BY HASH;
    COMMIT;
    ALTER TABLE accounts SPLIT INTO 2";
/// It writes a sharded row before it finds out whether it needs the leader.
const CREDIT: &str =
    "CREATE OR REPLACE FUNCTION credit(target text, account int, amount bigint) RETURNS void LANGUAGE plpgsql AS $$
    BEGIN
        UPDATE accounts SET balance = balance + amount WHERE id = account;
        IF target = 'vault' THEN
            UPDATE vault SET balance = balance + amount;
            UPDATE accounts SET balance = balance - amount WHERE id = account;
        END IF;
    END $$";
const CHANGES: [&str; 15] = [
    "ALTER TABLE parents UNSHARD",
    "ALTER TABLE parents SHARD BY RANGE (id)",
    "ERASE FROM parents WHERE id = 1",
    "ALTER TABLE accounts UNSHARD; ALTER TABLE accounts SHARD BY HASH (id)",
    "ALTER TABLE transfers UNSHARD; ALTER TABLE transfers SHARD BY RANGE (account)",
    "CREATE INDEX CONCURRENTLY IF NOT EXISTS by_balance ON accounts (balance)",
    "CREATE INDEX IF NOT EXISTS by_both ON accounts (id, balance)",
    "CREATE UNIQUE INDEX CONCURRENTLY IF NOT EXISTS by_number ON transfers (id, account)",
    "REINDEX TABLE transfers",
    "DROP INDEX IF EXISTS by_balance, by_both, by_number",
    "ALTER TABLE accounts ALTER COLUMN balance TYPE bigint USING balance + 0",
    "ALTER TABLE children UNSHARD",
    "ALTER TABLE children SHARD BY RANGE",
    "ALTER TABLE parents SPLIT AT VALUES (1)",
    "ALTER TABLE parents UNSPLIT AT VALUES (1)",
];
/// It gives 0. Nobody writes to `cards`, so only the lookups of the join meet prepared writes.
const JOINED_SUM: &str = "SELECT (SELECT sum(balance)::bigint FROM cards LEFT JOIN accounts ON id = account) + (SELECT balance FROM vault)";
/// Each gives 0. `OFFSET 0` keeps what is above it out of the shards.
const PUSHED_DOWN: &str = "SELECT
    coalesce((SELECT sum(a.balance * (t.id % 7 + 1))::bigint FROM transfers t JOIN accounts a ON a.id = t.account), 0)
    - coalesce((SELECT sum(a.balance * (t.id % 7 + 1))::bigint FROM (TABLE transfers OFFSET 0) t JOIN (TABLE accounts OFFSET 0) a ON a.id + 0 = t.account), 0),
    (SELECT id FROM accounts ORDER BY balance % 1000, id DESC LIMIT 1) - (SELECT id FROM (TABLE accounts OFFSET 0) a ORDER BY balance % 1000, id DESC LIMIT 1)";
const ON_CALL: &str =
    "(SELECT count(*) FROM (TABLE accounts UNION ALL TABLE vault) AS doctors WHERE on_call)";

impl Client {
    pub async fn create_tables(&mut self) -> Result<()> {
        let session = self.session();
        // While there is no leader, a move goes to any node. One that has the tables then has the function too.
        query(&self.cx, &session, CREDIT).await?;
        self.run(&session, SCHEMA).await
    }

    pub async fn run_sql(&mut self) -> Result<()> {
        let (session, id, table) =
            (self.session(), self.rng.below(2), *self.rng.pick(&["accounts", "accounts", "vault"]));
        let text = match self.rng.below(17) {
            0..3 => return self.audit(&session).await,
            3..8 => return self.transfer(&session, table).await,
            8..10 if session.is_on_follower() => return self.transfer(&session, table).await,
            8..11 => format!(
                "BEGIN ISOLATION LEVEL SERIALIZABLE; UPDATE {table} SET on_call = NOT on_call WHERE id = {id} AND (NOT on_call OR {ON_CALL} > 1); COMMIT"
            ),
            11 if session.is_on_follower() => format!(
                "BEGIN; INSERT INTO heirs VALUES ({}); UPDATE {table} SET balance = balance WHERE id = 0; COMMIT",
                self.rng.below(3)
            ),
            // Statements with several rows take their locks, and search for the children, ahead.
            12 if self.rng.chance(1, 2) => format!(
                "BEGIN; INSERT INTO parents VALUES (0), (1), (2), (3) ON CONFLICT {}; INSERT INTO children VALUES (3), (2), (1), (0); COMMIT",
                self.rng.pick(&["DO NOTHING", "(id) DO UPDATE SET id = excluded.id"])
            ),
            13 if self.rng.chance(1, 2) => "BEGIN; DELETE FROM parents WHERE id >= 0; COMMIT".to_owned(),
            11..13 => format!(
                "INSERT INTO parents VALUES ({id}) ON CONFLICT DO NOTHING; BEGIN; INSERT INTO children VALUES ({id}); COMMIT"
            ),
            13 => format!("BEGIN; DELETE FROM parents WHERE id = {id}; COMMIT"),
            14..16 if !session.is_on_follower() => return self.hold_up_transfers().await,
            _ if session.is_on_follower() && self.rng.chance(2, 3) => {
                return self.transfer(&session, table).await;
            }
            _ => (*self.rng.pick(&CHANGES)).to_owned(),
        };
        self.run(&session, &text).await.or_else(|it| {
            if [SqlState::FOREIGN_KEY_VIOLATION, SqlState::DUPLICATE_TABLE].contains(&it.code()) {
                Ok(())
            } else {
                Err(it)
            }
        })
    }

    pub async fn judge_sql(&mut self) -> Result<()> {
        let session = self.session();
        if !query(&self.cx, &session, "SELECT 1 FROM orrery.erasures WHERE state <> 'done'").await?.is_empty()
        {
            think(&self.cx, 500_000).await;
            return Err(Error::new(SqlState::CANNOT_CONNECT_NOW, "an erasure is pending"));
        }
        self.audit(&session).await?;
        self.cx
            .run(session.database().check())
            .await?
            .1
            .first()
            .map_or(Ok(()), |it| Err(Error::internal(it.to_string())))
    }

    fn session(&self) -> Session {
        self.at.engine.as_ref().expect("SQL runs where there is an engine").session()
    }

    async fn run(&mut self, session: &Session, statements: &str) -> Result<()> {
        let (statements, is_on_follower) = (Vec::from_iter(statements.split(';')), session.is_on_follower());
        for (place, text) in statements.iter().enumerate() {
            self.pause().await;
            if !is_on_follower {
                query(&self.cx, session, text).await.map_err(|it| it.with_hint(*text))?;
            } else if !run_here(&self.cx, session, text).await? {
                let (pause, send) =
                    (*self.rng.pick(&[0, 1_000, 100_000]), |it| lock(&self.history).moves.push(it));
                return finish_on_leader(&self.cx, session, &statements[place..], pause, send).await;
            }
            if text.contains("INSERT INTO transfers") {
                lock(&self.history).inserted.insert(self.number);
            }
            if session.writes_on_follower() && place + 2 == statements.len() && self.rng.chance(1, 8) {
                lock(&self.history).has_paused_writer = true;
                think(&self.cx, self.rng.below(3_000_000)).await;
            }
        }
        self.cx.hooks().probe(if is_on_follower {
            "shards: SQL commits on a follower"
        } else {
            "shards: SQL commits on the leader"
        });
        Ok(())
    }

    pub async fn hold_up_transfers(&mut self) -> Result<()> {
        let session = &self.session();
        let (cx, inserted) = (&self.cx, lock(&self.history).inserted.clone());
        query(cx, session, "BEGIN").await?;
        query(cx, session, "LOCK TABLE transfers IN SHARE MODE").await?;
        let found = self.transfers(session).await?;
        // The commit proves that this node was the leader.
        query(cx, session, "INSERT INTO proofs DEFAULT VALUES").await?;
        query(cx, session, "COMMIT").await.map(|_| lock(&self.history).overtaken.extend(&inserted - &found))
    }

    async fn transfers(&self, session: &Session) -> Result<BTreeSet<u64>> {
        Ok(query(&self.cx, session, "SELECT id FROM transfers")
            .await?
            .iter()
            .map(|it| number(&it[0]))
            .collect())
    }

    async fn transfer(&mut self, session: &Session, table: &str) -> Result<()> {
        let (from, to, number) =
            (self.rng.below(10), self.rng.below(if table == "vault" { 1 } else { 10 }), self.number);
        let mut steps = [
            format!("UPDATE accounts SET balance = balance - {number} WHERE id = {from}"),
            match self.rng.chance(1, 4) {
                true => format!("SELECT credit('{table}', {to}, {number})"),
                false => format!("UPDATE {table} SET balance = balance + {number} WHERE id = {to}"),
            },
            format!("INSERT INTO transfers VALUES ({from}, {number})"),
        ];
        self.rng.shuffle(&mut steps);
        let mut steps = Vec::from(steps);
        if self.rng.chance(1, 2) {
            // The sum is wrong unless this is undone, on whichever node the transaction is by then.
            let spoiled = *self.rng.pick(&["accounts", "accounts", "vault"]);
            let undone = [
                "SAVEPOINT s".to_owned(),
                format!("UPDATE accounts SET balance = balance + 7 WHERE id = {from}"),
                format!("UPDATE {spoiled} SET balance = balance + 1 WHERE id = 0"),
                "ROLLBACK TO s".to_owned(),
            ];
            let at = self.rng.below(4) as usize;
            steps.splice(at..at, undone);
        }
        let level = *self.rng.pick(&["READ COMMITTED", "READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"]);
        let outcome =
            self.run(session, &format!("BEGIN ISOLATION LEVEL {level}; {}; COMMIT", steps.join(";"))).await;
        if !outcome.as_ref().is_err_and(|it| it.code() == SqlState::TRANSACTION_RESOLUTION_UNKNOWN) {
            lock(&self.history).transfers.insert(number, outcome.is_ok());
        }
        outcome.map(|()| self.cx.hooks().probe("shards: transfers in SQL"))
    }

    async fn audit(&mut self, session: &Session) -> Result<()> {
        let told = lock(&self.history).transfers.clone();
        session.database().store().member().expect("it is a node").catch_up(&self.cx).await?;
        // The join comes first, because any other read would wait for the commits that are under way.
        let joined_sum = query(&self.cx, session, JOINED_SUM).await?.concat();
        if joined_sum.iter().map(number).ne([0]) {
            return Err(Error::internal(format!("the sum of a join in the shards is {joined_sum:?}")));
        }
        let found = self.transfers(session).await?;
        if let Some(id) = lock(&self.history).overtaken.intersection(&found).next() {
            return Err(Error::internal(format!("transfer {id} has committed after it lost its table lock")));
        }
        if let Some((id, was_acknowledged)) = told.iter().find(|it| found.contains(it.0) != *it.1) {
            return Err(Error::internal(format!(
                "transfer {id} {}",
                if *was_acknowledged { "is lost" } else { "was refused, and is there" }
            )));
        }
        let differences =
            Vec::from_iter(query(&self.cx, session, PUSHED_DOWN).await?.concat().iter().map(number));
        if differences != [0, 0] {
            return Err(Error::internal(format!(
                "a join and a sort in the shards are off by {differences:?}"
            )));
        }
        let text = format!(
            "SELECT (SELECT sum(balance)::bigint FROM accounts WHERE balance > -100000000) + (SELECT balance FROM vault), {ON_CALL},
            (SELECT count(*) FROM (TABLE children UNION ALL TABLE heirs) AS young WHERE parent + 0 NOT IN (SELECT id FROM parents))"
        );
        match Vec::from_iter(query(&self.cx, session, &text).await?.concat().iter().map(number))[..] {
            [0, 1..=3, 0] => Ok(()),
            ref found => {
                Err(Error::internal(format!("the sum, the doctors on call and the orphans are {found:?}")))
            }
        }
    }
}
