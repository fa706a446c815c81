//! CREATE, ALTER and DROP RULE, and its comment.

use crate::ast::{AccessStatement, CreateRule, RuleChange, Statement};
use crate::parser::Parser;
use orrery_base::Result;
use orrery_types::catalog::triggers::Operation;
use std::sync::Arc;

impl Parser<'_> {
    /// What follows the first word. `None`: it is about something else.
    pub(super) fn rule_statement(&mut self, verb: &str) -> Result<Option<AccessStatement>> {
        if verb == "create" {
            let or_replace = self.accept_all(&["or", "replace", "rule"])?;
            return (or_replace || self.accept("rule")?).then(|| self.create_rule(or_replace)).transpose();
        }
        if !self.accept_all(if verb == "comment" { &["on", "rule"] } else { &["rule"] })? {
            return Ok(None);
        }
        let if_exists = verb == "drop" && self.accept_all(&["if", "exists"])?;
        let name = self.name()?;
        self.expect("on")?;
        let table = self.table_name()?;
        let change = match verb {
            "drop" => {
                self.drop_behavior()?;
                RuleChange::Drop { if_exists }
            }
            "alter" => {
                self.expect("rename")?;
                self.expect("to")?;
                RuleChange::Rename(self.name()?)
            }
            _ => {
                self.expect("is")?;
                RuleChange::Comment(if self.accept("null")? { None } else { Some(self.string()?) })
            }
        };
        Ok(Some(AccessStatement::Rule { name, table, change }))
    }

    fn create_rule(&mut self, or_replace: bool) -> Result<AccessStatement> {
        let name = self.name()?;
        self.expect("as")?;
        self.expect("on")?;
        self.refuse_word("select", "a rule ON SELECT")?;
        let operation =
            self.expect_phrase(&[Operation::Insert, Operation::Update, Operation::Delete], Operation::name)?;
        self.expect("to")?;
        let table = self.table_name()?;
        let condition = self.where_clause()?;
        self.expect("do")?;
        let is_instead = !self.accept("also")? && self.accept("instead")?;
        let create =
            CreateRule { or_replace, operation, condition, is_instead, actions: self.rule_actions()? };
        Ok(AccessStatement::Rule { name, table, change: RuleChange::Create(Arc::new(create)) })
    }

    fn rule_actions(&mut self) -> Result<Vec<Statement>> {
        if self.accept("nothing")? {
            return Ok(Vec::new());
        }
        if !self.accept_punct(b'(')? {
            return Ok(vec![self.rule_action()?]);
        }
        let mut actions = Vec::new();
        loop {
            if !self.is_punct(b';')? && !self.is_punct(b')')? {
                actions.push(self.rule_action()?);
            }
            if !self.accept_punct(b';')? {
                return self.expect_punct(b')').map(|()| actions);
            }
        }
    }

    fn rule_action(&mut self) -> Result<Statement> {
        for word in ["insert", "update", "delete", "notify"] {
            if self.is_word(word)? {
                return self.nested(Self::statement);
            }
        }
        self.nested(Self::query_statement)
    }
}
