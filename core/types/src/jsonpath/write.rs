//! A path's text in normal form.

use super::{JsonPath, Operator, Path, Step};
use crate::json::quote;

/// The text.
pub fn write(path: &JsonPath) -> String {
    let mut out = String::new();
    if path.strict {
        out.push_str("strict ");
    }
    steps(&mut out, &path.steps, true);
    out
}

/// How tightly a path's first step binds, as an operand.
fn priority(path: &Path) -> u8 {
    match path.first() {
        Some(Step::Binary(operator, ..)) => operator.spelling().1,
        Some(Step::LikeRegex(..)) => Operator::Equal.spelling().1,
        Some(Step::Sign(..)) => 5,
        _ => 6,
    }
}

fn steps(out: &mut String, path: &Path, in_brackets: bool) {
    for (place, it) in path.iter().enumerate() {
        let goes_on = place + 1 < path.len();
        step(out, it, place > 0, in_brackets || place > 0, goes_on);
    }
}

/// An operand of an operator that binds so tightly.
fn operand(out: &mut String, path: &Path, outer: u8) {
    steps(out, path, priority(path) <= outer);
}

fn bracketed(out: &mut String, in_brackets: bool, inner: impl FnOnce(&mut String)) {
    if in_brackets {
        out.push('(');
    }
    inner(out);
    if in_brackets {
        out.push(')');
    }
}

fn step(out: &mut String, step: &Step, is_accessor: bool, in_brackets: bool, goes_on: bool) {
    match step {
        Step::Null => out.push_str("null"),
        Step::Bool(value) => out.push_str(if *value { "true" } else { "false" }),
        Step::Number(number) => bracketed(out, goes_on, |out| out.push_str(&number.to_string())),
        Step::String(text) => quote(out, text),
        Step::Variable(name) => {
            out.push('$');
            quote(out, name);
        }
        Step::Root => out.push('$'),
        Step::Current => out.push('@'),
        Step::Last => out.push_str("last"),
        Step::Key(name) => {
            out.push_str(if is_accessor { "." } else { "" });
            quote(out, name);
        }
        Step::AnyKey => out.push_str(if is_accessor { ".*" } else { "*" }),
        Step::AnyElement => out.push_str("[*]"),
        Step::Elements(ranges) => {
            out.push('[');
            for (place, (from, to)) in ranges.iter().enumerate() {
                out.push_str(if place > 0 { "," } else { "" });
                steps(out, from, false);
                if let Some(to) = to {
                    out.push_str(" to ");
                    steps(out, to, false);
                }
            }
            out.push(']');
        }
        Step::AnyLevel(first, last) => levels(out, *first, *last),
        Step::Method(method) => {
            out.push('.');
            out.push_str(method.name());
            out.push_str("()");
        }
        Step::Convert(conversion, arguments) => {
            let arguments = Vec::from_iter(arguments.iter().map(i64::to_string));
            out.push_str(&format!(".{}({})", conversion.name(), arguments.join(",")));
        }
        Step::Datetime(template) => {
            out.push_str(".datetime(");
            if let Some(template) = template {
                quote(out, template);
            }
            out.push(')');
        }
        Step::Filter(test) => enclosed(out, "?(", test, ")"),
        Step::Not(test) => enclosed(out, "!(", test, ")"),
        Step::IsUnknown(test) => enclosed(out, "(", test, ") is unknown"),
        Step::Exists(path) => enclosed(out, "exists (", path, ")"),
        Step::Binary(operator, left, right) => bracketed(out, in_brackets, |out| {
            let (text, own) = operator.spelling();
            operand(out, left, own);
            out.push_str(&format!(" {text} "));
            operand(out, right, own);
        }),
        Step::Sign(negative, path) => bracketed(out, in_brackets, |out| {
            out.push(if *negative { '-' } else { '+' });
            operand(out, path, 5);
        }),
        Step::LikeRegex(path, pattern, flags) => bracketed(out, in_brackets, |out| {
            operand(out, path, Operator::Equal.spelling().1);
            out.push_str(" like_regex ");
            quote(out, pattern);
            if !flags.is_empty() {
                out.push_str(&format!(" flag \"{flags}\""));
            }
        }),
    }
}

fn enclosed(out: &mut String, before: &str, path: &Path, after: &str) {
    out.push_str(before);
    steps(out, path, false);
    out.push_str(after);
}

fn levels(out: &mut String, first: Option<u32>, last: Option<u32>) {
    out.push_str(".**");
    let level = |it: Option<u32>| it.map_or_else(|| "last".to_owned(), |it| it.to_string());
    match (first, last) {
        (Some(0), None) => {}
        (first, last) if first == last => out.push_str(&format!("{{{}}}", level(first))),
        (first, last) => out.push_str(&format!("{{{} to {}}}", level(first), level(last))),
    }
}
