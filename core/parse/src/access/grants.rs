//! GRANT, REVOKE and ALTER DEFAULT PRIVILEGES.

use crate::ast::{
    AccessStatement, DefaultPrivileges, Granting, MembershipOption, Objects, PrivilegeName, RoleName,
};
use crate::lexer::Kind;
use crate::parser::Parser;
use orrery_base::{Error, Result, SqlState};
use orrery_types::catalog::access::ObjectKind;

/// The words for all objects of a kind; the last as [`FunctionName::procedure`].
const PLURALS: [(&str, ObjectKind, Option<bool>); 7] = [
    ("tables", ObjectKind::Table, None),
    ("sequences", ObjectKind::Sequence, None),
    ("functions", ObjectKind::Function, Some(false)),
    ("procedures", ObjectKind::Function, Some(true)),
    ("routines", ObjectKind::Function, None),
    ("types", ObjectKind::Type, None),
    ("schemas", ObjectKind::Schema, None),
];

impl Parser<'_> {
    /// What follows GRANT or REVOKE.
    pub(super) fn grant(&mut self, is_revoke: bool) -> Result<AccessStatement> {
        let of_grant = is_revoke && self.accept_all(&["grant", "option", "for"])?;
        let mut revoked = None;
        if is_revoke && !of_grant && self.is_word_at(1, "option")? {
            revoked = Some((self.membership_option()?, false));
            self.expect("option")?;
            self.expect("for")?;
        }
        let names = self.list(Self::privilege_name)?;
        if of_grant || revoked.is_none() && self.is_word("on")? {
            self.expect("on")?;
            let Some(objects) = self.granted_objects()? else {
                return self.of_other_kind(if is_revoke { "REVOKE" } else { "GRANT" });
            };
            return Ok(AccessStatement::Privileges(names, objects, self.granting(is_revoke, of_grant)?));
        }
        let next = self.peek()?;
        let role = |it: PrivilegeName| match it.name {
            Some(name) if it.columns.is_empty() => Ok(RoleName::Named(name)),
            Some(_) => {
                let message = "column names cannot be included in GRANT/REVOKE ROLE";
                Err(Error::new(SqlState::INVALID_GRANT_OPERATION, message))
            }
            None => Err(self.unexpected(next)),
        };
        let groups = names.into_iter().map(role).collect::<Result<_>>()?;
        let grantees = self.grantees(is_revoke)?;
        let membership = match !is_revoke && self.accept("with")? {
            true => self.list(Self::membership_value)?,
            false => Vec::from_iter(revoked),
        };
        Ok(AccessStatement::Membership(
            groups,
            Granting { grantees, membership, ..self.granting_end(is_revoke)? },
        ))
    }

    /// What follows ALTER DEFAULT PRIVILEGES.
    pub(super) fn default_privileges(&mut self) -> Result<AccessStatement> {
        let (mut roles, mut schemas) = (vec![RoleName::CurrentUser], Vec::new());
        loop {
            if self.accept_all(&["for", "role"])? || self.accept_all(&["for", "user"])? {
                roles = self.list(Self::role_name)?;
            } else if self.accept_all(&["in", "schema"])? {
                schemas = self.list(Self::name)?;
            } else {
                break;
            }
        }
        let is_revoke = self.is_word("revoke")?;
        self.expect(if is_revoke { "revoke" } else { "grant" })?;
        let option = is_revoke && self.accept_all(&["grant", "option", "for"])?;
        let privileges = self.list(Self::privilege_name)?;
        self.expect("on")?;
        let (kind, _) = self.plural()?;
        let granting = self.granting(is_revoke, option)?;
        Ok(AccessStatement::DefaultPrivileges(DefaultPrivileges {
            roles,
            schemas,
            privileges,
            kind,
            granting,
        }))
    }

    fn privilege_name(&mut self) -> Result<PrivilegeName> {
        let is_all = self.accept_all(&["all", "privileges"])? || self.accept("all")?;
        let name = if is_all { None } else { Some(self.label()?) };
        if name.as_ref().is_some_and(|it| it.text == "alter") {
            self.expect("system")?;
        }
        Ok(PrivilegeName { name, columns: if self.is_punct(b'(')? { self.name_list()? } else { Vec::new() } })
    }

    fn plural(&mut self) -> Result<(ObjectKind, Option<bool>)> {
        let token = self.take()?;
        let found = PLURALS.iter().find(|it| it.0.eq_ignore_ascii_case(self.slice(token)));
        found.map(|it| (it.1, it.2)).ok_or_else(|| self.unexpected(token))
    }

    /// What follows ON. `None`: a kind of object that there is none of here.
    fn granted_objects(&mut self) -> Result<Option<Objects>> {
        if self.accept("all")? {
            let (kind, procedure) = self.plural()?;
            self.expect("in")?;
            self.expect("schema")?;
            return Ok(Some(Objects::InSchemas { kind, procedure, schemas: self.list(Self::name)? }));
        }
        // A table may be called `type` or `language`.
        let names_kind = matches!(self.peek_at(1)?.kind, Kind::Word | Kind::Quoted)
            && !(self.is_word_at(1, "to")? || self.is_word_at(1, "from")?);
        if !names_kind || self.accept_all(&["property", "graph"])? {
            return Ok(Some(Objects::Named(ObjectKind::Table, self.list(Self::table_name)?)));
        }
        // Operators have no privileges, and those of aggregates are granted ON FUNCTION.
        if !self.is_word("operator")?
            && !self.is_word("aggregate")?
            && let Some(kind) = self.routine_word()?
        {
            let functions = self.list(|parser| parser.named_function(kind))?;
            return Ok(Some(Objects::Functions(functions)));
        }
        // Every role may name every tablespace, so the statement has no object to change.
        if self.accept("tablespace")? {
            self.list(Self::name)?;
            return Ok(Some(Objects::Named(ObjectKind::Database, Vec::new())));
        }
        for kind in ObjectKind::ALL {
            if self.accept(kind.word())? || kind == ObjectKind::Type && self.accept("domain")? {
                return Ok(Some(Objects::Named(kind, self.list(Self::table_name)?)));
            }
        }
        Ok(None)
    }

    /// From TO or FROM on, of privileges.
    fn granting(&mut self, is_revoke: bool, option: bool) -> Result<Granting> {
        let grantees = self.grantees(is_revoke)?;
        let option = option || !is_revoke && self.accept_all(&["with", "grant", "option"])?;
        Ok(Granting { grantees, option, ..self.granting_end(is_revoke)? })
    }

    fn grantees(&mut self, is_revoke: bool) -> Result<Vec<RoleName>> {
        self.expect(if is_revoke { "from" } else { "to" })?;
        self.list(|parser| parser.accept("group").and_then(|_| parser.role_name()))
    }

    fn granting_end(&mut self, is_revoke: bool) -> Result<Granting> {
        Ok(Granting {
            is_revoke,
            granted_by: if self.accept_all(&["granted", "by"])? { Some(self.role_name()?) } else { None },
            cascade: is_revoke && self.drop_behavior()?,
            ..Granting::default()
        })
    }

    fn membership_option(&mut self) -> Result<MembershipOption> {
        let name = self.label()?;
        match name.text.as_str() {
            "admin" => Ok(MembershipOption::Admin),
            "inherit" => Ok(MembershipOption::Inherit),
            "set" => Ok(MembershipOption::Set),
            other => Err(Error::new(SqlState::SYNTAX_ERROR, format!("unrecognized role option \"{other}\""))
                .at(name.at)),
        }
    }

    fn membership_value(&mut self) -> Result<(MembershipOption, bool)> {
        let option = self.membership_option()?;
        let is_on = self.accept("option")? || self.accept("true")?;
        if !is_on {
            self.expect("false")?;
        }
        Ok((option, is_on))
    }
}
