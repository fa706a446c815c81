//! COMMENT ON.

use super::ast::{Comment, Commented, Statement};
use super::lexer::Kind;
use super::parser::Parser;
use crate::ast::Name;
use orrery_base::{Error, Result, SqlState};
use orrery_types::keywords;
use orrery_types::names;

impl Parser<'_> {
    /// The word COMMENT is taken. Errors: 0A000 for what has no comments here.
    pub(super) fn comment(&mut self) -> Result<Statement> {
        self.expect("on")?;
        let on = if self.accept("table")? {
            Commented::Table(self.table_name()?)
        } else if self.accept("view")? || self.accept_all(&["property", "graph"])? {
            Commented::View(self.table_name()?)
        } else if self.accept("index")? {
            Commented::Index(self.table_name()?)
        } else if self.accept("sequence")? {
            Commented::Sequence(self.table_name()?)
        } else if self.accept("type")? {
            Commented::Type(self.table_name()?)
        } else if self.accept("domain")? {
            Commented::Domain(self.table_name()?)
        } else if let Some(kind) = self.text_kind()? {
            Commented::Text(kind, self.table_name()?)
        } else if self.accept("cast")? {
            Commented::Cast(self.cast_types()?)
        } else if self.accept("publication")? {
            Commented::Publication(self.name()?)
        } else if self.accept("schema")? {
            Commented::Schema(self.name()?)
        } else if self.accept("column")? {
            self.commented_column()?
        } else if self.accept("constraint")? {
            let name = self.name()?;
            self.expect("on")?;
            let of_domain = self.accept("domain")?;
            Commented::Constraint { name, table: self.table_name()?, of_domain }
        } else if self.accept("policy")? {
            let name = self.name()?;
            self.expect("on")?;
            Commented::Policy { name, table: self.table_name()? }
        } else if self.accept_all(&["materialized", "view"])? {
            Commented::MaterializedView(self.table_name()?)
        } else if let Some(kind) = self.routine_word()? {
            Commented::Function(self.named_function(kind)?)
        } else {
            return self.other_comment();
        };
        self.expect("is")?;
        let text = if self.accept("null")? { None } else { Some(self.string()?) };
        // As in PostgreSQL, an empty one is none.
        Ok(Statement::Comment(Comment { on, text: text.filter(|it| !it.is_empty()) }))
    }

    /// On what has no comments here (a database, a role, an extension, …), or on what there is none of. Errors: 42704.
    fn other_comment(&mut self) -> Result<Statement> {
        let start = self.peek()?;
        let kind = self.slice(start).to_ascii_lowercase();
        if kind == "is" {
            return Err(self.unexpected(start));
        }
        while !self.is_word("is")? {
            let token = self.take()?;
            if matches!(token.kind, Kind::End | Kind::Punct(b';')) {
                return Err(self.unexpected(token));
            }
        }
        let what = self.since(start.start);
        self.expect("is")?;
        if !self.accept("null")? {
            self.string()?;
        }
        if matches!(
            kind.as_str(),
            "database" | "extension" | "language" | "large" | "procedural" | "role" | "tablespace"
        ) {
            return Ok(Statement::Nothing(format!("the comment on {what} is not kept")));
        }
        if !keywords::is_object(&kind) {
            return Err(self.unexpected(start));
        }
        Err(Error::new(SqlState::UNDEFINED_OBJECT, format!("{what} does not exist")))
    }

    fn commented_column(&mut self) -> Result<Commented> {
        let first = self.name()?;
        self.expect_punct(b'.')?;
        let second = self.label()?;
        if !self.accept_punct(b'.')? {
            return Ok(Commented::Column { of: first, column: second });
        }
        let (at, mut parts) = (first.at, [first, second, self.label()?]);
        if self.accept_punct(b'.')? {
            let [database, schema, table] = parts;
            self.databases.push(database);
            parts = [schema, table, self.label()?];
        }
        let [schema, table, column] = parts;
        Ok(Commented::Column { of: Name { text: names::written(&schema.text, &table.text), at }, column })
    }
}
