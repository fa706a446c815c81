//! CREATE, ALTER and DROP SCHEMA.

use super::ast::{AccessStatement, Name, RoleName, SchemaStatement, Statement};
use super::parser::Parser;
use orrery_base::Result;
use std::sync::Arc;

impl Statement {
    /// If it may stand inside CREATE SCHEMA: its rank in the order in which PostgreSQL runs those, and the relation that must be in that schema.
    pub fn schema_element(&self) -> Option<(u8, Option<&Name>)> {
        Some(match self {
            Statement::CreateSequence(create) if !create.temporary => (0, Some(&create.name)),
            Statement::CreateTable(create) if !create.temporary => (1, Some(&create.name)),
            Statement::CreateView(create) if !create.temporary => (2, Some(&create.name)),
            Statement::CreateIndex(create) => (3, Some(&create.table)),
            Statement::Access(access) => match &**access {
                AccessStatement::Trigger { table, .. } => (4, Some(table)),
                AccessStatement::Privileges(..) => (5, None),
                _ => return None,
            },
            _ => return None,
        })
    }
}

impl Parser<'_> {
    /// The words CREATE SCHEMA are taken.
    pub(super) fn create_schema(&mut self) -> Result<Statement> {
        let if_not_exists = self.accept_all(&["if", "not", "exists"])?;
        let name = if self.is_word("authorization")? { None } else { Some(self.name()?) };
        let owner = if self.accept("authorization")? { self.role_name()? } else { RoleName::CurrentUser };
        let mut elements = Vec::new();
        while self.is_word("create")? || self.is_word("grant")? {
            if if_not_exists {
                return self.refuse("CREATE SCHEMA IF NOT EXISTS with definitions inside");
            }
            let kind = self.peek_at(1)?;
            let element = self.nested(Self::statement)?;
            if element.schema_element().is_none() {
                return Err(self.unexpected(kind));
            }
            elements.push(Arc::new(element));
        }
        elements.sort_by_key(|element| element.schema_element().map(|(rank, _)| rank));
        Ok(Statement::Schema(SchemaStatement::Create { name, if_not_exists, owner, elements }))
    }

    /// The words ALTER SCHEMA are taken.
    pub(super) fn alter_schema(&mut self) -> Result<Statement> {
        let name = self.name()?;
        self.expect("rename")?;
        self.expect("to")?;
        Ok(Statement::Schema(SchemaStatement::Rename { name, to: self.name()? }))
    }

    /// The words DROP SCHEMA are taken.
    pub(super) fn drop_schema(&mut self) -> Result<Statement> {
        let if_exists = self.accept_all(&["if", "exists"])?;
        let names = self.list(|parser| parser.name())?;
        let cascade = self.accept("cascade")?;
        if !cascade {
            self.accept("restrict")?;
        }
        Ok(Statement::Schema(SchemaStatement::Drop { names, if_exists, cascade }))
    }
}
