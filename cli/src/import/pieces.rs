//! Cuts an import's rows into pieces for COPY. A file is read by a thread of its own, while the database takes the piece before.

use crate::db::Session;
use crate::error::{Result, ShellError};
use orrery_files::text::copy_text::CopyText;

/// The database parses the batches of one piece in parallel.
const FILE_PIECE_BYTES: usize = 1 << 20;
/// A slow sender hears of a bad row only after its piece.
const PIPE_PIECE_BYTES: usize = 256 << 10;

/// Appends the next row; `false` at the end.
pub type NextRow<'n> = &'n mut (dyn FnMut(&mut CopyText<'_>) -> Result<bool> + Send);

/// Runs a COPY with all rows, and returns their number.
pub fn copy(
    session: &mut dyn Session,
    statement: &str,
    text: &mut CopyText<'_>,
    next: NextRow<'_>,
    is_pipe: bool,
) -> Result<u64> {
    let mut pieces = pieces(text, next, if is_pipe { PIPE_PIECE_BYTES } else { FILE_PIECE_BYTES });
    // After an error, nothing could stop a thread that waits for a pipe.
    if is_pipe {
        return session.copy_in(statement, &mut || pieces.next().transpose());
    }
    std::thread::scope(|scope| {
        let (sender, receiver) = std::sync::mpsc::sync_channel(2);
        let read = move || pieces.all(|piece| sender.send(piece).is_ok());
        std::thread::Builder::new().spawn_scoped(scope, read).map_err(ShellError::io("a thread"))?;
        session.copy_in(statement, &mut || receiver.recv().ok().transpose())
    })
}

/// The rows before an error come first, since one of them may be bad too.
fn pieces(
    text: &mut CopyText<'_>,
    next: NextRow<'_>,
    piece_bytes: usize,
) -> impl Iterator<Item = Result<Vec<u8>>> {
    let mut has_more = Ok(true);
    std::iter::from_fn(move || {
        text.bytes.reserve(piece_bytes + piece_bytes / 8);
        let mut whole_bytes = 0;
        while matches!(has_more, Ok(true)) && whole_bytes < piece_bytes {
            has_more = next(text).inspect(|_| whole_bytes = text.bytes.len());
        }
        text.bytes.truncate(whole_bytes);
        match whole_bytes {
            0 => std::mem::replace(&mut has_more, Ok(false)).err().map(Err),
            _ => Some(Ok(std::mem::take(&mut text.bytes))),
        }
    })
}
