//! The results and errors of `POST /sql`, which have the fields of node-postgres.

use orrery_base::{Error, Result, Subject};
use orrery_engine::{Field, Tag};
use orrery_expr::functions::write_json;
use orrery_sql::system::{type_length, type_modifier, type_oid};
use orrery_types::SqlType;
use orrery_types::columns::{Batch, datum_at};
use orrery_types::json::quote;
use orrery_types::text::{self, FormatSettings};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// The form of a response.
#[derive(Clone, Copy, Deserialize, Serialize)]
pub struct Shape {
    pub is_batch: bool,
    /// A row is an array, not an object.
    pub has_arrays: bool,
    /// Values are in PostgreSQL's text format.
    pub has_texts: bool,
}

/// Writes a response: for each statement [`Encoder::begin`], its rows, and [`Encoder::end`].
pub struct Encoder {
    shape: Shape,
    text: String,
}

impl Encoder {
    pub fn new(shape: Shape) -> Encoder {
        Encoder { shape, text: if shape.is_batch { r#"{"results":["# } else { "" }.to_owned() }
    }

    pub fn byte_count(&self) -> usize {
        self.text.len()
    }

    pub fn begin(&mut self, fields: &[Field]) {
        let fields = Value::from_iter(fields.iter().map(|field| {
            let ty = if field.ty == SqlType::Unknown { SqlType::Text } else { field.ty };
            json!({
                "name": field.name, "dataTypeID": type_oid(ty), "dataTypeSize": type_length(ty),
                "dataTypeModifier": type_modifier(ty), "tableID": 0, "columnID": 0, "format": "text",
            })
        }));
        self.separate();
        self.text += &format!(r#"{{"fields":{fields},"rowAsArray":{},"rows":["#, self.shape.has_arrays);
    }

    pub fn row(&mut self, fields: &[Field], format: FormatSettings, batch: &Batch, row: usize) -> Result<()> {
        self.separate();
        self.text.push(if self.shape.has_arrays { '[' } else { '{' });
        for (field, column) in fields.iter().zip(&batch.columns) {
            self.separate();
            if !self.shape.has_arrays {
                quote(&mut self.text, &field.name);
                self.text.push(':');
            }
            let value = datum_at(&**column, field.ty, row)?;
            match self.shape.has_texts && !value.is_null() {
                true => quote(&mut self.text, &text::format(&value, field.ty, format)),
                false => write_json(&mut self.text, &value, field.ty, format),
            }
        }
        self.text.push(if self.shape.has_arrays { ']' } else { '}' });
        Ok(())
    }

    pub fn end(&mut self, tag: &Tag) {
        let (command, row_count) = (json!(tag.command.split(' ').next()), json!(tag.row_count));
        self.text += &format!(r#"],"command":{command},"rowCount":{row_count}}}"#);
    }

    pub fn finish(self) -> String {
        self.text + if self.shape.is_batch { "]}" } else { "" }
    }

    fn separate(&mut self) {
        if !self.text.is_empty() && !self.text.ends_with(['[', '{']) {
            self.text.push(',');
        }
    }
}

/// The body of a response with status 400, the only one whose fields the driver reads.
pub fn error_json(error: &Error) -> Value {
    json!({
        "severity": "ERROR",
        "code": error.code().as_str(),
        "message": error.message(),
        "detail": error.detail(),
        "hint": error.hint(),
        "position": error.position().map(|it| it.to_string()),
        "where": error.subject(Subject::Context),
        "schema": error.subject(Subject::Schema),
        "table": error.subject(Subject::Table),
        "column": error.subject(Subject::Column),
        "dataType": error.subject(Subject::DataType),
        "constraint": error.subject(Subject::Constraint),
    })
}
