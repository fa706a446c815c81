//! What the shell says to help: suggestions of names, `\h`, and the answers to SQLite's dot commands.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use crate::common::run;

const SCHEMA: &str = r#"
    create table orders (id int, customer int, "createdAt" date, "user" text); create table "Album" (id int, title text);
    create schema archive; create table archive.invoices (id int);
    create function net_price(int) returns int return 1;
    create function archive.hidden(int) returns int return 1;
    create function archive.net_price(int) returns int return 1"#;

fn hint(statement: &str) -> Option<String> {
    let home = tempfile::tempdir().unwrap();
    let failed = run(home.path(), &[":memory:", "-q", "-c", SCHEMA, "-c", statement], "");
    assert_eq!(failed.status, 1, "{failed:?}");
    failed.err.lines().find_map(|line| line.strip_prefix("HINT:  ")).map(str::to_owned)
}

#[test]
fn a_near_name_is_suggested() {
    for (statement, meant) in [
        ("select custmer from orders", "column customer"),
        ("select 'é', o.cutsomer from orders o", "column customer"),
        ("select createdAt from orders", "column \"createdAt\""),
        ("update orders set customr = 1", "column customer"),
        ("insert into orders (customr) values (1)", "column customer"),
        ("select * from ordres", "table orders"),
        ("select * from public.ordres", "table orders"),
        ("select * from Album", "table \"Album\""),
        ("select * from invoices", "table archive.invoices"),
        ("select * from orrery.decision", "table orrery.decisions"),
        ("select lenght('a')", "function length"),
        ("select * from generate_serie(1, 2)", "function generate_series"),
        ("select netprice(1)", "function net_price"),
        ("select usr from orders", "column \"user\""),
        ("select coalese (1)", "function coalesce"),
        ("select archive.hiden(1)", "function archive.hidden"),
    ] {
        assert_eq!(hint(statement), Some(format!("Perhaps you meant the {meant}.")), "{statement}");
    }
}

#[test]
fn nothing_is_suggested_where_spelling_is_not_the_mistake() {
    for statement in [
        "select titel from orders",
        "select * from nothing_alike",
        "select lower(1, 2)",
        "select x from orders",
    ] {
        assert!(!hint(statement).unwrap_or_default().contains("Perhaps"), "{statement}");
    }
}

#[test]
fn a_dot_command_is_answered_with_the_command_to_use() {
    assert_eq!(hint(".tables").unwrap(), "Use \\dt.");
    assert!(hint(".lint").unwrap().contains("\\? lists them"));
}

#[test]
fn a_statement_has_help() {
    let home = tempfile::tempdir().unwrap();
    let shown = run(home.path(), &[":memory:", "-c", "\\h revert"], "");
    assert!(shown.status == 0 && shown.err.contains("    REVERT DECISION id"), "{shown:?}");
}
