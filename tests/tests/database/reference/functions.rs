//! `functions.md`, from the registries of functions and from those that are written in SQL.

use super::{assert_current, code, table};
use orrery_expr::functions::{self, ResultType, Scalar, extensions, sets};
use orrery_types::SqlType;
use std::collections::{BTreeMap, BTreeSet};

/// The beginnings of the names that only other built-in functions, and the binder, call.
const HELPERS: &[&str] = &[
    "_",
    "is_document",
    "is_normalized",
    "json_arrayagg",
    "json_objectagg",
    "orrery_median",
    "pg_connectby",
    "pg_crosstab",
    "pg_descendants",
    "pg_lo_",
    "pg_lsn_number",
    "pg_lsn_text",
    "pg_name_character",
    "pg_session_setting",
    "pg_slot_",
    "pg_type_identity",
    "pg_xid_age",
];

/// The signatures of each function, in each part of the page.
#[derive(Default)]
struct Listing(BTreeMap<String, BTreeMap<String, Overloads>>);

#[derive(Default)]
struct Overloads {
    /// The types for which it takes one argument and returns that type. They share a signature.
    preserved: BTreeSet<String>,
    others: BTreeSet<String>,
}

impl Listing {
    /// `part` applies unless the function belongs to an extension.
    fn add(&mut self, part: &str, name: &str, arguments: &str, result: &str) {
        let is_word =
            name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_');
        if !is_word || HELPERS.iter().any(|helper| name.starts_with(helper)) {
            return;
        }
        let part = extensions::of_function(name).map_or(part, |extension| extension.name);
        let overloads = self.0.entry(part.to_owned()).or_default().entry(name.to_owned()).or_default();
        match arguments == result {
            true => overloads.preserved.insert(result.to_owned()),
            false => overloads.others.insert(format!("({arguments}) → {result}")),
        };
    }

    fn add_scalar(&mut self, part: &str, function: &Scalar) {
        let arguments = arguments(function.args) + if function.variadic { ", …" } else { "" };
        let result =
            if function.is_void() { "void".to_owned() } else { result(function.args, function.result) };
        self.add(part, function.name, &arguments, &result);
    }

    fn add_set_function(&mut self, name: &str) {
        let columns = sets::columns(name);
        for function in columns.first().into_iter().flatten() {
            let Scalar { args, result: declared, .. } = function.signature;
            let row = match columns.len() {
                1 => result(args, declared),
                _ => format!(
                    "({})",
                    Vec::from_iter(columns.iter().filter_map(|column| column[0].label)).join(", ")
                ),
            };
            self.add("sets", name, &arguments(args), &format!("rows of {row}"));
        }
    }

    /// Takes the signature from `CREATE FUNCTION schema.name(arguments) RETURNS result LANGUAGE …`.
    fn add_written(&mut self, statement: &str) {
        let statement = Vec::from_iter(statement.split_whitespace()).join(" ");
        let Some(rest) =
            ["CREATE FUNCTION ", "CREATE PROCEDURE "].iter().find_map(|head| statement.strip_prefix(head))
        else {
            return;
        };
        let (schema, rest) = rest.split_once('.').unwrap();
        let (name, rest) = rest.split_once('(').unwrap();
        let ends = [" LANGUAGE ", " RETURN ", " STRICT ", " STABLE ", " IMMUTABLE ", " SECURITY ", " AS "];
        let head = &rest[..ends.iter().filter_map(|end| rest.find(end)).min().unwrap()];
        let (parameters, result) =
            head.split_once(") RETURNS ").unwrap_or((head.trim_end_matches(')'), "record"));
        let inputs =
            Vec::from_iter(parameters.split(", ").filter(|parameter| !parameter.starts_with("OUT ")));
        let part = if schema == "pg_catalog" { "system" } else { schema };
        let mut inputs = inputs.join(", ");
        // The binder packs these functions' arguments of any type into an array of texts.
        if schema == "timescaledb" {
            inputs = inputs.replace("text[]", "any");
        }
        self.add(part, name, &inputs, &result.replace("SETOF", "rows of"));
    }
}

impl Overloads {
    fn shown(&self) -> String {
        let preserved = match Vec::from_iter(self.preserved.iter().map(String::as_str)).as_slice() {
            [] => None,
            [only] => Some(format!("({only}) → {only}")),
            several => Some(format!("(T) → T, for {}", several.join(", "))),
        };
        Vec::from_iter(preserved.into_iter().chain(self.others.iter().cloned()))
            .join("; ")
            .replace('[', "\\[")
    }
}

fn type_name(ty: SqlType) -> String {
    match ty {
        SqlType::Unknown => "any".to_owned(),
        SqlType::ANY_ARRAY => "array".to_owned(),
        _ => ty.name().replace(" without time zone", "").replace(" with time zone", "tz"),
    }
}

fn arguments(types: &[SqlType]) -> String {
    Vec::from_iter(types.iter().copied().map(type_name)).join(", ")
}

fn result(arguments: &[SqlType], result: ResultType) -> String {
    let is_polymorphic = arguments.iter().any(|ty| matches!(*ty, SqlType::Unknown | SqlType::ANY_ARRAY));
    match result {
        ResultType::Fixed(ty) => type_name(ty),
        ResultType::From(_) if is_polymorphic => "by argument".to_owned(),
        // A result's precision or length follows from those of the arguments, which the page leaves out.
        ResultType::From(derive) => type_name(derive(arguments).base()).split('(').next().unwrap().to_owned(),
    }
}

#[test]
fn the_page_has_every_function() {
    let mut listing = Listing::default();
    for name in functions::names() {
        for function in functions::scalars(name) {
            listing.add_scalar(if name.starts_with("pg_") { "system" } else { "scalars" }, function);
        }
        for function in functions::aggregates(name) {
            let mut inputs = arguments(function.args);
            // The binder converts the values for a JSON aggregate from any type.
            if name.starts_with("json") {
                inputs = inputs.replace("jsonb", "any").replace("json", "any");
            }
            listing.add("aggregates", name, &inputs, &result(function.args, function.result));
        }
    }
    for (extension, function) in extensions::all() {
        listing.add_scalar(extension, function);
    }
    for name in BTreeSet::from_iter(sets::all().map(|function| function.signature.name)) {
        listing.add_set_function(name);
    }
    for written in orrery_sql::system::all_written() {
        listing.add_written(written.statement);
    }
    let part = |(part, functions): (String, BTreeMap<String, Overloads>)| {
        let rows = functions.iter().map(|(name, overloads)| [code(name), overloads.shown()]);
        (part, table(["function", "arguments and result"], rows))
    };
    assert_current("functions.md", listing.0.into_iter().map(part).collect());
}
