//! Fields as expressions, and filters as WHERE.

use super::{Builder, ROOT, Source, clause};
use crate::syntax::{Condition, Field, Key, Query, Step, Test};
use orrery_base::{Error, Result, SqlState};
use orrery_types::SqlType;
use orrery_types::catalog::{Function, full_name};
use orrery_types::names::quoted;

impl<'a> Builder<'a> {
    pub(super) fn column(&mut self, source: &Source<'a>, name: &'a str) -> String {
        if source.alias == ROOT {
            self.used_columns.insert(name);
        }
        format!("{}.{}", source.alias, quoted(name))
    }

    pub(super) fn call_on_row(
        &mut self,
        Source { relation, alias }: &Source<'a>,
        function: &Function,
    ) -> String {
        if alias == ROOT {
            self.used_columns.extend(relation.columns.iter().map(|it| it.0));
        }
        // The rows that a write returns have no named type.
        format!(
            "{}(CAST(ROW({alias}.*) AS {}))",
            full_name(self.schema.catalog, &function.name),
            relation.sql
        )
    }

    /// The expression, and the type of its column. Errors: 42703.
    pub(super) fn field(
        &mut self,
        source: &Source<'a>,
        Field { name, path }: &Field,
    ) -> Result<(String, SqlType)> {
        let (mut sql, ty) = if let Some((name, ty)) = source.relation.column(name) {
            (self.column(source, name), ty)
        } else if let Some(function) = self.schema.computed(&source.relation, name).filter(|it| !it.is_set) {
            (self.call_on_row(source, function), function.value_type().plain().unwrap_or(SqlType::Unknown))
        } else {
            return Err(Error::new(
                SqlState::UNDEFINED_COLUMN,
                format!("column {}.{name} does not exist", source.relation.name),
            ));
        };
        if path.is_empty() {
            return Ok((sql, ty));
        }
        if !matches!(ty, SqlType::Json | SqlType::Jsonb) {
            sql = format!("to_jsonb({sql})");
        }
        // Literals, so that an index on the expression matches.
        for Step { arrow, key } in path {
            sql += &match key {
                Key::Index(index) => format!(" {arrow} {index}"),
                Key::Name(name) => format!(" {arrow} E'{}'", name.replace('\\', "\\\\").replace('\'', "''")),
            };
        }
        Ok((format!("({sql})"), ty))
    }

    pub(super) fn where_clause(
        &mut self,
        source: &Source<'a>,
        mut terms: Vec<String>,
        query: &Query,
    ) -> Result<String> {
        for condition in &query.conditions {
            terms.push(self.condition(source, query, condition)?);
        }
        for embed in query.embeds().filter(|it| it.is_inner) {
            terms.push(self.exists(source, embed)?);
        }
        Ok(clause("WHERE", &terms, " AND "))
    }

    fn condition(&mut self, source: &Source<'a>, query: &Query, condition: &Condition) -> Result<String> {
        match condition {
            Condition::Test(field, test) => self.test(source, query, field, test),
            Condition::Group { is_negated, is_or, members } => {
                let terms: Vec<_> =
                    members.iter().map(|it| self.condition(source, query, it)).collect::<Result<_>>()?;
                Ok(format!(
                    "{}({})",
                    if *is_negated { "NOT " } else { "" },
                    terms.join(if *is_or { " OR " } else { " AND " })
                ))
            }
        }
    }

    fn test(&mut self, source: &Source<'a>, query: &Query, field: &Field, test: &Test) -> Result<String> {
        // What a write returns must not change the meaning of a filter on a column.
        let is_column = self.request.is_write() && source.relation.column(&field.name).is_some();
        let embed = query.embeds().find(|it| it.key == field.name && field.path.is_empty() && !is_column);
        Ok(match (test, embed) {
            (Test::Not(test), _) => format!("NOT ({})", self.test(source, query, field, test)?),
            (Test::Is("NULL"), Some(embed)) => format!("NOT {}", self.exists(source, embed)?),
            (Test::Is("NOT NULL"), Some(embed)) => self.exists(source, embed)?,
            (Test::Is(truth), _) => format!("{} IS {truth}", self.field(source, field)?.0),
            (Test::Compare { operator, quantifier, value }, _) => {
                format!("{} {operator} {quantifier}({})", self.field(source, field)?.0, self.param(value))
            }
            (Test::Search { parser, language, value }, _) => {
                // It is one word.
                let language = language.as_ref().map_or_else(String::new, |it| format!("'{it}', "));
                let (document, ty) = self.field(source, field)?;
                let vector = if ty.name() == "tsvector" {
                    document
                } else {
                    format!("to_tsvector({language}{document})")
                };
                format!("{vector} @@ {parser}({language}{})", self.param(value))
            }
        })
    }
}
