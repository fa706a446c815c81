//! Arrow streams in and out, through the Arrow PyCapsule interface. The only unsafe code of the module.

#![allow(unsafe_code, reason = "a stream of the Arrow C interface comes in as a pointer in a capsule")]

use crate::cursor::Cursor;
use crate::error;
use arrow_array::ffi_stream::{FFI_ArrowArrayStream, RecordBatchStreamReader};
use arrow_array::{RecordBatch, RecordBatchIterator, RecordBatchReader};
use arrow_schema::{ArrowError, Field, Schema, SchemaRef};
use orrerydb::ArrowReader;
use pyo3::ffi;
use pyo3::prelude::*;
use pyo3::types::PyCapsule;

/// The name that the protocol gives such a capsule.
const STREAM_NAME: &std::ffi::CStr = c"arrow_array_stream";

/// A result as a capsule.
pub(crate) fn export(py: Python<'_>, reader: ArrowReader) -> PyResult<Bound<'_, PyCapsule>> {
    let stream = FFI_ArrowArrayStream::new(Box::new(Detached(reader.for_others())));
    PyCapsule::new_with_value(py, stream, STREAM_NAME)
}

/// A whole result, for pandas and polars to take.
#[pyclass(frozen, module = "orrerydb")]
pub(crate) struct Frame {
    pub(crate) schema: SchemaRef,
    pub(crate) batches: Vec<RecordBatch>,
}

#[pymethods]
impl Frame {
    #[pyo3(signature = (requested_schema=None))]
    fn __arrow_c_stream__<'py>(
        &self,
        py: Python<'py>,
        requested_schema: Option<Bound<'py, PyAny>>,
    ) -> PyResult<Bound<'py, PyCapsule>> {
        drop(requested_schema);
        let reader = RecordBatchIterator::new(self.batches.clone().into_iter().map(Ok), self.schema.clone());
        PyCapsule::new_with_value(py, FFI_ArrowArrayStream::new(Box::new(reader)), STREAM_NAME)
    }
}

impl Frame {
    /// Gives the second column named `a` the name `a_1`, and so on: polars refuses equal names.
    pub(crate) fn with_unique_names(mut self) -> Frame {
        let mut fields: Vec<Field> = Vec::new();
        for field in self.schema.fields() {
            let is_free = |name: &String| fields.iter().all(|it| it.name() != name);
            let numbered = (1..)
                .map(|number| format!("{}_{number}", field.name()))
                .filter(|name| self.schema.index_of(name).is_err());
            let name =
                std::iter::once(field.name().clone()).chain(numbered).find(is_free).unwrap_or_default();
            fields.push(Field::clone(field).with_name(name));
        }
        // The C interface takes names from the stream's schema alone.
        self.schema = Schema::new(fields).into();
        self
    }
}

/// Whatever has the protocol as a reader; our own results as they are, infinite times too.
pub(crate) fn import(data: &Bound<'_, PyAny>) -> PyResult<Box<dyn RecordBatchReader + Send>> {
    if let Ok(cursor) = data.cast::<Cursor>() {
        return Ok(Box::new(cursor.get().rest(data.py())?));
    }
    let data = &data.py().import("orrerydb._frames")?.call_method1("as_stream", (data,))?;
    let Ok(method) = data.getattr("__arrow_c_stream__") else {
        let message =
            format!("a {} is no Arrow stream: it has no __arrow_c_stream__", data.get_type().name()?);
        return Err(error::interface(data.py(), message));
    };
    let capsule = method.call0()?;
    let capsule = capsule.cast::<PyCapsule>()?;
    let stream = capsule.pointer_checked(Some(STREAM_NAME))?.cast::<FFI_ArrowArrayStream>();
    // SAFETY: a capsule of that name holds a stream of the Arrow C interface, and the capsule is alive. `from_raw` moves the
    // stream out and leaves a released one, as the interface wants it, so that the capsule's destructor releases nothing.
    let reader = unsafe { RecordBatchStreamReader::from_raw(stream.as_ptr()) };
    let reader = reader.map_err(|error| error::interface(data.py(), error.to_string()))?;
    Ok(Box::new(reader))
}

/// Lets the interpreter go while the database works, whatever the consumer holds (Y2).
struct Detached(ArrowReader);

impl Iterator for Detached {
    type Item = Result<RecordBatch, ArrowError>;
    fn next(&mut self) -> Option<Self::Item> {
        // A consumer called from our own code may have let the interpreter go behind pyo3's back (pyarrow does), so pyo3's
        // count of attachments says nothing here: the interpreter itself is asked.
        // SAFETY: a consumer uses a stream only while the interpreter lives, and on any thread this is the way to attach it.
        let state = unsafe { ffi::PyGILState_Ensure() };
        // SAFETY: the thread was attached by the line before.
        let py = unsafe { Python::assume_attached() };
        let batch = py.detach(|| self.0.next());
        // SAFETY: attached again, and `state` is what the call above gave.
        unsafe { ffi::PyGILState_Release(state) };
        batch
    }
}

impl RecordBatchReader for Detached {
    fn schema(&self) -> SchemaRef {
        self.0.schema()
    }
}
