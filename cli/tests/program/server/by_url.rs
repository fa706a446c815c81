//! The crate `orrerydb-client` on one server. Clusters are in `py/tests/test_cluster.py`.

use super::Server;
use orrerydb::{Result, SqlState};
use orrerydb_client::{Cluster, Route};

#[test]
fn a_transaction_outlives_its_session_and_a_connection_does_not() -> Result<()> {
    let server = Server::start("");
    server
        .connect()
        .value("create role app login superuser password 'secret'; create table t (n int); select 1");
    let cluster =
        Cluster::open(&format!("postgresql://app:secret@127.0.0.1:{}/postgres", server.told("-p")))?;
    let (mut single, mut attempt_count) = (cluster.connect(Route::Leader)?, 0);
    single.copy_in("copy t from stdin")?.write(b"100\n")?;
    single.run("begin; insert into t values (10)")?;
    let sum: i64 = cluster.transaction(Route::Key("t", &[1.into()]), |txn| {
        attempt_count += 1;
        txn.execute("insert into t values ($1)", &[attempt_count.into()])?;
        if attempt_count == 1 {
            server.await_true(
                "count(pg_terminate_backend(pid)) = 0 from pg_stat_activity where usename = 'app'",
            );
        }
        txn.query("select sum(n) from t", &[])?.next().expect("a row")?.get(0)
    })?;
    assert_eq!(sum, 2);
    assert_eq!(single.commit().unwrap_err().code(), SqlState::TRANSACTION_RESOLUTION_UNKNOWN);
    assert!(single.commit().is_err() && single.rollback().is_ok() && single.run("select 1").is_err());
    Ok(())
}
