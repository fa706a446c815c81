//! Statements about who may do what: which they are, and those about owners and policies.

mod grants;
mod publications;
mod roles;

use crate::ast::{
    AccessStatement, Expr, FunctionBody, FunctionSecurity, Objects, PolicyChange, PolicyClauses, RoleName,
    SetValue, Statement, TableAccess,
};
use crate::lexer::{Kind, Lexer};
use crate::parser::Parser;
use orrery_base::Result;
use orrery_types::catalog::access::{ObjectKind, Privileges};
pub use roles::without_password;

/// What may stand between ALTER and the name of what gets another owner, and the command's tag.
const OWNED: [(&[&str], ObjectKind, &str); 8] = [
    (&["property", "graph"], ObjectKind::Table, "ALTER PROPERTY GRAPH"),
    (&["view"], ObjectKind::Table, "ALTER VIEW"),
    (&["materialized", "view"], ObjectKind::Table, "ALTER MATERIALIZED VIEW"),
    (&["sequence"], ObjectKind::Sequence, "ALTER SEQUENCE"),
    (&["type"], ObjectKind::Type, "ALTER TYPE"),
    (&["domain"], ObjectKind::Type, "ALTER DOMAIN"),
    (&["schema"], ObjectKind::Schema, "ALTER SCHEMA"),
    (&["database"], ObjectKind::Database, "ALTER DATABASE"),
];

impl Parser<'_> {
    /// A statement of this kind, whose first word is taken. `None`: it is another.
    pub(crate) fn access_statement(&mut self, word: &str) -> Result<Option<AccessStatement>> {
        Ok(Some(match word {
            "grant" | "revoke" => self.grant(word == "revoke")?,
            "create" | "alter" | "drop" if self.is_about_role()? => self.role_statement(word)?,
            "create" | "alter" | "drop" if self.accept("policy")? => self.policy(word)?,
            "create" | "alter" | "drop" if self.accept("publication")? => self.publication(word)?,
            "create" | "alter" | "drop" | "comment"
                if let Some(statement) = self.trigger_statement(word)? =>
            {
                statement
            }
            "create" | "alter" | "drop" | "comment" if let Some(statement) = self.rule_statement(word)? => {
                statement
            }
            "reassign" if self.accept_all(&["owned", "by"])? => {
                let roles = self.list(Self::role_name)?;
                self.expect("to")?;
                AccessStatement::ReassignOwned(roles, self.role_name()?)
            }
            "drop" if self.accept_all(&["owned", "by"])? => AccessStatement::DropOwned {
                roles: self.list(Self::role_name)?,
                cascade: self.drop_behavior()?,
            },
            "alter" if self.accept_all(&["default", "privileges"])? => self.default_privileges()?,
            "alter" if !self.is_word("table")? && !self.is_word("large")? && self.gives_owner()? => {
                self.owner()?
            }
            "alter"
                if self.is_word("database")?
                    && (self.is_word_at(2, "set")? || self.is_word_at(2, "reset")?) =>
            {
                self.take()?;
                let database = self.name()?;
                self.stored_setting(None, Some(database))?
            }
            _ => return Ok(None),
        }))
    }

    /// What follows ALTER LARGE OBJECT. The owner is a value in a row, so a function changes it.
    pub(crate) fn alter_large_object(&mut self) -> Result<Statement> {
        let object = self.integer()?;
        self.expect("owner")?;
        self.expect("to")?;
        let owner = match self.role_name()? {
            RoleName::Named(name) => format!("'{}'", name.text.replace('\'', "''")),
            RoleName::Public => "'public'".to_owned(),
            RoleName::CurrentUser => "current_user".to_owned(),
            RoleName::SessionUser => "session_user".to_owned(),
        };
        let text = format!("BEGIN PERFORM pg_catalog.pg_lo_set_owner('{object}', {owner}); END");
        Ok(Statement::Do { language: None, body: FunctionBody { text, offset: None, is_standard: false } })
    }

    /// An action of ALTER TABLE that is about access. `None`: it is another.
    pub(crate) fn table_access(&mut self) -> Result<Option<TableAccess>> {
        let action = match () {
            () if self.accept_all(&["owner", "to"])? => {
                return Ok(Some(TableAccess::Owner(self.role_name()?)));
            }
            () if self.accept_all(&["enable", "row"])? => TableAccess::RowSecurity(true),
            () if self.accept_all(&["disable", "row"])? => TableAccess::RowSecurity(false),
            () if self.accept_all(&["force", "row"])? => TableAccess::ForceRowSecurity(true),
            () if self.accept_all(&["no", "force", "row"])? => TableAccess::ForceRowSecurity(false),
            () => return Ok(None),
        };
        self.expect("level")?;
        self.expect("security")?;
        Ok(Some(action))
    }

    /// Takes an option of a function that says as whom it runs; whether there was one.
    pub(crate) fn function_security(&mut self, security: &mut FunctionSecurity) -> Result<bool> {
        if self.accept("security")? || self.accept_all(&["external", "security"])? {
            let is_definer = self.is_word("definer")?;
            self.expect(if is_definer { "definer" } else { "invoker" })?;
            security.definer = Some(is_definer);
        } else if self.accept_all(&["reset", "all"])? || self.accept_all(&["reset", "search_path"])? {
            security.path = Some(None);
        } else if self.is_word("set")? && self.is_word_at(1, "search_path")? {
            security.path = Some(match self.nested(Self::statement)? {
                Statement::Set { value: SetValue::Values(schemas), .. } => Some(schemas.into()),
                _ => None,
            });
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    /// Whether the statement ends in OWNER TO a role, and does not rename something that is called `owner`.
    fn gives_owner(&mut self) -> Result<bool> {
        let rest = &self.text[self.peek()?.start..];
        let (mut lexer, mut last) = (Lexer::new(rest), [""; 4]);
        loop {
            let token = lexer.next()?;
            if matches!(token.kind, Kind::End | Kind::Punct(b';')) {
                let is = |place: usize, word: &str| last[place].eq_ignore_ascii_case(word);
                let renames = ["rename", "column", "attribute", "constraint"].iter().any(|word| is(0, word));
                return Ok(is(1, "owner") && is(2, "to") && !renames);
            }
            last = [last[1], last[2], last[3], &rest[token.start..token.end]];
        }
    }

    fn owner(&mut self) -> Result<AccessStatement> {
        if let Some(kind) = self.routine_word()? {
            let function = self.named_function(kind)?;
            let tag =
                if kind == crate::ast::RoutineKind::Procedure { "ALTER PROCEDURE" } else { "ALTER FUNCTION" };
            return self.owner_of(tag, Objects::Functions(vec![function]), false);
        }
        if let Some(kind) = self.text_kind()? {
            let object = Objects::Text(kind, self.table_name()?);
            return self.owner_of(kind.tags()[1], object, false);
        }
        for (words, kind, tag) in OWNED {
            if self.accept_all(words)? {
                let if_exists = self.accept_all(&["if", "exists"])?;
                let object = Objects::Named(kind, vec![self.table_name()?]);
                return self.owner_of(tag, object, if_exists);
            }
        }
        self.of_other_kind("OWNER TO")
    }

    fn owner_of(&mut self, tag: &'static str, object: Objects, if_exists: bool) -> Result<AccessStatement> {
        self.expect("owner")?;
        self.expect("to")?;
        Ok(AccessStatement::Owner { tag, object, if_exists, to: self.role_name()? })
    }

    fn of_other_kind(&mut self, what: &str) -> Result<AccessStatement> {
        self.skip_statement()?;
        Ok(AccessStatement::Unsupported(format!("{what} for this kind of object")))
    }

    fn policy(&mut self, verb: &str) -> Result<AccessStatement> {
        let if_exists = verb == "drop" && self.accept_all(&["if", "exists"])?;
        let name = self.name()?;
        self.expect("on")?;
        let table = self.table_name()?;
        let change = match verb {
            "drop" => self.drop_behavior().map(|_| PolicyChange::Drop { if_exists })?,
            "alter" if self.accept_all(&["rename", "to"])? => PolicyChange::Rename(self.name()?),
            "alter" => PolicyChange::Alter(self.policy_clauses()?),
            _ => PolicyChange::Create {
                is_permissive: self.accept_all(&["as", "permissive"])?
                    || !self.accept_all(&["as", "restrictive"])?,
                command: self.policy_command()?,
                clauses: self.policy_clauses()?,
            },
        };
        Ok(AccessStatement::Policy { name, table, change: Box::new(change) })
    }

    fn policy_command(&mut self) -> Result<Option<Privileges>> {
        for word in ["all", "select", "insert", "update", "delete"] {
            if self.accept_all(&["for", word])? {
                return Ok(Privileges::named(word));
            }
        }
        Ok(None)
    }

    fn policy_clauses(&mut self) -> Result<PolicyClauses> {
        Ok(PolicyClauses {
            roles: if self.accept("to")? { Some(self.list(Self::role_name)?) } else { None },
            using: self.policy_condition(&["using"])?,
            check: self.policy_condition(&["with", "check"])?,
        })
    }

    fn policy_condition(&mut self, words: &[&str]) -> Result<Option<(String, Expr)>> {
        if !self.accept_all(words)? {
            return Ok(None);
        }
        self.expect_punct(b'(')?;
        let condition = self.expr_with_text()?;
        self.expect_punct(b')')?;
        Ok(Some(condition))
    }
}
