//! The line editor: what Tab completes, the colours, and the history.
//!
//! The history is a file of the editor's form, to which each entry is added as it is typed: a window that is closed loses nothing, and
//! several shells at once keep each other's lines.

use std::borrow::Cow;
use std::fs::{File, OpenOptions};
use std::io::{Read, Write};
use std::path::{Path, PathBuf};

use rustyline::completion::Completer;
use rustyline::highlight::{CmdKind, Highlighter};
use rustyline::hint::Hinter;
use rustyline::history::DefaultHistory;
use rustyline::validate::Validator;
use rustyline::{CompletionType, Config, Context, Editor, Helper};

use crate::colours::{KEYWORDS, coloured};
use crate::error::{Result, ShellError};
use crate::split;

/// The editor as the shell uses it.
pub type LineEditor = Editor<Words, DefaultHistory>;

/// Entries that are remembered.
const ENTRY_COUNT_MAX: usize = 10_000;
/// Bytes of a history file beyond which only its end is kept.
const FILE_BYTES_MAX: u64 = 4 << 20;
/// A longer line has no colours, because each key would draw all of it again.
const COLOURED_BYTES_MAX: usize = 2_000;
/// What the editor writes at the head of the file.
const HEAD: &str = "#V2\n";

/// What Tab completes.
#[derive(Clone, Debug, Default)]
pub struct Words {
    /// Tables and columns.
    pub names: Vec<String>,
    /// Lines of COPY's data are typed: Tab is a tab.
    pub is_data: bool,
    /// What the earlier lines of the statement have left open.
    pub context: split::Context,
}

impl Words {
    fn has_colours(&self, line: &str) -> bool {
        !self.is_data && line.len() <= COLOURED_BYTES_MAX
    }

    /// The words that go on from `begun`, keywords in the letters that were begun with.
    fn matching(&self, begun: &str) -> Vec<String> {
        let folded = begun.to_lowercase();
        let is_upper = begun.chars().any(char::is_uppercase);
        let names = self.names.iter().filter(|name| name.to_lowercase().starts_with(&folded)).cloned();
        let keywords =
            KEYWORDS.iter().filter(|word| !begun.is_empty() && word.to_lowercase().starts_with(&folded));
        let keywords = keywords.map(|word| if is_upper { (*word).to_string() } else { word.to_lowercase() });
        let mut all: Vec<String> = names.chain(keywords).collect();
        all.sort();
        all.dedup();
        all
    }
}

impl Completer for Words {
    type Candidate = String;

    fn complete(
        &self,
        line: &str,
        pos: usize,
        _context: &Context<'_>,
    ) -> rustyline::Result<(usize, Vec<String>)> {
        if self.is_data {
            return Ok((pos, vec!["\t".to_string()]));
        }
        let start = line[..pos]
            .rfind(|c: char| !(c.is_alphanumeric() || c == '_'))
            .map_or(0, |at| at + line[at..].chars().next().map_or(1, char::len_utf8));
        Ok((start, self.matching(&line[start..pos])))
    }
}

impl Hinter for Words {
    type Hint = String;
}

impl Highlighter for Words {
    fn highlight<'l>(&self, line: &'l str, _cursor: usize) -> Cow<'l, str> {
        if self.has_colours(line) { coloured(line, &self.context).into() } else { line.into() }
    }

    fn highlight_char(&self, line: &str, _cursor: usize, kind: CmdKind) -> bool {
        kind != CmdKind::MoveCursor && self.has_colours(line)
    }
}

impl Validator for Words {}
impl Helper for Words {}

/// Makes one.
///
/// # Errors
/// The terminal's.
pub fn open() -> Result<LineEditor> {
    let config = Config::builder().completion_type(CompletionType::List).auto_add_history(false);
    let terminal = |error| ShellError::Usage(format!("the terminal: {error}"));
    let config = config.max_history_size(ENTRY_COUNT_MAX).map_err(terminal)?.build();
    let mut editor = Editor::with_config(config).map_err(terminal)?;
    editor.set_helper(Some(Words::default()));
    Ok(editor)
}

/// The file in which entries are kept.
pub struct History {
    path: Option<PathBuf>,
}

impl History {
    /// Reads the history of earlier shells.
    pub fn load(editor: &mut LineEditor) -> History {
        let path = std::env::home_dir().map(|home| home.join(".orrery_history"));
        if let Some(path) = &path {
            // A history that cannot be kept is no reason to stop, and there is none the first time.
            let _ = shorten(path);
            let _ = editor.load_history(path);
        }
        History { path }
    }

    /// Adds an entry, for this shell and the next.
    pub fn add(&self, editor: &mut LineEditor, entry: &str) {
        let is_new = editor.add_history_entry(entry).unwrap_or(false);
        if let (Some(path), true) = (&self.path, is_new) {
            // A history that cannot be kept is no reason to stop.
            let _ = append(path, entry);
        }
    }
}

/// One write, so that shells do not write into each other's entries.
fn append(path: &Path, entry: &str) -> std::io::Result<()> {
    let mut options = OpenOptions::new();
    options.append(true).create(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    let mut file = options.open(path)?;
    let head = if file.metadata()?.len() == 0 { HEAD } else { "" };
    let line = entry.replace('\\', "\\\\").replace('\n', "\\n");
    file.write_all(format!("{head}{line}\n").as_bytes())
}

/// Keeps the last half of a file that has become long. It is replaced whole, so that nothing is lost on the way.
fn shorten(path: &Path) -> std::io::Result<()> {
    if path.metadata()?.len() <= FILE_BYTES_MAX {
        return Ok(());
    }
    let mut text = Vec::new();
    File::open(path)?.read_to_end(&mut text)?;
    let half = text.len() / 2;
    let from = text[half..].iter().position(|byte| *byte == b'\n').map_or(text.len(), |at| half + at + 1);
    let part = path.with_extension("part");
    let mut file = File::create(&part)?;
    file.write_all(HEAD.as_bytes())?;
    file.write_all(&text[from..])?;
    std::fs::rename(part, path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_go_on_as_they_were_begun() {
        let words = Words { names: vec!["orders".into(), "\"Odd\"".into()], ..Words::default() };
        assert_eq!(words.matching("or"), ["or", "order", "orders"]);
        assert_eq!(words.matching("OR"), ["OR", "ORDER", "orders"]);
        assert_eq!(words.matching("zz"), [""; 0]);
    }

    #[test]
    fn entries_are_added_as_the_editor_reads_them() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("history");
        append(&path, "select 1;").unwrap();
        append(&path, "select\n'\\n';").unwrap();
        let mut editor = open().unwrap();
        editor.load_history(&path).unwrap();
        let entries: Vec<String> = editor.history().iter().cloned().collect();
        assert_eq!(entries, ["select 1;", "select\n'\\n';"]);
    }
}
