//! The Python module `orrerydb`: DB-API 2.0 and Arrow over the public Rust API. It holds no logic of its own: it turns
//! objects into values and back, and lets the interpreter go while the database works.
//!
//! Y1: the interpreter is held only where Python objects are touched, and for point statements that need no disk.
//! Y2: nobody waits for a lock of ours while holding the interpreter.

mod arrow;
mod cluster;
mod command;
mod connection;
mod copy;
mod cursor;
mod error;
mod key_value;
mod many;
mod params;
mod routines;
mod rows;
mod subscription;
mod testing;
mod value;

use pyo3::prelude::*;

#[pymodule]
mod _orrerydb {
    use super::*;

    #[pymodule_export]
    use super::cluster::Cluster;
    #[pymodule_export]
    use super::connection::{Connection, connect};
    #[pymodule_export]
    use super::cursor::Cursor;
    #[pymodule_export]
    use super::key_value::KeyValue;
    #[pymodule_export]
    use super::routines::Notice;
    #[pymodule_export]
    use super::testing::{Gateway, Replay, Search, Stage, Stopped, Template};

    #[pymodule_export]
    use super::command::run_command;

    /// The statements of a text; none if it does not parse.
    #[pyfunction]
    fn split_statements(text: &str) -> Vec<String> {
        orrerydb::Parser::parse(text).iter().flatten().map(|statement| statement.text().to_owned()).collect()
    }

    #[pymodule_init]
    fn init(module: &Bound<'_, PyModule>) -> PyResult<()> {
        module.add("__version__", env!("CARGO_PKG_VERSION"))?;
        error::register(module)
    }
}
