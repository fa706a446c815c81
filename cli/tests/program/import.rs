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

/// Dates with the year first are dates. Others stay texts; how numbers with separators were read is said.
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
        types(
            "321;19,90\n1.204;7,5\n",
            "column x has 1.204, whose point was read as standing before thousands"
        ),
        "integer double precision\n"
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

/// Imports into a table of these columns: the rows that it has then, or `None` if the file is refused. `said` must be among the messages.
fn into(columns: &str, text: &str, options: &[&str], said: &str) -> Option<String> {
    let home = tempfile::tempdir().unwrap();
    run(home.path(), &["a.db", "-c", &format!("CREATE TABLE t ({columns})")], "").ok();
    let done = import(home.path(), "a.txt", text.as_bytes(), options);
    assert!(done.err.contains(said) && done.err.is_empty() == said.is_empty(), "{text}: {done:?}");
    let rows = table(home.path()).split_once('\n').unwrap().1.to_string();
    assert!(done.status == 0 || rows.is_empty());
    (done.status == 0).then_some(rows)
}

#[test]
fn sparse_first_rows_are_rows() {
    for rows in ["7,,\n8,,\n9,a,b\n10,c,d\n", "Ann,,\nBen,1,2\nCy,3,4\n"] {
        let expected = format!("column1,column2,column3\n{rows}");
        check("told.csv", rows.as_bytes(), &["--no-header"], &expected, "");
        check("found.csv", rows.as_bytes(), &[], &expected, "looks like data");
    }
    check("named.csv", b"name,,\nAnn,1,2\n", &["--header"], "name,column2,column3\nAnn,1,2\n", "");
    check(
        "title.csv",
        b"Sales,,\n1,2,4\n5,6,7\n",
        &[],
        "column1,column2,column3\n1,2,4\n5,6,7\n",
        "is a title",
    );
    check("pandas.csv", b",0,1\n0,5,6\n1,7,8\n", &[], "column1,0,1\n0,5,6\n1,7,8\n", "");
}

#[test]
fn quotes_that_are_text() {
    let open = "id\ttitle\n1\t\"Open\n2\tPlain\n3\tThe 12\"\n";
    let rows = "id,title\n1,\"\"\"Open\"\n2,Plain\n3,\"The 12\"\"\"\n";
    check("open.tsv", open.as_bytes(), &[], rows, "quotes are ordinary text");
    check(
        "told.tsv",
        b"a\tb\n1\t\"x\"\n",
        &["--quote", "none", "--delimiter", "tab"],
        "a,b\n1,\"\"\"x\"\"\"\n",
        "",
    );
    check("excel.tsv", b"a\tb\n1\t\"x\ny\"\n", &[], "a,b\n1,\"x\ny\"\n", "separated by tabs");
    check(
        "escaped.csv",
        b"a,b\n1,\"x \\\"y\\\" \\\\\"\n",
        &[],
        "a,b\n1,\"x \"\"y\"\" \\\"\n",
        "a backslash escapes",
    );
    check("single.csv", b"a,b\n1,'x,''y'\n", &["--quote", "'"], "a,b\n1,\"x,'y\"\n", "");
    let dump = ["--quote", "none", "--escape", "\\", "--null", "\\N"];
    check("dump.tsv", b"a\tb\n1\t\\N\n2\t\\\\N\n3\tx\\ny\n", &dump, "a,b\n1,\n2,\\N\n3,\"x\ny\"\n", "tabs");
    // Beyond the part of the file by which its form is judged.
    let late = open.replacen('\n', &format!("\n{}", format!("0\t{}\n", "x".repeat(1000)).repeat(400)), 1);
    assert_eq!(into("id int, title text", &late, &[], "--quote none"), None);
}

#[test]
fn codes_stay_as_they_are_written() {
    let codes = "part,version\n12E3,1.10\n45E1,1.1\n";
    check("codes.csv", codes.as_bytes(), &[], codes, "1.10 and 1.1 would be one number");
    check("numbers.csv", b"a,b\n1e5,19.90\n2.5,5.05\n", &[], "a,b\n100000,19.9\n2.5,5.05\n", "");
    check("exact.csv", b"a,b\n7,19.90\n", &["--decimals", "numeric"], "a,b\n7,19.90\n", "");
    check(
        "typed.csv",
        b"A,b\n12E3,1.5\n",
        &["--type", "A=float8", "--type", "b=numeric(5,2)"],
        "a,b\n12000,1.50\n",
        "",
    );
    for (rows, said) in [
        ("a\nt\nf\n", "looks like booleans"),
        ("a\n2024-01-01 10:00:00.123456789\n", "looks like times"),
        ("a\n2024-01-01 10:00:00 UTC\n", "looks like times"),
        ("a\n1\n\\N\n\\N\n\\N\n\\N\n", "--null"),
    ] {
        check("text.csv", rows.as_bytes(), &[], rows, said);
    }
}

#[test]
fn the_order_of_days_and_months_is_shown_or_said() {
    let days = |rows: &str, options: &[&str], said| into("day date", &format!("day\n{rows}"), options, said);
    assert_eq!(days("03.04.2024\n", &[], "with the day first").unwrap(), "2024-04-03\n");
    assert_eq!(days("03/04/2024\n", &[], "with the month first").unwrap(), "2024-03-04\n");
    assert_eq!(
        days("03/04/2024\n25/04/2024\n", &[], "with the day first").unwrap(),
        "2024-04-03\n2024-04-25\n"
    );
    assert_eq!(days("03/04/2024\n04/25/2024\n", &[], "").unwrap(), "2024-03-04\n2024-04-25\n");
    assert_eq!(days("03/04/2024\n", &["--date-order", "dmy"], "").unwrap(), "2024-04-03\n");
    assert_eq!(days("25/04/2024\n04/25/2024\n", &[], "line 3, column day: 04/25/2024 is no date"), None);
    assert_eq!(days("24-04-03\n", &[], "with the day first").unwrap(), "2003-04-24\n");
    assert_eq!(days("2024-04-03 10:00\n", &[], "keeps only a part").unwrap(), "2024-04-03\n");
    check("new.csv", b"at\n3/4/24 8:15 PM\n", &["--date-order", "dmy"], "at\n2024-04-03 20:15:00\n", "");
}

#[test]
fn decimal_commas_are_numbers() {
    check(
        "new.csv",
        b"a;b;c\n1.234,50;1,204;x, y\n-0,05;7;z\n",
        &[],
        "a,b,c\n1234.5,1.204,\"x, y\"\n-0.05,7,z\n",
        "read as a decimal comma",
    );
    check("doubt.csv", b"a;b\nx;1,204\n", &[], "a,b\nx,\"1,204\"\n", "--decimal-comma");
    assert_eq!(into("v float8", "v\n1,5\n2,5\n", &[], "--delimiter"), None);
    check("one.csv", b"v\n1,5\n2,5\n", &["--delimiter", ";"], "v\n1.5\n2.5\n", "read as a decimal comma");
    check("told.csv", b"a,b\nx,\"1,204\"\n", &["--decimal-comma"], "a,b\nx,1.204\n", "");
    let columns = "n int, price numeric(8,2)";
    assert_eq!(
        into(columns, "n;price\n1.000;19,9\n", &[], "read as a decimal comma").unwrap(),
        "1000,19.90\n"
    );
    assert_eq!(into(columns, "n;price\n1;1,204\n", &[], "--decimal-comma"), None);
    assert_eq!(into(columns, "n,price\n1.0,1.005\n", &[], "keeps only a part").unwrap(), "1,1.01\n");
    assert_eq!(into(columns, "n,price\n1.000,1\n", &[], "1.000"), None);
}

#[test]
fn comments_short_rows_and_separators_at_the_end() {
    check("comment.csv", b"# a, b\na,b\n1,2\n# c\n3,4\n", &["--comment", "#"], "a,b\n1,2\n3,4\n", "");
    check("short.csv", b"a,b\n1,2\n3\n", &["--pad"], "a,b\n1,2\n3,\n", "");
    check("ends.csv", b"a,b\n1,2,\n3,4,\n", &[], "a,b\n1,2\n3,4\n", "");
    assert_eq!(into("a int, b int", "a,b,\n1,2,\n", &[], "").unwrap(), "1,2\n");
    assert_eq!(into("a int, b int", "a,b\n1,2,3\n", &[], "3 fields"), None);
}

#[test]
fn json_and_json_lines() {
    let objects = [
        r#"{"z": 12345678901234567890, "code": "007", "tags": ["a"]}"#,
        r#"{"code": "", "z": null, "on": "2024-01-31"}"#,
    ];
    let rows = "z,code,tags,on\n12345678901234567890,007,\"[\"\"a\"\"]\",\n,\"\",,2024-01-31\n";
    check("lines.jsonl", objects.join("\r\n").as_bytes(), &[], rows, "");
    check("array.json", format!("[\n{}\n]\n", objects.join(",\n")).as_bytes(), &[], rows, "");
    check("python.jsonl", b"{\"x\": NaN}{\"x\": -Infinity}{\"x\": 1}", &[], "x\nNaN\n-Infinity\n1\n", "");
    let columns = "id int, tags text[], doc jsonb";
    assert_eq!(
        into(columns, r#"{"ID": 1, "tags": ["a b", null], "doc": "x"}"#, &[], "").unwrap(),
        "1,\"{\"\"a b\"\",NULL}\",\"\"\"x\"\"\"\n"
    );
    assert_eq!(into(columns, "[]", &[], "").unwrap(), "");
    for (text, said) in [
        ("{\"id\": 1}\n{\"id\": \"x\"}", "a.txt, line 2"),
        ("{\"id\": 1, \"id\": 2}", "a key twice"),
        ("{\"other\": 1}", "column \"other\""),
        ("[{\"id\": 1}", "the array has no end"),
        ("[{\"id\": 1}, 2]", "must be an object"),
        ("{\"id\": 01}", "invalid number"),
    ] {
        assert_eq!(into(columns, text, &[], said), None);
    }
    let home = tempfile::tempdir().unwrap();
    for options in [&["--create"][..], &[]] {
        let done = run(home.path(), &[&["import", "a.db", "t", "-"], options].concat(), &objects.join("\n"));
        assert_eq!(done.ok(), "2 rows into t\n");
    }
}
