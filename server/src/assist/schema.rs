//! The schema as a model reads it: names, types, keys and comments of what the session's role may select.
//!
//! Defaults, checks, the definitions of views, partition bounds and statistics are left out, because they may quote data.

use super::prefix;
use orrery_base::{Error, Result};
use orrery_types::names::quoted;
use serde::Deserialize;
use std::collections::BTreeSet;

/// One JSON document for each table or view.
pub const SCHEMA_SQL: &str =
    concat!("SELECT /*+ builtin */ row_to_json(s) FROM (", include_str!("schema.sql"), ") s");

/// Definitions take at most this much of a model's context, and the names of the remaining relations a quarter more.
const TEXT_BYTES_MAX: usize = 48 << 10;
const COMMENT_BYTES_MAX: usize = 500;

#[derive(Deserialize)]
struct Relation {
    sql_name: String,
    kind: String,
    comment: Option<String>,
    columns: Vec<Column>,
    keys: Vec<String>,
    indexes: Vec<String>,
}

#[derive(Deserialize)]
struct Column {
    name: String,
    #[serde(rename = "type")]
    ty: String,
    not_null: bool,
    comment: Option<String>,
    labels: Option<String>,
}

/// Renders the rows of [`SCHEMA_SQL`]. If they are too many, those that share the most words with `topic` are kept.
/// The predicates of indexes may quote data.
pub(super) fn text(rows: &[&str], topic: &str, has_indexes: bool) -> Result<String> {
    let parsed: serde_json::Result<Vec<Relation>> = rows.iter().map(|it| serde_json::from_str(it)).collect();
    let mut relations = parsed.map_err(|error| Error::internal(format!("unreadable schema: {error}")))?;
    let topic = words(topic);
    let shared = |text: &str| words(text).intersection(&topic).count();
    relations
        .sort_by_cached_key(|it| std::cmp::Reverse((shared(&it.sql_name), shared(&it.definition(false)))));
    let (mut text, mut others) = (String::new(), Vec::new());
    for relation in &relations {
        let definition = relation.definition(has_indexes);
        match text.len() + definition.len() <= TEXT_BYTES_MAX {
            true => text += &definition,
            false => others.push(relation.sql_name.as_str()),
        }
    }
    if !others.is_empty() {
        text += &format!(
            "-- {} more, not shown: {}\n",
            others.len(),
            prefix(&others.join(", "), TEXT_BYTES_MAX / 4)
        );
    }
    Ok(if text.is_empty() { "-- There is no table that this role may read.\n".to_owned() } else { text })
}

/// In lower case, and without the ending of a plural.
fn words(text: &str) -> BTreeSet<String> {
    let words = text.split(|it: char| !it.is_alphanumeric()).filter(|it| !it.is_empty());
    words.map(|it| it.to_lowercase().trim_end_matches('s').to_owned()).collect()
}

impl Relation {
    fn definition(&self, has_indexes: bool) -> String {
        let note = |text: &Option<String>| {
            text.as_ref().map_or_else(String::new, |it| {
                format!(" /* {} */", prefix(it, COMMENT_BYTES_MAX).replace("*/", "* /"))
            })
        };
        let columns = self.columns.iter().map(|it| {
            let not_null = if it.not_null { " NOT NULL" } else { "" };
            format!("{} {}{}{not_null}{}", quoted(&it.name), it.ty, note(&it.labels), note(&it.comment))
        });
        let parts = Vec::from_iter(columns.chain(self.keys.iter().cloned())).join(", ");
        let mut text = format!(
            "CREATE {} {} ({parts});{}\n",
            self.kind.to_uppercase(),
            self.sql_name,
            note(&self.comment)
        );
        text.extend(self.indexes.iter().filter(|_| has_indexes).flat_map(|it| [it, ";\n"]));
        text
    }
}
