//! CREATE, ALTER and DROP ROLE. Their syntax errors give a position and quote nothing: what stands there may be a password.

use crate::ast::{AccessStatement, Granting, Name, RoleName, RoleOption, SetValue, Statement, StoredSetting};
use crate::lexer::Kind;
use crate::parser::Parser;
use crate::{has_name, normal_text};
use orrery_base::{Error, Result, SqlState};
use orrery_types::catalog::access::Attribute;
use orrery_types::names::quoted;
use std::borrow::Cow;
use std::mem::discriminant;

/// A statement's text as others may read it: without its literals, if one of them may be a role's password.
pub fn without_password(text: &str) -> Cow<'_, str> {
    // In a function's body the word stands inside a string.
    let has_word = text.as_bytes().windows(8).any(|it| it.eq_ignore_ascii_case(b"password"));
    match has_word && (has_name(text, "create") || has_name(text, "alter")) {
        true => Cow::Owned(normal_text(text, usize::MAX)),
        false => Cow::Borrowed(text),
    }
}

impl Parser<'_> {
    pub(crate) fn role_name(&mut self) -> Result<RoleName> {
        if self.accept("current_user")? || self.accept("current_role")? {
            return Ok(RoleName::CurrentUser);
        }
        if self.accept("session_user")? {
            return Ok(RoleName::SessionUser);
        }
        let name = self.label()?;
        Ok(if name.text == "public" { RoleName::Public } else { RoleName::Named(name) })
    }

    pub(super) fn is_about_role(&mut self) -> Result<bool> {
        Ok(self.is_word("role")?
            || self.is_word("group")?
            || self.is_word("user")? && !self.is_word_at(1, "mapping")?)
    }

    pub(super) fn role_statement(&mut self, verb: &str) -> Result<AccessStatement> {
        let is_user = self.is_word("user")?;
        self.take()?;
        let statement = match verb {
            "create" => self.create_role(is_user),
            "alter" => self.alter_role(),
            _ => {
                let if_exists = self.accept_all(&["if", "exists"])?;
                Ok(AccessStatement::DropRoles { names: self.list(Self::role_name)?, if_exists })
            }
        };
        let unquoted = |text: &str| text.split(" at or near ").next().unwrap_or(text).to_owned();
        statement.map_err(|error| error.reworded(unquoted))
    }

    /// SET or RESET after ALTER ROLE or ALTER DATABASE.
    pub(super) fn stored_setting(
        &mut self,
        role: Option<RoleName>,
        database: Option<Name>,
    ) -> Result<AccessStatement> {
        let first = self.peek()?;
        let (name, value) = match self.nested(Self::statement)? {
            Statement::Reset(name) => (name, SetValue::Default),
            Statement::Set { name, value, local: false } => (Some(name), value),
            _ => return Err(self.unexpected(first)),
        };
        let name = name.map(|it| it.text.to_ascii_lowercase());
        let value = match value {
            SetValue::Default => None,
            SetValue::Values(schemas) if name.as_deref() == Some("search_path") => {
                Some(schemas.iter().map(|it| quoted(it)).collect::<Vec<_>>().join(", "))
            }
            SetValue::Values(values) => Some(values.join(", ")),
        };
        Ok(AccessStatement::Set(StoredSetting { role, database, name, value }))
    }

    /// A name that a role has, or is to get. Errors: 42939.
    fn plain_role_name(&mut self) -> Result<Name> {
        let token = self.peek()?;
        match self.role_name()? {
            RoleName::Named(name) if name.text != "none" => Ok(name),
            _ => {
                let message = format!("role name \"{}\" is reserved", self.slice(token).trim_matches('"'));
                Err(Error::new(SqlState::RESERVED_NAME, message).at(token.at))
            }
        }
    }

    fn create_role(&mut self, is_user: bool) -> Result<AccessStatement> {
        let name = self.plain_role_name()?;
        let mut options = self.role_options(true)?;
        if is_user {
            options.insert(0, RoleOption::Attribute(Attribute::Login, true));
        }
        Ok(AccessStatement::CreateRole(name, options))
    }

    fn alter_role(&mut self) -> Result<AccessStatement> {
        if self.is_word_at(1, "rename")? {
            let name = self.plain_role_name()?;
            self.expect("rename")?;
            self.expect("to")?;
            return Ok(AccessStatement::RenameRole(name, self.plain_role_name()?));
        }
        if self.is_word_at(1, "merge")? {
            let name = self.plain_role_name()?;
            return self.expect("merge").map(|()| AccessStatement::MergeRole(name));
        }
        let role = if self.accept("all")? { None } else { Some(self.role_name()?) };
        let database = if self.accept_all(&["in", "database"])? { Some(self.name()?) } else { None };
        let sets = database.is_some() || self.is_word("set")? || self.is_word("reset")?;
        let role = match role {
            Some(role) if !sets => role,
            role => return self.stored_setting(role, database),
        };
        let is_revoke = self.accept_all(&["drop", "user"])?;
        if is_revoke || self.accept_all(&["add", "user"])? {
            let granting =
                Granting { is_revoke, grantees: self.list(Self::role_name)?, ..Granting::default() };
            return Ok(AccessStatement::Membership(vec![role], granting));
        }
        Ok(AccessStatement::AlterRole(role, self.role_options(false)?))
    }

    fn role_options(&mut self, is_new: bool) -> Result<Vec<RoleOption>> {
        self.accept("with")?;
        let mut options = Vec::new();
        while !matches!(self.peek()?.kind, Kind::End | Kind::Punct(b';')) {
            let (at, option) = (self.at()?, self.role_option(is_new)?);
            let repeats = |known: &RoleOption| match (known, &option) {
                (RoleOption::Attribute(one, _), RoleOption::Attribute(other, _)) => one == other,
                (one, other) => discriminant(one) == discriminant(other),
            };
            if options.iter().any(repeats) {
                return Err(Error::new(SqlState::SYNTAX_ERROR, "conflicting or redundant options").at(at));
            }
            options.push(option);
        }
        Ok(options)
    }

    fn role_option(&mut self, is_new: bool) -> Result<RoleOption> {
        self.refuse_word("unencrypted", "UNENCRYPTED PASSWORD")?;
        let token = self.take()?;
        let word = self.slice(token).to_ascii_uppercase();
        Ok(match word.as_str() {
            "PASSWORD" if self.accept("null")? => RoleOption::Password(None),
            "PASSWORD" => RoleOption::Password(Some(self.string()?)),
            "ENCRYPTED" if self.accept("password")? => RoleOption::Password(Some(self.string()?)),
            "CONNECTION" if self.accept("limit")? => RoleOption::ConnectionLimit(self.integer()?),
            "VALID" if self.accept("until")? => RoleOption::ValidUntil(self.string()?),
            "IN" if is_new && (self.accept("role")? || self.accept("group")?) => {
                RoleOption::Groups(self.list(Self::role_name)?)
            }
            "ROLE" | "USER" if is_new => RoleOption::Members(self.list(Self::role_name)?),
            "ADMIN" if is_new => RoleOption::Admins(self.list(Self::role_name)?),
            word => {
                let denied = word.strip_prefix("NO");
                let found = Attribute::ALL.iter().find(|it| it.1 == denied.unwrap_or(word));
                RoleOption::Attribute(found.ok_or_else(|| self.unexpected(token))?.0, denied.is_none())
            }
        })
    }
}
