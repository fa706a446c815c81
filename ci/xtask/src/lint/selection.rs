//! Which files each check gets: all files of its language that git tracks or would track, less those on its
//! list of exceptions. The type checkers also leave out tests.

use std::collections::BTreeMap;
use std::path::Path;

use super::FOLDER;
use crate::command::Failure;
use crate::tidy::Tree;

/// Python with these prefixes is typed like source, apart from `test_*.py`: it shares code with the benchmarks.
const TYPED_TEST_SUPPORT: [&str; 3] =
    ["tests/clients/", "tests/plan_generator/", "tests/plans_on_postgres.py"];

/// A linter or a type checker.
#[derive(Clone, Copy, Debug)]
pub enum Check {
    Ruff,
    Mypy,
    Eslint,
    Tsc,
    Shellcheck,
    Actionlint,
}

#[derive(Clone, Copy, PartialEq)]
enum Language {
    Python,
    /// TypeScript too.
    JavaScript,
    Shell,
    Workflow,
}

impl Check {
    /// The files to check. It fails if an exception names a file that is gone, or that the check would not get.
    pub fn files(self, tree: &Tree) -> Result<Vec<&str>, Failure> {
        let texts: BTreeMap<&str, &str> =
            tree.files.iter().map(|file| (file.path.as_str(), file.text.as_str())).collect();
        let mut files: Vec<&str> = tree.paths.iter().map(String::as_str).collect();
        files.retain(|path| match texts.get(path) {
            Some(text) => self.applies_to(path, text),
            // A file without text is either deleted or not UTF-8, and the latter must not escape.
            None => self.applies_to(path, "") && Path::new(path).is_file(),
        });

        let list = format!("{FOLDER}/exceptions/{}.txt", self.name());
        let lines = texts.get(list.as_str()).into_iter().flat_map(|text| text.lines());
        let exceptions: Vec<&str> = lines.filter(|line| !line.is_empty() && !line.starts_with('#')).collect();
        let stale: Vec<&str> = exceptions.iter().copied().filter(|path| !files.contains(path)).collect();
        if !stale.is_empty() {
            let stale = stale.join(", ");
            return Err(Failure::new(format!(
                "{list} names files that are gone or need no exception: {stale}"
            )));
        }
        files.retain(|path| !exceptions.contains(path));
        Ok(files)
    }

    fn name(self) -> &'static str {
        match self {
            Check::Ruff => "ruff",
            Check::Mypy => "mypy",
            Check::Eslint => "eslint",
            Check::Tsc => "tsc",
            Check::Shellcheck => "shellcheck",
            Check::Actionlint => "actionlint",
        }
    }

    fn applies_to(self, path: &str, text: &str) -> bool {
        let Some(language) = language(path, text) else { return false };
        match self {
            Check::Ruff => language == Language::Python,
            Check::Mypy => language == Language::Python && !is_python_test(path),
            Check::Eslint => language == Language::JavaScript,
            Check::Tsc => language == Language::JavaScript && !is_in_tests_folder(path),
            Check::Shellcheck => language == Language::Shell,
            Check::Actionlint => language == Language::Workflow,
        }
    }
}

/// Groups Python files by the nearest folder above them that is not a package. Each group needs its own run of
/// mypy, which refuses two modules of one name.
pub fn by_import_root<'a>(tree: &Tree, files: &[&'a str]) -> BTreeMap<&'a Path, Vec<&'a str>> {
    let is_package = |folder: &Path| tree.paths.contains(&format!("{}/__init__.py", folder.display()));
    let mut groups: BTreeMap<&Path, Vec<&str>> = BTreeMap::new();
    for &file in files {
        let root = Path::new(file).ancestors().skip(1).find(|folder| !is_package(folder));
        groups
            .entry(root.expect("the repository's root is never taken for a package"))
            .or_default()
            .push(file);
    }
    groups
}

fn language(path: &str, text: &str) -> Option<Language> {
    match Path::new(path).extension().and_then(|extension| extension.to_str()) {
        Some("py" | "pyi") => Some(Language::Python),
        Some("js" | "mjs" | "cjs" | "ts" | "mts" | "cts") => Some(Language::JavaScript),
        Some("sh" | "bash") => Some(Language::Shell),
        Some("yml" | "yaml") if path.starts_with(".github/workflows/") => Some(Language::Workflow),
        _ => shebang_language(text),
    }
}

fn shebang_language(text: &str) -> Option<Language> {
    let command = text.lines().next()?.strip_prefix("#!")?.trim_start().strip_prefix('/')?;
    // The interpreter may follow `env` and its options, and may have a version, as `python3.11` has.
    command.split(['/', ' ', '\t']).find_map(|word| {
        match word.trim_end_matches(|letter: char| letter.is_ascii_digit() || letter == '.') {
            "python" => Some(Language::Python),
            "node" => Some(Language::JavaScript),
            "sh" | "bash" | "dash" | "ksh" => Some(Language::Shell),
            _ => None,
        }
    })
}

fn is_in_tests_folder(path: &str) -> bool {
    path.starts_with("tests/") || path.contains("/tests/")
}

fn is_python_test(path: &str) -> bool {
    match TYPED_TEST_SUPPORT.iter().any(|prefix| path.starts_with(prefix)) {
        true => path.rsplit('/').next().is_some_and(|name| name.starts_with("test_")),
        false => is_in_tests_folder(path),
    }
}

#[cfg(test)]
mod tests {
    use super::Check::{Actionlint, Eslint, Mypy, Ruff, Shellcheck, Tsc};
    use super::*;
    use crate::tidy::File;

    fn tree(files: &[(&str, &str)]) -> Tree {
        Tree {
            files: files.iter().map(|(path, text)| File::new(path, text.to_string())).collect(),
            paths: files.iter().map(|(path, _)| path.to_string()).collect(),
        }
    }

    #[track_caller]
    fn check(path: &str, text: &str, expected: &[&str]) {
        let tree = tree(&[(path, text)]);
        let all = [Ruff, Mypy, Eslint, Tsc, Shellcheck, Actionlint].into_iter();
        let found: Vec<&str> =
            all.filter(|check| check.files(&tree).unwrap() == [path]).map(Check::name).collect();
        assert_eq!(found, expected, "{path}");
    }

    #[test]
    fn files_in_any_folder_are_found_by_extension() {
        for path in ["a.py", "new/folder/a.pyi"] {
            check(path, "", &["ruff", "mypy"]);
        }
        for path in ["a.js", "new/a.mjs", ".hidden/a.cjs", "new/a.d.ts"] {
            check(path, "", &["eslint", "tsc"]);
        }
        check("new/a.sh", "", &["shellcheck"]);
        check(".github/workflows/a.yml", "", &["actionlint"]);
        for path in ["deploy/a.yml", "a.json", "a.py/README"] {
            check(path, "", &[]);
        }
    }

    #[test]
    fn scripts_are_found_by_shebang() {
        check(".ci/run", "#!/usr/bin/env bash\n", &["shellcheck"]);
        check("run", "#! /bin/sh -e\n", &["shellcheck"]);
        check("run", "#!/usr/bin/env -S python3.11 -B\n", &["ruff", "mypy"]);
        check("run", "#!/usr/bin/env node\n", &["eslint", "tsc"]);
        check("run", "#!/usr/bin/perl\n", &[]);
        check("a.rs", "#![doc = \"a node of a tree\"]\n", &[]);
        check("a.md", "An example:\n#!/bin/sh\n", &[]);
    }

    #[test]
    fn tests_are_linted_and_need_no_types() {
        check("py/tests/helper.py", "", &["ruff"]);
        check("tests/clients/shards/test_a.py", "", &["ruff"]);
        check("tests/clients/shards/helper.py", "", &["ruff", "mypy"]);
        check("py/python/orrerydb/testing/plugin.py", "", &["ruff", "mypy"]);
        check("tests/clients/node/a.js", "", &["eslint"]);
        check("contests/testing.js", "", &["eslint", "tsc"]);
    }

    #[test]
    fn an_exception_holds_for_one_file_and_one_check() {
        let list = ("ci/lint/exceptions/mypy.txt", "# Old files.\n\na/old.py\n");
        let tree = tree(&[("a/old.py", ""), ("a/old.pyi", ""), list]);
        assert_eq!(Mypy.files(&tree).unwrap(), ["a/old.pyi"]);
        assert_eq!(Ruff.files(&tree).unwrap(), ["a/old.py", "a/old.pyi"]);
    }

    #[test]
    fn a_stale_exception_fails() {
        for entry in ["gone.py", "deleted.py", "tests/a.py", "tests"] {
            let mut tree = tree(&[("tests/a.py", ""), ("ci/lint/exceptions/mypy.txt", entry)]);
            // Git lists a deleted file until the deletion is staged.
            tree.paths.push("deleted.py".into());
            assert!(Mypy.files(&tree).unwrap_err().to_string().ends_with(entry));
        }
    }

    #[test]
    fn modules_of_one_name_are_checked_apart() {
        let files =
            ["a.py", "bench/a.py", "bench/package/__init__.py", "bench/package/a.py", "bench/more/a.py"];
        let groups = by_import_root(&tree(&files.map(|path| (path, ""))), &files);
        assert_eq!(Vec::from_iter(groups.into_values()), [&files[..1], &files[1..4], &files[4..]]);
    }
}
