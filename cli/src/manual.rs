//! The pages of the manual that the shell carries: the statements for `\h`, and the names of the built-in functions.

use crate::error::{Result, ShellError};
use crate::suggestions::nearest;

const STATEMENTS: &str = include_str!("../../docs/reference/statements.md");
const FUNCTIONS: &str = include_str!("../../docs/reference/functions.md");

/// The list of all statements is this many characters wide.
const LIST_WIDTH: usize = 78;

/// A section of the page of statements.
struct Section {
    /// The heading names them, with commas between.
    statements: Vec<&'static str>,
    body: &'static str,
}

fn sections() -> impl Iterator<Item = Section> {
    STATEMENTS.split("\n### ").skip(1).filter_map(|section| {
        let (heading, rest) = section.split_once('\n')?;
        let body = rest.split("\n## ").next()?;
        Some(Section { statements: heading.trim().split(", ").collect(), body })
    })
}

/// What `\h TOPIC` prints: the sections of the statements that begin with these words, or with no topic all their names.
///
/// # Errors
/// No statement begins so.
pub fn help(topic: &str) -> Result<String> {
    let topic = topic.trim_end_matches(';').to_uppercase();
    let mut words = Vec::from_iter(topic.split_whitespace());
    if words.is_empty() {
        return Ok(list());
    }
    // These words only choose a variant, as in CREATE UNIQUE INDEX.
    words.retain(|word| !matches!(*word, "OR" | "REPLACE" | "UNIQUE" | "TEMP" | "TEMPORARY" | "UNLOGGED"));
    if let ["CREATE", "CONSTRAINT", ..] = words[..] {
        words.remove(1);
    }
    // Words after the statement's name are dropped one by one, so that `\h select * from t` finds SELECT.
    for count in (1..=words.len()).rev() {
        let begun = words[..count].join(" ");
        let matching = |is_match: &dyn Fn(&str) -> bool| {
            Vec::from_iter(sections().filter(|section| section.statements.iter().any(|name| is_match(name))))
        };
        let mut found = matching(&|name| name == begun);
        // A whole topic may end anywhere in a name. A part of one must match two words, as `rollback to first` does.
        if found.is_empty() && count == words.len() {
            found = matching(&|name| name.starts_with(&begun));
        } else if found.is_empty() && count > 1 {
            found = matching(&|name| name.starts_with(&format!("{begun} ")));
        }
        if !found.is_empty() {
            return Ok(Vec::from_iter(found.iter().map(shown)).join("\n"));
        }
    }
    let hint = match nearest(&topic, sections().flat_map(|section| section.statements)).first() {
        Some(name) => format!("Perhaps you meant \\h {name}."),
        None => "\\h alone lists the statements.".to_owned(),
    };
    Err(ShellError::Usage(format!("there is no help for {topic}\nHINT:  {hint}")))
}

fn list() -> String {
    let mut names = Vec::from_iter(sections().flat_map(|section| section.statements));
    names.sort_unstable();
    let width = names.iter().map(|name| name.len() + 2).max().unwrap_or(LIST_WIDTH);
    let row_count = names.len().div_ceil((LIST_WIDTH / width).max(1));
    let mut text =
        "\\h NAME explains one of these statements. \\? lists the shell's own commands.\n".to_owned();
    for row in 0..row_count {
        let cells = names.iter().skip(row).step_by(row_count).map(|name| format!("{name:width$}"));
        text += &format!("  {}\n", String::from_iter(cells).trim_end());
    }
    text
}

/// A section as plain text, with its synopsis indented.
fn shown(section: &Section) -> String {
    let mut text = format!("{}\n", section.statements.join(", "));
    let mut is_synopsis = false;
    for line in section.body.trim_end().lines() {
        if line.starts_with("```") {
            is_synopsis = !is_synopsis;
        } else if is_synopsis {
            text += &format!("    {line}\n");
        } else {
            text += &format!("{}\n", without_markup(line));
        }
    }
    text
}

/// Drops backticks, and turns `[words](../guides/page.md#part)` into `words (docs/guides/page.md)`.
fn without_markup(line: &str) -> String {
    let mut text = String::new();
    let mut rest = line;
    while let Some((before, link)) = rest.split_once("](")
        && let Some((lead, words)) = before.rsplit_once('[')
        && let Some((target, after)) = link.split_once(')')
    {
        let page = target.split('#').next().unwrap_or_default();
        text += &match page.strip_prefix("../") {
            _ if page.is_empty() => format!("{lead}{words}"),
            Some(page) => format!("{lead}{words} (docs/{page})"),
            None => format!("{lead}{words} (docs/reference/{page})"),
        };
        rest = after;
    }
    (text + rest).replace('`', "")
}

/// The names in the first column of the tables of functions.
pub fn function_names() -> impl Iterator<Item = &'static str> {
    let cells = FUNCTIONS.lines().filter_map(|line| line.strip_prefix("| `")?.split(" |").next());
    cells.flat_map(|cell| cell.split(", ")).map(|name| name.trim_matches('`'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_statement_has_a_synopsis_under_its_own_name() {
        for section in sections() {
            for name in &section.statements {
                let text = help(&name.to_lowercase()).unwrap();
                assert_eq!(text, shown(&section), "{name}");
                assert!(text.contains("\n    ") && !text.contains('`') && !text.contains("]("), "{text}");
                assert!(list().contains(name), "{name}");
            }
        }
    }

    #[test]
    fn a_topic_may_be_shorter_or_longer_than_a_name() {
        assert!(help("create unique index on t").unwrap().starts_with("CREATE INDEX"));
        assert!(help("create constraint trigger").unwrap().starts_with("CREATE TRIGGER"));
        assert!(help("rollback to first").unwrap().starts_with("SAVEPOINT"));
        assert!(help("trunc").unwrap().starts_with("TRUNCATE"));
        assert!(help("selcet").unwrap_err().to_string().ends_with("Perhaps you meant \\h SELECT."));
    }

    #[test]
    fn links_name_their_pages() {
        assert_eq!(
            without_markup("See [`a`](#x), [b](../guides/b.md#c) and [c](c.md)."),
            "See a, b (docs/guides/b.md) and c (docs/reference/c.md)."
        );
    }

    #[test]
    fn the_functions_include_those_that_the_binder_knows() {
        for name in ["lower", "sum", "coalesce", "generate_series", "row_number"] {
            assert!(function_names().any(|known| known == name), "{name}");
        }
    }
}
