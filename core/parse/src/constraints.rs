//! The constraints of tables and columns.

use super::ast::{Constraint, ConstraintAttributes, ConstraintKind, Name, References, UniqueKey};
use super::lexer::Kind;
use super::parser::Parser;
use orrery_base::{Error, Result, SqlState};
use orrery_types::catalog::Action;
use orrery_types::catalog::options::StorageOptions;

impl Parser<'_> {
    /// After its name, if it has one. `None`: no constraint begins here.
    pub(super) fn table_constraint(&mut self, name: Option<Name>, at: u32) -> Result<Option<Constraint>> {
        let (kind, has_period) = if let Some(index) = self.exclusion()? {
            (ConstraintKind::Exclude(Box::new(index)), false)
        } else if self.accept_all(&["primary", "key"])? {
            self.table_key(true)?
        } else if self.accept("unique")? {
            self.table_key(false)?
        } else if self.accept("check")? {
            (self.check_expr()?, false)
        } else if self.accept_all(&["not", "null"])? {
            (ConstraintKind::NotNull(self.name()?), false)
        } else if self.accept_all(&["foreign", "key"])? {
            let (columns, has_period) = self.columns_with_period()?;
            self.expect("references")?;
            (self.references(columns, has_period)?, has_period)
        } else {
            return Ok(None);
        };
        Ok(Some(Constraint { has_period, ..self.constraint_end(name, kind, at)? }))
    }

    pub(super) fn column_constraint(&mut self, column: &Name) -> Result<Option<ConstraintKind>> {
        let columns = || vec![column.clone()];
        Ok(Some(if self.accept_all(&["primary", "key"])? {
            ConstraintKind::PrimaryKey(columns(), Vec::new())
        } else if self.accept("unique")? {
            ConstraintKind::Unique(UniqueKey {
                columns: columns(),
                nulls_equal: self.unique_nulls()?,
                include: Vec::new(),
            })
        } else if self.accept("check")? {
            self.check_expr()?
        } else if self.accept("references")? {
            self.references(columns(), false)?
        } else {
            return Ok(None);
        }))
    }

    /// Reads what follows the body of a constraint. Errors: 0A000 for an attribute that its kind cannot have.
    pub(super) fn constraint_end(
        &mut self,
        name: Option<Name>,
        kind: ConstraintKind,
        at: u32,
    ) -> Result<Constraint> {
        let mut options = StorageOptions::default();
        if matches!(kind, ConstraintKind::PrimaryKey(..) | ConstraintKind::Unique(_)) {
            self.index_storage(&mut options)?;
        }
        let attributes_at = self.at()?;
        let ConstraintAttributes { timing, not_valid, is_enforced, is_inherited } =
            self.constraint_attributes()?;
        let is_of_one_row = matches!(kind, ConstraintKind::Check(..) | ConstraintKind::NotNull(_));
        let refuse = |what| {
            Err(Error::new(
                SqlState::FEATURE_NOT_SUPPORTED,
                format!("such constraints cannot be marked {what}"),
            )
            .at(attributes_at))
        };
        if is_of_one_row && matches!(timing, Some((true, _))) {
            return refuse("DEFERRABLE");
        }
        if !is_of_one_row && is_inherited.is_some() {
            return refuse("NO INHERIT");
        }
        if is_enforced.is_some() && !matches!(kind, ConstraintKind::Check(..) | ConstraintKind::ForeignKey(_))
        {
            return refuse("ENFORCED or NOT ENFORCED");
        }
        let not_enforced = is_enforced == Some(false);
        Ok(Constraint {
            name,
            kind,
            deferrable: timing.unwrap_or_default(),
            not_valid: not_valid || not_enforced,
            no_inherit: is_inherited == Some(false),
            not_enforced,
            has_period: false,
            options,
            at,
        })
    }

    /// They may come in any order.
    pub(super) fn constraint_attributes(&mut self) -> Result<ConstraintAttributes> {
        let mut attributes = ConstraintAttributes::default();
        let mut deferrable = None;
        let mut deferred = None;
        loop {
            let at = self.at()?;
            let (attribute, value) = if self.accept("deferrable")? {
                (&mut deferrable, true)
            } else if self.accept_all(&["not", "deferrable"])? {
                (&mut deferrable, false)
            } else if self.accept_all(&["initially", "deferred"])? {
                (&mut deferred, true)
            } else if self.accept_all(&["initially", "immediate"])? {
                (&mut deferred, false)
            } else if self.accept("enforced")? {
                (&mut attributes.is_enforced, true)
            } else if self.accept_all(&["not", "enforced"])? {
                (&mut attributes.is_enforced, false)
            } else if self.accept_all(&["no", "inherit"])? {
                (&mut attributes.is_inherited, false)
            } else if self.accept_all(&["not", "valid"])? {
                attributes.not_valid = true;
                continue;
            } else {
                break;
            };
            let message = if attribute.replace(value).is_some() {
                "conflicting constraint properties"
            } else if deferred == Some(true) && deferrable == Some(false) {
                "constraint declared INITIALLY DEFERRED must be DEFERRABLE"
            } else {
                continue;
            };
            return Err(Error::new(SqlState::SYNTAX_ERROR, message).at(at));
        }
        // INITIALLY DEFERRED implies DEFERRABLE.
        attributes.timing =
            deferrable.or(deferred).map(|is_deferrable| (is_deferrable, deferred == Some(true)));
        Ok(attributes)
    }

    /// After PRIMARY KEY or UNIQUE. Also returns whether it says WITHOUT OVERLAPS.
    fn table_key(&mut self, is_primary: bool) -> Result<(ConstraintKind, bool)> {
        if self.accept_all(&["using", "index"])? {
            return Ok((ConstraintKind::UsingIndex(self.name()?, is_primary), false));
        }
        let nulls_equal = !is_primary && self.unique_nulls()?;
        self.expect_punct(b'(')?;
        let columns = self.list(Parser::name)?;
        let has_period = self.accept_all(&["without", "overlaps"])?;
        self.expect_punct(b')')?;
        let include = if self.accept("include")? { self.name_list()? } else { Vec::new() };
        let kind = if is_primary {
            ConstraintKind::PrimaryKey(columns, include)
        } else {
            ConstraintKind::Unique(UniqueKey { columns, nulls_equal, include })
        };
        Ok((kind, has_period))
    }

    fn check_expr(&mut self) -> Result<ConstraintKind> {
        self.expect_punct(b'(')?;
        let (text, expr) = self.expr_with_text()?;
        self.expect_punct(b')')?;
        Ok(ConstraintKind::Check(text, expr))
    }

    /// The columns on one side of a foreign key, and whether the last says PERIOD.
    fn columns_with_period(&mut self) -> Result<(Vec<Name>, bool)> {
        self.expect_punct(b'(')?;
        let mut columns = vec![self.name()?];
        let mut has_period = false;
        while !has_period && self.accept_punct(b',')? {
            // A column may be named `period` too.
            has_period = !matches!(self.peek_at(1)?.kind, Kind::Punct(_)) && self.accept("period")?;
            columns.push(self.name()?);
        }
        self.expect_punct(b')')?;
        Ok((columns, has_period))
    }

    /// After REFERENCES.
    fn references(&mut self, columns: Vec<Name>, has_period: bool) -> Result<ConstraintKind> {
        let table = self.table_name()?;
        let (target_columns, target_has_period) =
            if self.is_punct(b'(')? { self.columns_with_period()? } else { (Vec::new(), has_period) };
        if has_period != target_has_period {
            return Err(Error::new(
                SqlState::INVALID_FOREIGN_KEY,
                "foreign key uses PERIOD on only one of its tables",
            )
            .at(table.at));
        }
        let mut references = References {
            columns,
            table,
            target_columns,
            match_full: false,
            on_delete: Action::NoAction,
            delete_columns: Vec::new(),
            on_update: Action::NoAction,
        };
        if self.accept("match")? {
            self.refuse_word("partial", "MATCH PARTIAL")?;
            references.match_full = self.accept("full")?;
            if !references.match_full {
                self.expect("simple")?;
            }
        }
        while self.accept("on")? {
            if self.accept("delete")? {
                (references.on_delete, references.delete_columns) = self.reference_action(true)?;
            } else {
                self.expect("update")?;
                (references.on_update, _) = self.reference_action(false)?;
            }
        }
        Ok(ConstraintKind::ForeignKey(references))
    }

    fn reference_action(&mut self, is_delete: bool) -> Result<(Action, Vec<Name>)> {
        if self.accept_all(&["no", "action"])? {
            return Ok((Action::NoAction, Vec::new()));
        }
        if self.accept("restrict")? {
            return Ok((Action::Restrict, Vec::new()));
        }
        if self.accept("cascade")? {
            return Ok((Action::Cascade, Vec::new()));
        }
        self.expect("set")?;
        let action = if self.accept("null")? {
            Action::SetNull
        } else {
            self.expect("default")?;
            Action::SetDefault
        };
        let has_columns = is_delete && self.is_punct(b'(')?;
        Ok((action, if has_columns { self.name_list()? } else { Vec::new() }))
    }
}
