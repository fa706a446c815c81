//! Functions of JSON.

use crate::dialect::collation::Collation;
use crate::dialect::convert::invalid;
use crate::dialect::value::{Class, Value};
use crate::dialect::{Translator, refusal, refuse_if};
use orrery_base::Result;

impl Translator<'_> {
    pub(super) fn of_json(&self, name: &str, arguments: &[Value]) -> Result<Option<Value>> {
        let members =
            |values: &[Value]| values.iter().map(|value| self.json(value)).collect::<Result<Vec<_>>>();
        Ok(Some(match (name, arguments) {
            ("json_extract", [document, path]) => self.json_extract(document, path)?,
            ("json_unquote", [value]) => self.json_unquote(value)?,
            ("json_array", _) => Value::list(&members(arguments)?, ", ").map("jsonb_build_array(#0)", Class::Json)?,
            ("json_object", _) if arguments.len().is_multiple_of(2) => {
                let mut parts = Vec::new();
                for [key, value] in arguments.as_chunks().0 {
                    parts.extend([self.text(key)?, self.json(value)?]);
                }
                Value::list(&parts, ", ").map("jsonb_build_object(#0)", Class::Json)?
            }
            ("json_length", [document]) => self.document(document)?.map(
                "CASE jsonb_typeof(#0) WHEN 'array' THEN jsonb_array_length(#0) \
                 WHEN 'object' THEN jsonb_array_length(jsonb_path_query_array(#0, 'strict $.*')) ELSE (#0 = #0)::int END",
                Class::Integer,
            )?,
            _ => return Ok(None),
        }))
    }

    fn document(&self, value: &Value) -> Result<Value> {
        if value.class == Class::Json {
            self.json(value)
        } else {
            self.characters(value)?.map("#0::jsonb", Class::Json)
        }
    }

    /// The path is a constant of members and indexes, without wildcards.
    pub(in crate::dialect) fn json_extract(&self, document: &Value, path: &Value) -> Result<Value> {
        let written = path.constant().ok_or_else(|| refusal("a JSON path that is not a constant"))?;
        let mut rest = written.strip_prefix('$').ok_or_else(|| invalid("a JSON path begins with $"))?;
        let mut value = self.document(document)?;
        while !rest.is_empty() {
            let step;
            (step, rest) = path_step(rest).ok_or_else(|| refusal(&format!("the JSON path {written}")))?;
            // To MySQL, anything but an array is its own first element.
            let template = match step.constant() {
                Some("0") if step.class == Class::Integer => {
                    "CASE jsonb_typeof(#0) WHEN 'array' THEN #0 -> 0 ELSE #0 END"
                }
                _ => "#0 -> #1",
            };
            value = Value::of(template, Class::Json, &[&value, &step])?;
        }
        Ok(value)
    }

    pub(in crate::dialect) fn json_unquote(&self, value: &Value) -> Result<Value> {
        refuse_if(value.class != Class::Json, "JSON_UNQUOTE of anything but JSON")?;
        let template = "CASE jsonb_typeof(#0) WHEN 'string' THEN #0 ->> 0 ELSE #0::text END";
        self.json(value)?.map(template, Class::Text(Collation::EXACT))
    }
}

/// The first step of a path, as a name or an index, and what follows it.
fn path_step(path: &str) -> Option<(Value, &str)> {
    if let Some(rest) = path.strip_prefix('[') {
        let (index, rest) = rest.split_once(']')?;
        return Some((Value::integer(index.trim().parse::<u16>().ok()?.into()), rest));
    }
    let rest = path.strip_prefix('.')?;
    let (name, rest) = match rest.strip_prefix('"') {
        Some(quoted) => quoted.split_once('"').filter(|(name, _)| !name.contains('\\'))?,
        None => {
            let length = rest
                .find(|character: char| !character.is_alphanumeric() && character != '_')
                .unwrap_or(rest.len());
            (length > 0).then(|| rest.split_at(length))?
        }
    };
    Some((Value::text(name), rest))
}
