//! CREATE, ALTER and DROP PUBLICATION.

use crate::ast::{
    AccessStatement, Name, Objects, PublicationChange, PublicationMember, PublicationStatement,
    PublicationTable,
};
use crate::parser::Parser;
use orrery_base::{Error, Result, SqlState};

impl Parser<'_> {
    /// What follows the word PUBLICATION.
    pub(super) fn publication(&mut self, verb: &str) -> Result<AccessStatement> {
        if verb == "drop" {
            let (if_exists, names) = (self.accept_all(&["if", "exists"])?, self.list(Self::name)?);
            self.drop_behavior()?;
            return Ok(AccessStatement::Publication(PublicationStatement::Drop { names, if_exists }));
        }
        let name = self.name()?;
        Ok(AccessStatement::Publication(if verb == "create" {
            let has_all_tables = self.accept_all(&["for", "all", "tables"])?;
            let members =
                if !has_all_tables && self.accept("for")? { self.publication_members()? } else { Vec::new() };
            let options = if self.accept("with")? { self.publication_options()? } else { Vec::new() };
            PublicationStatement::Create { name, has_all_tables, members, options }
        } else if self.is_word("owner")? {
            return self.owner_of("ALTER PUBLICATION", Objects::Publication(name), false);
        } else {
            PublicationStatement::Alter(name, self.publication_change()?)
        }))
    }

    fn publication_change(&mut self) -> Result<PublicationChange> {
        if self.accept_all(&["rename", "to"])? {
            return self.name().map(PublicationChange::Rename);
        } else if self.accept("add")? {
            return self.publication_members().map(PublicationChange::Add);
        } else if self.accept("drop")? {
            return self.publication_members().map(PublicationChange::Drop);
        }
        self.expect("set")?;
        match self.is_punct(b'(')? {
            true => self.publication_options().map(PublicationChange::Options),
            false => self.publication_members().map(PublicationChange::Set),
        }
    }

    /// A name without TABLE or TABLES IN SCHEMA is of the same kind as the one before it.
    fn publication_members(&mut self) -> Result<Vec<PublicationMember>> {
        let mut is_table = None;
        self.list(|parser| {
            if parser.accept("table")? {
                is_table = Some(true);
            } else if parser.accept_all(&["tables", "in", "schema"])? {
                is_table = Some(false);
            }
            Ok(match is_table {
                None => {
                    return Err(Error::new(SqlState::SYNTAX_ERROR, "invalid publication object list")
                        .at(parser.at()?));
                }
                Some(false) if parser.accept("current_schema")? => PublicationMember::Schema(None),
                Some(false) => PublicationMember::Schema(Some(parser.name()?)),
                Some(true) => {
                    let (name, only) = parser.table_with_only()?;
                    let columns = if parser.is_punct(b'(')? { Some(parser.name_list()?) } else { None };
                    let filter = parser.policy_condition(&["where"])?.map(|it| it.1);
                    PublicationMember::Table(Box::new(PublicationTable { name, only, columns, filter }))
                }
            })
        })
    }

    fn publication_options(&mut self) -> Result<Vec<(Name, String)>> {
        self.expect_punct(b'(')?;
        let options = self.list(|parser| {
            Ok((
                parser.label()?,
                if parser.accept_operator("=")? { parser.storage_value()? } else { "true".to_owned() },
            ))
        })?;
        self.expect_punct(b')').map(|()| options)
    }
}
