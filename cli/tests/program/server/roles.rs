//! Roles belong to the server. Power cuts: `orrery-chaos roles`.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use super::Server;
use crate::common::run;
use flate2::read::GzDecoder;
use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

const ADMIN: &str = "orrery";

fn verifier(server: &Server, database: &str, role: &str) -> String {
    server
        .enter(ADMIN, database)
        .value(&format!("select rolpassword from pg_authid where rolname = '{role}'"))
}

/// What a database's file says without its server.
fn in_file(home: &Path, database: &str, sql: &str) -> String {
    run(home, &[&format!("data/{database}.db"), "-At", "-c", sql], "").ok().trim().to_owned()
}

fn unpack(archive: &str, home: &Path) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data").join(archive);
    tar::Archive::new(GzDecoder::new(File::open(path).unwrap())).unpack(home).unwrap();
}

#[test]
fn a_change_of_a_role_holds_in_every_database_at_once() {
    let mut server = Server::start("");
    let mut admin = server.connect();
    admin.ok("create database shop");
    admin.ok("create user ann password 'old'; create role staff; grant staff to ann; create user leaver superuser; create user other");
    let mut in_shop = server.enter(ADMIN, "shop");
    in_shop.ok("create table t as select 1 as n; grant select on t to staff");
    let (mut ann, mut leaver) = (server.enter("ann", "shop"), server.enter("leaver", "shop"));
    ann.ok("begin isolation level repeatable read; table t");
    // It holds the lock on all definitions of its database.
    in_shop.ok("begin; create table open ()");
    let old = verifier(&server, "shop", "ann");
    admin.ok("alter role ann password 'new' nologin; revoke staff from ann; drop role leaver");
    ann.refused("table t", "42501");
    leaver.refused("table t", "42501");
    let new = verifier(&server, "postgres", "ann");
    assert!(
        new != old && new == verifier(&server, "shop", "ann") && new == verifier(&server, "template1", "ann")
    );
    assert_eq!([server.refusal("ann", "shop"), server.refusal("leaver", "shop")], ["28000", "28000"]);

    // The copy in that file is still the old one.
    server.restart();
    assert_eq!(
        (verifier(&server, "shop", "ann"), server.refusal("ann", "shop")),
        (new.clone(), "28000".to_owned())
    );
    server.kill();
    let copies = "select rolname, rolpassword from pg_authid where rolname in ('ann', 'staff', 'leaver', 'other') order by 1";
    assert_eq!(in_file(server.home.path(), "shop", copies), format!("ann|{new}\nstaff|NULL"));
}

#[test]
fn role_statements_are_part_of_their_transaction() {
    let server = Server::start("");
    let mut admin = server.connect();
    admin.ok("create database shop");
    let mut in_shop = server.enter(ADMIN, "shop");
    admin.ok("begin; create user ann; savepoint s; create user bob; rollback to s; grant create on database shop to ann");
    in_shop.ok("create user carl");
    assert_eq!(
        admin.value("select string_agg(usename::text, ' ' order by 1) from pg_user where not usesuper"),
        "ann carl"
    );
    assert_eq!(server.refusal("ann", "shop"), "28000");
    admin.ok("commit");
    server.enter("ann", "shop").ok("create schema hers");
    assert_eq!(server.refusal("bob", "shop"), "28000");

    for (first, second, code) in [
        ("create role twice", "create role twice", "42710"),
        ("alter role carl password 'a'", "alter role carl nologin", "40001"),
        ("grant twice to carl", "grant carl to twice", "0LP01"),
        ("create table t (); grant select on t to carl", "drop role carl", "42704"),
        ("drop role twice", "create table u (); alter table u owner to twice", "2BP01"),
    ] {
        admin.ok(&format!("begin; {first}"));
        in_shop.ok(second);
        admin.refused("commit", code);
    }
    admin.refused("drop role ann", "2BP01");
    admin.refused("drop role twice", "2BP01");
    assert_eq!(admin.error_field(b'D'), "1 object in database shop");
    in_shop.ok("drop owned by twice");
    admin.ok("drop role twice");
}

#[test]
fn a_database_is_granted_limited_and_renamed_from_any_other() {
    let mut server = Server::start("");
    let mut admin = server.enter(ADMIN, "template1");
    admin.ok("create table from_template as select 7 as n");
    admin.ok("create database app");
    admin.ok("create user app createdb; create user guest; revoke connect on database app from public; alter database app owner to app;
         alter database app connection limit 1; alter database app set work_mem = '1MB'; alter role app in database app set lock_timeout = 9");
    assert_eq!(admin.value("select has_database_privilege('guest', 'app', 'connect'), datconnlimit from pg_database where datname = 'app'"), "f|1");
    let mut app = server.enter("app", "app");
    assert_eq!(app.value("select current_setting('work_mem'), current_setting('lock_timeout')"), "1MB|9ms");
    assert_eq!([server.refusal("guest", "app"), server.refusal("app", "app")], ["42501", "53300"]);
    let mut guest = server.enter("guest", "postgres");
    for sql in [
        "alter database app rename to mine",
        "alter database app connection limit 5",
        "drop database app",
        "alter database app owner to guest",
    ] {
        guest.refused(sql, "42501");
    }
    admin.refused("drop role app", "2BP01");
    app.ok("alter role app password 'changed'");
    drop(app);
    let mut owner = server.enter("app", "postgres");
    owner.refused("alter database app rename to postgres", "42P04");
    owner.ok("alter database app rename to store");
    owner.ok("alter database store allow_connections false");
    assert_eq!([server.refusal("app", "app"), server.refusal("app", "store")], ["3D000", "55000"]);
    owner.ok("alter database store allow_connections true");
    server.restart();
    assert_eq!(
        server.enter(ADMIN, "store").value("select n, current_setting('work_mem') from from_template"),
        "7|1MB"
    );
    server.enter("app", "postgres").ok("drop database store");
    server.connect().refused("drop database template1", "42809");
    server.connect().ok("drop role app");
}

#[test]
fn copies_that_differ_stay_local_until_they_are_merged() {
    let home = tempfile::tempdir().unwrap();
    fs::create_dir(home.path().join("data")).unwrap();
    let common = "create user same; create role staff; create table t (); grant select on t to staff";
    in_file(
        home.path(),
        "a",
        &format!(
            "{common}; create user ann createrole password 'a'; grant staff to same; create user boss superuser"
        ),
    );
    in_file(
        home.path(),
        "b",
        &format!(
            "{common}; create user ann password 'b'; create table hers (); alter table hers owner to ann"
        ),
    );
    let mut server = Server::start_in(home, "");
    assert!(server.log().contains(r#"role "ann" is local in database "a", "b""#), "{}", server.log());
    let refusals = ["same", "ann", "boss"].map(|user| server.refusal(user, "postgres"));
    assert_eq!(refusals, ["", "28000", "28000"]);
    // The groups have different members, so `same` gains nothing in the other database.
    server.enter("same", "a").ok("table t");
    server.enter("same", "b").refused("table t", "42501");
    let mut ann = server.enter("ann", "a");
    for sql in
        ["alter role same password 'taken'", "grant same to ann", "drop role same", "alter role ann merge"]
    {
        ann.refused(sql, "42501");
    }
    ann.ok("create user helper; grant staff to helper");
    assert_eq!(server.refusal("helper", "b"), "28000");
    let of_b = verifier(&server, "b", "ann");
    assert_eq!(ann.query("alter role ann password 'c'"), "warning 01000; ALTER ROLE; ready I");
    server.enter(ADMIN, "a").refused("grant connect on database b to ann", "42704");
    server.restart();
    assert!(server.log().contains(r#"role "ann" is local"#) && verifier(&server, "b", "ann") == of_b);

    let of_a = verifier(&server, "a", "ann");
    let mut in_b = server.enter("ann", "b");
    server.enter(ADMIN, "a").ok("alter role ann merge");
    in_b.ok("table hers");
    assert_eq!(
        [verifier(&server, "b", "ann"), verifier(&server, "postgres", "ann")],
        [of_a.clone(), of_a.clone()]
    );
    assert_eq!(server.connect().query("alter role ann nocreaterole"), "ALTER ROLE; ready I");
    server.restart();
    assert!(!server.log().contains(r#"role "ann""#));
    server.kill();
    assert_eq!(
        in_file(
            server.home.path(),
            "b",
            "select rolpassword from pg_authid join pg_tables on rolname = tableowner where tablename = 'hers'"
        ),
        of_a
    );
}

#[test]
fn a_released_directory_and_restored_files_bring_their_roles() {
    let home = tempfile::tempdir().unwrap();
    unpack("released-432e227.tar.gz", home.path());
    unpack("released-e754d60.tar.gz", home.path());
    fs::rename(home.path().join("served/directory"), home.path().join("data")).unwrap();
    let mode = |server: &Server, file: &str| {
        fs::metadata(server.home.path().join("data").join(file)).unwrap().permissions().mode() & 0o777
    };
    fs::set_permissions(home.path().join("data/shop.db"), Permissions::from_mode(0o644)).unwrap();
    let server = Server::start_in(home, "");
    let (home, mut admin) = (server.home.path(), server.connect());
    assert!(
        server.log().lines().any(|it| it.contains("chmod 600") && it.contains("shop.db")),
        "{}",
        server.log()
    );
    assert!(!server.log().contains("is local"), "{}", server.log());
    assert_eq!(server.enter("ann", "shop").value("select string_agg(body, ',') from notes"), "hers");
    let old = verifier(&server, "shop", "ann");
    admin.ok("alter role ann password 'new'");
    assert_ne!(verifier(&server, "shop", "ann"), old);
    admin.refused("drop role shop", "2BP01");

    run(home, &["restore", "served/backup/shop.db", "--data", "data", "--as", "monday"], "").ok();
    assert_eq!(verifier(&server, "monday", "ann"), old);
    assert!(server.log().contains(r#"role "ann" is local in database "monday""#), "{}", server.log());
    admin.ok("alter role shop nologin");
    assert_eq!(server.refusal("shop", "monday"), "28000");
    admin.ok("alter role ann merge");
    assert_eq!(verifier(&server, "monday", "ann"), verifier(&server, "shop", "ann"));
    assert_eq!(server.enter("ann", "monday").value("select string_agg(body, ',') from notes"), "hers");

    fs::rename(home.join("fixtures/roles/db"), home.join("data/clinic.db")).unwrap();
    assert_eq!(server.enter("nurse", "clinic").value("select pg_has_role('staff', 'member')"), "t");
    assert_eq!(
        ["shop.db", "monday.db", "template1.db", "roles"].map(|it| mode(&server, it)),
        [0o644, 0o600, 0o600, 0o600]
    );
}

#[test]
fn a_restored_database_does_not_let_a_dropped_user_into_the_others() {
    let server = Server::start("");
    let (home, mut admin) = (server.home.path(), server.connect());
    admin.ok("create user ann");
    admin.ok("create database shop");
    let me = admin.value("select current_user");
    server.enter(&me, "shop").ok("create table t (a int); grant select on t to ann");
    run(home, &["backup", "data", "backup"], "").ok();
    server.enter(&me, "shop").ok("drop owned by ann");
    admin.ok("drop role ann");
    run(home, &["restore", "backup/shop.db", "--data", "data", "--as", "monday"], "").ok();
    server.enter(&me, "monday").ok("table t");
    assert_eq!(server.refusal("ann", "shop"), "28000");
    assert_eq!(admin.value("select count(*) from pg_roles where rolname = 'ann'"), "0");
}

#[test]
fn sessions_of_all_databases_are_seen_and_signalled_by_those_who_may() {
    let server = Server::start("");
    let mut admin = server.connect();
    admin.ok("create user ann; create user bob; create user guard in role pg_signal_backend");
    admin.ok("create database shop owner ann");
    let (mut ann, mut bob) = (server.enter("ann", "shop"), server.enter("bob", "postgres"));
    ann.ok("create table t (id int primary key, n int); insert into t values (1, 1); begin");
    ann.extended("update t set n = 2 where id = 1").sync();
    let seen = "select datname, state, query, client_port, backend_start < now() from pg_stat_activity where usename = 'ann'";
    assert_eq!(admin.value(seen), "shop|idle in transaction|update t set n = 2 where id = 1|-1|t");
    assert_eq!(bob.value(seen), "shop|NULL|<insufficient privilege>|NULL|NULL");
    assert_eq!(admin.value("select ssl from pg_stat_ssl join pg_stat_activity a using (pid) join pg_database d on d.oid = datid where d.datname = 'shop'"), "f");
    assert_eq!(ann.begin("copy t from stdin").answer(), "G");
    assert_eq!(admin.value(seen), "shop|active|copy t from stdin|-1|t");
    let end = |user: &str| {
        format!("select pg_terminate_backend(pid) from pg_stat_activity where usename = '{user}'")
    };
    bob.refused(&end("ann"), "42501");
    let mut guard = server.enter("guard", "postgres");
    guard.refused(&end(server.told("-U")), "42501");
    assert_eq!(guard.value(&end("ann")), "t");
    assert_eq!(ann.answers(), "fatal 57P01; closed");
}

#[test]
fn some_settings_are_a_superusers() {
    let server = Server::start("");
    server.connect().ok("create user ann; alter role ann set temp_file_limit = '100kB'");
    assert_eq!(
        server.login(&[("user", "ann"), ("options", "-c Deadlock_Timeout=1h")]).err().unwrap(),
        "42501"
    );
    let mut ann = server.enter("ann", "postgres");
    for sql in [
        "set log_min_duration_statement = -1",
        "select set_config('Temp_File_Limit', '-1', false)",
        "alter role ann reset temp_file_limit",
    ] {
        ann.refused(sql, "42501");
    }
    ann.ok("alter role ann reset all");
    let mut ann = server.enter("ann", "postgres");
    ann.ok("set work_mem = '64kB'");
    let rows = |count| format!("select md5(n::text) from generate_series(1, {count}) n order by 1");
    ann.refused(&rows(20_000), "53400");
    ann.refused(&format!("declare c cursor with hold for {}", rows(20_000)), "53400");
    ann.ok(&rows(10));
}

#[test]
fn a_role_that_does_not_exist_keeps_its_salt_over_a_restart() {
    let mut server = Server::start("");
    let salt = |server: &Server| {
        let (mut client, first) = (super::Client::remote(server), b"n,,n=,r=nonce");
        client.startup(3 << 16, &[("user", "nobody"), ("database", "postgres")]).answer();
        let answer =
            client.message(b'p', &[b"SCRAM-SHA-256\0", &(first.len() as u32).to_be_bytes(), first]).answer();
        answer.split_once(",s=").unwrap().1.to_owned()
    };
    let before = salt(&server);
    server.restart();
    assert_eq!(salt(&server), before);
}

/// The server that wrote the directory was killed.
#[test]
fn a_released_list_of_roles_holds() {
    let home = tempfile::tempdir().unwrap();
    unpack("released-9bf7ff8.tar.gz", home.path());
    let server = Server::start_in(home, "");
    assert_eq!(server.enter("ann", "shop").value("select n from t"), "42");
    assert_eq!([server.refusal("bob", "shop"), server.refusal("gone", "postgres")], ["42501", "28000"]);
    assert_eq!(verifier(&server, "shop", "ann"), verifier(&server, "postgres", "ann"));
    let limit = "select datconnlimit from pg_database where datname = 'shop'";
    assert_eq!(server.enter(ADMIN, "postgres").value(limit), "7");
}
