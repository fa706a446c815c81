//! CREATE, ALTER and DROP of types and domains.

use super::ast::{
    AlterType, AttributeChange, CreateType, DomainChange, DomainCheck, Name, NewType, Statement, TypeChange,
};
use super::parser::Parser;
use orrery_base::{Error, Result, SqlState};

impl Parser<'_> {
    /// CREATE TYPE name AS ENUM (…) or AS (…); the words CREATE TYPE are taken.
    pub(super) fn create_type(&mut self) -> Result<Statement> {
        let name = self.table_name()?;
        if !self.accept("as")? {
            return self.refuse("CREATE TYPE of a base type");
        }
        let kind = if self.accept("range")? {
            self.range_type()?
        } else if self.accept("enum")? {
            self.expect_punct(b'(')?;
            let labels = if self.is_punct(b')')? { Vec::new() } else { self.list(|parser| parser.string())? };
            self.expect_punct(b')')?;
            NewType::Enum(labels)
        } else {
            self.expect_punct(b'(')?;
            let fields = if self.is_punct(b')')? {
                Vec::new()
            } else {
                self.list(|parser| {
                    let field = (parser.name()?, parser.any_type_name()?);
                    parser.refuse_word("collate", "COLLATE in a composite type").map(|()| field)
                })?
            };
            self.expect_punct(b')')?;
            NewType::Composite(fields)
        };
        Ok(Statement::CreateType(CreateType { name, kind }))
    }

    /// The options after AS RANGE. `subtype_diff` only guides PostgreSQL's GiST, so it is not kept.
    fn range_type(&mut self) -> Result<NewType> {
        let (mut subtype, mut multirange) = (None, None);
        let mut is_in_byte_order = false;
        self.expect_punct(b'(')?;
        self.list(|parser| {
            let option = parser.label()?;
            parser.accept_operator("=")?;
            match option.text.as_str() {
                "subtype" => subtype = Some(parser.any_type_name()?),
                "multirange_type_name" => multirange = Some(parser.table_name()?),
                "subtype_diff" => drop(parser.text_option_value()?),
                "collation" => match parser.text_option_value()?.as_str() {
                    "C" | "POSIX" => is_in_byte_order = true,
                    "default" => {}
                    _ => return parser.refuse("a range type with this collation"),
                },
                other => return parser.refuse(&format!("a range type with this {other}")),
            }
            Ok(())
        })?;
        self.expect_punct(b')')?;
        let missing = || Error::new(SqlState::SYNTAX_ERROR, "type attribute \"subtype\" is required");
        Ok(NewType::Range { subtype: subtype.ok_or_else(missing)?, multirange, is_in_byte_order })
    }

    /// CREATE DOMAIN name [AS] type …; the words CREATE DOMAIN are taken.
    pub(super) fn create_domain(&mut self) -> Result<Statement> {
        let name = self.table_name()?;
        self.accept("as")?;
        let base = self.any_type_name()?;
        let (mut default, mut not_null, mut checks) = (None, false, Vec::new());
        let mut collation = None;
        loop {
            let given = if self.accept("constraint")? { Some(self.name()?) } else { None };
            if self.accept("default")? {
                default = Some(self.expr_with_text()?);
            } else if self.accept_all(&["not", "null"])? {
                not_null = true;
            } else if self.accept("null")? {
                not_null = false;
            } else if self.accept("check")? {
                self.expect_punct(b'(')?;
                let (text, expr) = self.expr_with_text()?;
                self.expect_punct(b')')?;
                checks.push(DomainCheck { name: given, text, expr });
            } else if given.is_some() || !self.accept_collation(&mut collation)? {
                break;
            }
        }
        let kind = NewType::Domain { base, default, not_null, checks, collation };
        Ok(Statement::CreateType(CreateType { name, kind }))
    }

    /// ALTER TYPE; the words are taken.
    pub(super) fn alter_type(&mut self) -> Result<Statement> {
        let name = self.table_name()?;
        let change = if self.accept_all(&["add", "value"])? {
            let if_not_exists = self.accept_all(&["if", "not", "exists"])?;
            let label = self.string()?;
            let place = if self.accept("before")? {
                Some((true, self.string()?))
            } else if self.accept("after")? {
                Some((false, self.string()?))
            } else {
                None
            };
            TypeChange::AddValue { label, if_not_exists, place }
        } else if self.accept_all(&["rename", "value"])? {
            let from = self.string()?;
            self.expect("to")?;
            TypeChange::RenameValue { from, to: self.string()? }
        } else if self.accept_all(&["rename", "to"])? {
            TypeChange::RenameTo(self.name()?)
        } else if self.accept_all(&["rename", "attribute"])? {
            let from = self.name()?;
            self.expect("to")?;
            let to = self.name()?;
            self.drop_behavior()?;
            TypeChange::RenameAttribute { from, to }
        } else if self.accept_all(&["set", "schema"])? {
            TypeChange::SetSchema(self.name()?)
        } else {
            TypeChange::Attributes(self.list(|parser| parser.attribute_change())?)
        };
        Ok(Statement::AlterType(AlterType { name, domain: false, change }))
    }

    fn attribute_change(&mut self) -> Result<AttributeChange> {
        let change = if self.accept_all(&["add", "attribute"])? {
            AttributeChange::Add(self.name()?, self.any_type_name()?)
        } else if self.accept_all(&["drop", "attribute"])? {
            let if_exists = self.accept_all(&["if", "exists"])?;
            AttributeChange::Drop { name: self.name()?, if_exists }
        } else if self.accept_all(&["alter", "attribute"])? {
            let name = self.name()?;
            self.accept_all(&["set", "data"])?;
            self.expect("type")?;
            AttributeChange::SetType(name, self.any_type_name()?)
        } else {
            return self.refuse("ALTER TYPE of this kind");
        };
        self.drop_behavior()?;
        Ok(change)
    }

    /// CASCADE (`true`), RESTRICT or nothing.
    pub(super) fn drop_behavior(&mut self) -> Result<bool> {
        Ok(!self.accept("restrict")? && self.accept("cascade")?)
    }

    /// ALTER DOMAIN; the words are taken.
    pub(super) fn alter_domain(&mut self) -> Result<Statement> {
        let name = self.table_name()?;
        let change = if self.accept_all(&["rename", "to"])? {
            TypeChange::RenameTo(self.name()?)
        } else if self.accept_all(&["set", "schema"])? {
            TypeChange::SetSchema(self.name()?)
        } else {
            TypeChange::Domain(self.domain_change()?)
        };
        Ok(Statement::AlterType(AlterType { name, domain: true, change }))
    }

    fn domain_change(&mut self) -> Result<DomainChange> {
        if self.accept_all(&["set", "default"])? {
            return Ok(DomainChange::SetDefault(Some(self.expr_with_text()?)));
        }
        if self.accept_all(&["drop", "default"])? {
            return Ok(DomainChange::SetDefault(None));
        }
        for (word, on) in [("set", true), ("drop", false)] {
            if self.accept_all(&[word, "not", "null"])? {
                return Ok(DomainChange::SetNotNull(on));
            }
        }
        if self.accept("add")? {
            let name = if self.accept("constraint")? { Some(self.name()?) } else { None };
            // A domain's NOT NULL has no name here.
            if self.accept_all(&["not", "null"])? {
                return Ok(DomainChange::SetNotNull(true));
            }
            self.expect("check")?;
            self.expect_punct(b'(')?;
            let (text, expr) = self.expr_with_text()?;
            self.expect_punct(b')')?;
            let not_valid = self.accept_all(&["not", "valid"])?;
            return Ok(DomainChange::AddCheck { check: DomainCheck { name, text, expr }, not_valid });
        }
        if self.accept_all(&["drop", "constraint"])? {
            let if_exists = self.accept_all(&["if", "exists"])?;
            let name = self.name()?;
            self.drop_behavior()?;
            return Ok(DomainChange::DropCheck { name, if_exists });
        }
        if self.accept_all(&["rename", "constraint"])? {
            let from = self.name()?;
            self.expect("to")?;
            return Ok(DomainChange::RenameCheck { from, to: self.name()? });
        }
        if self.accept_all(&["validate", "constraint"])? {
            return Ok(DomainChange::Validate(self.name()?));
        }
        self.refuse("ALTER DOMAIN of this kind")
    }

    /// DROP TYPE or DOMAIN; the words are taken.
    pub(super) fn drop_type(&mut self, domain: bool) -> Result<Statement> {
        let if_exists = self.accept_all(&["if", "exists"])?;
        let names: Vec<Name> = self.list(|parser| parser.table_name())?;
        let cascade = self.accept("cascade")?;
        if !cascade {
            self.accept("restrict")?;
        }
        Ok(Statement::DropType { names, if_exists, domain, cascade })
    }
}
