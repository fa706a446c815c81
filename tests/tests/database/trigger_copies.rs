//! Row, deferred and statement triggers each log a table's changes. After generated statements, every log must add up to the table.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use orrery_tests::sessions::{database, value};
use orrerydb::SqlState;

const SETUP: &str = "create table log (writer text, id int, n int, sign int);
    create function by_row() returns trigger language plpgsql as $$ begin
        insert into log values (tg_name, old.id, old.n, -1), (tg_name, new.id, new.n, 1); return null; end $$;
    create function by_table() returns trigger language plpgsql as $$ begin
        if tg_op <> 'INSERT' then insert into log select 'tables', id, n, -1 from gone; end if;
        if tg_op <> 'DELETE' then insert into log select 'tables', id, n, 1 from come; end if; return null; end $$;
    create function adjust() returns trigger language plpgsql as $$ begin
        if new.n = 7 then return null; end if; new.n := new.n % 12; return new; end $$;
    create trigger adjust before update on t for each row execute function adjust();
    create trigger early after insert or update or delete on t for each row execute function by_row();
    create constraint trigger late after insert or update or delete on t initially deferred for each row execute function by_row();
    create trigger i after insert on t referencing new table come execute function by_table();
    create trigger u after update on t referencing old table gone new table come execute function by_table();
    create trigger d after delete on t referencing old table gone execute function by_table()";

/// Each `#` becomes a small number.
const CHANGES: [&str; 10] = [
    "insert into t values (#, #)",
    "insert into t select g, # from generate_series(#, #) g on conflict do nothing",
    "insert into t select g, # from generate_series(#, #) g on conflict (id) do update set n = t.n + excluded.n",
    "update t set n = n + # where id > #",
    "update t set id = # where id = #",
    "delete from t where n > #",
    "merge into t using generate_series(#, #) g on id = g when matched and n > # then delete when matched then update set n = # when not matched then insert values (g, #)",
    "with moved as (delete from t where id = # returning n) insert into t select 20 + #, n from moved",
    "savepoint s; update t set n = #; rollback to s",
    "do $$ begin update t set n = # where id < #; insert into t values (#, #); exception when unique_violation then null; end $$",
];

#[test]
fn the_logs_of_all_kinds_of_triggers_add_up_to_the_table() {
    let partitions = "partition by range (id); create table low partition of t for values from (0) to (10); create table high partition of t default";
    let rng = &mut fastrand::Rng::with_seed(1);
    for layout in ["", partitions] {
        let db = database(&format!("create table t (id int primary key, n int) {layout}; {SETUP}"));
        let mut session = db.connect();
        for _ in 0..100 {
            let template = [0; 2].map(|_| CHANGES[rng.usize(..CHANGES.len())]).join("; ");
            let sql: String = template
                .chars()
                .map(|it| if it == '#' { rng.u8(..20).to_string() } else { it.into() })
                .collect();
            if let Err(error) = session.run(&format!("begin; {sql}; commit")) {
                assert_eq!(error.code(), SqlState::UNIQUE_VIOLATION, "{sql}: {error}");
                session.run("rollback").unwrap();
            }
            let differences =
                "select coalesce(string_agg(d::text, ' '), 'none') from (select writer, id, n from
                (table log union all select unnest(array['early', 'late', 'tables']), id, n, -1 from t) s
                where id is not null group by 1, 2, 3 having sum(sign) <> 0) d";
            assert_eq!(value(&mut session, differences), "none", "{sql}");
        }
    }
}
