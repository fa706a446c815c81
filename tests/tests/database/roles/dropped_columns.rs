//! A column that was dropped after a snapshot: who may still read it, and that statements go on without it.

use super::Shop;
use orrery_drivers::run;
use orrery_engine::Session;

impl Shop {
    /// A session of this role whose transaction has taken its snapshot.
    fn snapshot_of(&self, role: &str) -> Session {
        let session = self.database.session_as(role);
        self.ask(&session, "begin isolation level repeatable read");
        self.ask(&session, "select 1");
        session
    }

    /// The clause that reads the database as it is now.
    fn as_of_now(&self) -> String {
        let now = self.admin("select now()");
        while self.admin("select now()") == now {}
        format!("as of system time '{now}'")
    }
}

/// What Ann gets for a query when `change` follows her snapshot. A transaction and time travel must agree.
fn read_after(definition: &str, change: &str, query: &str) -> String {
    let shop = Shop::new();
    shop.admin(definition);
    let (ann, then) = (shop.snapshot_of("ann"), shop.as_of_now());
    shop.admin(change);
    let answer = shop.ask(&ann, query);
    assert_eq!(shop.ask(&shop.database.session_as("ann"), &format!("{query} {then}")), answer, "{query}");
    answer
}

const PLAIN: &str = "create table f (id int, secret text); insert into f values (1, 'key')";
const PARTITIONED: &str = "create table f (id int, secret text) partition by range (id);
    create table part partition of f default; insert into f values (1, 'key')";

#[test]
fn statements_go_on_without_it() {
    let definitions = [
        "create table f (id int, secret int default 1 check (secret > 0))",
        "create table f (id int, secret int); create index on f ((secret + 1)) where secret > 0",
        "create table f (id int, secret int, next int generated always as (secret + 1) stored)",
        "create table f (id int, secret int) partition by range (id); create table part partition of f default",
        "create table f (id int, secret int); create table child () inherits (f)",
    ];
    let statements = [
        ("select id from f", "1"),
        ("select * from f for update", "1"),
        ("insert into f (id) values (2) returning *", "2"),
        ("update f set id = 3 returning *", "3"),
        ("delete from f returning id", "1"),
        ("insert into f (id, secret) values (2, 2)", "42703"),
        ("delete from f where secret = 1", "42703"),
    ];
    for definition in definitions {
        for (statement, expected) in statements {
            let shop = Shop::new();
            shop.admin(&format!(
                "{definition}; insert into f (id) values (1); grant select (id), insert, update (id), delete on f to ann"
            ));
            let ann = shop.snapshot_of("ann");
            shop.admin("alter table f drop secret cascade");
            assert_eq!(shop.ask(&ann, statement), expected, "{definition}; {statement}");
        }
    }
}

#[test]
fn a_write_can_be_retried_when_a_sequence_or_a_function_went_with_it() {
    let definitions = [
        "create table f (id int, n serial); grant usage on f_n_seq to ann",
        "create table f (id int, n int default same(1))",
        "create table f (id int, n int check (same(n) > 0))",
        "create table f (id int, n int); create index on f (same(n))",
        "create table f (id int, n int); create index on f (id) where same(n) > 0",
    ];
    for definition in definitions {
        let shop = Shop::new();
        shop.admin(&format!(
            "create function same(n int) returns int immutable return n; {definition};
             insert into f values (1, 1); grant all on f to ann"
        ));
        let ann = shop.snapshot_of("ann");
        shop.admin("alter table f drop n; drop function same");
        assert_eq!(shop.ask(&ann, "select id from f where id = 1"), "1", "{definition}");
        assert_eq!(shop.ask(&ann, "insert into f (id) values (2)"), "40001", "{definition}");
    }
}

#[test]
fn a_definer_does_not_pass_it_on() {
    let bodies =
        [("sql", "select * from public.f"), ("plpgsql", "begin return query select * from public.f; end")];
    for (language, body) in bodies {
        let change = format!(
            "alter table f drop secret;
             create function all_of() returns setof f security definer language {language} as '{body}'"
        );
        assert_eq!(read_after(PLAIN, &change, "select * from all_of() found"), "1", "{language}");
    }
}

#[test]
fn the_row_variables_of_a_routine_lack_it_too() {
    let definition = "create table f (secret text, note text); insert into f values ('key', 'open');
        create function note() returns text security definer language plpgsql
            as 'declare found public.f; begin select * into found from public.f; return found.note; end'";
    assert_eq!(read_after(definition, "alter table f drop secret", "select * from note() found"), "open");
}

#[test]
fn a_later_right_does_not_cover_it() {
    let later = [
        ("grant select on f to ann", "select * from f"),
        ("grant select on f to ann", "select (f).* from f"),
        ("grant pg_read_all_data to ann", "select * from f"),
        ("alter table f rename to g; grant select on g to ann", "select * from f"),
        ("create schema s; alter table f set schema s; grant select on s.f to ann", "select * from f"),
        (
            "create view v as select concat(to_jsonb(f) ->> 'secret', id) from f; grant select on v to ann",
            "select * from v",
        ),
    ];
    for definition in [PLAIN, PARTITIONED] {
        for (right, query) in later {
            let answer = read_after(definition, &format!("alter table f drop secret; {right}"), query);
            assert_eq!(answer, "1", "{definition}; {right}; {query}");
        }
    }
}

#[test]
fn the_key_and_the_statistics_do_not_show_it() {
    let definition =
        "create table f (id int, secret text primary key); insert into f values (1, 'key'); analyze f";
    let read = |query| read_after(definition, "alter table f drop secret; grant select on f to ann", query);
    assert_eq!(read("select ctid from f"), "42501");
    assert_eq!(read("select string_agg(attname, ' ') filter (where tablename = 'f') from pg_stats"), "id");
}

#[test]
fn a_rule_does_not_copy_it() {
    let shop = Shop::new();
    shop.admin(&format!("{PLAIN}; create table log (old text); grant select on log to ann"));
    let ann = shop.snapshot_of("ann");
    shop.admin(
        "alter table f drop secret; grant delete on f to ann;
         create rule keep as on delete to f do instead insert into log values (old::text)",
    );
    shop.ask(&ann, "delete from f");
    assert_eq!(shop.ask(&ann, "table log"), "(1)");
}

#[test]
fn each_table_of_a_family_goes_by_its_own_rights() {
    let definition = format!("{PARTITIONED}; grant select on f to ann");
    let read = |change, query| read_after(&definition, change, query);
    assert_eq!(read("alter table f drop secret", "select * from f"), "1 key");
    assert_eq!(read("alter table f drop secret", "select * from part"), "42501");
    assert_eq!(read("alter table f drop secret; grant select on part to ann", "select * from part"), "1");
    let detach =
        "alter table f detach partition part; alter table part drop secret; grant select on part to ann";
    assert_eq!([read(detach, "select * from f"), read(detach, "select * from part")], ["1 key", "1"]);
}

#[test]
fn a_right_on_some_rows_or_without_the_schema_does_not_count() {
    let under_policy = format!(
        "{PLAIN}; insert into f values (2, 'mine'); grant select on f to ann;
         alter table f enable row level security; create policy own on f using (id = 2)"
    );
    let change =
        "alter table f drop secret; create view v as select f::text from f; grant select on v to ann";
    assert_eq!(read_after(&under_policy, change, "select * from v"), "(1) (2)");

    let in_schema =
        format!("{PLAIN}; create schema s; alter table f set schema s; grant select on s.f to ann");
    let change = "alter table s.f drop secret; grant usage on schema s to ann";
    assert_eq!(read_after(&in_schema, change, "select * from s.f"), "1");
}

#[test]
fn a_stored_row_of_its_table_does_not_show_it() {
    let definition = format!(
        "{PLAIN}; create type pair as (rows f[], n int); create table kept (id int, one f, many pair);
         insert into kept select 7, f, (array[f], 1)::pair from f; grant select on kept to ann"
    );
    let change = "alter table kept drop one, drop many; drop type pair; alter table f drop secret";
    assert_eq!(read_after(&definition, change, "select * from kept"), "7");

    let shop = Shop::new();
    shop.admin(&definition);
    let ann = shop.snapshot_of("ann");
    shop.admin("alter table kept drop one; alter type pair drop attribute rows; alter table f drop secret");
    assert_eq!(shop.ask(&ann, "select * from kept"), "40001", "the column `many` is still there");
}

#[test]
fn a_definition_that_needs_a_newer_object_asks_for_a_retry() {
    let wider_view = "alter table f add more int; create or replace view v as select id, more from f";
    let cases = [
        (wider_view, "select id from v"),
        (wider_view, "update v set id = 2"),
        (wider_view, "insert into v values (2)"),
        (
            "create type mood as enum ('sad'); create or replace view v as select id, 'sad'::mood from f",
            "select id from v",
        ),
        (
            "drop view v; alter table f alter id type text; create view v as select upper(id) from f;
             grant select on v to ann",
            "table v",
        ),
        (
            "alter table f add more int; grant select on f to ann; alter table f enable row level security;
             create policy p on f using (more = 1)",
            "select id from f",
        ),
        (
            "create sequence q; grant all on q to ann; create or replace view v as select id, nextval('q') from f",
            "select id from v",
        ),
        (
            "alter type size add value 'large'; commit; create or replace view v as select id, 'large'::size from f",
            "select id from v",
        ),
        ("alter table f drop secret; grant select on f to ann", "create temp table t (like f including all)"),
    ];
    for (change, statement) in cases {
        let shop = Shop::new();
        shop.admin(&format!("{PLAIN}; create view v as select id from f; grant all on v to ann"));
        shop.admin("create type size as enum ('small')");
        let ann = shop.snapshot_of("ann");
        shop.admin(change);
        assert_eq!(shop.ask(&ann, statement), "40001", "{change}; {statement}");
    }
}

#[test]
fn a_view_that_was_broken_before_gives_its_own_error() {
    let shop = Shop::new();
    shop.admin(
        "create function gone() returns int language sql as 'select 1';
         create function broken() returns int language sql stable as 'select gone()';
         create view v as select broken(); grant select on v to ann; drop function gone",
    );
    let ann = shop.snapshot_of("ann");
    shop.admin("create table other (id int)");
    assert_eq!(shop.ask(&ann, "table v"), "42883");
}

#[test]
fn a_definer_uses_the_views_that_do_without_it() {
    let definition = format!(
        "{PLAIN}; create view v as select secret is not null as is_set from f;
         create function set_count() returns bigint security definer language plpgsql
             as 'begin return (select count(*) from public.v where is_set); end'"
    );
    let change = "create or replace view v as select true as is_set from f; alter table f drop secret";
    assert_eq!(read_after(&definition, change, "select * from set_count() found"), "1");
}

#[test]
fn copies_lack_it() {
    let shop = Shop::new();
    shop.admin(PLAIN);
    let ann = shop.snapshot_of("ann");
    shop.admin("alter table f drop secret; grant select on f to ann");
    assert_eq!(shop.ask(&ann, "create temp table mine as table f"), "");
    assert_eq!([shop.ask(&ann, "table mine"), shop.ask(&ann, "table f")], ["1", "1"]);
    assert_eq!(shop.ask(&ann, "create temp table alike (like f)"), "");
    assert_eq!(shop.ask(&ann, "insert into alike table f returning alike::text"), "(1)");
    let copy = run(&shop.driver, ann.copy_out(&ann.prepare("copy f to stdout").unwrap())).unwrap();
    assert_eq!(copy.layout().column_count, 1);
}

#[test]
fn newer_definitions_do_not_bring_newer_rights_to_it() {
    let shop = Shop::new();
    shop.admin(&format!("{PLAIN}; create table other (id int); grant insert on other to ann"));
    let ann = shop.snapshot_of("ann");
    // The rewritten table keeps its old definition when the insert makes the transaction take the new ones.
    shop.admin("alter table f drop secret; alter table f alter id type text; grant select on f to ann; create index on other (id)");
    assert_eq!(shop.ask(&ann, "insert into other values (1)"), "");
    assert_eq!(shop.ask(&ann, "select * from f"), "1");
}
