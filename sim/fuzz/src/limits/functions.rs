//! Every function, operator and cast that the catalogue lists, with large arguments.

use crate::case::{Case, Kind, connect};

/// Large values of a type: a name for each, and its expression. Call number `n` takes value `n` of each argument's type, in turn.
fn large_values(ty: &str) -> &'static [&'static str] {
    match ty {
        "smallint" => &["32767"],
        "integer" => &["2147483647", "200000000", "-2147483648", "1000000"],
        "bigint" => &["9223372036854775807", "200000000", "30000"],
        "numeric" => &["repeat('9', 131000)::numeric", "('0.' || repeat('0', 16000) || '1')::numeric", "1e9"],
        "real" | "double precision" => &["1e38"],
        "boolean" => &["true"],
        "text" | "character" | "character varying" | "name" => TEXTS,
        "bytea" => &["repeat('a', 2000000)::bytea", "repeat('%_', 500000)::bytea"],
        "json" | "jsonb" => DOCUMENTS,
        "jsonpath" => &[
            "'$' || repeat('.**', 50)",
            "'$' || repeat('[0, 0]', 100)",
            "'$ ? ($[*] > $[*])'",
            "'$[*] ? (@ == $[*].size() + 1)'",
        ],
        "bit" | "bit varying" => &["repeat('1', 2000000)::varbit"],
        "integer[]" | "bigint[]" => {
            &["array[100000000]", "array_fill(1, array[100000])", "array[10000, 10000]"]
        }
        "text[]" | "anyarray" => &[
            "array_fill('a'::text, array[100000])",
            "array_fill('0'::text, array[100000])",
            "array[repeat('a', 2000000)]",
        ],
        "anyelement" | "\"any\"" => &["repeat('a', 2000000)", "array_fill(1, array[100000])"],
        "date" | "timestamp without time zone" | "timestamp with time zone" => {
            &["'0001-01-01'", "'290000-01-01'"]
        }
        "interval" => &["'1 microsecond'", "'170000000 years'"],
        _ => &["NULL"],
    }
}

const TEXTS: &[&str] = &[
    "repeat('a', 2000000)",
    "'a'",
    "repeat('(', 500000)",
    "repeat('a,', 1000000)",
    "repeat('%1$100000s', 100000)",
    "'%' || repeat('_', 20000) || 'b%'",
    "'(a|aa)*(a*)\\1b'",
    "repeat('9', 1000000)",
    "repeat('[', 500000)",
    "'[' || repeat('1e100000,', 100000) || '1]'",
    "'{' || repeat('1e100000,', 20000) || '1}'",
    "repeat('Month', 200000)",
    "'g'",
    // These are long enough to show a function that makes a node of each character.
    "repeat('D-', 4000000)",
    "repeat('a ', 4000000)",
    "'$' || repeat('.a', 4000000)",
    "'{' || repeat('(,),', 4000000 / 2) || '(,)}'",
];

const DOCUMENTS: &[&str] = &[
    "'[' || repeat('1,', 100000) || '2]'",
    "repeat('[', 990) || repeat('1,', 100000) || '1' || repeat(']', 990)",
    "repeat('{\"a\":', 990) || '1' || repeat('}', 990)",
    "(SELECT json_object_agg(g, g)::text FROM generate_series(1, 50000) g)",
    "(SELECT json_agg(g)::text FROM generate_series(1, 100000) g)",
];

fn rows(sql: &str) -> Vec<Vec<String>> {
    let mut connection = connect();
    let mut rows = connection.query(sql, &[]).expect("the catalogue");
    let mut all = Vec::new();
    for row in &mut rows {
        let row = row.expect("a row");
        all.push((0..2).map(|at| row.get::<String>(at).expect("a text")).collect());
    }
    all
}

/// Calls in which all arguments are large alike, and in which the first is of the first kind, or the second of the second.
fn calls(types: &[&str], write: &dyn Fn(&[String]) -> String, into: &mut Vec<Case>) {
    let count = types.iter().map(|ty| large_values(ty).len()).max().unwrap_or(0);
    let mut seen = std::collections::BTreeSet::new();
    for (turn, fixed_count) in (0..count).flat_map(|turn| [(turn, 0), (turn, 1), (turn, 2)]) {
        let argument = |(place, ty): (usize, &&str)| {
            let values = large_values(ty);
            let value = values[if place < fixed_count { place } else { turn } % values.len()];
            if ty.contains("any") { value.to_owned() } else { format!("({value})::{}", unsized_type(ty)) }
        };
        let call = write(&types.iter().enumerate().map(argument).collect::<Vec<_>>());
        if seen.insert(call.clone()) {
            into.push(Case::new(format!("call {call}"), Kind::Values, move || {
                vec![format!("SELECT {call}")]
            }));
        }
    }
}

/// `character` and `bit` alone have a length of 1.
fn unsized_type(ty: &str) -> &str {
    match ty {
        "character" => "bpchar",
        "bit" => "varbit",
        ty => ty,
    }
}

pub fn cases() -> Vec<Case> {
    let mut cases = Vec::new();
    let functions =
        "SELECT quote_ident(proname), coalesce((SELECT string_agg(format_type(t, NULL), ',' ORDER BY n)
        FROM unnest(proargtypes::oid[]) WITH ORDINALITY u(t, n)), '') FROM pg_proc
        WHERE pronargs > 0 AND oid::bigint < 2010000000 AND proname !~ '^pg_sleep' ORDER BY oid";
    for row in rows(functions) {
        let types: Vec<&str> = row[1].split(',').collect();
        calls(&types, &|args| format!("{}({})", row[0], args.join(", ")), &mut cases);
    }
    let operators = "SELECT oprname::text, format_type(oprleft, NULL) || ',' || format_type(oprright, NULL)
        FROM pg_operator WHERE oprkind = 'b' ORDER BY oid";
    for row in rows(operators) {
        let types: Vec<&str> = row[1].split(',').collect();
        calls(&types, &|args| format!("{} {} {}", args[0], row[0], args[1]), &mut cases);
    }
    let types = "SELECT 'text', format_type(oid, -1) FROM pg_type WHERE typtype IN ('b', 'r', 'm') AND typnamespace = 11 ORDER BY oid";
    for row in rows(types) {
        calls(&[&row[0]], &|args| format!("{}::{}::text", args[0], row[1]), &mut cases);
    }
    cases
}
