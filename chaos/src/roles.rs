//! A transaction that changes the server's roles and its own database, with the power cut at each of its disk requests in turn.
//!
//! After each cut it has happened wholly or not at all, and wholly if it was acknowledged; every database sees the same roles; and the
//! files' own copies say the same once the server has started.

use crate::Verdict;
use crate::client::{Client, Failure};
use crate::in_turmoil::RUNTIME;
use crate::machine::Machine;
use orrery_base::task::BoxFuture;
use orrery_server::Protocol;
use orrery_server::platform::{Listener, Peer, Stream};
use std::cell::RefCell;
use std::io;
use std::rc::Rc;
use std::time::Duration;
use tokio::io::DuplexStream;
use tokio::sync::mpsc;

const DATABASES: [&str; 3] = ["postgres", "shop", "mail"];
/// Which round the roles are of, by an attribute, a new role and a privilege on another database.
const ROLES: &str = "select concat_ws(' ', (select rolconnlimit from pg_roles where rolname = 'ann'),
    (select string_agg(rolname::text, ',') from pg_roles where rolname like 'round%'),
    (select pg_get_userbyid(datdba) from pg_database where datname = 'mail'))";

pub fn run(seed: u64) -> Verdict {
    let machine = Machine::new(seed, "", RUNTIME);
    boot(&machine, async |entrance| {
        let setup = "create user ann connection limit 0; create role round0; create database shop";
        for sql in setup.split("; ").chain(["create database mail owner round0"]) {
            entrance.ask("postgres", sql).await?;
        }
        entrance.ask("mail", "create table box (); grant select on box to ann").await?;
        entrance
            .ask("shop", "create table rounds as select 0 as n; grant select on rounds to ann")
            .await
            .map(drop)
    })?;
    let (mut round, mut cut_count) = (0, 0);
    for request_count in 0.. {
        let (next, cutter) = (round + 1, machine.clone());
        let is_acknowledged = boot(&machine, async move |entrance| {
            let mut client = entrance.enter("shop").await?;
            cutter.cut_power_after(request_count);
            let sql = format!(
                "update rounds set n = {next}; alter role ann connection limit {next}; create role round{next};
                 alter database mail owner to round{next}; drop role round{round}"
            );
            Ok(client.query(&sql).await.is_ok())
        })?;
        let was_cut = machine.has_lost_power();
        machine.reboot();
        round = audit(&machine)?;
        if is_acknowledged && round != next {
            return Err(format!(
                "seed {seed}: round {next} was acknowledged, and is lost after {request_count} requests"
            ));
        }
        if !was_cut {
            break;
        }
        cut_count += 1;
    }
    machine.lose_roles();
    audit(&machine)?;
    println!("seed {seed}: {cut_count} power cuts, {round} rounds committed, no finding");
    Ok(())
}

/// The last round that was committed.
fn audit(machine: &Machine) -> Verdict<u64> {
    boot(machine, async |entrance| {
        let round = entrance.ask("shop", "table rounds").await?;
        for database in DATABASES {
            let roles = entrance.ask(database, ROLES).await?;
            if roles != format!("{round} round{round} round{round}") {
                return Err(format!("after round {round}, database {database} has the roles \"{roles}\""));
            }
        }
        round.parse().map_err(|_| format!("\"{round}\" is no round"))
    })
}

/// Starts the server, does the work, and kills the server.
fn boot<T: 'static>(
    machine: &Machine,
    work: impl AsyncFnOnce(&Entrance) -> Verdict<T> + 'static,
) -> Verdict<T> {
    let mut sim = turmoil::Builder::new().simulation_duration(Duration::from_secs(60)).build();
    let (machine, outcome) = (machine.clone(), Rc::new(RefCell::new(None)));
    let kept = outcome.clone();
    sim.client("machine", async move {
        let (callers, calls) = mpsc::unbounded_channel();
        machine.start().await?.listen(Box::new(Pipes(calls)), Protocol::Postgres);
        kept.replace(Some(work(&Entrance(callers)).await));
        Ok(())
    });
    sim.run().map_err(|error| error.to_string())?;
    outcome.take().unwrap_or_else(|| Err("the work did not end".to_owned()))
}

/// Connects the server's owner through pipes in memory.
struct Entrance(mpsc::UnboundedSender<DuplexStream>);

struct Pipes(mpsc::UnboundedReceiver<DuplexStream>);

impl Entrance {
    async fn enter(&self, database: &str) -> Verdict<Client> {
        let (near, far) = tokio::io::duplex(1 << 16);
        self.0.send(far).map_err(|error| error.to_string())?;
        Client::log_in_to(Box::new(near), database)
            .await
            .map_err(|failure| format!("{database}: {failure:?}"))
    }

    async fn ask(&self, database: &str, sql: &str) -> Verdict<String> {
        let rows = self.enter(database).await?.query(sql).await;
        rows.map(|it| it.concat()).map_err(|failure: Failure| format!("{sql}: {failure:?}"))
    }
}

impl Listener for Pipes {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(Box<dyn Stream>, Peer)>> {
        Box::pin(async {
            let stream = self.0.recv().await.ok_or(io::ErrorKind::BrokenPipe)?;
            Ok((Box::new(stream) as _, Peer::Owner))
        })
    }
}
