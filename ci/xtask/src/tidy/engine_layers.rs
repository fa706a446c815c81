//! The order of the layers inside `core/engine`: state, statement, session, and on top tuning, tools and the
//! files of the crate's root. A file may name its own layer and lower ones, so no import cycle can span two
//! layers.
//!
//! Two ways around a check of paths are closed as well. A layer may not use the re-exports of `lib.rs`
//! (`crate::Session`), which hide where an item is defined. And a layer may not add inherent methods to a
//! type of a lower layer, which that layer could call without any import. The exception is the top layer's
//! methods on the public types of `session`, as long as `session` does not call them.

use super::tree::{File, Tree, item_end, line_of};

const ROOT: &str = "core/engine/src/";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Layer {
    State,
    Statement,
    Session,
    Top,
}

/// The modules of the crate's root.
const MODULES: &[(&str, Layer)] = &[
    ("state", Layer::State),
    ("statement", Layer::Statement),
    ("session", Layer::Session),
    ("tuning", Layer::Top),
    ("tools", Layer::Top),
    ("open", Layer::Top),
];

/// A file of the engine other than `lib.rs`.
struct Source<'a> {
    file: &'a File,
    layer: Layer,
    /// How many `super::` lead from its module to the crate's root.
    depth: usize,
    /// The lines that may define a type. Each `impl` looks through those of all files.
    type_lines: Vec<&'a str>,
}

/// Checks every file of the engine.
pub fn findings(tree: &Tree) -> Vec<String> {
    let (mut sources, mut findings) = (Vec::new(), Vec::new());
    for file in tree.rust_files() {
        let Some(path) = file.path.strip_prefix(ROOT).filter(|path| *path != "lib.rs") else { continue };
        let modules: Vec<&str> = path.trim_end_matches(".rs").trim_end_matches("/mod").split('/').collect();
        let type_lines =
            file.code.lines().filter(|it| it.contains("struct") || it.contains("enum")).collect();
        match layer_of(modules[0]) {
            Some(layer) => sources.push(Source { file, layer, depth: modules.len(), type_lines }),
            None => findings.push(format!(
                "{}:1: in no layer: move it, or add it to MODULES in {}",
                file.path,
                file!()
            )),
        }
    }
    for source in &sources {
        findings.extend(upward_paths(source));
        findings.extend(foreign_impls(source, &sources));
    }
    findings
}

fn layer_of(module: &str) -> Option<Layer> {
    MODULES.iter().find(|it| it.0 == module).map(|it| it.1)
}

/// Finds the paths that reach the crate's root and do not continue into the same or a lower layer.
fn upward_paths(source: &Source<'_>) -> Vec<String> {
    let code = &source.file.code;
    let mut findings = Vec::new();
    for (at, word) in words(code) {
        let rest = &code[at..];
        // A test module is one level deeper than its file.
        let depth = || source.depth + usize::from(is_in_inline_module(code, at));
        let from_root = match word {
            "crate" if !code[..at].ends_with("pub(") => Some(rest["crate".len()..].trim_start_matches("::")),
            "super" => rest.strip_prefix(&"super::".repeat(depth())),
            _ => None,
        };
        let Some(from_root) = from_root else { continue };
        let module = first_word(from_root);
        let problem = match layer_of(module) {
            Some(layer) if layer <= source.layer => continue,
            Some(_) => {
                format!("`{module}` is a higher layer: move the code down, or call it through the hook")
            }
            None => "name the layer's module after `crate::`, not a re-export or a group".to_owned(),
        };
        findings.push(source.finding(at, &problem));
    }
    findings
}

/// Finds the inherent `impl` blocks for a type that only a lower layer defines.
fn foreign_impls(source: &Source<'_>, all: &[Source<'_>]) -> Vec<String> {
    let code = &source.file.code;
    let mut findings = Vec::new();
    for (at, name) in inherent_impls(code) {
        let definitions =
            all.iter().filter(|it| it.layer <= source.layer && it.defines_visible_type(name, source));
        let Some(owner) = definitions.map(|it| it.layer).max().filter(|it| *it < source.layer) else {
            continue;
        };
        if owner != Layer::Session {
            findings.push(
                source.finding(at, &format!("`{name}` belongs to a lower layer: write a free function")),
            );
            continue;
        }
        for method in names_after(&code[at..item_end(code, at)], "fn") {
            if all.iter().any(|it| it.layer == owner && calls(&it.file.code, method)) {
                findings.push(
                    source.finding(at, &format!("`session` calls `{method}`, which a higher layer defines")),
                );
            }
        }
    }
    findings
}

impl Source<'_> {
    fn finding(&self, at: usize, problem: &str) -> String {
        format!("{}:{}: {problem}", self.file.path, line_of(&self.file.code, at) + 1)
    }

    /// Whether it defines a type of this name that `user` can see. A private type is visible only within its
    /// folder.
    fn defines_visible_type(&self, name: &str, user: &Source<'_>) -> bool {
        let folder = self.file.path.rsplit_once('/').map_or("", |it| it.0);
        let is_near = user.file.path.strip_prefix(folder).is_some_and(|rest| rest.starts_with('/'));
        self.type_lines.iter().filter(|it| it.contains(name)).any(|line| {
            let defines = ["struct", "enum"].iter().any(|kind| names_after(line, kind).contains(&name));
            defines && (is_near || line.starts_with("pub"))
        })
    }
}

/// The offset and the type's name of each `impl Type {` that begins a line.
fn inherent_impls(code: &str) -> Vec<(usize, &str)> {
    let starts = words(code).filter(|&(at, word)| {
        word == "impl" && code[..at].rsplit('\n').next().is_some_and(|it| it.trim().is_empty())
    });
    let of_block = |(at, _): (usize, &str)| {
        let header = code[at + "impl".len()..].split('{').next()?;
        let path = without_generics(header).split(['<', ' ', '\n']).find(|it| !it.is_empty())?;
        words(header).all(|it| it.1 != "for").then_some((at, path.rsplit("::").next()?))
    };
    starts.filter_map(of_block).collect()
}

/// Skips a leading `<…>`.
fn without_generics(header: &str) -> &str {
    let mut depth = 0;
    for (at, c) in header.char_indices() {
        match c {
            '<' => depth += 1,
            '>' if !header[..at].ends_with('-') => depth -= 1,
            _ if depth == 0 => return &header[at..],
            _ => {}
        }
    }
    ""
}

fn is_in_inline_module(code: &str, at: usize) -> bool {
    let is_around = |start: usize| {
        code[start..].lines().next().is_some_and(|it| it.ends_with('{')) && at < item_end(code, start)
    };
    words(&code[..at]).any(|(start, word)| word == "mod" && is_around(start))
}

/// Whether the code has `.name(` or `::name`.
fn calls(code: &str, name: &str) -> bool {
    code.contains(name)
        && words(code).any(|(at, word)| {
            word == name
                && (code[..at].ends_with("::")
                    || code[..at].ends_with('.') && code[at + word.len()..].starts_with('('))
        })
}

/// The words that follow a keyword.
fn names_after<'a>(code: &'a str, keyword: &str) -> Vec<&'a str> {
    words(code)
        .zip(words(code).skip(1))
        .filter(|(first, _)| first.1 == keyword)
        .map(|(_, next)| next.1)
        .collect()
}

fn first_word(text: &str) -> &str {
    text.split(|c| !is_word(c)).next().unwrap_or("")
}

/// Each identifier or keyword, with its offset.
fn words(code: &str) -> impl Iterator<Item = (usize, &str)> {
    let starts = code.char_indices().filter(|&(at, c)| is_word(c) && !code[..at].ends_with(is_word));
    starts.map(|(at, _)| (at, first_word(&code[at..])))
}

fn is_word(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(files: &[(&str, &str)]) -> Vec<String> {
        let files = files.iter().map(|(path, text)| File::new(&format!("{ROOT}{path}"), (*text).to_owned()));
        findings(&Tree { files: files.collect(), ..Tree::default() })
    }

    #[test]
    fn a_layer_may_use_itself_and_lower_ones() {
        let text = "use crate::state::A;\nuse crate::statement::b;\nuse super::c;\npub(crate) fn f() {}\n// crate::tuning\n";
        assert_eq!(check(&[("statement/run.rs", text), ("lib.rs", "pub use tools::X;")]), [""; 0]);
        assert_eq!(check(&[("tuning/mod.rs", "use crate::tools::a;\nuse crate::session::B;")]), [""; 0]);
        assert_eq!(check(&[("state/mod.rs", "mod tests {\n    use super::*;\n}\n")]), [""; 0]);
    }

    #[test]
    fn every_way_to_name_a_higher_layer_is_found() {
        for (path, text) in [
            ("state/a.rs", "use crate::statement::run;"),
            ("statement/a.rs", "fn f() { crate::session::g() }"),
            ("session/mod.rs", "use super::tuning::Tuner;"),
            ("state/settings/table.rs", "use super::super::super::tools::check;"),
            ("state/a.rs", "use crate::Session;"),
            ("state/a.rs", "use crate::{state::b, tuning::c};"),
            ("state/a.rs", "use crate as root;"),
            ("observe/a.rs", ""),
        ] {
            assert_eq!(check(&[(path, text)]).len(), 1, "{path}: {text}");
        }
    }

    #[test]
    fn methods_on_a_lower_layers_type_are_found() {
        let lower = ("statement/run.rs", "pub(crate) struct Running<'a>(&'a u8);\nstruct Entry;\n");
        let found =
            check(&[lower, ("tuning/watch.rs", "\nimpl<'a> Running<'a> {\n    fn watch(&self) {}\n}\n")]);
        assert_eq!(
            found,
            [format!("{ROOT}tuning/watch.rs:2: `Running` belongs to a lower layer: write a free function")]
        );
        for allowed in ["impl Hook for Running<'_> {}", "struct Running;\nimpl Running {}", "impl Entry {}"] {
            assert_eq!(check(&[lower, ("tuning/watch.rs", allowed)]), [""; 0], "{allowed}");
        }
    }

    #[test]
    fn the_top_layer_may_extend_a_session_type_that_does_not_call_it() {
        let tool = ("tools/check.rs", "impl Database {\n    pub fn verify(&self) {}\n}\n");
        assert_eq!(check(&[("session/database.rs", "pub struct Database;"), tool]), [""; 0]);
        let caller = "pub struct Database;\nfn close(db: &Database) { db.verify() }";
        assert_eq!(check(&[("session/database.rs", caller), tool]).len(), 1);
    }
}
