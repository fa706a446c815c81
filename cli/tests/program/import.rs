//! `orrery import` on files as people, spreadsheets and old programs save them: each gives the rows that the clean file gives, or a
//! message that names the cause.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use crate::common::{Run, run};
use std::path::Path;

fn import(home: &Path, file: &str, bytes: &[u8], options: &[&str]) -> Run {
    std::fs::write(home.join(file), bytes).unwrap();
    run(home, &[&["import", "a.db", "t", file], options].concat(), "")
}

fn table(home: &Path) -> String {
    run(home, &["a.db", "--csv", "-c", "SELECT * FROM t", "-c", "DROP TABLE t"], "").ok()
}

/// Imports into a new table; the table must be as expected, and what was assumed must be said.
fn check(file: &str, bytes: &[u8], options: &[&str], expected: &str, said: &str) {
    let home = tempfile::tempdir().unwrap();
    let done = import(home.path(), file, bytes, &[options, &["--create"]].concat());
    assert!(
        done.status == 0 && done.err.contains(said) && done.err.is_empty() == said.is_empty(),
        "{file}: {done:?}"
    );
    assert_eq!(table(home.path()), expected, "{file}");
}

const PEOPLE: &str = "id,name,born\n1,Ann,2001-02-03\n2,\"Bob, Jr.\",\n";

#[test]
fn separators_line_ends_and_encodings() {
    let with = |separator: &str| {
        let text = "id,name,born\n1,Ann,2001-02-03\n2,\"Bob+ Jr.\",\n".replace(',', separator);
        text.replace('+', ",").into_bytes()
    };
    check("plain.csv", PEOPLE.as_bytes(), &[], PEOPLE, "");
    check("windows.csv", PEOPLE.replace('\n', "\r\n").as_bytes(), &[], PEOPLE, "");
    check("mac.csv", PEOPLE.replace('\n', "\r").as_bytes(), &[], PEOPLE, "");
    check("marked.csv", format!("\u{feff}{PEOPLE}").as_bytes(), &[], PEOPLE, "");
    check("excel.csv", &with(";"), &[], PEOPLE, "separated by \";\"");
    check("said.csv", &[b"sep=;\r\n", &with(";")[..]].concat(), &[], PEOPLE, "separated by \";\"");
    check("tabs.tsv", &with("\t"), &[], PEOPLE, "separated by tabs");
    check("bars.txt", &with("|"), &[], PEOPLE, "separated by \"|\"");
    check("told.txt", &with("~"), &["--delimiter", "~"], PEOPLE, "");
    let wide: Vec<u8> = PEOPLE.encode_utf16().flat_map(u16::to_le_bytes).collect();
    check("wide.csv", &[&b"\xff\xfe"[..], &wide].concat(), &[], PEOPLE, "UTF-16LE");
    check("western.csv", b"a\nK\xf6ln\n", &["--encoding", "windows-1252"], "a\nK\u{f6}ln\n", "");
}

#[test]
fn titles_names_and_empty_rows() {
    check(
        "title.csv",
        format!("Our people,,\n,,\n{PEOPLE}").as_bytes(),
        &[],
        PEOPLE,
        "lines 1 to 2 are a title",
    );
    check("skip.csv", format!("a, b\nc\n{PEOPLE}").as_bytes(), &["--skip", "2"], PEOPLE, "");
    check("tail.csv", format!("{PEOPLE},,\n,,\n").as_bytes(), &[], PEOPLE, "2 empty rows left out");
    let rows = "2B,410\n2B,411\n";
    check("rows.csv", rows.as_bytes(), &[], &format!("column1,column2\n{rows}"), "looks like data");
    check("told.csv", rows.as_bytes(), &["--header"], "2b,410\n2B,411\n", "");
    check("words.csv", b"a,b\nc,d\n", &["--no-header"], "column1,column2\na,b\nc,d\n", "");
    check("twice.csv", b"a,A,\n1,2,3\n", &[], "a,a_2,column3\n1,2,3\n", "is called a_2");
    check(
        "blanks.csv",
        b"id, title\n1, \"Paint, red\"\n2, x\n",
        &[],
        "id,title\n1,\"Paint, red\"\n2,x\n",
        "",
    );
}

#[test]
fn titles_above_two_columns_of_texts() {
    let rows = "code,name\nAA,American\nB6,JetBlue\n";
    check("apart.csv", format!("Airlines,\n,\n{rows}").as_bytes(), &[], rows, "lines 1 to 2 are a title");
    check("blank.csv", format!("Airlines,\n\n{rows}").as_bytes(), &[], rows, "lines 1 to 2 are a title");
    let close = format!("Airlines,\n{rows}");
    check(
        "close.csv",
        close.as_bytes(),
        &[],
        &format!("airlines,column2\n{rows}"),
        "if it is a title, say --skip 1",
    );
    check("told.csv", close.as_bytes(), &["--skip", "1"], rows, "");
}

#[test]
fn long_names_are_cut_and_stay_apart() {
    let (long, home) = ("x".repeat(70), tempfile::tempdir().unwrap());
    let done = import(home.path(), "a.csv", format!("{long}a,{long}b\n1,2\n").as_bytes(), &["--create"]);
    assert!(done.status == 0 && done.err.contains("NOTICE"), "{done:?}");
    let shown = table(home.path());
    let (first, second) = shown.strip_suffix("\n1,2\n").unwrap().split_once(',').unwrap();
    assert!(first == &long[..63] && second != first && second.len() <= 63, "{shown}");
}

#[test]
fn groups_above_the_names() {
    let rows = "id,name,day,amount,tax\n1,a,2024-01-01,5,2\n2,b,2024-01-02,6,3\n";
    let grouped = format!("Details,,,Values,\n{rows}");
    check(
        "groups.csv",
        grouped.as_bytes(),
        &[],
        rows,
        "line 1 groups the columns, whose names are in line 2",
    );
    let tabs = grouped.replace(',', "\t");
    check("groups.tsv", tabs.as_bytes(), &[], rows, "line 1 groups the columns, whose names are in line 2");
    check(
        "years.csv",
        b"Who,2023,,2024,\nid,sum,tax,sum,paid\n1,2,3,4,5\n",
        &[],
        "id,2023_sum,tax,2024_sum,paid\n1,2,3,4,5\n",
        "line 1 groups the columns",
    );
    // The user says that the first line has the names.
    let told = "Details,column2,column3,Values,column5\nid,name,day,amount,tax\n1,a,2024-01-01,5,2\n2,b,2024-01-02,6,3\n";
    check(
        "told.csv",
        grouped.as_bytes(),
        &["--header"],
        &told.to_lowercase(),
        "line 2 alone makes texts of the columns details (\"id\")",
    );
}

#[test]
fn what_a_spreadsheet_leaves_behind() {
    check("ends.csv", b"a,b,\n1,2,\n3,4,\n", &[], "a,b\n1,2\n3,4\n", "");
    let error = b"id,sum\n1,5\n2,#N/A\n3,6\n4,7\n";
    check(
        "error.csv",
        error,
        &[],
        "id,sum\n1,5\n2,#N/A\n3,6\n4,7\n",
        "column sum is text because of \"#N/A\" in line 3",
    );
    let quoted = "\"Report\",\"\",\"\"\n\"id\",\"name\",\"n\"\n\"1\",\"\",\"2\"\n\"\",\"\",\"\"\n";
    check("quoted.csv", quoted.as_bytes(), &[], "id,name,n\n1,\"\",2\n", "line 1 is a title");
    check(
        "sum.csv",
        b"name,n\na,5\nb,6\nTotal,11\n",
        &[],
        "name,n\na,5\nb,6\nTotal,11\n",
        "line 4 (\"Total\") looks like a sum",
    );
    check(
        "units.csv",
        b"id,weight,height\n,kg,m\n1,70,1.8\n2,80,1.7\n",
        &[],
        "id,weight,height\n,kg,m\n1,70,1.8\n2,80,1.7\n",
        "line 2 alone makes texts of the columns weight (\"kg\"), height (\"m\")",
    );
    check("null.csv", error, &["--null", "#N/A"], "id,sum\n1,5\n2,\n3,6\n4,7\n", "");
}

/// Dates with the year first are dates. Others stay texts, and so do numbers with separators; each is said.
#[test]
fn dates_and_numbers_as_people_write_them() {
    let types = |rows: &str, said: &str| {
        let home = tempfile::tempdir().unwrap();
        let done = import(home.path(), "a.csv", format!("x;y\n{rows}").as_bytes(), &["--create"]);
        assert!(done.status == 0 && done.err.contains(said), "{done:?}");
        let asked = "SELECT string_agg(format_type(atttypid, NULL), ' ') FROM pg_attribute WHERE attrelid = 't'::regclass AND attnum > 0";
        run(home.path(), &["a.db", "-A", "-t", "-c", asked], "").ok()
    };
    assert_eq!(
        types("2024/03/05;2024/03/05 08:15\n2024/12/31;2024/12/31 23:59\n", ""),
        "date timestamp without time zone\n"
    );
    assert_eq!(
        types("2024-03-05T08:15:00+0530;2024-03-05 08:15-03:30\n", ""),
        "timestamp with time zone timestamp with time zone\n"
    );
    assert_eq!(
        types("5 Mar 2024;1\n17 Mar 2024;2\n", "column x stays text, though it looks like dates"),
        "text integer\n"
    );
    assert_eq!(
        types("321;19,90\n1.204;7,5\n", "column x stays text, though it looks like amounts (1.204)"),
        "text text\n"
    );
    assert_eq!(
        types("321;a\n1.204;b\n", "column x has 1.204, which was read with a decimal point"),
        "double precision text\n"
    );
}

/// Programs that put everything in quotes mean NULL by "" where the column has numbers.
#[test]
fn quotes_around_nothing() {
    check(
        "all.csv",
        b"\"a\",\"b\",\"c\"\n\"1\",\"\",\"x\"\n\"\",\"2024-01-01\",\"\"\n",
        &[],
        "a,b,c\n1,,x\n,2024-01-01,\"\"\n",
        "",
    );
    check("all.csv", b"\"a\",\"b\"\n\"1\",\"NA\"\n\"NA\",\"x\"\n", &["--null", "NA"], "a,b\n1,\n,x\n", "");
    check("some.csv", b"a,b\n1,\"NA\"\n2,NA\n", &["--null", "NA"], "a,b\n1,NA\n2,\n", "");
}

#[test]
fn what_can_be_read_in_two_ways_is_refused() {
    let home = tempfile::tempdir().unwrap();
    for (bytes, cause) in [
        (&b"Smith, J;3\nBlack, K;4\n"[..], "--delimiter"),
        (b"a\nK\xf6ln\n", "--encoding"),
        (b"a,b\n1,2\n3\n", "line 3: 1 fields"),
        (b"a\nx\0y\n", "zero byte"),
        (b"PK\x03\x04", "save it as CSV"),
    ] {
        let refused = import(home.path(), "bad.csv", bytes, &["--create"]);
        assert!(refused.status == 1 && refused.err.contains(cause), "{refused:?}");
    }
}

#[test]
fn a_pipe_is_read_once() {
    let home = tempfile::tempdir().unwrap();
    let many: String = (1..=30_000).map(|n| format!("{n},some text\n")).collect();
    let text = format!("id,text\n{many}");
    let done = run(home.path(), &["import", "a.db", "t", "-", "--create"], &text);
    assert_eq!(done.ok(), "30000 rows into t\n");
    let done = run(home.path(), &["import", "a.db", "t", "/dev/stdin"], &text);
    assert_eq!(done.ok(), "30000 rows into t\n");
    let counted = run(home.path(), &["a.db", "--csv", "-c", "SELECT count(*), max(id) FROM t"], "").ok();
    assert_eq!(counted, "count,max\n60000,30000\n");
}

#[test]
fn tables_that_are_there() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    run(home, &["a.db", "-c", "CREATE TABLE \"Album\" (\"AlbumId\" int, title text, more int)"], "").ok();
    let into = |file: &str, bytes: &[u8]| {
        std::fs::write(home.join(file), bytes).unwrap();
        run(home, &["import", "a.db", "\"Album\"", file], "")
    };
    into("a.csv", b"Title,AlbumId\nx,1\n").ok();
    // Without names the fields go to the columns in order.
    assert_eq!(into("b.csv", b"2,y\n3,z\n").status, 0);
    let unknown = into("c.csv", b"AlbumId,year\n4,x\n");
    assert!(
        unknown.status == 1
            && unknown.err.contains("column \"year\"")
            && unknown.err.contains("AlbumId, title, more")
    );
    // The place is the file's own: after a title, an empty line and a value of two lines.
    let bad = into("d.csv", b"Albums,,\n\nAlbumId,title,more\n5,\"a\nb\",1\n6,c,12a\n");
    assert!(bad.err.contains("d.csv, line 6, column more: \"12a\""), "{bad:?}");
    let rows = run(home, &["a.db", "--csv", "-c", "SELECT * FROM \"Album\" ORDER BY 1"], "").ok();
    assert_eq!(rows, "AlbumId,title,more\n1,x,\n2,y,\n3,z,\n");
}
