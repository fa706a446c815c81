//! GRANT, REVOKE and ALTER DEFAULT PRIVILEGES.

use crate::ast::{AccessStatement, DefaultPrivileges, Granting, Objects, PrivilegeName, RoleName};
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
        let of_admin = is_revoke && self.accept_all(&["admin", "option", "for"])?;
        let of_grant = is_revoke && !of_admin && self.accept_all(&["grant", "option", "for"])?;
        let names = self.list(Self::privilege_name)?;
        if of_grant || !of_admin && self.is_word("on")? {
            self.expect("on")?;
            let Some(objects) = self.granted_objects()? else {
                return self.of_other_kind(if is_revoke { "REVOKE" } else { "GRANT" });
            };
            return Ok(AccessStatement::Privileges(
                names,
                objects,
                self.granting(is_revoke, of_grant, "grant")?,
            ));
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
        Ok(AccessStatement::Membership(groups, self.granting(is_revoke, of_admin, "admin")?))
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
        let granting = self.granting(is_revoke, option, "grant")?;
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
        for kind in ObjectKind::ALL {
            if self.accept(kind.word())? || kind == ObjectKind::Type && self.accept("domain")? {
                return Ok(Some(Objects::Named(kind, self.list(Self::table_name)?)));
            }
        }
        Ok(None)
    }

    /// From TO or FROM on; `word` is the one before OPTION.
    fn granting(&mut self, is_revoke: bool, option: bool, word: &str) -> Result<Granting> {
        self.expect(if is_revoke { "from" } else { "to" })?;
        Ok(Granting {
            is_revoke,
            grantees: self.list(|parser| parser.accept("group").and_then(|_| parser.role_name()))?,
            option: option || !is_revoke && self.accept_all(&["with", word, "option"])?,
            granted_by: if self.accept_all(&["granted", "by"])? { Some(self.role_name()?) } else { None },
            cascade: is_revoke && self.drop_behavior()?,
        })
    }
}
