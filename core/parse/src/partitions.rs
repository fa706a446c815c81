//! PARTITION OF, PARTITION BY, bounds of partitions, and ALTER TABLE's INHERIT, ATTACH and DETACH.

use super::ast::{AlterAction, BoundValues, ColumnDef, CreateTable, PartitionBound, PartitionBy};
use super::parser::Parser;
use orrery_base::{Error, Result, SqlState};
use orrery_types::SqlType;
use orrery_types::catalog::Strategy;

impl Parser<'_> {
    /// `PARTITION OF parent [(options)] bound`, if it comes next.
    pub(super) fn partition_of(&mut self, table: &mut CreateTable) -> Result<bool> {
        if !self.accept_all(&["partition", "of"])? {
            return Ok(false);
        }
        let parent = self.table_name()?;
        if self.accept_punct(b'(')? {
            self.list(|parser| parser.partition_element(table))?;
            self.expect_punct(b')')?;
        }
        table.inheritance.partition_of = Some((parent, self.partition_bound()?));
        Ok(true)
    }

    /// A constraint, or a column of the parent with what it has here.
    fn partition_element(&mut self, table: &mut CreateTable) -> Result<()> {
        let is_constraint = ["constraint", "check", "unique", "primary", "foreign", "exclude", "like"];
        for word in is_constraint {
            if self.is_word(word)? {
                return self.table_element(table);
            }
        }
        let name = self.name()?;
        self.accept_all(&["with", "options"])?;
        let column = ColumnDef {
            name,
            ty: SqlType::Unknown.into(),
            not_null: false,
            serial: false,
            null: false,
            default: None,
            identity: None,
            generated: None,
            declared: Default::default(),
        };
        self.column_options(table, column)
    }

    fn partition_bound(&mut self) -> Result<PartitionBound> {
        let at = self.at()?;
        if self.accept("default")? {
            return Ok(PartitionBound { values: BoundValues::Default, at });
        }
        self.expect("for")?;
        self.expect("values")?;
        let at = self.at()?;
        let values = if self.accept("in")? {
            BoundValues::In(self.bound_values()?)
        } else if self.accept("from")? {
            let from = self.bound_values()?;
            self.expect("to")?;
            BoundValues::FromTo(from, self.bound_values()?)
        } else {
            self.expect("with")?;
            self.hash_bound()?
        };
        Ok(PartitionBound { values, at })
    }

    fn bound_values(&mut self) -> Result<Vec<super::ast::Expr>> {
        self.expect_punct(b'(')?;
        let values = self.list(|parser| parser.expr())?;
        self.expect_punct(b')')?;
        Ok(values)
    }

    fn hash_bound(&mut self) -> Result<BoundValues> {
        self.expect_punct(b'(')?;
        let (mut modulus, mut remainder) = (None, None);
        loop {
            let name = self.name()?;
            let place = match name.text.as_str() {
                "modulus" => &mut modulus,
                "remainder" => &mut remainder,
                other => {
                    let message = format!("unrecognized hash partition bound specification \"{other}\"");
                    return Err(Error::new(SqlState::SYNTAX_ERROR, message).at(name.at));
                }
            };
            if place.is_some() {
                let message = format!("{} for hash partition provided more than once", name.text);
                return Err(Error::new(SqlState::DUPLICATE_OBJECT, message).at(name.at));
            }
            *place = Some(self.integer()?);
            if !self.accept_punct(b',')? {
                break;
            }
        }
        self.expect_punct(b')')?;
        let missing = |what: &str| {
            Error::new(SqlState::SYNTAX_ERROR, format!("{what} for hash partition must be specified"))
        };
        let modulus = modulus.ok_or_else(|| missing("modulus"))?;
        Ok(BoundValues::With(modulus, remainder.ok_or_else(|| missing("remainder"))?))
    }

    /// `PARTITION BY strategy (keys)`, if it comes next.
    pub(super) fn partition_by(&mut self) -> Result<Option<PartitionBy>> {
        if !self.is_word("partition")? {
            return Ok(None);
        }
        self.take()?;
        let at = self.at()?;
        self.expect("by")?;
        let name = self.name()?;
        let strategy = match name.text.as_str() {
            "list" => Strategy::List,
            "range" => Strategy::Range,
            "hash" => Strategy::Hash,
            other => {
                let message = format!("unrecognized partitioning strategy \"{other}\"");
                return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
            }
        };
        self.expect_punct(b'(')?;
        let mut collations = Vec::new();
        let keys = self.list(|parser| {
            let key = parser.index_key()?;
            let mut collation = None;
            parser.accept_collation(&mut collation)?;
            collations.push(collation);
            if !parser.is_punct(b',')? && !parser.is_punct(b')')? {
                let name = parser.name()?;
                if !name.text.ends_with("_ops") {
                    return Err(Error::unsupported("this operator class in PARTITION BY").at(name.at));
                }
            }
            Ok(key)
        })?;
        self.expect_punct(b')')?;
        Ok(Some(PartitionBy { strategy, keys, collations, at }))
    }

    /// What ALTER TABLE does to the ties between tables, if that comes next.
    pub(super) fn inheritance_action(&mut self) -> Result<Option<AlterAction>> {
        if self.accept("inherit")? {
            return Ok(Some(AlterAction::Inherit(self.table_name()?, true)));
        }
        if self.accept_all(&["no", "inherit"])? {
            return Ok(Some(AlterAction::Inherit(self.table_name()?, false)));
        }
        if self.accept_all(&["attach", "partition"])? {
            let name = self.table_name()?;
            return Ok(Some(AlterAction::Attach(name, self.partition_bound()?)));
        }
        if self.accept_all(&["detach", "partition"])? {
            let name = self.table_name()?;
            // It is detached at once, under a lock.
            if !self.accept("concurrently")? {
                self.accept("finalize")?;
            }
            return Ok(Some(AlterAction::Detach(name)));
        }
        Ok(None)
    }
}
