//! The input's bytes: of a file, of standard input or of a file inside this program.
//!
//! What cannot be read twice (a pipe) is read once: what two passes need is kept in a temporary file.

use std::fs::File;
use std::io::{self, Read, Seek};

use indicatif::{ProgressBar, ProgressStyle};
use orrery_files::FileFormat;
use orrery_files::text::decode::Text;

use crate::error::{Result, ShellError};

/// Where rows come from.
pub enum Input {
    /// A file or a pipe; `-` is standard input.
    File(String),
    /// A file inside this program.
    Embedded(&'static str, &'static [u8]),
}

/// An input that can be read from its beginning.
pub struct Source {
    /// For messages.
    pub name: String,
    /// How far it is.
    pub progress: ProgressBar,
    bytes: Bytes,
}

/// What kind of file an input is.
pub enum Content {
    /// CSV or JSON, perhaps packed.
    Text,
    /// Parquet or Arrow.
    Columns(FileFormat),
    /// xlsx.
    Workbook,
}

/// Enough for the name of the first member of a ZIP archive.
const HEAD_BYTES: u64 = 128;

enum Bytes {
    File(File),
    Once(Option<Box<dyn Read + Send>>),
    Embedded(&'static [u8]),
}

impl Source {
    /// Opens an input; one that is read `twice` is kept if need be.
    ///
    /// # Errors
    /// The system's.
    pub fn open(input: &Input, twice: bool) -> Result<Source> {
        let (name, bytes) = match input {
            Input::Embedded(name, bytes) => (*name, Bytes::Embedded(bytes)),
            Input::File(path) if path == "-" => ("standard input", Bytes::Once(Some(Box::new(io::stdin())))),
            Input::File(path) => {
                let file = File::open(path).map_err(ShellError::io(path))?;
                let found = file.metadata().map_err(ShellError::io(path))?;
                if found.is_dir() {
                    return Err(ShellError::Usage(format!("{path}: a folder, not a file")));
                }
                let bytes =
                    if found.is_file() { Bytes::File(file) } else { Bytes::Once(Some(Box::new(file))) };
                (path.as_str(), bytes)
            }
        };
        let bytes = match bytes {
            Bytes::Once(Some(mut stream)) if twice => {
                let mut kept = tempfile::tempfile().map_err(ShellError::io("a temporary file"))?;
                io::copy(&mut stream, &mut kept).map_err(ShellError::io(name))?;
                Bytes::File(kept)
            }
            bytes => bytes,
        };
        let progress = match &bytes {
            Bytes::File(file) => {
                let length = file.metadata().map_err(ShellError::io(name))?.len();
                ProgressBar::new(length).with_style(style())
            }
            Bytes::Once(_) | Bytes::Embedded(_) => ProgressBar::hidden(),
        };
        Ok(Source { name: name.to_string(), progress, bytes })
    }

    /// Whether reading may wait for another program.
    pub fn is_pipe(&self) -> bool {
        matches!(self.bytes, Bytes::Once(_))
    }

    /// A source of the same text that can be read twice; `text` is what was read of this one, still at its beginning.
    ///
    /// # Errors
    /// The system's.
    pub fn kept(self, mut text: Text) -> Result<Source> {
        if !self.is_pipe() {
            return Ok(self);
        }
        let mut kept = tempfile::tempfile().map_err(ShellError::io("a temporary file"))?;
        // It is decoded already, and the mark overrides any encoding that the user names.
        io::copy(&mut b"\xef\xbb\xbf".chain(&mut text), &mut kept).map_err(ShellError::io(&self.name))?;
        Ok(Source { bytes: Bytes::File(kept), ..self })
    }

    /// The text from its beginning, in the encoding of this label, or in the one that it seems to have.
    ///
    /// # Errors
    /// The system's; a label that nobody knows; what is packed otherwise than by gzip or zstd.
    pub fn text(&mut self, encoding: Option<&str>) -> Result<Text> {
        let raw: Box<dyn Read + Send> = match &mut self.bytes {
            Bytes::Embedded(bytes) => Box::new(*bytes),
            Bytes::Once(stream) => stream.take().expect("what is read twice was kept"),
            Bytes::File(file) => {
                file.rewind().map_err(ShellError::io(&self.name))?;
                self.progress.reset();
                let again = file.try_clone().map_err(ShellError::io(&self.name))?;
                // The bar counts bytes of the file, before they are unpacked.
                Box::new(self.progress.wrap_read(again))
            }
        };
        Ok(Text::open(raw, encoding, &self.name, orrerydb::shared_files().formats)?)
    }

    /// What its first bytes show it to be. Call it before anything is read.
    ///
    /// # Errors
    /// The system's.
    pub fn content(&mut self) -> Result<Content> {
        let mut head = Vec::new();
        let mut read_head = |input: &mut dyn Read| input.take(HEAD_BYTES).read_to_end(&mut head).map(drop);
        match &mut self.bytes {
            Bytes::File(file) => file.rewind().and_then(|()| read_head(file)),
            Bytes::Once(Some(stream)) => read_head(stream),
            Bytes::Once(None) | Bytes::Embedded(_) => Ok(()),
        }
        .map_err(ShellError::io(&self.name))?;
        if let Bytes::Once(stream) = &mut self.bytes {
            *stream = stream.take().map(|rest| Box::new(io::Cursor::new(head.clone()).chain(rest)) as _);
        }
        let has = |part: &&str| head.windows(part.len()).any(|it| it == part.as_bytes());
        let is_workbook = || ["[Content_Types].xml", "_rels/", "docProps/", "xl/"].iter().any(has);
        Ok(match head[..] {
            _ if orrery_files::starts_as_parquet(&head) => Content::Columns(FileFormat::Parquet),
            [b'A', b'R', b'R', b'O', b'W', b'1', 0, ..] | [0xff, 0xff, 0xff, 0xff, ..] => {
                Content::Columns(FileFormat::Arrow)
            }
            [b'P', b'K', 3, 4, ..] if is_workbook() => Content::Workbook,
            _ => Content::Text,
        })
    }

    /// The bytes as a file at its beginning, for a format that is not read in order.
    ///
    /// # Errors
    /// The system's.
    pub fn file(&mut self) -> Result<File> {
        let keep = |input: &mut dyn Read| {
            let mut kept = tempfile::tempfile()?;
            io::copy(input, &mut kept).map(|_| kept)
        };
        let file = match &mut self.bytes {
            Bytes::File(file) => file.try_clone(),
            Bytes::Once(stream) => keep(&mut stream.take().expect("nothing has read it")),
            Bytes::Embedded(bytes) => keep(&mut &**bytes),
        };
        file.and_then(|mut file| file.rewind().map(|()| file)).map_err(ShellError::io(&self.name))
    }

    /// The same input with other bytes.
    pub fn replaced(self, file: File) -> Source {
        self.progress.set_length(file.metadata().map_or(0, |it| it.len()));
        Source { bytes: Bytes::File(file), ..self }
    }
}

fn style() -> ProgressStyle {
    let template = "{bar:40} {percent:>3} % {bytes:>10} of {total_bytes} {eta:>4} {msg}";
    ProgressStyle::with_template(template).expect("the template is a constant")
}
