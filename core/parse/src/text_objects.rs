//! CREATE, ALTER and DROP of collations, and of text search configurations and dictionaries.

use crate::ast::{Statement, TextAction, TextAlteration, TextOptions, TextStatement};
use crate::lexer::Kind;
use crate::parser::Parser;
use orrery_base::Result;
use orrery_types::catalog::text_objects::TextKind;
use orrery_types::names;

impl Parser<'_> {
    /// Takes the words of such a kind of object.
    pub(super) fn text_kind(&mut self) -> Result<Option<TextKind>> {
        for kind in TextKind::ALL {
            if self.accept_all(&Vec::from_iter(kind.words().split(' ')))? {
                return Ok(Some(kind));
            }
        }
        Ok(None)
    }

    /// The verb and the kind's words are taken.
    pub(super) fn text_statement(&mut self, verb: &str, kind: TextKind) -> Result<Statement> {
        let action = match verb {
            "create" => TextAction::Create {
                if_not_exists: self.accept_all(&["if", "not", "exists"])?,
                name: self.table_name()?,
                options: match self.accept("from")? {
                    true => vec![("from".to_owned(), Some(self.text_option_value()?))],
                    false => self.text_options()?,
                },
            },
            "alter" => TextAction::Alter(self.table_name()?, self.text_alteration(kind)?),
            _ => TextAction::Drop {
                if_exists: self.accept_all(&["if", "exists"])?,
                names: self.list(Self::table_name)?,
                cascade: self.drop_behavior()?,
            },
        };
        Ok(Statement::Text(TextStatement { kind, action }))
    }

    fn text_options(&mut self) -> Result<TextOptions> {
        self.expect_punct(b'(')?;
        let options = self.list(|parser| {
            Ok((
                parser.label()?.text,
                parser.accept_operator("=")?.then(|| parser.text_option_value()).transpose()?,
            ))
        })?;
        self.expect_punct(b')').map(|()| options)
    }

    /// A string, or a name that may be a keyword. `pg_catalog` is left out.
    pub(super) fn text_option_value(&mut self) -> Result<String> {
        if !matches!(self.peek()?.kind, Kind::Word | Kind::Quoted) {
            return self.string();
        }
        let first = self.label()?.text;
        Ok(match self.accept_punct(b'.')? {
            true if first == "pg_catalog" => self.label()?.text,
            true => names::written(&first, &self.label()?.text),
            false => first,
        })
    }

    fn text_alteration(&mut self, kind: TextKind) -> Result<TextAlteration> {
        if kind == TextKind::Dictionary && self.is_punct(b'(')? {
            return self.text_options().map(TextAlteration::Options);
        }
        if kind != TextKind::Configuration || !self.is_word_at(1, "mapping")? {
            return self.refuse(&format!("{} of this kind", kind.tags()[1]));
        }
        let (drops, is_new) = (self.is_word("drop")?, self.is_word("add")?);
        self.expect(if drops {
            "drop"
        } else if is_new {
            "add"
        } else {
            "alter"
        })?;
        self.expect("mapping")?;
        let if_exists = drops && self.accept_all(&["if", "exists"])?;
        let tokens = if self.is_word("replace")? {
            Vec::new()
        } else {
            self.expect("for").and_then(|()| self.list(Self::label))?
        };
        if drops {
            return Ok(TextAlteration::Unmap { tokens, if_exists });
        }
        let old = (!is_new && self.accept("replace")?).then(|| self.table_name()).transpose()?;
        self.expect("with")?;
        Ok(match old {
            Some(old) => TextAlteration::Replace { tokens, old, new: self.table_name()? },
            None => TextAlteration::Map { tokens, dictionaries: self.list(Self::table_name)?, is_new },
        })
    }
}
