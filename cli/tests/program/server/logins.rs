//! Who comes in, and to which databases. SCRAM and TLS with real drivers: `tests/clients`.

use super::{Client, Server};

#[test]
fn versions_are_negotiated() {
    let server = Server::start("");
    let (mut client, user) = (Client::local(&server), ("user", server.told("-U")));
    let answers = client.startup(3 << 16 | 9, &[user, ("_pq_.new", "on")]).answers();
    assert!(
        answers.starts_with("version 3.2 _pq_.new; auth 0; ") && answers.ends_with("key; ready I"),
        "{answers}"
    );
    assert!(answers.contains(&format!("set session_authorization {};", user.1)), "{answers}");
    assert_eq!((client.key.len(), server.connect().key.len()), (36, 8));
    assert_eq!(Client::local(&server).startup(2 << 16, &[user]).answers(), "fatal 0A000; closed");
    for no_packet in [&b"GET / HTTP/1.1\r\n\r\n"[..], b"X\0\0\0\x04"] {
        assert_eq!(Client::local(&server).raw(no_packet).answers(), "closed");
    }
    let mut latin = Client::local(&server);
    let names = format!("user\0{}\0application_name\0caf", user.1);
    let answers = latin.packet(&[&(3_u32 << 16).to_be_bytes(), names.as_bytes(), b"\xe9\0\0"]).answers();
    assert!(answers.contains("set application_name caf?;"), "{answers}");
    let early =
        Client::local(&server).packet(&[&80_877_103_u32.to_be_bytes()]).startup(3 << 16, &[user]).answers();
    assert_eq!(early, "fatal 08P01; closed", "bytes before the TLS handshake");
}

#[test]
fn tcp_asks_everybody_for_a_password_unless_a_rule_rejects() {
    let server = Server::start(
        "rules = ['host all eve all reject', 'host postgres,nowhere all 127.0.0.0/8 scram-sha-256']",
    );
    for (user, database, answer) in [
        (server.told("-U"), "postgres", "auth 10 SCRAM-SHA-256"),
        ("nobody", "nowhere", "auth 10 SCRAM-SHA-256"),
        ("eve", "postgres", "fatal 28000"),
        ("nobody", "other", "fatal 28000"),
    ] {
        assert_eq!(
            Client::remote(&server).startup(3 << 16, &[("user", user), ("database", database)]).answer(),
            answer
        );
    }
    let mut hasty = Client::remote(&server);
    hasty.startup(3 << 16, &[("user", server.told("-U")), ("database", "postgres")]).answer();
    assert_eq!(hasty.query("select 1"), "fatal 08P01; closed");
}

#[test]
fn a_role_comes_in_as_far_as_it_may() {
    let server = Server::start("");
    let mut owner = server.connect();
    owner.ok("create role team; create user ann connection limit 1; create user bob; alter role ann set idle_session_timeout = '7h'");
    let mut ann = server.login(&[("user", "ann")]).unwrap();
    assert_eq!(ann.value("select current_user, current_setting('idle_session_timeout')"), "ann|7h");
    for setting in ["role", "session_authorization"] {
        assert_eq!(server.login(&[("user", "bob"), (setting, "orrery")]).err().unwrap(), "42501");
    }
    let answers =
        Client::local(&server).startup(3 << 16, &[("user", "bob"), ("database", "postgres")]).answers();
    assert!(answers.contains("set is_superuser off"), "{answers}");
    let pid = owner.value("select pg_backend_pid()");
    for sql in
        [&format!("select pg_terminate_backend({pid})"), "create database mine", "copy (select 1) to 'file'"]
    {
        assert_eq!(ann.query(sql), "error 42501; ready I", "{sql}");
    }
    owner.ok("revoke connect on database postgres from public; grant connect on database postgres to ann");
    for (user, code) in [("team", "28000"), ("nobody", "28000"), ("ann", "53300"), ("bob", "42501")] {
        assert_eq!(server.login(&[("user", user)]).err().unwrap(), code, "{user}");
    }
}

#[test]
fn databases_are_made_copied_and_dropped() {
    let mut server = Server::start("");
    server.connect().ok("create user ann createdb; create user bob createdb");
    let mut ann = server.login(&[("user", "ann")]).unwrap();
    ann.ok(r#"create database "../my shop" encoding 'utf8'"#);
    let in_shop = [("user", "ann"), ("database", "../my shop")];
    server.login(&in_shop).unwrap().ok("create table t as select current_database() as made_in");
    ann.ok(r#"create database copy template "../my shop""#);
    for (sql, code) in [
        ("create database copy", "42P04"),
        ("create database x owner bob", "42501"),
        ("drop database x", "3D000"),
    ] {
        assert_eq!(ann.query(sql), format!("error {code}; ready I"), "{sql}");
    }
    let mut bob = server.login(&[("user", "bob")]).unwrap();
    assert_eq!(bob.query("drop database copy"), "error 42501; ready I");
    assert_eq!(bob.query("create database x template copy"), "error 42501; ready I");
    assert_eq!(bob.query("begin; create database x"), "BEGIN; error 25001; ready E");

    server.restart();
    let (mut shop, mut copy) =
        (server.login(&in_shop).unwrap(), server.login(&[("database", "copy")]).unwrap());
    assert_eq!(copy.value("select made_in, current_database() from t"), "../my shop|copy");
    assert_eq!(shop.value("select pg_get_userbyid(datdba) from pg_database where datname = 'copy'"), "ann");
    assert_eq!(shop.query("drop database copy"), "error 55006; ready I");
    shop.ok("drop database copy with (force)");
    assert_eq!(copy.answers(), "fatal 57P01; closed");
    assert_eq!(server.login(&[("database", "copy")]).err().unwrap(), "3D000");
    shop.ok("create database copy");
    assert_eq!(server.login(&[("database", "copy")]).unwrap().query("table t"), "error 42P01; ready I");
}

#[test]
fn an_error_of_copy_shows_no_value_that_the_role_may_not_read() {
    let server = Server::start("");
    server.connect().ok("create user ann; create table t (a int check (a > 0), b text default 'hidden'); grant insert (a) on t to ann");
    for (user, is_shown) in [("orrery", true), ("ann", false)] {
        let mut client = server.login(&[("user", user)]).unwrap();
        client.begin("copy t (a) from stdin").message(b'd', &[b"0\n"]).message(b'c', &[]);
        assert_eq!(client.answers(), "G; error 23514; ready I");
        assert_eq!(client.error_field(b'D').contains("hidden"), is_shown, "{user}");
    }
}
