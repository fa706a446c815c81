//! CREATE, ALTER and DROP EXTENSION, and SECURITY LABEL, as dumps have them. Nothing reads labels here.

use super::ast::{ExtensionStatement, Statement};
use super::lexer::Kind;
use super::parser::Parser;
use orrery_base::Result;

impl Parser<'_> {
    /// A statement of this kind, whose first word is taken. `None`: it is another.
    pub(super) fn passed(&mut self, word: &str) -> Result<Option<Statement>> {
        let notice = match word {
            "security" if self.is_word("label")? => {
                "SECURITY LABEL does nothing: labels are not kept".to_owned()
            }
            "create" if self.accept("extension")? => return self.create_extension().map(Some),
            "drop" if self.accept("extension")? => return self.drop_extension().map(Some),
            "alter" if self.accept("extension")? => {
                let name = self.label()?;
                if self.accept_all(&["set", "schema"])? {
                    let schema = self.name()?;
                    return Ok(Some(Statement::Extension(ExtensionStatement::SetSchema { name, schema })));
                }
                format!("extension \"{}\" stays as it is: what there is of it is built in", name.text)
            }
            "create" | "alter" | "drop" => {
                return self.text_kind()?.map(|kind| self.text_statement(word, kind)).transpose();
            }
            _ => return Ok(None),
        };
        self.skip_statement()?;
        Ok(Some(Statement::Nothing(notice)))
    }

    /// Takes all that is left of the statement.
    pub(super) fn skip_statement(&mut self) -> Result<()> {
        while !matches!(self.peek()?.kind, Kind::End | Kind::Punct(b';')) {
            self.take()?;
        }
        Ok(())
    }

    fn create_extension(&mut self) -> Result<Statement> {
        let if_not_exists = self.accept_all(&["if", "not", "exists"])?;
        let (name, mut schema) = (self.label()?, None);
        let mut cascade = false;
        while !matches!(self.peek()?.kind, Kind::End | Kind::Punct(b';')) {
            if self.accept("schema")? {
                schema = Some(self.name()?);
            } else if self.accept("cascade")? {
                cascade = true;
            } else {
                // There is one version of each.
                self.take()?;
            }
        }
        Ok(Statement::Extension(ExtensionStatement::Create { name, if_not_exists, schema, cascade }))
    }

    fn drop_extension(&mut self) -> Result<Statement> {
        let if_exists = self.accept_all(&["if", "exists"])?;
        let names = self.list(|parser| parser.label())?;
        let cascade = self.drop_behavior()?;
        Ok(Statement::Extension(ExtensionStatement::Drop { names, if_exists, cascade }))
    }
}
