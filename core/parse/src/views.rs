//! CREATE VIEW and ALTER VIEW.

use super::ast::{
    AlterAction, AlterView, CommonTable, CreateView, Expr, ExprKind, Name, Query, Select, SelectItem,
    SetExpr, Statement, TableExpr, ViewChange, ViewSecurity,
};
use super::lexer::Kind;
use super::parser::Parser;
use orrery_base::{Error, Result, SqlState};
use orrery_types::catalog::CheckOption;
use std::sync::Arc;

impl Parser<'_> {
    /// What follows ALTER VIEW.
    pub(super) fn alter_view(&mut self) -> Result<Statement> {
        let if_exists = self.accept_all(&["if", "exists"])?;
        let name = self.table_name()?;
        let change = match self.rename_action()? {
            Some(AlterAction::RenameTo(to)) => ViewChange::RenameTo(to),
            Some(AlterAction::RenameColumn { from, to }) => ViewChange::RenameColumn { from, to },
            _ if self.accept_all(&["set", "schema"])? => ViewChange::SetSchema(self.name()?),
            _ if self.is_word("set")? && self.peek_at(1)?.kind == Kind::Punct(b'(') => {
                self.expect("set")?;
                let (check, security) = self.option_list()?;
                ViewChange::Options(check.map(Some), security)
            }
            _ if self.accept("reset")? => {
                self.expect_punct(b'(')?;
                let names = self.list(|parser| parser.name())?;
                self.expect_punct(b')')?;
                let reset = |option: &str| names.iter().any(|name| name.text == option).then_some(false);
                let security =
                    ViewSecurity { invoker: reset("security_invoker"), barrier: reset("security_barrier") };
                ViewChange::Options(reset("check_option").map(|_| None), security)
            }
            _ => return self.refuse("ALTER VIEW of this kind"),
        };
        Ok(Statement::AlterView(AlterView { name, if_exists, change }))
    }

    pub(super) fn create_view(&mut self, or_replace: bool) -> Result<CreateView> {
        let name = self.table_name()?;
        let columns = if self.is_punct(b'(')? { self.name_list()? } else { Vec::new() };
        let (option, security) = if self.accept("with")? { self.option_list()? } else { Default::default() };
        self.expect("as")?;
        let start = self.peek()?.start;
        let query = self.query()?;
        let text = self.since(start).to_owned();
        let check_option = self.check_option()?.or(option);
        Ok(CreateView { name, temporary: false, or_replace, columns, query, text, check_option, security })
    }

    /// A view's `(option = value, …)`.
    fn option_list(&mut self) -> Result<(Option<CheckOption>, ViewSecurity)> {
        let (mut check, mut security) = (None, ViewSecurity::default());
        self.expect_punct(b'(')?;
        loop {
            let name = self.name()?;
            let value = if self.accept_operator("=")? { self.option_word()? } else { "true".to_owned() };
            match (name.text.as_str(), value.as_str()) {
                ("check_option", "local") => check = Some(CheckOption::Local),
                ("check_option", "cascaded") => check = Some(CheckOption::Cascaded),
                ("security_barrier", _) => security.barrier = Some(switch(&name, &value)?),
                ("security_invoker", _) => security.invoker = Some(switch(&name, &value)?),
                ("check_option", _) => {
                    let message = "invalid value for enum option \"check_option\": ";
                    return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, format!("{message}{value}"))
                        .with_detail("Valid values are \"local\" and \"cascaded\"."));
                }
                (other, _) => {
                    let message = format!("unrecognized parameter \"{other}\"");
                    return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
                }
            }
            if !self.accept_punct(b',')? {
                break;
            }
        }
        self.expect_punct(b')')?;
        Ok((check, security))
    }

    /// The value of an option: a word, a string or a number, as text in lower case.
    fn option_word(&mut self) -> Result<String> {
        let token = self.take()?;
        Ok(self.slice(token).trim_matches('\'').to_ascii_lowercase())
    }

    /// WITH [LOCAL | CASCADED] CHECK OPTION, or nothing.
    fn check_option(&mut self) -> Result<Option<CheckOption>> {
        if self.accept_all(&["with", "local", "check", "option"])? {
            return Ok(Some(CheckOption::Local));
        }
        let cascaded = self.accept_all(&["with", "cascaded", "check", "option"])?
            || self.accept_all(&["with", "check", "option"])?;
        Ok(cascaded.then_some(CheckOption::Cascaded))
    }

    /// RECURSIVE VIEW name (columns) AS query: the columns of a WITH RECURSIVE query of that name.
    pub(super) fn create_recursive_view(&mut self, or_replace: bool) -> Result<CreateView> {
        let name = self.table_name()?;
        let columns = self.name_list()?;
        self.refuse_word("with", "view options")?;
        self.expect("as")?;
        let (start, at) = (self.peek()?.start, self.at()?);
        let inner = self.query()?;
        let inner_text = self.since(start);
        let own = Name { text: orrery_types::names::last(&name.text).to_owned(), at: name.at };
        let quoted = |name: &Name| format!("\"{}\"", name.text.replace('"', "\"\""));
        let list = columns.iter().map(quoted).collect::<Vec<_>>().join(", ");
        let shown = quoted(&own);
        let text = format!("WITH RECURSIVE {shown} ({list}) AS ({inner_text}) SELECT {list} FROM {shown}");
        self.refuse_word("with", "WITH CHECK OPTION")?;
        let item = |column: &Name| SelectItem::Expr {
            expr: Expr { kind: ExprKind::Column { table: None, name: column.clone() }, at: column.at },
            alias: None,
        };
        let select = Select {
            items: columns.iter().map(item).collect(),
            from: vec![TableExpr::Table { name: own.clone(), alias: None, only: false }],
            ..Select::empty(at)
        };
        let definition = CommonTable {
            name: own,
            columns,
            query: Arc::new(inner),
            change: None,
            recursive: true,
            key_count: None,
            later: Vec::new(),
        };
        let query = Query {
            with: vec![definition],
            body: SetExpr::Select(Box::new(select)),
            order_by: Vec::new(),
            limit: None,
            offset: None,
            with_ties: false,
            locks: Vec::new(),
            at,
        };
        let (temporary, columns, check_option) = (false, Vec::new(), None);
        Ok(CreateView {
            name,
            temporary,
            or_replace,
            columns,
            query,
            text,
            check_option,
            security: ViewSecurity::default(),
        })
    }
}

/// Errors: 22023.
fn switch(option: &Name, value: &str) -> Result<bool> {
    match value {
        "true" | "t" | "on" | "yes" | "y" | "1" => Ok(true),
        "false" | "f" | "off" | "no" | "n" | "0" => Ok(false),
        _ => {
            let message = format!("invalid value for boolean option \"{}\": {value}", option.text);
            Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message))
        }
    }
}
