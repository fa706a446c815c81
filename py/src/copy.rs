//! The data of `COPY … FROM STDIN` and `COPY … TO STDOUT`, from and to Python's files.

use crate::connection::Connection;
use orrerydb::{Error, SqlState};
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyString};

/// Bytes or characters asked of a file at once.
const PIECE_LEN: usize = 1 << 16;

pub(crate) fn from_source(
    connection: &Connection,
    py: Python<'_>,
    sql: &str,
    source: &Bound<'_, PyAny>,
) -> PyResult<u64> {
    let whole = (!source.hasattr("read")?).then(|| bytes_of(source)).transpose()?;
    let source = source.as_unbound();
    let mut failed = None;
    let done = connection.run(py, |connection| {
        let mut copy = connection.copy_in(sql)?;
        if let Some(whole) = &whole {
            whole.chunks(PIECE_LEN).try_for_each(|piece| copy.write(piece))?;
            return copy.finish();
        }
        loop {
            let piece = Python::attach(|py| bytes_of(&source.bind(py).call_method1("read", (PIECE_LEN,))?));
            match piece.map_err(|error| keep(&mut failed, error))? {
                piece if piece.is_empty() => return copy.finish(),
                piece => copy.write(&piece)?,
            }
        }
    });
    done.map_err(|error| failed.unwrap_or(error))
}

pub(crate) fn to_file(
    connection: &Connection,
    py: Python<'_>,
    sql: &str,
    file: &Bound<'_, PyAny>,
) -> PyResult<u64> {
    let is_text = file.hasattr("encoding")?;
    let file = file.as_unbound();
    let mut failed = None;
    let done = connection.run(py, |connection| {
        let mut copy = connection.copy_out(sql)?;
        // Pieces are whole rows, so none ends inside a character.
        while let Some(piece) = copy.read()? {
            let written = Python::attach(|py| {
                let bytes = PyBytes::new(py, &piece).into_any();
                let piece = if is_text { bytes.call_method0("decode")? } else { bytes };
                file.bind(py).call_method1("write", (piece,)).map(drop)
            });
            written.map_err(|error| keep(&mut failed, error))?;
        }
        Ok(copy.tag().row_count.unwrap_or(0))
    });
    done.map_err(|error| failed.unwrap_or(error))
}

fn bytes_of(piece: &Bound<'_, PyAny>) -> PyResult<Vec<u8>> {
    match piece.cast::<PyString>() {
        Ok(text) => Ok(text.to_str()?.as_bytes().to_vec()),
        Err(_) => piece.extract(),
    }
}

/// Keeps the file's exception for the caller, and gives an error that ends the statement.
fn keep(failed: &mut Option<PyErr>, error: PyErr) -> Error {
    *failed = Some(error);
    Error::new(SqlState::IO_ERROR, "the file of a COPY failed")
}
