//! A session that remembers what it was asked, for the tests of the shell. It answers by the first word of a statement.

use std::sync::Arc;

use crate::db::{Canceller, Session};
use crate::error::{Result, ShellError, SqlError};
use crate::format::{Column, Kind, RowSink};

/// See the head of the file.
#[derive(Debug, Default)]
pub struct FakeSession {
    /// Every statement, and `LOAD table (columns)` for a load.
    pub statements: Vec<String>,
    /// The rows of all loads.
    pub loaded: Vec<String>,
}

impl Session for FakeSession {
    fn execute_one(&mut self, statement: &str) -> orrerydb::Result<()> {
        self.statements.push(statement.to_string());
        Ok(())
    }

    fn execute(&mut self, statement: &str, sink: &mut dyn RowSink) -> Result<()> {
        self.statements.push(statement.to_string());
        match statement.split_whitespace().next().unwrap_or("") {
            "SELECT" => {
                sink.begin(&[Column { name: "a".into(), kind: Kind::Number }])
                    .map_err(ShellError::io("output"))?;
                sink.row(&[Some("1")]).map_err(ShellError::io("output"))?;
                sink.end().map_err(ShellError::io("output"))
            }
            "FAIL" => {
                let message = "it failed".to_string();
                Err(SqlError { code: "XX000".into(), message, position: Some(1), ..SqlError::default() }
                    .into())
            }
            other => sink.tag(other).map_err(ShellError::io("output")),
        }
    }

    fn copy_in(&mut self, statement: &str, next: &mut dyn FnMut() -> Result<Option<Vec<u8>>>) -> Result<u64> {
        self.statements.push(statement.to_string());
        let mut count = 0;
        while let Some(piece) = next()? {
            for line in String::from_utf8(piece).expect("UTF-8").split_inclusive('\n') {
                self.loaded.push(line.to_owned());
                count += 1;
            }
        }
        Ok(count)
    }

    fn schema_script(&mut self) -> Result<orrerydb::SchemaScript> {
        Ok(orrerydb::SchemaScript::default())
    }

    fn checkpoint(&mut self) -> Result<()> {
        Ok(())
    }

    fn has_pairs(&mut self) -> Result<bool> {
        Ok(false)
    }

    fn describe(&mut self) -> Result<Vec<orrerydb::TableDescription>> {
        Ok(Vec::new())
    }

    fn transaction_status(&self) -> Option<bool> {
        None
    }

    fn canceller(&self) -> Canceller {
        Arc::new(|| {})
    }

    fn close(self: Box<Self>) -> Result<()> {
        Ok(())
    }
}
