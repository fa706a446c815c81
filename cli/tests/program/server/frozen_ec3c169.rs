//! All of the crate `orrerydb-client` at commit ec3c1699. It is never edited: if it fails, so do users'
//! programs.

use super::Server;
use orrerydb::{Connection, Result, Transaction};
use orrerydb_client::{Cluster, ClusterOptions, Route};
use std::time::Duration;

#[test]
fn options_routes_and_transactions() -> Result<()> {
    let server = Server::start("");
    server
        .connect()
        .value("create role app login superuser password 'secret'; create table t (n int); select 1");
    let url = format!("postgresql://app:secret@127.0.0.1:{}/postgres", server.told("-p"));
    let cluster = Cluster::open(&url)?;
    for route in [Route::Any, Route::Leader, Route::Key("t", &[1.into()])] {
        let insert = |txn: &mut Transaction<'_>| txn.execute("insert into t values (1)", &[]);
        // Threads share a cluster by reference.
        let inserted = std::thread::scope(|scope| scope.spawn(|| cluster.transaction(route, insert)).join());
        assert_eq!(inserted.expect("no panic")?, 1);
    }

    let mut options = ClusterOptions::default();
    let ClusterOptions { retry_time, refresh_time, discover, .. } = options;
    assert_eq!((retry_time, refresh_time, discover), (Duration::from_secs(30), Duration::from_secs(5), true));
    options.discover = false;
    let url = format!(
        "{url}?sslmode=disable&connect_timeout=60&application_name=frozen&options=-c%20lock_timeout%3D7s"
    );
    let mut con: Connection = Cluster::open_with(&url, options)?.connect(Route::Any)?;
    assert_eq!([con.show("application_name")?, con.show("lock_timeout")?], ["frozen", "7s"]);
    assert_eq!(con.execute("delete from t", &[])?, 3);
    Ok(())
}
