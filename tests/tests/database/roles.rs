//! Roles where one session's statements are not enough: logins, rights that change under prepared statements and open transactions, the
//! past, and what one role learns of another. The rest is in `slt/access`.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod dropped_columns;

use orrery_base::{Error, Result};
use orrery_drivers::{Driver, MemoryDriver, run};
use orrery_engine::{Credentials, Database, DatabaseOptions, Execution, Session};
use orrery_types::columns::datum_at;
use orrery_types::datum::Datum;
use orrery_types::text;

/// A database with the roles `ann` and `bob`, and a table that both may read.
struct Shop {
    driver: MemoryDriver,
    database: Database,
}

impl Shop {
    fn empty() -> Shop {
        let driver = MemoryDriver::new();
        let options = DatabaseOptions { name: Some("shop".to_owned()), ..Default::default() };
        let database = run(&driver, Database::open(driver.hooks(), options)).unwrap();
        Shop { driver, database }
    }

    fn new() -> Shop {
        let shop = Shop::empty();
        shop.admin("create user ann password 'pencil'; create user bob;
             create table t (id int primary key, who text, n int check (n > 0)); insert into t values (1, 'ann', 1), (2, 'bob', 2);
             grant select on t to ann, bob");
        shop
    }

    fn admin(&self, script: &str) -> String {
        let session = self.database.session();
        let all = session.parse(script).unwrap();
        all.iter().map(|it| self.rows(&session, it.text(), &[]).unwrap()).collect()
    }

    /// The values of a statement, which stays prepared, with blanks between.
    fn rows(&self, session: &Session, sql: &str, params: &[Datum]) -> Result<String> {
        let execution = run(&self.driver, session.execute(&session.prepare(sql)?, params.to_vec()))?;
        let Execution::Rows(mut rows) = execution else { return Ok(String::new()) };
        let mut values = Vec::new();
        while let (rest, Some(batch)) = run(&self.driver, rows.next_batch())? {
            rows = rest;
            for row in 0..batch.row_count {
                for (column, field) in batch.columns.iter().zip(rows.fields()) {
                    values.push(text::format(&datum_at(&**column, field.ty, row)?, field.ty, rows.format()));
                }
            }
        }
        Ok(values.join(" "))
    }

    /// The values, or the SQLSTATE.
    fn ask(&self, session: &Session, sql: &str) -> String {
        self.rows(session, sql, &[]).unwrap_or_else(code)
    }

    fn credentials(&self, role: &str) -> Option<Credentials> {
        run(&self.driver, self.database.credentials(role)).unwrap()
    }
}

fn code(error: Error) -> String {
    error.code().as_str().to_owned()
}

#[test]
fn credentials_follow_the_role_and_the_database() {
    let shop = Shop::new();
    assert!(shop.credentials("nobody").is_none());
    let ann = shop.credentials("ann").unwrap();
    assert!(ann.can_login && ann.can_connect && !ann.is_superuser && !ann.owns_database);
    assert!(ann.verifier.unwrap().starts_with("SCRAM-SHA-256$4096:"));
    shop.admin("alter role ann valid until '1960-01-01'; alter role ann set work_mem = '2MB'; alter database shop set work_mem = '1MB';
         revoke connect on database shop from public; alter database shop owner to bob");
    let (ann, bob) = (shop.credentials("ann").unwrap(), shop.credentials("bob").unwrap());
    assert!(ann.verifier.is_none() && !ann.can_connect && bob.can_connect && bob.owns_database);
    assert_eq!(ann.settings.iter().map(|it| &it.1).collect::<Vec<_>>(), ["1MB", "2MB"]);
    assert_eq!(shop.ask(&shop.database.session_as("bob"), "create table of_the_owner ()"), "");
}

#[test]
fn the_database_goes_by_its_name() {
    let shop = Shop::new();
    let ann = shop.database.session_as("ann");
    assert_eq!(
        shop.ask(
            &ann,
            "select current_database(), 'shop.public.t'::regclass::text, count(*) from shop.public.t"
        ),
        "shop t 2"
    );
    assert_eq!(shop.ask(&ann, "select table_catalog from information_schema.tables"), "shop");
    assert_eq!(shop.ask(&ann, "select * from orrery.public.t"), "0A000");
}

#[test]
fn a_table_that_was_created_again_asks_an_older_snapshot_to_retry() {
    let shop = Shop::new();
    let ann = shop.database.session_as("ann");
    shop.ask(&ann, "begin isolation level repeatable read");
    shop.ask(&ann, "select 1");
    shop.admin("drop table t; create table t (id int); grant select on t to ann");
    assert_eq!(shop.ask(&ann, "select count(*) from t"), "40001");
    shop.ask(&ann, "rollback");
    assert_eq!(shop.ask(&ann, "select count(*) from t"), "0");
}

#[test]
fn revoke_and_new_policies_reach_prepared_statements_and_open_transactions() {
    for begin in ["select", "begin", "begin isolation level repeatable read"] {
        for (change, expected) in
            [("revoke select on t from ann", "42501"), ("alter table t enable row level security", "")]
        {
            let shop = Shop::new();
            let ann = shop.database.session_as("ann");
            let read =
                || shop.rows(&ann, "select who from t where id = $1", &[Datum::Int4(2)]).unwrap_or_else(code);
            assert_eq!([read(), read()], ["bob", "bob"]);
            shop.ask(&ann, begin);
            shop.ask(&ann, "select 1");
            shop.admin(change);
            assert_eq!(read(), expected, "{begin}; {change}");
        }
    }
}

#[test]
fn a_statement_that_a_superuser_prepared_runs_with_the_rights_of_who_runs_it() {
    let shop = Shop::new();
    let root = shop.database.session();
    let delete = root.prepare("delete from t where id = 1").unwrap();
    let as_of =
        |session: &Session| run(&shop.driver, session.execute(&delete, Vec::new())).map(drop).map_err(code);
    assert_eq!(as_of(&root), Ok(()));
    assert_eq!(as_of(&shop.database.session_as("ann")).unwrap_err(), "42501");
    shop.ask(&root, "set role bob");
    assert_eq!(as_of(&root).unwrap_err(), "42501");
}

#[test]
fn a_session_is_no_more_than_its_login_allows_now() {
    let shop = Shop::new();
    shop.admin("grant bob to ann");
    let ann = shop.database.session_as("ann");
    assert_eq!(shop.ask(&ann, "set session authorization orrery"), "42501");
    assert_eq!(shop.ask(&ann, "select set_config('session_authorization', 'bob', false)"), "42501");
    shop.ask(&ann, "set role bob");
    assert_eq!(ann.current_role(), "bob");
    shop.admin("revoke bob from ann");
    assert_eq!(shop.ask(&ann, "select 1"), "42501");
    shop.ask(&ann, "discard all");
    shop.admin("alter role ann rename to anne; create role ann superuser");
    assert_eq!(shop.ask(&ann, "select current_user"), "anne");
    shop.admin("drop owned by anne; drop role anne");
    assert_eq!([shop.ask(&ann, "select 1"), shop.ask(&ann, "checkpoint")], ["42501", "42501"]);
}

#[test]
fn the_past_is_read_with_the_rights_of_today() {
    let shop = Shop::new();
    shop.admin("create view v as select id from t; grant select on v to bob");
    let (ann, bob) = (shop.database.session_as("ann"), shop.database.session_as("bob"));
    let then = shop.admin("select now()");
    while shop.admin("select now()") == then {}
    let past = |relation| format!("select id from {relation} as of system time '{then}'");
    shop.admin(
        "delete from t; revoke all on t from bob; create or replace view v as select id from t where id = 2;
         alter table t enable row level security; create policy own on t using (who = current_user)",
    );
    for query in [&past("t"), "select id from t for system_time all"] {
        assert_eq!([shop.ask(&ann, query), shop.ask(&bob, query)], ["1", "42501"], "{query}");
    }
    assert_eq!(shop.ask(&bob, &past("v")), "2");
    shop.admin("grant select on v to ann; alter policy own on t using (id in (select id from v))");
    assert_eq!(shop.ask(&ann, &past("t")), "0A000");
    shop.admin("drop table t cascade");
    assert_eq!(shop.ask(&ann, &past("t")), "42501");
}

#[test]
fn passwords_and_the_statements_of_others_stay_hidden() {
    let shop = Shop::new();
    let (ann, bob) = (shop.database.session_as("ann"), shop.database.session_as("bob"));
    for wrong in ["password hunter2", "password 'a' 'hunter2'", "password 'hunter2", "pasword 'hunter2'"] {
        let error = shop.rows(&ann, &format!("alter role ann {wrong}"), &[]).unwrap_err();
        assert!(!format!("{error:?}").contains("hunter2"), "{error:?}");
    }
    assert_eq!(shop.ask(&ann, "alter role ann password 'hunter2'"), "");
    let of_ann = "select query from pg_stat_activity where usename = 'ann'";
    assert_eq!(shop.admin(of_ann), "alter role ann password ?");
    assert!(!shop.admin("select statement from orrery.statements").contains("hunter2"));
    for query in [of_ann, "select distinct statement from orrery.statements"] {
        assert_eq!(shop.ask(&bob, query), "<insufficient privilege>");
    }
    assert_eq!(code(run(&shop.driver, bob.schema_script()).unwrap_err()), "42501");
}

#[test]
fn errors_show_no_values_that_may_not_be_read() {
    let shop = Shop::new();
    shop.admin("grant update on t to ann, bob; revoke select on t from bob");
    let error = |role| shop.rows(&shop.database.session_as(role), "update t set n = 0", &[]).unwrap_err();
    assert_eq!(error("ann").detail(), Some("Failing row contains (1, ann, 0)."));
    assert_eq!((error("bob").detail(), &*code(error("bob"))), (None, "23514"));
}

#[test]
fn copy_asks_for_privileges_and_files_are_for_superusers() {
    let shop = Shop::new();
    let ann = shop.database.session_as("ann");
    let copy_in =
        || run(&shop.driver, ann.copy_in(&ann.prepare("copy t from stdin").unwrap())).map(drop).map_err(code);
    assert_eq!(copy_in().unwrap_err(), "42501");
    shop.admin("grant insert on t to ann; revoke select on t from ann");
    assert_eq!(copy_in(), Ok(()));
    assert_eq!(shop.ask(&ann, "copy t from 'rows.csv'"), "42501");
    let copy_out = run(&shop.driver, ann.copy_out(&ann.prepare("copy t to stdout").unwrap()));
    assert_eq!(copy_out.map(drop).map_err(code).unwrap_err(), "42501");
    shop.admin("alter table t enable row level security");
    assert_eq!(copy_in().unwrap_err(), "0A000");
}

#[test]
fn the_rights_of_a_definer_end_with_its_function() {
    let shop = Shop::new();
    shop.admin("create table hidden as select 7 as n;
         create function bump() returns int language sql security definer as 'update hidden set n = n + 1 returning 0'");
    let ann = shop.database.session_as("ann");
    let described = run(&shop.driver, ann.describe_statement(&ann.prepare("select bump()").unwrap()));
    assert_eq!(described.unwrap().fields.unwrap()[0].name, "bump");
    assert_eq!(shop.ask(&ann, "select bump from bump()"), "0");
    assert_eq!(shop.ask(&ann, "select (select n from hidden) from bump()"), "42501");
    assert_eq!(shop.ask(&ann, "select n from hidden"), "42501");
}

#[test]
fn unknown_roles_pass_only_embedded_and_before_the_first_role() {
    let shop = Shop::empty();
    shop.admin("create table t ()");
    let hash = || run(&shop.driver, shop.database.state_hash(Vec::new())).unwrap();
    let (before, grant) = (hash(), "grant select on t to stranger");
    shop.admin(grant);
    assert_eq!(hash(), before);
    assert_eq!(shop.ask(&shop.database.session_as("orrery"), grant), "42704");
    shop.admin("create role first");
    assert_eq!(shop.ask(&shop.database.session(), grant), "42704");
}

#[test]
fn an_export_fills_materialized_views_as_their_owners() {
    let shop = Shop::new();
    shop.admin(
        "alter table t enable row level security; create policy own on t using (who = current_user);
         create materialized view m as select id from t; alter materialized view m owner to ann",
    );
    let (script, copy) = (run(&shop.driver, shop.database.session().schema_script()).unwrap(), Shop::empty());
    let rows = vec!["insert into t values (1, 'ann'), (2, 'bob')".to_owned()];
    copy.admin(&[script.before, rows, script.after].concat().join(";"));
    assert_eq!(copy.admin("select id from m"), "1");
}

#[test]
fn time_travel_gives_back_no_revoked_right() {
    let shop = Shop::new();
    shop.admin(
        "create table members (who text); insert into members values ('bob');
         create table files (body text, secret text); insert into files values ('closed', 'key');
         create view barred with (security_barrier) as select body from files, members where who = 'bob';
         create view plain as select body from files where current_user in (select who from members);
         create view joined as select body from files, t where id = 1;
         create function is_member() returns boolean security definer return session_user in (select who from members);
         create view by_function as select body from files where is_member();
         create function mine() returns setof text security definer language sql
             as 'select body from public.files where session_user in (select who from public.members)';
         create function in_steps() returns setof text security definer language sql
             as 'select 1; select body from public.files where session_user in (select who from public.members)';
         grant select on barred, plain, joined, by_function to ann, bob; grant select on files, members to ann",
    );
    let then = shop.admin("select now()");
    while shop.admin("select now()") == then {}
    shop.admin("delete from members; alter table files drop secret");
    let (ann, bob) = (shop.database.session_as("ann"), shop.database.session_as("bob"));
    let old = |relation| format!("select * from {relation} it as of system time '{then}'");
    for relation in ["barred", "plain", "by_function", "mine()", "in_steps()"] {
        assert_eq!(shop.ask(&bob, &old(relation)), "0A000", "{relation}");
    }
    assert_eq!([shop.ask(&bob, &old("joined")), shop.ask(&ann, &old("barred"))], ["closed", "closed"]);
    shop.admin("grant select on files to bob");
    assert_eq!([shop.ask(&ann, &old("files")), shop.ask(&bob, &old("files"))], ["closed key", "closed"]);
}

#[test]
fn excluded_and_system_columns_need_their_privileges() {
    let shop = Shop::new();
    shop.admin("revoke select on t from bob; grant insert, update, select (id) on t to bob");
    let bob = shop.database.session_as("bob");
    let upsert =
        |value| format!("insert into t values (1, 'x', 1) on conflict (id) do update set n = {value}");
    assert_eq!(
        [shop.ask(&bob, &upsert("excluded.n")), shop.ask(&bob, &upsert("excluded.id"))],
        ["42501", ""]
    );
    assert_eq!(shop.ask(&bob, "select tableoid from t"), "42501");
}
