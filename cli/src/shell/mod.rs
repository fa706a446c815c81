//! The shell: runs statements and backslash commands one after another, from a terminal or a script, and flushes each
//! result before the next statement runs.
//!
//! A script stops at its first error, unless it is told to keep going; a person at a terminal goes on.

#[cfg(unix)]
mod ask;
mod commands;
mod hints;
mod script;

pub(crate) use commands::rows_of;

use std::io::Write;
use std::time::Instant;

use rustyline::error::ReadlineError;

use crate::command;
use crate::copy_data;
use crate::db::{Canceller, Session};
use crate::editor::{History, LineEditor};
use crate::error::{Place, Result, ShellError, report};
use crate::format::{Expanded, Format, RowSink, Writer};
use crate::interrupt::Interrupts;
use crate::output::{Output, Size, terminal_size};
use crate::split::{Piece, Splitter};
use crate::sqlite_commands;
use crate::variables::{Branches, Variables};

/// Before a line of COPY's data.
const PROMPT_DATA: &str = ">> ";

/// What to do next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Flow {
    /// The next piece.
    Continue,
    /// This unfinished statement goes on.
    Pending(String),
    /// The user wants to leave.
    Quit,
}

/// A shell over a session, an output and an error output.
pub struct Shell<'s, W: Write, E: Write> {
    session: &'s mut dyn Session,
    writer: Writer<Output<W>>,
    errors: E,
    interrupts: Interrupts,
    /// The database, as the user named it.
    database: String,
    is_timing: bool,
    keeps_going: bool,
    /// No command tags.
    is_quiet: bool,
    /// A person looks at the results, on a screen of this size.
    screen: Option<Size>,
    /// Whether an error was shown that ended nothing.
    has_failed: bool,
    include_depth: usize,
    /// The script that runs, for errors.
    script: Option<String>,
    /// What `\unrestrict` must give before other commands are taken again.
    restricted: Option<String>,
    variables: Variables,
    branches: Branches,
    /// The statement that ran last, for `\g` and `\watch` alone.
    last: String,
    /// What was typed in this conversation.
    typed: Vec<String>,
    /// The tables as they were last read. A failed transaction cannot read them again.
    tables: Vec<orrerydb::TableDescription>,
}

impl<'s, W: Write, E: Write> Shell<'s, W, E> {
    /// A shell that writes results in `format` to `out` and errors to `errors`.
    pub fn new(
        session: &'s mut dyn Session,
        out: W,
        errors: E,
        format: Format,
        interrupts: Interrupts,
    ) -> Self {
        Shell {
            session,
            writer: Writer::new(Output::new(out), format),
            errors,
            interrupts,
            database: String::new(),
            is_timing: false,
            keeps_going: false,
            is_quiet: false,
            screen: None,
            has_failed: false,
            include_depth: 0,
            script: None,
            restricted: None,
            variables: Variables::default(),
            branches: Branches::default(),
            last: String::new(),
            typed: Vec::new(),
            tables: Vec::new(),
        }
    }

    /// What the user calls the database.
    pub fn name_database(&mut self, database: &str) {
        self.database = database.to_string();
    }

    /// From now on scripts go on after an error, as psql's do.
    pub fn keep_going(&mut self) {
        self.keeps_going = true;
    }

    /// From now on nothing is said of statements without rows.
    pub fn be_quiet(&mut self) {
        self.is_quiet = true;
    }

    /// How tables look.
    pub fn look(&mut self) -> &mut crate::format::Look {
        &mut self.writer.look
    }

    /// Sets a variable, as `\set` does.
    pub fn set_variable(&mut self, name: &str, value: &str) {
        match (name, value) {
            ("ON_ERROR_STOP", "off" | "0" | "false") => self.keeps_going = true,
            ("ON_ERROR_STOP", _) => self.keeps_going = false,
            ("QUIET", value) => self.is_quiet = !matches!(value, "off" | "0" | "false"),
            _ => {}
        }
        self.variables.set(name, value);
    }

    /// At the end of all scripts.
    ///
    /// # Errors
    /// `Reported` when one went on after an error.
    pub fn end(&self) -> Result<()> {
        if self.has_failed { Err(ShellError::Reported) } else { Ok(()) }
    }

    /// Talks with a person until they leave.
    ///
    /// # Errors
    /// The terminal fails.
    pub fn run_interactive(&mut self, editor: &mut LineEditor) -> Result<()> {
        let history = History::load(editor);
        self.writer.look.expanded = Expanded::Auto;
        let (mut splitter, mut entry) = (Splitter::default(), String::new());
        self.learn_names(editor);
        loop {
            self.screen = terminal_size();
            self.writer.look.width = self.screen.map(|size| size.columns);
            if let Some(words) = editor.helper_mut() {
                words.context = splitter.context();
            }
            let line = match editor.readline(&self.prompt(splitter.is_blank())) {
                Ok(line) => line,
                Err(ReadlineError::Interrupted) => {
                    splitter.clear();
                    entry.clear();
                    continue;
                }
                Err(ReadlineError::Eof) => return Ok(()),
                Err(error) => return Err(ShellError::Usage(format!("the terminal: {error}"))),
            };
            let plain = line.trim().trim_end_matches(';').to_ascii_lowercase();
            if entry.is_empty() && matches!(plain.as_str(), "quit" | "exit" | "help") {
                if plain != "help" {
                    return Ok(());
                }
                self.say(command::HELP)?;
                continue;
            }
            entry.push_str(&line);
            splitter.push(&line);
            splitter.push("\n");
            while let Some(piece) = splitter.next_piece() {
                match self.run_piece(&piece, &mut || data_line(editor)) {
                    Ok(Flow::Quit) => return Ok(()),
                    Ok(Flow::Pending(pending)) => {
                        splitter.give_back(&pending);
                        break;
                    }
                    Ok(Flow::Continue) | Err(ShellError::Reported) => {}
                    Err(error) => return Err(error),
                }
                if changes_names(&piece) {
                    self.learn_names(editor);
                }
            }
            if !splitter.is_blank() {
                entry.push('\n');
                continue;
            }
            let entry = std::mem::take(&mut entry);
            if !entry.trim().is_empty() {
                history.add(editor, entry.trim());
                self.typed.push(entry.trim().to_string());
            }
        }
    }

    /// `*` in a transaction, `!` in a failed one; `-` while a statement goes on.
    fn prompt(&self, is_blank: bool) -> String {
        let transaction = match self.session.transaction_status() {
            None => "",
            Some(false) => "*",
            Some(true) => "!",
        };
        format!("orrery{}{transaction}> ", if is_blank { "=" } else { "-" })
    }

    /// For Tab. A catalog that cannot be read now (the transaction has failed) is read later.
    fn learn_names(&mut self, editor: &mut LineEditor) {
        let (Some(words), Ok(tables)) = (editor.helper_mut(), self.session.describe()) else { return };
        let of_table = |table: &orrerydb::TableDescription| {
            let columns = table.columns.iter().map(|column| column.name.clone());
            columns.chain([table.name.clone()]).collect::<Vec<_>>()
        };
        words.names = tables.iter().flat_map(of_table).collect();
        words.names.sort();
        words.names.dedup();
        self.tables = tables;
    }

    /// Runs one statement or command. An error is shown here, once, and becomes `Reported`.
    /// `data` gives the lines after it, for `COPY … FROM stdin`: empty at the end.
    fn run_piece(&mut self, piece: &Piece, data: &mut dyn FnMut() -> Result<Vec<u8>>) -> Result<Flow> {
        let (result, statement, line) = match piece {
            Piece::Statement { text, line } => {
                if !self.branches.is_taken() {
                    return Ok(Flow::Continue);
                }
                let text = self.variables.fill_in(text);
                (self.run_typed(&text, data).map(|()| Flow::Continue), text, *line)
            }
            Piece::Command { text, pending, line } => {
                let command = command::parse(&self.variables.fill_in(text));
                (command.and_then(|command| self.run_command(command, pending)), format!("\\{text}"), *line)
            }
            Piece::DotCommand { .. } if !self.branches.is_taken() => return Ok(Flow::Continue),
            Piece::DotCommand { text, line } => {
                (Err(sqlite_commands::refusal(text)), format!(".{text}"), *line)
            }
        };
        match result {
            Err(error) if !error.is_broken_pipe() => Err(self.show(error, &statement, line)),
            other => other,
        }
    }

    /// Runs a statement as it stands, with its time if that is wanted.
    fn run_typed(&mut self, text: &str, data: &mut dyn FnMut() -> Result<Vec<u8>>) -> Result<()> {
        let start = Instant::now();
        let result = match copy_data::is_copy_from_stdin(text) {
            true => self.run_copy(text, data),
            false => self.run_statement(text),
        };
        if self.last != text {
            text.clone_into(&mut self.last);
        }
        if self.is_timing {
            let milliseconds = start.elapsed().as_secs_f64() * 1e3;
            writeln!(self.errors, "Time: {milliseconds:.3} ms").map_err(ShellError::io("output"))?;
        }
        result
    }

    fn run_statement(&mut self, text: &str) -> Result<()> {
        if let Some(size) = self.screen {
            self.writer.out().begin_page(size);
        }
        let guard = self.interrupts.statement(self.session.canceller());
        let result = match self.is_quiet {
            true => self.session.execute(text, &mut Quiet(&mut self.writer)),
            false => self.session.execute(text, &mut self.writer),
        };
        drop(guard);
        // What an interrupted statement wrote before it failed must not be lost or come late.
        self.writer.out().flush().map_err(ShellError::io("output"))?;
        if self.screen.is_some() {
            // Ctrl-C is the pager's now.
            let nothing: Canceller = std::sync::Arc::new(|| {});
            let guard = self.interrupts.statement(nothing);
            self.writer.out().end_page().map_err(ShellError::io("output"))?;
            drop(guard);
        }
        result
    }

    fn run_copy(&mut self, text: &str, data: &mut dyn FnMut() -> Result<Vec<u8>>) -> Result<()> {
        let guard = self.interrupts.statement(self.session.canceller());
        let mut lines = copy_data::Lines::new(data);
        let result = self.session.copy_in(text, &mut || lines.next());
        drop(guard);
        // Of a COPY that failed the data are no statements: those that were begun, and in a script, where they come whatever happens, all.
        match self.script.is_some() && self.keeps_going {
            true => lines.skip_all()?,
            false => lines.skip()?,
        }
        let tag = format!("COPY {}", result?);
        if !self.is_quiet {
            self.writer.tag(&tag).map_err(ShellError::io("output"))?;
        }
        self.writer.out().flush().map_err(ShellError::io("output"))
    }

    fn show(&mut self, mut error: ShellError, statement: &str, line: usize) -> ShellError {
        if let ShellError::Sql(error) = &mut error
            && let Some(hint) = self.suggestion(error, statement)
        {
            error.hint = Some(hint);
        }
        let place = self.script.as_deref().map(|script| Place { script, line });
        let text = match &error {
            ShellError::Reported => return error,
            ShellError::Sql(error) => report(error, statement, place),
            other => match place {
                Some(place) => format!("{other}\n{}", place.shown(statement)),
                None => other.to_string(),
            },
        };
        match writeln!(self.errors, "{text}").and_then(|()| self.errors.flush()) {
            Ok(()) => ShellError::Reported,
            Err(error) => ShellError::Io("output".into(), error),
        }
    }

    fn say(&mut self, text: &str) -> Result<()> {
        self.errors.write_all(text.as_bytes()).map_err(ShellError::io("output"))
    }
}

/// Whether tables or columns may have other names after it.
fn changes_names(piece: &Piece) -> bool {
    let word = |text: &str| text.split_whitespace().next().unwrap_or_default().to_ascii_lowercase();
    match piece {
        Piece::Statement { text, .. } => {
            matches!(word(text).as_str(), "create" | "alter" | "drop" | "rollback" | "call" | "do")
        }
        Piece::Command { text, .. } => matches!(word(text).as_str(), "i" | "ir" | "include"),
        Piece::DotCommand { .. } => false,
    }
}

/// Results without command tags.
struct Quiet<'w, W: Write>(&'w mut Writer<W>);

impl<W: Write> RowSink for Quiet<'_, W> {
    fn begin(&mut self, columns: &[crate::format::Column]) -> std::io::Result<()> {
        self.0.begin(columns)
    }
    fn row(&mut self, cells: &[Option<&str>]) -> std::io::Result<()> {
        self.0.row(cells)
    }
    fn end(&mut self) -> std::io::Result<()> {
        self.0.end()
    }
    fn data(&mut self, bytes: &[u8]) -> std::io::Result<()> {
        self.0.data(bytes)
    }
    fn tag(&mut self, _tag: &str) -> std::io::Result<()> {
        Ok(())
    }
}

/// A line of COPY's data from a person; empty when there are no more.
fn data_line(editor: &mut LineEditor) -> Result<Vec<u8>> {
    let set_data = |editor: &mut LineEditor, is_data| {
        if let Some(words) = editor.helper_mut() {
            words.is_data = is_data;
        }
    };
    set_data(editor, true);
    let line = editor.readline(PROMPT_DATA);
    set_data(editor, false);
    match line {
        Ok(line) => Ok(format!("{line}\n").into_bytes()),
        Err(ReadlineError::Eof) => Ok(Vec::new()),
        Err(ReadlineError::Interrupted) => Err(ShellError::Usage("COPY was given up".into())),
        Err(error) => Err(ShellError::Usage(format!("the terminal: {error}"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::FakeSession;

    /// Runs a script; answers its result, the statements that reached the session, the output and the errors.
    fn run(script: &str) -> (Result<Flow>, Vec<String>, String, String) {
        let mut session = FakeSession::default();
        let (mut out, mut errors) = (Vec::new(), Vec::new());
        let mut shell = Shell::new(&mut session, &mut out, &mut errors, Format::Csv, Interrupts::default());
        let result = shell.run_script(&mut script.as_bytes(), "script");
        let text = |bytes| String::from_utf8(bytes).unwrap();
        (result, session.statements, text(out), text(errors))
    }

    #[test]
    fn statements_run_in_order() {
        let (result, statements, out, errors) = run("SELECT 1;\nCREATE x;\nSELECT\n 2");
        assert_eq!(result.unwrap(), Flow::Continue);
        assert_eq!(statements, ["SELECT 1", "CREATE x", "SELECT\n 2"]);
        assert_eq!(out, "a\n1\na\n1\n");
        assert_eq!(errors, "");
    }

    #[test]
    fn a_script_stops_at_the_first_error_and_shows_it_once() {
        let (result, statements, _, errors) = run("SELECT 1; FAIL here; SELECT 2;");
        assert!(matches!(result, Err(ShellError::Reported)));
        assert_eq!(statements, ["SELECT 1", "FAIL here"]);
        assert_eq!(errors, "ERROR:  it failed (XX000)\nLINE 1 (script:1): FAIL here\n                   ^\n");
        let (result, statements, _, errors) = run("\\nonsense\nSELECT 1;");
        assert!(matches!(result, Err(ShellError::Reported)));
        assert!(statements.is_empty() && errors.contains("\\nonsense: no such command"), "{errors}");
    }

    #[test]
    fn a_script_that_keeps_going_fails_at_its_end() {
        let mut session = FakeSession::default();
        let (mut out, mut errors) = (Vec::new(), Vec::new());
        let mut shell = Shell::new(&mut session, &mut out, &mut errors, Format::Csv, Interrupts::default());
        shell.keep_going();
        assert_eq!(shell.run_script(&mut &b"SELECT 1;"[..], "script").unwrap(), Flow::Continue);
        assert!(shell.end().is_ok());
        shell.run_script(&mut &b"FAIL here; \\nonsense\nSELECT 2;"[..], "script").unwrap();
        assert!(matches!(shell.end(), Err(ShellError::Reported)));
        assert_eq!(session.statements, ["SELECT 1", "FAIL here", "SELECT 2"]);
    }

    #[test]
    fn commands_between_statements() {
        let (result, statements, out, errors) = run("\\format jsonl\n\\timing on\nSELECT 1;\n\\q\nSELECT 2;");
        assert_eq!(result.unwrap(), Flow::Quit);
        assert_eq!(statements, ["SELECT 1"]);
        assert_eq!(out, "{\"a\":1}\n");
        assert!(errors.contains("Timing is on.") && errors.contains("Time: "), "{errors}");
    }

    #[test]
    fn a_dump_restricts_commands() {
        let (result, statements, _, errors) =
            run("\\restrict k\nSELECT 1;\n\\unrestrict k\n\\timing\nSELECT 2;");
        assert!(result.is_ok() && statements.len() == 2, "{errors}");
        for script in ["\\restrict k\n\\timing\n", "\\restrict k\n\\unrestrict j\n", "\\unrestrict k\n"] {
            let (result, _, _, errors) = run(script);
            assert!(result.is_err() && errors.contains("restrict"), "{errors}");
        }
    }

    #[test]
    fn data_after_a_copy_are_no_statements() {
        let script = "COPY t FROM stdin;\n1\ta;b\n\\N\t\\\\.\n\\.\nSELECT 1;\ncopy t from STDIN with (format csv);\nlast";
        let mut session = FakeSession::default();
        let (mut out, mut errors) = (Vec::new(), Vec::new());
        let mut shell = Shell::new(&mut session, &mut out, &mut errors, Format::Csv, Interrupts::default());
        shell.run_script(&mut script.as_bytes(), "script").unwrap();
        assert_eq!(session.statements[..2], ["COPY t FROM stdin", "SELECT 1"]);
        let lines: Vec<&str> = session.loaded.iter().map(String::as_str).collect();
        assert_eq!(lines, ["1\ta;b\n", "\\N\t\\\\.\n", "last"]);
        assert_eq!(String::from_utf8(out).unwrap(), "a\n1\n");
        assert!(errors.is_empty());
    }

    #[test]
    fn included_scripts_stop_the_outer_one_too() {
        let path = std::env::temp_dir().join(format!("orrery-shell-{}.sql", std::process::id()));
        std::fs::write(&path, "SELECT 1;\nFAIL;\n").unwrap();
        let (result, statements, _, errors) = run(&format!("\\i {}\nSELECT 2;", path.display()));
        assert!(matches!(result, Err(ShellError::Reported)));
        assert_eq!(statements, ["SELECT 1", "FAIL"]);
        assert_eq!(errors.matches("ERROR").count(), 1);
        std::fs::write(&path, format!("\\i {}\n", path.display())).unwrap();
        let (result, _, _, errors) = run(&format!("\\i {}\n", path.display()));
        assert!(result.is_err() && errors.contains("too deeply"), "{errors}");
        std::fs::remove_file(&path).unwrap();
    }
}
