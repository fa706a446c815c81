//! Invariant labels are unique. A file's head defines one as a list item, `//! - POOL2: …`; code and commits cite it.

use std::collections::BTreeMap;

use super::tree::Tree;

/// The laws and invariants of ARCHITECTURE.md.
const RESERVED: [&str; 2] = ["L", "I"];

/// Finds the labels that are defined twice.
pub fn findings(tree: &Tree) -> Vec<String> {
    let (mut first, mut findings) = (BTreeMap::new(), Vec::new());
    for file in tree.rust_files() {
        for (index, line) in file.text.lines().enumerate() {
            let Some(label) = defined(line) else { continue };
            let place = format!("{}:{}", file.path, index + 1);
            let is_reserved = RESERVED.contains(&label.trim_end_matches(|c: char| c.is_ascii_digit()));
            let other = if is_reserved {
                Some("ARCHITECTURE.md".to_owned())
            } else {
                first.insert(label, place.clone())
            };
            findings.extend(other.map(|other| {
                format!("{place}: the label {label} belongs to {other}: choose another prefix")
            }));
        }
    }
    findings
}

/// The label that a line defines: capitals, then one or two digits (three are a SQLSTATE's).
fn defined(line: &str) -> Option<&str> {
    let label = line.strip_prefix("//! - ")?.split([':', ' ', '.']).next()?.trim_matches('*');
    let digits = label.trim_start_matches(|c: char| c.is_ascii_uppercase());
    let is_label = digits.len() < label.len()
        && matches!(digits.len(), 1 | 2)
        && digits.bytes().all(|it| it.is_ascii_digit());
    is_label.then_some(label)
}

#[cfg(test)]
mod tests {
    use super::super::tree::File;
    use super::*;

    #[test]
    fn a_label_is_defined_once() {
        let count = |one: &str, other: &str| {
            let files = vec![File::new("a.rs", one.into()), File::new("b.rs", other.into())];
            findings(&Tree { files, paths: Vec::new() }).len()
        };
        assert_eq!(count("//! - P1: a\n//! - P2: b", "//! - POOL1: c, by P1\n//! - XX001 is an error"), 0);
        assert_eq!(count("//! - P1: a", "//! - **P1** b"), 1);
        assert_eq!(count("//! - I3: a", ""), 1);
    }
}
