//! What the backslash commands do.

use orrery_drivers::replacement::Replacement;
use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, IsTerminal, Write};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::{Flow, Quiet, Shell};
use crate::command::{self, Command, Echo};
use crate::db::Canceller;
use crate::describe;
use crate::error::{Result, ShellError};
use crate::format::{Expanded, RowSink};
use crate::lists;
use crate::manual;
use crate::output;
use crate::split::outside_quotes;
use crate::variables;

/// How often a wait looks whether it was given up.
const LOOK: Duration = Duration::from_millis(50);

impl<W: Write, E: Write> Shell<'_, W, E> {
    /// Runs a command that comes after the unfinished statement `pending` (or none).
    pub(super) fn run_command(&mut self, command: Command, pending: &str) -> Result<Flow> {
        if !self.is_allowed(&command)? {
            return Ok(goes_on(pending));
        }
        match command {
            Command::Quit => return Ok(Flow::Quit),
            Command::Reset => return Ok(Flow::Continue),
            Command::Run(is_expanded, target) => {
                return self.run_pending(pending, is_expanded, target.as_deref());
            }
            Command::Watch(seconds) => return self.watch(pending, seconds),
            Command::Edit(file) => return self.edit(pending, file.as_deref()),
            Command::Include(path, is_relative) => {
                let path = if is_relative { self.beside_script(&path) } else { path };
                return match self.run_file(&path)? {
                    Flow::Quit => Ok(Flow::Quit),
                    _ => Ok(goes_on(pending)),
                };
            }
            Command::If(condition) => self.branches.begin(|| variables::is_true(&condition))?,
            Command::Elif(condition) => self.branches.go_on(|| variables::is_true(&condition))?,
            Command::Else => self.branches.go_on(|| Ok(true))?,
            Command::Endif => self.branches.end()?,
            Command::Restrict(key) => self.restricted = Some(key),
            Command::Unrestrict(_) if self.restricted.is_none() => {
                return Err(ShellError::Usage("\\unrestrict: nothing is restricted".into()));
            }
            Command::Unrestrict(_) => self.restricted = None,
            Command::Print => {
                let text = if pending.trim().is_empty() { &self.last } else { pending };
                let text = format!("{}\n", text.trim());
                self.write(&text)?;
            }
            Command::History => {
                let typed = self.typed.join("\n");
                self.write(&format!("{typed}\n"))?;
            }
            Command::Help => self.say(command::HELP)?,
            Command::StatementHelp(topic) => self.say(&manual::help(&topic)?)?,
            Command::ConnectionInfo => {
                let text = format!("This is Orrery {}, on {}.\n", env!("CARGO_PKG_VERSION"), self.database);
                self.say(&text)?;
            }
            Command::Timing(wanted) => {
                self.is_timing = wanted.unwrap_or(!self.is_timing);
                self.say(if self.is_timing { "Timing is on.\n" } else { "Timing is off.\n" })?;
            }
            Command::Output(target) => {
                self.writer.out().send_to(target.as_deref()).map_err(ShellError::io("\\o"))?;
            }
            #[cfg(not(unix))]
            Command::Ask(..) => {
                return Err(ShellError::Usage("\\ask is not available on Windows".to_owned()));
            }
            #[cfg(unix)]
            Command::Ask(question, is_confirmed) => self.ask(&question, is_confirmed)?,
            Command::Copy(text) => self.copy_here(&text)?,
            Command::Echo(to, text, has_end) => self.echo(to, &text, has_end)?,
            Command::Variable(None) => {
                let list = self.variables.list();
                self.say(&list)?;
            }
            Command::Variable(Some((name, value))) => self.set_variable(&name, &value),
            Command::Unset(name) => self.variables.unset(&name),
            Command::System(line) => {
                self.writer.out().flush().map_err(ShellError::io("output"))?;
                output::shell(&line).status().map_err(ShellError::io(line))?;
            }
            Command::ChangeFolder(folder) => {
                let home = std::env::home_dir().unwrap_or_default();
                let folder = if folder.is_empty() { home } else { folder.into() };
                std::env::set_current_dir(&folder).map_err(ShellError::io(folder.display().to_string()))?;
            }
            other => self.look_at(other)?,
        }
        Ok(goes_on(pending))
    }

    /// Whether a command runs now. Errors: a dump has restricted them.
    fn is_allowed(&self, command: &Command) -> Result<bool> {
        let is_branch = matches!(command, Command::If(_) | Command::Elif(_) | Command::Else | Command::Endif);
        if !self.branches.is_taken() && !is_branch {
            return Ok(false);
        }
        match (&self.restricted, command) {
            (None, _) => Ok(true),
            (Some(key), Command::Unrestrict(given)) if key == given => Ok(true),
            (Some(_), _) => {
                let message = "commands are restricted by a dump until its \\unrestrict with the right key";
                Err(ShellError::Usage(message.into()))
            }
        }
    }

    /// Those that show what there is, and how results look.
    fn look_at(&mut self, command: Command) -> Result<()> {
        let look = &mut self.writer.look;
        match command {
            Command::Format(format) => self.writer.set_format(format),
            Command::Expanded(wanted) => {
                let switched = if look.expanded == Expanded::On { Expanded::Off } else { Expanded::On };
                look.expanded = wanted.unwrap_or(switched);
                let text =
                    format!("Expanded display is {}.\n", format!("{:?}", look.expanded).to_lowercase());
                self.say(&text)?;
            }
            Command::TuplesOnly(wanted) => look.tuples_only = wanted.unwrap_or(!look.tuples_only),
            Command::Aligned => look.is_unaligned = !look.is_unaligned,
            Command::Set(name, value) => self.set_look(&name, value.as_deref())?,
            Command::ListTables(None) => describe::list_tables(&self.session.describe()?, &mut self.writer)?,
            Command::ListTables(Some(pattern)) => {
                let names = rows_of(self.session, &lists::relations(&pattern))?;
                let is_listed = |name: &str| names.iter().any(|row| is_same(row.first(), name));
                let mut tables = self.session.describe()?;
                tables.retain(|table| is_listed(&table.name));
                describe::list_tables(&tables, &mut self.writer)?;
            }
            Command::ListIndexes(table) => {
                describe::list_indexes(&self.session.describe()?, table.as_deref(), &mut self.writer)?;
            }
            Command::Describe(name, has_more) if lists::is_pattern(&name) => {
                let found = rows_of(self.session, &lists::relations(&name))?;
                if found.is_empty() {
                    return Err(ShellError::Usage(format!("no relation is named like {name}")));
                }
                for row in found {
                    describe::table(
                        self.session,
                        row.first().map_or("", String::as_str),
                        has_more,
                        &mut self.writer,
                    )?;
                }
            }
            Command::Describe(name, has_more) => {
                describe::table(self.session, &name, has_more, &mut self.writer)?;
            }
            Command::List(list, pattern, has_more) => {
                let question = list.question(pattern.as_deref(), has_more);
                self.session.execute(&question, &mut Quiet(&mut self.writer))?;
            }
            Command::Definition(call, name) => {
                let question =
                    format!("SELECT /*+ builtin */ {}", call.replace("{}", &name.replace('\'', "''")));
                let found = rows_of(self.session, &question)?;
                let text = found.first().and_then(|row| row.first()).cloned().unwrap_or_default();
                self.write(&format!("{}\n", text.trim_end()))?;
            }
            _ => return Err(ShellError::Usage("no such command; \\? lists them".into())),
        }
        Ok(())
    }

    /// `\pset`: what there is of psql's; the rest of its looks passes.
    fn set_look(&mut self, name: &str, value: Option<&str>) -> Result<()> {
        let look = &mut self.writer.look;
        let is_on = |now: bool| value.map_or(!now, |value| !matches!(value, "off" | "0" | "false"));
        match name {
            "null" => look.null = value.unwrap_or_default().to_string(),
            "expanded" | "x" if value == Some("auto") => look.expanded = Expanded::Auto,
            "expanded" | "x" => {
                let is_on = is_on(look.expanded == Expanded::On);
                look.expanded = if is_on { Expanded::On } else { Expanded::Off };
            }
            "tuples_only" | "t" | "footer" => {
                look.tuples_only =
                    if name == "footer" { !is_on(look.tuples_only) } else { is_on(look.tuples_only) };
            }
            "format" => match value {
                Some("unaligned") => look.is_unaligned = true,
                Some("aligned" | "wrapped") => look.is_unaligned = false,
                Some(format) => {
                    if let Command::Format(format) = command::parse(&format!("format {format}"))? {
                        self.writer.set_format(format);
                    }
                }
                None => {}
            },
            "pager" => self.screen = None,
            "border"
            | "linestyle"
            | "fieldsep"
            | "recordsep"
            | "title"
            | "tableattr"
            | "columns"
            | "numericlocale"
            | "pager_min_lines"
            | "unicode_border_linestyle"
            | "unicode_column_linestyle"
            | "unicode_header_linestyle"
            | "fieldsep_zero"
            | "recordsep_zero"
            | "csv_fieldsep" => {}
            _ => return Err(ShellError::Usage(format!("\\pset {name}: no such setting"))),
        }
        Ok(())
    }

    /// `\g` and `\gx`.
    fn run_pending(&mut self, pending: &str, is_expanded: bool, target: Option<&str>) -> Result<Flow> {
        let text = self.pending_or_last(pending)?;
        let before = (self.writer.look.expanded, self.writer.out().is_usual());
        if let Some(target) = target {
            self.writer.out().send_to(Some(target)).map_err(ShellError::io(target))?;
        }
        if is_expanded {
            self.writer.look.expanded = Expanded::On;
        }
        let result = self.run_typed(&text, &mut || Ok(Vec::new()));
        self.writer.look.expanded = before.0;
        if target.is_some() {
            self.writer.out().send_to(None).map_err(ShellError::io("output"))?;
        }
        result.map(|()| Flow::Continue)
    }

    fn watch(&mut self, pending: &str, seconds: f64) -> Result<Flow> {
        let text = self.pending_or_last(pending)?;
        let pause = Duration::try_from_secs_f64(seconds)
            .map_err(|_| ShellError::Usage("\\watch SECONDS: how long between two runs".into()))?;
        loop {
            self.run_typed(&text, &mut || Ok(Vec::new()))?;
            let is_over = Arc::new(AtomicBool::new(false));
            let asked = is_over.clone();
            let canceller: Canceller = Arc::new(move || asked.store(true, Ordering::Relaxed));
            let guard = self.interrupts.statement(canceller);
            let mut left = pause;
            while !left.is_zero() && !is_over.load(Ordering::Relaxed) {
                std::thread::sleep(left.min(LOOK));
                left = left.saturating_sub(LOOK);
            }
            drop(guard);
            if is_over.load(Ordering::Relaxed) {
                return Ok(Flow::Continue);
            }
        }
    }

    fn pending_or_last(&self, pending: &str) -> Result<String> {
        let text = if pending.trim().is_empty() {
            self.last.clone()
        } else {
            self.variables.fill_in(pending.trim())
        };
        match text.is_empty() {
            true => Err(ShellError::Usage("there is no statement yet".into())),
            false => Ok(text),
        }
    }

    /// `\e`: what comes back is typed.
    fn edit(&mut self, pending: &str, file: Option<&str>) -> Result<Flow> {
        if !io::stdin().is_terminal() {
            return Err(ShellError::Usage("\\e: an editor needs a terminal".into()));
        }
        let text = if pending.trim().is_empty() { format!("{}\n", self.last) } else { pending.to_string() };
        let kept;
        let path = match file {
            Some(file) => Path::new(file),
            None => {
                kept = tempfile::Builder::new().prefix("orrery-").suffix(".sql").tempfile();
                let kept =
                    kept.as_ref().map_err(|error| ShellError::Usage(format!("a temporary file: {error}")))?;
                std::fs::write(kept.path(), &text).map_err(ShellError::io("a temporary file"))?;
                kept.path()
            }
        };
        let editor = ["VISUAL", "EDITOR"]
            .iter()
            .find_map(|name| std::env::var(name).ok())
            .unwrap_or_else(|| "vi".into());
        let quoted = path.display().to_string().replace('\'', "'\\''");
        let status =
            output::shell(&format!("{editor} '{quoted}'")).status().map_err(ShellError::io(&editor))?;
        if !status.success() {
            return Err(ShellError::Usage(format!("{editor}: {status}")));
        }
        let edited = std::fs::read_to_string(path).map_err(ShellError::io(path.display().to_string()))?;
        self.say(&edited)?;
        Ok(goes_on(edited.trim_end()))
    }

    /// `\copy`: COPY whose file is read or written by this program.
    fn copy_here(&mut self, text: &str) -> Result<()> {
        let usage = || {
            ShellError::Usage("\\copy TABLE FROM 'file' [options], \\copy (QUERY) TO 'file' [options]".into())
        };
        let (is_from, before, file, options) = copy_parts(text).ok_or_else(usage)?;
        let statement =
            format!("COPY {before} {} {options}", if is_from { "FROM STDIN" } else { "TO STDOUT" });
        if !is_from {
            let is_here = matches!(file.to_ascii_lowercase().as_str(), "stdout" | "pstdout");
            if is_here {
                return self.run_statement(&statement);
            }
            if options.trim().is_empty() && orrery_files::has_parquet_name(&file) {
                self.say("WARNING:  \\copy writes text, whatever the file's name; COPY writes Parquet\n")?;
            }
            let made = Replacement::create(&file).map_err(ShellError::io(&file))?;
            let mut sink = Bytes(BufWriter::new(made.file()));
            let guard = self.interrupts.statement(self.session.canceller());
            let result = self.session.execute(&statement, &mut sink);
            drop(guard);
            return result
                .and_then(|()| sink.0.flush().and_then(|()| made.finish()).map_err(ShellError::io(&file)));
        }
        let is_here = matches!(file.to_ascii_lowercase().as_str(), "stdin" | "pstdin");
        let mut input: Box<dyn BufRead> = match is_here {
            true => Box::new(BufReader::new(io::stdin())),
            false => Box::new(BufReader::new(File::open(&file).map_err(ShellError::io(&file))?)),
        };
        if !is_here && orrery_files::starts_as_parquet(input.fill_buf().map_err(ShellError::io(&file))?) {
            return Err(ShellError::Usage("\\copy has no Parquet: use COPY, or orrery import".into()));
        }
        let guard = self.interrupts.statement(self.session.canceller());
        let count = self.session.copy_in(&statement, &mut || {
            let mut line = Vec::new();
            let count = input.read_until(b'\n', &mut line).map_err(ShellError::io(&file))?;
            Ok((count > 0).then_some(line))
        });
        drop(guard);
        let tag = format!("COPY {}", count?);
        if self.is_quiet { Ok(()) } else { self.writer.tag(&tag).map_err(ShellError::io("output")) }
    }

    fn echo(&mut self, to: Echo, text: &str, has_end: bool) -> Result<()> {
        let text = format!("{text}{}", if has_end { "\n" } else { "" });
        let written = match to {
            Echo::Errors => return self.say(&text),
            Echo::Results => self.writer.out().write_all(text.as_bytes()),
            Echo::Out => self.writer.out().usual().write_all(text.as_bytes()),
        };
        written.and_then(|()| self.writer.out().usual().flush()).map_err(ShellError::io("output"))
    }

    fn write(&mut self, text: &str) -> Result<()> {
        let out = self.writer.out();
        out.write_all(text.as_bytes()).and_then(|()| out.flush()).map_err(ShellError::io("output"))
    }

    fn beside_script(&self, path: &str) -> String {
        let folder = self.script.as_deref().map(Path::new).and_then(Path::parent).unwrap_or(Path::new(""));
        folder.join(path).display().to_string()
    }
}

/// A command that leaves the statement before it as it is.
fn goes_on(pending: &str) -> Flow {
    if pending.trim().is_empty() { Flow::Continue } else { Flow::Pending(pending.to_string()) }
}

/// `what FROM file options` or `what TO file options`: whether it reads, what stands before, the file, and the rest.
fn copy_parts(text: &str) -> Option<(bool, &str, String, &str)> {
    let mut depth = 0_i32;
    let (mut found, mut word_at) = (None, None);
    for at in outside_quotes(text).chain([text.len()]) {
        let byte = text.as_bytes().get(at).copied().unwrap_or(b' ');
        if byte.is_ascii_alphabetic() {
            word_at = word_at.or(Some(at));
            continue;
        }
        let word = word_at.take().map_or("", |from| &text[from..at]);
        if depth == 0 && (word.eq_ignore_ascii_case("from") || word.eq_ignore_ascii_case("to")) {
            found = Some((word.eq_ignore_ascii_case("from"), at - word.len(), at));
            break;
        }
        depth += i32::from(byte == b'(') - i32::from(byte == b')');
    }
    let (is_from, start, end) = found?;
    let rest = text[end..].trim();
    let (file, options) = match rest.strip_prefix('\'') {
        Some(quoted) => {
            let close = quoted.find('\'')?;
            (&quoted[..close], &quoted[close + 1..])
        }
        None => rest.split_once(char::is_whitespace).unwrap_or((rest, "")),
    };
    (!file.is_empty()).then(|| (is_from, text[..start].trim(), file.to_string(), options.trim()))
}

/// The texts of a small result; NULL is the empty one.
pub(crate) fn rows_of(session: &mut dyn crate::db::Session, sql: &str) -> Result<Vec<Vec<String>>> {
    let mut rows = Rows::default();
    session.execute(sql, &mut rows)?;
    Ok(rows.0)
}

/// Whether `quoted` (`schema.table`, as SQL writes it) is the table that descriptions call `name`.
fn is_same(quoted: Option<&String>, name: &str) -> bool {
    let plain = quoted.map(|quoted| quoted.replace('"', "")).unwrap_or_default();
    plain == name || plain.strip_prefix("public.") == Some(name)
}

#[derive(Default)]
struct Rows(Vec<Vec<String>>);

impl RowSink for Rows {
    fn row(&mut self, cells: &[Option<&str>]) -> io::Result<()> {
        self.0.push(cells.iter().map(|cell| cell.unwrap_or_default().to_string()).collect());
        Ok(())
    }
}

/// Takes what COPY writes.
struct Bytes<'a>(BufWriter<&'a File>);

impl RowSink for Bytes<'_> {
    fn data(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.0.write_all(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_copy_is_told() {
        for (text, expected) in [
            ("t FROM 'my file.csv' CSV HEADER", (true, "t", "my file.csv", "CSV HEADER")),
            ("t (a, b) from x.csv", (true, "t (a, b)", "x.csv", "")),
            (
                "(select 'to' from t) to out.csv with (format csv)",
                (false, "(select 'to' from t)", "out.csv", "with (format csv)"),
            ),
        ] {
            let (is_from, before, file, options) = copy_parts(text).unwrap();
            assert_eq!((is_from, before, file.as_str(), options), expected);
        }
        assert!(copy_parts("t").is_none() && copy_parts("t from").is_none());
    }
}
