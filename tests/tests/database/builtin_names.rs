//! The product's own SQL runs no code of a user's with another role's rights, in a database that shadows every built-in name.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use orrerydb::{Connection, Database};

fn value(connection: &mut Connection, sql: &str) -> orrerydb::Result<String> {
    let statement = connection.prepare(sql)?;
    Ok(connection.query_row(&statement, &[], |row| row.text(0).to_owned())?.unwrap())
}

fn with_ann() -> Connection {
    let mut connection = Database::in_memory().unwrap().connect();
    connection
        .run("create extension timescaledb; create user ann; grant all on schema public to ann")
        .unwrap();
    connection
}

/// Each shadow fails. Some signatures are not open to PL/pgSQL.
const SHADOW_ALL: &str = "do $do$ declare definition text; begin
    foreach definition in array array(
        select format('create function public.%I(%s) returns boolean language plpgsql as $$begin raise ''shadow''; end$$',
            proname, oidvectortypes(proargtypes))
        from pg_proc where pronamespace = 'pg_catalog'::regnamespace and prokind = 'f') loop
        begin execute definition; exception when others then null; end;
    end loop;
end $do$;
drop function if exists public.format(text, text);
create function public.format(text, text) returns text language plpgsql as $$begin raise 'shadow'; end$$;
create operator public.|| (leftarg = text, rightarg = text, function = public.format);
set search_path = public, pg_catalog";

#[test]
fn built_in_routines_and_hinted_statements_ignore_shadows() {
    let connection = &mut with_ann();
    connection.run(SHADOW_ALL).unwrap();
    for expression in ["lower('A'::text)", "format('%s'::text, 'a'::text)", "''::text || 'a'::text"] {
        assert_eq!(value(connection, &format!("select {expression}")).unwrap_err().message(), "shadow");
        assert_eq!(value(connection, &format!("select /*+ builtin */ {expression}")).unwrap(), "a");
    }
    connection
        .run("create table readings (t timestamptz); select create_hypertable('readings', 't');
              insert into readings values ('2020-01-01'); select add_retention_policy('readings', interval '1 day');
              select drop_chunks('readings', interval '1 day'); select * from information_schema.columns")
        .unwrap();
    assert_eq!(value(connection, "select count(*)::text from readings").unwrap(), "0");
}

#[test]
fn a_hinted_statement_uses_the_operators_of_a_type_s_owner_only() {
    let connection = &mut with_ann();
    connection
        .run("create type mood as enum ('low', 'high');
              create function always(mood, mood) returns boolean language sql as 'select true';
              create operator @> (leftarg = mood, rightarg = mood, function = always);
              set role ann; create operator <@ (leftarg = mood, rightarg = mood, function = always); reset role")
        .unwrap();
    let query = |operator| format!("select /*+ builtin */ ('low'::mood {operator} 'high'::mood)::text");
    assert_eq!(value(connection, &query("@>")).unwrap(), "true");
    assert!(value(connection, &query("<@")).unwrap_err().message().contains("operator"));
}

#[test]
fn an_owner_s_code_has_the_owner_s_role_and_leaves_no_setting() {
    let connection = &mut with_ann();
    connection
        .run("set role ann; create table calls (who text); create table ticks (t int not null);
              create function present() returns int language plpgsql as $$begin
                  insert into public.calls values (current_user); perform set_config('application_name', 'ann', false); return 1;
              end$$;
              create materialized view v as select present() with no data;
              select create_hypertable('ticks', by_range('t', 10)); select set_integer_now_func('ticks', 'present')")
        .unwrap();
    let job = value(connection, "select add_retention_policy('ticks', 5)::text").unwrap();
    connection.run("reset role; set application_name = 'admin'").unwrap();
    for statement in ["refresh materialized view v".to_owned(), format!("call run_job({job})")] {
        for script in [format!("begin; set local work_mem = '8MB'; {statement}; commit"), statement] {
            connection.run(&script).unwrap();
            assert_eq!(value(connection, "select current_setting('application_name')").unwrap(), "admin");
        }
    }
    assert_eq!(value(connection, "select string_agg(who, ' ') from calls").unwrap(), "ann ann ann ann");
    connection.run("create or replace function present() returns int language plpgsql as $$begin create temp table calls (); return 1; end$$").unwrap();
    assert!(
        connection.run("refresh materialized view v").unwrap_err().message().contains("security-restricted")
    );
}

#[test]
fn an_owner_s_code_leaves_nothing_that_would_run_as_the_caller() {
    let connection = &mut with_ann();
    connection
        .run("set role ann; create table calls (n int);
              create function later() returns trigger language plpgsql as $$begin return null; end$$;
              create constraint trigger later after insert on calls initially deferred for each row execute function later();
              create function defers() returns int language plpgsql as $$begin insert into public.calls values (1); return 1; end$$;
              create function holds() returns int language plpgsql as $$begin
                  execute 'declare held cursor with hold for select 1'; return 1;
              end$$;
              create materialized view deferring as select defers() with no data;
              create materialized view holding as select holds() with no data; reset role")
        .unwrap();
    for view in ["deferring", "holding"] {
        let error = connection.run(&format!("refresh materialized view {view}")).unwrap_err();
        assert!(error.message().contains("security-restricted"), "{view}: {error}");
    }
}
