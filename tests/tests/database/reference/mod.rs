//! The parts of `docs/reference` that are generated from the code.
//!
//! A page marks each such part with `<!-- generated: NAME -->` and `<!-- end -->`, and the text around them is written by hand. These
//! tests fail if a part is out of date. With `ORRERY_WRITE_REFERENCE=1` they rewrite it instead.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod errors;
mod functions;
mod settings;
mod system_views;

use std::collections::BTreeMap;
use std::path::Path;

const BEGIN: &str = "<!-- generated: ";
const END: &str = "<!-- end -->";

/// Asserts that the page has exactly these parts, by name, with these texts.
fn assert_current(page: &str, mut parts: BTreeMap<String, String>) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference").join(page);
    let text = std::fs::read_to_string(&path).unwrap();
    let mut pieces = text.split(BEGIN);
    let mut expected = pieces.next().unwrap().to_owned();
    for piece in pieces {
        let (name, rest) = piece.split_once(" -->").unwrap();
        let (_, prose) = rest.split_once(END).unwrap();
        let part =
            parts.remove(name).unwrap_or_else(|| panic!("{page} has a place for {name}, which is gone"));
        expected += &format!("{BEGIN}{name} -->\n\n{}\n\n{END}{prose}", part.trim_end());
    }
    assert!(parts.is_empty(), "{page} needs a description and a place for each of {:?}", parts.keys());
    if std::env::var_os("ORRERY_WRITE_REFERENCE").is_some() {
        return std::fs::write(&path, expected).unwrap();
    }
    let first_new = expected.lines().find(|line| !text.lines().any(|old| old == *line));
    assert!(
        text == expected,
        "{page} is out of date, first at {first_new:?}. Set ORRERY_WRITE_REFERENCE=1 to rewrite it."
    );
}

/// A Markdown table.
fn table<const N: usize>(head: [&str; N], rows: impl IntoIterator<Item = [String; N]>) -> String {
    let mut text = format!("| {} |\n|{}\n", head.join(" | "), "---|".repeat(N));
    for row in rows {
        text += &format!("| {} |\n", row.map(|cell| cell.replace('|', "\\|")).join(" | "));
    }
    text
}

fn code(text: impl std::fmt::Display) -> String {
    format!("`{text}`")
}
