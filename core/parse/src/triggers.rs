//! CREATE, ALTER and DROP TRIGGER, its comment, and ALTER TABLE … ENABLE TRIGGER.

use crate::ast::{AccessStatement, AlterAction, CreateTrigger, Name, TriggerChange};
use crate::lexer::Kind;
use crate::parser::Parser;
use orrery_base::{Error, Result, SqlState};
use orrery_types::catalog::triggers::{Firing, Operation, Timing, TriggerKind};

impl Parser<'_> {
    /// What follows the first word. `None`: it is about something else.
    pub(super) fn trigger_statement(&mut self, verb: &str) -> Result<Option<AccessStatement>> {
        if verb == "create" {
            let heads =
                ["trigger", "or replace trigger", "constraint trigger", "or replace constraint trigger"];
            return self
                .accept_phrase(&heads, |it| it)?
                .map(|head| self.create_trigger(head.starts_with("or"), head.contains("constraint")))
                .transpose();
        }
        if !self.accept_all(if verb == "comment" { &["on", "trigger"] } else { &["trigger"] })? {
            return Ok(None);
        }
        let (if_exists, name) = (verb == "drop" && self.accept_all(&["if", "exists"])?, self.name()?);
        self.expect("on")?;
        let table = self.table_name()?;
        let change = match verb {
            "drop" => {
                let _nothing_depends_on_it = self.accept("cascade")? || self.accept("restrict")?;
                TriggerChange::Drop { if_exists }
            }
            "alter" => {
                self.refuse_word("depends", "DEPENDS ON EXTENSION")?;
                self.expect_phrase(&["rename to"], |it| it)?;
                TriggerChange::Rename(self.name()?)
            }
            _ => {
                self.expect("is")?;
                TriggerChange::Comment(if self.accept("null")? { None } else { Some(self.string()?) })
            }
        };
        Ok(Some(AccessStatement::Trigger { name, table, change }))
    }

    fn accept_phrase<T: Copy, S: AsRef<str>>(
        &mut self,
        choices: &[T],
        words: impl Fn(T) -> S,
    ) -> Result<Option<T>> {
        for &choice in choices {
            if self.accept_all(&Vec::from_iter(words(choice).as_ref().split(' ')))? {
                return Ok(Some(choice));
            }
        }
        Ok(None)
    }

    pub(super) fn expect_phrase<T: Copy>(
        &mut self,
        choices: &[T],
        words: fn(T) -> &'static str,
    ) -> Result<T> {
        let next = self.peek()?;
        self.accept_phrase(choices, words)?.ok_or_else(|| self.unexpected(next))
    }

    fn create_trigger(&mut self, or_replace: bool, is_constraint: bool) -> Result<AccessStatement> {
        if or_replace && is_constraint {
            return self.refuse("CREATE OR REPLACE CONSTRAINT TRIGGER");
        }
        let (name, timing) = (
            self.name()?,
            self.expect_phrase(if is_constraint { &[Timing::After] } else { &Timing::ALL }, Timing::name)?,
        );
        let (operations, columns) = self.trigger_operations()?;
        self.expect("on")?;
        let table = self.table_name()?;
        let constraint = is_constraint.then(|| self.trigger_deferral()).transpose()?;
        let transition_names = if !is_constraint && self.accept("referencing")? {
            self.transition_names()?
        } else {
            [None, None]
        };
        let is_for_row = match is_constraint {
            true => self.expect_phrase(&["for each row"], |it| it).map(|_| true)?,
            false => self
                .accept_phrase(&["for each row", "for row", "for each statement", "for statement"], |it| it)?
                .is_some_and(|it| it.ends_with("row")),
        };
        let mut condition = None;
        if self.accept("when")? {
            self.expect_punct(b'(')?;
            condition = Some(self.expr()?);
            self.expect_punct(b')')?;
        }
        self.expect_phrase(&["execute function", "execute procedure"], |it| it)?;
        let function = self.called_name()?;
        self.expect_punct(b'(')?;
        let arguments = if self.is_punct(b')')? {
            Vec::new()
        } else {
            // PostgreSQL's grammar allows a leading comma, and programs that generate triggers write one.
            self.accept_punct(b',')?;
            self.list(Self::trigger_argument)?
        };
        self.expect_punct(b')')?;
        let kind = TriggerKind { timing, operations, is_for_row, constraint, transition_names, arguments };
        Ok(AccessStatement::Trigger {
            name,
            table,
            change: TriggerChange::Create(Box::new(CreateTrigger {
                or_replace,
                kind,
                columns,
                condition,
                function,
            })),
        })
    }

    fn trigger_operations(&mut self) -> Result<(Vec<Operation>, Vec<Name>)> {
        let (mut operations, mut columns) = (Vec::new(), Vec::new());
        while operations.is_empty() || self.accept("or")? {
            let (at, operation) = (self.at()?, self.expect_phrase(&Operation::ALL, Operation::name)?);
            if operations.contains(&operation) {
                return Err(Error::new(SqlState::SYNTAX_ERROR, "duplicate trigger events specified").at(at));
            }
            if operation == Operation::Update && self.accept("of")? {
                columns = self.list(Self::name)?;
            }
            operations.push(operation);
        }
        operations.sort();
        Ok((operations, columns))
    }

    fn trigger_deferral(&mut self) -> Result<(bool, bool)> {
        self.refuse_word("from", "FROM in a constraint trigger")?;
        let mut said = Vec::new();
        while let Some(phrase) = self.accept_phrase(
            &["deferrable", "not deferrable", "initially deferred", "initially immediate"],
            |it| it,
        )? {
            said.push(phrase);
        }
        let is_deferred = said.contains(&"initially deferred");
        if is_deferred && said.contains(&"not deferrable") {
            return Err(Error::new(
                SqlState::SYNTAX_ERROR,
                "constraint declared INITIALLY DEFERRED must be DEFERRABLE",
            )
            .at(self.at()?));
        }
        Ok((is_deferred || said.contains(&"deferrable"), is_deferred))
    }

    fn transition_names(&mut self) -> Result<[Option<String>; 2]> {
        let mut names = [None, None];
        while let Some(which) = self.accept_phrase(&["OLD", "NEW"], |it| it)? {
            self.refuse_word("row", "ROW variable naming in the REFERENCING clause")?;
            self.expect("table")?;
            self.accept("as")?;
            if names[usize::from(which == "NEW")].replace(self.name()?.text).is_some() {
                return Err(Error::new(
                    SqlState::INVALID_OBJECT_DEFINITION,
                    format!("{which} TABLE cannot be specified multiple times"),
                ));
            }
        }
        Ok(names)
    }

    fn trigger_argument(&mut self) -> Result<String> {
        match self.peek()?.kind {
            Kind::Number => self.take().map(|token| self.slice(token).to_owned()),
            Kind::Word | Kind::Quoted => Ok(self.label()?.text),
            _ => self.string(),
        }
    }

    pub(super) fn trigger_firing(&mut self) -> Result<Option<AlterAction>> {
        if let Some(firing) =
            self.accept_phrase(&Firing::ALL, |firing| format!("{} rule", firing.clause()))?
        {
            return Ok(Some(AlterAction::RuleFiring(self.name()?, firing)));
        }
        let Some(firing) = self.accept_phrase(&Firing::ALL, |it| format!("{} trigger", it.clause()))? else {
            return Ok(None);
        };
        let takes_groups = matches!(firing, Firing::Origin | Firing::Disabled);
        Ok(Some(if takes_groups && self.accept("all")? {
            AlterAction::EnableTriggers(firing == Firing::Origin)
        } else {
            AlterAction::TriggerFiring(
                if takes_groups && self.accept("user")? { None } else { Some(self.name()?) },
                firing,
            )
        }))
    }
}
