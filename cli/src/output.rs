//! Where results go: to standard output, to a file or a program (`\o`, `\g`), or through a pager when a person could not see all of it.

use orrery_drivers::output_file;
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::process::{Child, Command, Stdio};

/// Rows and columns of a terminal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Size {
    /// Lines.
    pub rows: usize,
    /// Characters of a line.
    pub columns: usize,
}

/// A writer that may be sent elsewhere.
pub struct Output<W: Write> {
    usual: W,
    elsewhere: Option<Elsewhere>,
    screen: Option<Screen>,
}

enum Elsewhere {
    File(BufWriter<File>),
    Program(Child),
}

/// A result that a person looks at.
struct Screen {
    size: Size,
    /// Kept until it is known to be too long.
    held: Vec<u8>,
    pager: Option<Child>,
    /// The pager was left before it had all.
    is_left: bool,
}

impl<W: Write> Output<W> {
    /// Over the usual writer.
    pub fn new(usual: W) -> Self {
        Output { usual, elsewhere: None, screen: None }
    }

    /// The usual writer, whatever results are sent to.
    pub fn usual(&mut self) -> &mut W {
        &mut self.usual
    }

    /// Whether results go to the usual place.
    pub fn is_usual(&self) -> bool {
        self.elsewhere.is_none()
    }

    /// Sends results to a file or to `|program`, from now on; `None`: to the usual place. What was open is closed.
    ///
    /// # Errors
    /// The file cannot be made, the program not be started; what was open could not take all.
    pub fn send_to(&mut self, target: Option<&str>) -> io::Result<()> {
        match self.elsewhere.take() {
            Some(Elsewhere::File(mut file)) => file.flush()?,
            Some(Elsewhere::Program(mut child)) => {
                drop(child.stdin.take());
                child.wait()?;
            }
            None => {}
        }
        self.elsewhere = match target.map(|target| (target, target.strip_prefix('|'))) {
            None => None,
            Some((_, Some(program))) => {
                Some(Elsewhere::Program(shell(program).stdin(Stdio::piped()).spawn()?))
            }
            Some((path, None)) => Some(Elsewhere::File(BufWriter::new(output_file::create(path)?))),
        };
        Ok(())
    }

    /// What comes until [`Output::end_page`] is one result for a screen of this size.
    pub fn begin_page(&mut self, size: Size) {
        if self.elsewhere.is_none() {
            self.screen = Some(Screen { size, held: Vec::new(), pager: None, is_left: false });
        }
    }

    /// Shows what was held, or waits until the person has left the pager.
    ///
    /// # Errors
    /// The output's.
    pub fn end_page(&mut self) -> io::Result<()> {
        let Some(mut screen) = self.screen.take() else { return Ok(()) };
        match &mut screen.pager {
            None => self.usual.write_all(&screen.held)?,
            Some(pager) => {
                drop(pager.stdin.take());
                pager.wait()?;
            }
        }
        self.usual.flush()
    }
}

impl Screen {
    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        if self.is_left {
            return Ok(());
        }
        if self.pager.is_none() {
            self.held.extend_from_slice(bytes);
            if !self.is_too_large() {
                return Ok(());
            }
            self.pager = Some(pager()?);
            let held = std::mem::take(&mut self.held);
            return self.pass(&held);
        }
        self.pass(bytes)
    }

    fn pass(&mut self, bytes: &[u8]) -> io::Result<()> {
        let stdin = self.pager.as_mut().and_then(|pager| pager.stdin.as_mut());
        match stdin.map_or(Ok(()), |stdin| stdin.write_all(bytes)) {
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => {
                self.is_left = true;
                Ok(())
            }
            written => written,
        }
    }

    fn is_too_large(&self) -> bool {
        // A prompt comes below.
        let row_count = self.held.iter().filter(|byte| **byte == b'\n').count();
        let is_wide = |line: &[u8]| {
            line.len() > self.size.columns
                && String::from_utf8_lossy(line).chars().count() > self.size.columns
        };
        row_count + 1 >= self.size.rows || self.held.split(|byte| *byte == b'\n').any(is_wide)
    }
}

/// `$PAGER`, or `less` so that wide lines are cut and can be scrolled; without one, everything is shown.
fn pager() -> io::Result<Child> {
    let program = ["ORRERY_PAGER", "PSQL_PAGER", "PAGER"].iter().find_map(|name| std::env::var(name).ok());
    let program =
        program.filter(|program| !program.trim().is_empty()).unwrap_or_else(|| "less || cat".into());
    let mut command = shell(&program);
    if std::env::var_os("LESS").is_none() {
        command.env("LESS", "-SRFX");
    }
    command.stdin(Stdio::piped()).spawn()
}

/// A command line for the system's shell.
pub fn shell(line: &str) -> Command {
    let (program, flag) = if cfg!(windows) { ("cmd", "/C") } else { ("sh", "-c") };
    let mut command = Command::new(program);
    command.args([flag, line]);
    command
}

impl<W: Write> Write for Output<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match (&mut self.elsewhere, &mut self.screen) {
            (Some(Elsewhere::File(file)), _) => file.write(bytes),
            (Some(Elsewhere::Program(child)), _) => match &mut child.stdin {
                Some(stdin) => stdin.write(bytes),
                None => Ok(bytes.len()),
            },
            (None, Some(screen)) => screen.write(bytes).map(|()| bytes.len()),
            (None, None) => self.usual.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match (&mut self.elsewhere, &self.screen) {
            (Some(Elsewhere::File(file)), _) => file.flush(),
            (Some(Elsewhere::Program(child)), _) => child.stdin.as_mut().map_or(Ok(()), Write::flush),
            (None, Some(_)) => Ok(()),
            (None, None) => self.usual.flush(),
        }
    }
}

/// The terminal's size, if standard output is one and knows it.
#[cfg(unix)]
pub fn terminal_size() -> Option<Size> {
    let size = rustix::termios::tcgetwinsize(io::stdout()).ok()?;
    (size.ws_row > 0 && size.ws_col > 0)
        .then(|| Size { rows: size.ws_row.into(), columns: size.ws_col.into() })
}

/// The terminal's size, if standard output is one and knows it.
#[cfg(not(unix))]
pub fn terminal_size() -> Option<Size> {
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_fits_a_screen_is_shown_and_the_rest_is_too_large() {
        let size = Size { rows: 4, columns: 10 };
        for (text, is_too_large) in [
            ("a\nb\n", false),
            ("a\nb\nc\n", true),
            ("0123456789\n", false),
            ("éééééééééé\n", false),
            ("0123456789a\n", true),
        ] {
            let screen = Screen { size, held: text.into(), pager: None, is_left: false };
            assert_eq!(screen.is_too_large(), is_too_large, "{text}");
        }
        let mut output = Output::new(Vec::new());
        output.begin_page(size);
        output.write_all(b"a\n").unwrap();
        assert!(output.usual().is_empty());
        output.end_page().unwrap();
        assert_eq!(output.usual(), b"a\n");
    }
}
