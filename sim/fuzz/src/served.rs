//! A database in memory for the targets `mysql` and `flight`, and what both check at the end: no XX000, and no lock left.

use crate::Tally;
use crate::mock::{Connection, OnTheSpot, Pipe};
use orrery_base::Result;
use orrery_drivers::{Driver, MemoryDriver};
use orrery_engine::{Database, DatabaseOptions, Session};
use orrery_gateway::served::ServedSession;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

pub(crate) struct Fixture {
    database: Database,
    disk: Arc<MemoryDriver>,
}

impl Fixture {
    /// `talk` is a client, and returns the codes of its errors.
    pub(crate) fn judge(
        tally: &mut Tally,
        talk: impl AsyncFnOnce(&Fixture) -> Result<Vec<String>>,
    ) -> Result<(), String> {
        let iteration = async {
            let disk = Arc::new(MemoryDriver::new());
            let fixture = Fixture {
                database: disk.run(Database::open(disk.hooks(), DatabaseOptions::default()))?,
                disk,
            };
            fixture
                .run(&[
                    "create table t (id serial primary key, a text)",
                    "insert into t (a) values ('a'), (null)",
                ])
                .await?;
            let codes = talk(&fixture).await?;
            fixture.run(&["begin", "lock t nowait", "table t"]).await.map(|()| codes)
        };
        let Poll::Ready(codes) = std::pin::pin!(iteration).poll(&mut Context::from_waker(Waker::noop()))
        else {
            return Err("it waits, although its input has ended".to_owned());
        };
        for code in codes.map_err(|it| it.to_string())? {
            if code.starts_with("XX") {
                return Err(format!("an error {code}"));
            }
            *tally.entry(code).or_default() += 1;
        }
        Ok(())
    }

    pub(crate) fn client(&self) -> Result<(Session, OnTheSpot)> {
        let session = self.database.session();
        session.serve(&[], None).map(|()| (session, OnTheSpot::new(&self.disk)))
    }

    pub(crate) fn connection<'a>(&'a self, pipe: Pipe<'a>) -> Connection<'a> {
        Connection { pipe, database: &self.database, host: OnTheSpot::new(&self.disk) }
    }

    async fn run(&self, statements: &[&str]) -> Result<()> {
        let mut served = ServedSession::new(self.client()?);
        for sql in statements {
            served.query(sql, Vec::new()).await?;
        }
        Ok(())
    }
}
