//! SQL on the nodes of a simulated cluster, beside the clients of the store. What an engine keeps in memory (the catalog, plans, reserved
//! values of sequences) must stay true while other nodes write and lead. So sessions live long, and:
//!
//! - each change of the schema counts itself twice, in a row and in the text of a view: a reader must find both the same, and after
//!   catching up no less than was acknowledged;
//! - a sequence gives the keys of a table, whose rows are never deleted: no key comes twice, and the acknowledged ones stay;
//! - money moves between accounts whose index comes and goes: the sum stays, and in the end every index fits its table.

use super::clients::{Ledger, is_legal};
use super::machine::{Engine, Opened};
use crate::workload::tuning::{number, query};
use orrery_base::rng::Rng;
use orrery_base::task::{Task, lock};
use orrery_base::{BoxFuture, Cx, Error, Result, SqlState};
use orrery_engine::{Database, DatabaseOptions, Session};
use orrery_store::StoreOptions;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

const SCHEMA: [&str; 6] = [
    "CREATE TABLE changes (n bigint)",
    "INSERT INTO changes VALUES (0)",
    "CREATE VIEW told AS SELECT 0::bigint AS n",
    "CREATE TABLE items (id bigserial PRIMARY KEY)",
    "CREATE TABLE accounts (id int PRIMARY KEY, balance bigint)",
    "INSERT INTO accounts SELECT n, 0 FROM generate_series(0, 19) AS s(n)",
];
const CHANGES: [&str; 6] = [
    "CREATE INDEX CONCURRENTLY IF NOT EXISTS by_balance ON accounts (balance)",
    "DROP INDEX CONCURRENTLY IF EXISTS by_balance",
    "ALTER TABLE accounts ADD COLUMN IF NOT EXISTS note text DEFAULT 'none'",
    "ALTER TABLE accounts DROP COLUMN IF EXISTS note",
    "ALTER TABLE accounts ALTER COLUMN balance TYPE bigint USING balance + 0",
    "ANALYZE accounts",
];

/// What the clients were told.
#[derive(Default)]
pub(super) struct Acknowledged {
    change_count: u64,
    items: BTreeSet<u64>,
}

struct Sql {
    db: Database,
    idle: Mutex<Vec<Session>>,
}

pub(super) fn open(cx: &Cx, store: StoreOptions) -> BoxFuture<'_, Result<Opened>> {
    Box::pin(async move {
        let db = cx.run(Database::open(cx.hooks().clone(), DatabaseOptions { store, name: None })).await?;
        Ok(Opened { store: db.store().clone(), engine: Some(Arc::new(Sql { db, idle: Mutex::default() })) })
    })
}

impl Engine for Sql {
    fn database(&self) -> Database {
        self.db.clone()
    }

    fn housekeeping(&self) -> Task<Result<()>> {
        self.db.housekeeping()
    }

    fn serve<'a>(&'a self, cx: &'a Cx, mut rng: Rng, ledger: &'a Mutex<Ledger>) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let session = lock(&self.idle).pop().unwrap_or_else(|| self.db.session());
            let client = Client { cx, db: &self.db, session: &session, ledger };
            let Err(error) = client.visit(&mut rng).await else { return lock(&self.idle).push(session) };
            let mut ledger = lock(ledger);
            // Two make the schema at once.
            let is_second = [SqlState::DUPLICATE_TABLE, SqlState::UNDEFINED_TABLE].contains(&error.code());
            if !is_second && !is_legal(&error, ledger.may_rot) {
                ledger.failure.get_or_insert(format!("a session is told {error:?}"));
            }
        })
    }

    fn check<'a>(&'a self, cx: &'a Cx, ledger: &'a Mutex<Ledger>) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            if let Some(finding) = cx.run(self.db.check()).await?.1.first() {
                return Err(Error::corrupt(finding.to_string()));
            }
            let session = lock(&self.idle).pop().unwrap_or_else(|| self.db.session());
            let (change_count, items) = {
                let told = &lock(ledger).sql;
                (told.change_count, told.items.clone())
            };
            if change_count == 0 && items.is_empty() {
                return Ok(());
            }
            Client { cx, db: &self.db, session: &session, ledger }.read(change_count).await?;
            let found = query(cx, &session, "SELECT id FROM items").await?;
            let found = found.iter().map(|row| number(&row[0])).collect();
            items
                .difference(&found)
                .next()
                .map_or(Ok(()), |id| Err(Error::internal(format!("item {id} is lost"))))
        })
    }
}

struct Client<'a> {
    cx: &'a Cx,
    db: &'a Database,
    session: &'a Session,
    ledger: &'a Mutex<Ledger>,
}

impl Client<'_> {
    async fn visit(&self, rng: &mut Rng) -> Result<()> {
        let member = self.db.store().member().expect("it is a node");
        let written = match rng.below(if member.is_leading() { 10 } else { 3 }) {
            0 => return self.read(0).await,
            1 => {
                let change_count = lock(self.ledger).sql.change_count;
                member.catch_up(self.cx).await?;
                return self.read(change_count).await;
            }
            2..5 => self.insert().await,
            5..8 => self.transfer(rng).await,
            _ => self.change_schema(rng.pick::<&str>(&CHANGES)).await,
        };
        if written.as_ref().is_err_and(|it| it.code() == SqlState::UNDEFINED_TABLE) {
            return self.run(&[&["ROLLBACK", "BEGIN"], &SCHEMA[..], &["COMMIT"]].concat()).await.map(drop);
        }
        written
    }

    async fn read(&self, change_count_min: u64) -> Result<()> {
        const TEXT: &str =
            "SELECT changes.n, told.n, (SELECT sum(balance)::bigint FROM accounts WHERE balance > -1000000),
            (SELECT count(*) FROM accounts) FROM changes, told";
        match self.run(&[TEXT]).await {
            Ok(found) if matches!(found[..], [rows, view, 0, 20] if rows == view && rows >= change_count_min) =>
            {
                self.cx.hooks().probe("cluster: a session reads");
                Ok(())
            }
            Err(error) if error.code() != SqlState::UNDEFINED_TABLE || change_count_min == 0 => Err(error),
            found => {
                Err(Error::internal(format!("after {change_count_min} changes a reader finds {found:?}")))
            }
        }
    }

    async fn insert(&self) -> Result<()> {
        let id = self.run(&["INSERT INTO items DEFAULT VALUES RETURNING id"]).await?[0];
        match lock(self.ledger).sql.items.insert(id) {
            true => Ok(()),
            false => Err(Error::internal(format!("item {id} is made twice"))),
        }
    }

    async fn transfer(&self, rng: &mut Rng) -> Result<()> {
        let amount = rng.below(100);
        let mut change = |sign| {
            format!("UPDATE accounts SET balance = balance {sign} {amount} WHERE id = {}", rng.below(20))
        };
        self.run(&["BEGIN", &change('+'), &change('-'), "COMMIT"]).await.map(drop)
    }

    async fn change_schema(&self, change: &str) -> Result<()> {
        let count = self.run(&["BEGIN", "UPDATE changes SET n = n + 1 RETURNING n"]).await?[0];
        self.run(&[change, &format!("CREATE OR REPLACE VIEW told AS SELECT {count}::bigint AS n"), "COMMIT"])
            .await?;
        self.cx.hooks().probe("cluster: the schema changes");
        let told = &mut lock(self.ledger).sql;
        told.change_count = told.change_count.max(count);
        Ok(())
    }

    /// Gives the numbers that the last statement gives.
    async fn run(&self, statements: &[&str]) -> Result<Vec<u64>> {
        let mut rows = Vec::new();
        for text in statements {
            rows = query(self.cx, self.session, text).await?;
        }
        Ok(rows.iter().flatten().map(number).collect())
    }
}
