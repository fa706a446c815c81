//! Roles, and who may do what with an object: the rows of format version 1.
//!
//! ```text
//! role      u8 version = 1, u32 id, str name, bits of `Attribute::ALL`, opt u32 connection limit, opt str verifier, opt i64 valid until,
//!           list (u32 group, u32 grantor, bool admin), settings, settings in this database,
//!           list (opt u32 schema, u8 place in `ObjectKind::ALL`, acl); in format 12, if a membership has such options,
//!           for each membership: opt bool inherit, bool refuses SET ROLE
//! security  u8 version = 1, u32 owner, opt acl, list (u32 ordinal, acl), bits row security, forced, invoker, barrier and definer,
//!           list policy, opt list str search path, settings; in format 4, for a database that has any:
//!           opt u32 connection limit, bits refuses connections and is a template
//! policy    u32 id, str name, opt u32 command, bool permissive, list u32 roles, opt str using, opt str check, list u32 depends
//! acl       list (u32 grantee, u32 grantor, u32 privileges, u32 grant options)
//! settings  list (str name, str value)
//! ```

use super::{Reader, VERSION, Writer, damaged};
use crate::catalog::access::{
    Acl, DatabaseFlags, DefaultAcl, Grant, Membership, MembershipOptions, ObjectKind, Policy, Privileges,
    Role, RoleId, Security, StoredSettings,
};
use orrery_base::Result;
use std::collections::BTreeMap;

/// Encodes a role.
pub fn encode_role(role: &Role) -> Vec<u8> {
    let mut out = Writer(vec![VERSION]);
    out.u32(role.id.0);
    out.str(&role.name);
    out.bits(&role.attributes);
    out.opt(role.connection_limit.as_ref(), |out, limit| out.u32(*limit));
    out.opt(role.verifier.as_ref(), |out, text| out.str(text));
    out.opt(role.valid_until.as_ref(), |out, micros| out.i64(*micros));
    out.list(&role.memberships, |out, it| {
        out.u32(it.group.0);
        out.u32(it.grantor.0);
        out.bool(it.options.is_admin);
    });
    out.settings(&role.settings);
    out.settings(&role.database_settings);
    out.list(&role.default_acls, |out, it| {
        out.opt(it.schema.as_ref(), |out, id| out.u32(*id));
        out.0.push(it.kind as u8);
        out.acl(&it.acl);
    });
    if role.memberships.iter().any(|membership| membership.options.needs_format_12()) {
        for Membership { options, .. } in &role.memberships {
            out.opt(options.inherit.as_ref(), |out, inherits| out.bool(*inherits));
            out.bool(options.refuses_set);
        }
    }
    out.0
}

/// The other way round; XX001 for bytes that are no role.
pub fn decode_role(bytes: &[u8]) -> Result<Role> {
    let mut input = Reader::new(bytes)?;
    let mut role = Role {
        id: input.role()?,
        name: input.str()?,
        attributes: input.bits()?,
        connection_limit: input.opt(Reader::u32)?,
        verifier: input.opt(Reader::str)?,
        valid_until: input.opt(Reader::i64)?,
        memberships: input.list(|input| {
            Ok(Membership {
                group: input.role()?,
                grantor: input.role()?,
                options: MembershipOptions { is_admin: input.bool()?, ..MembershipOptions::default() },
            })
        })?,
        settings: input.settings()?,
        database_settings: input.settings()?,
        default_acls: input.list(|it| {
            let schema = it.opt(Reader::u32)?;
            let kind = *ObjectKind::ALL.get(usize::from(it.u8()?)).ok_or_else(damaged)?;
            Ok(DefaultAcl { schema, kind, acl: it.acl()? })
        })?,
    };
    if !input.0.is_empty() {
        for Membership { options, .. } in &mut role.memberships {
            options.inherit = input.opt(Reader::bool)?;
            options.refuses_set = input.bool()?;
        }
    }
    input.end().map(|()| role)
}

/// Encodes an object's owner, privileges and policies.
pub fn encode_security(it: &Security) -> Vec<u8> {
    let mut out = Writer(vec![VERSION]);
    out.u32(it.owner.0);
    out.opt(it.acl.as_ref(), Writer::acl);
    out.list(&Vec::from_iter(&it.columns), |out, (ordinal, acl)| {
        out.u32(**ordinal as u32);
        out.acl(acl);
    });
    out.bits(&[it.row_security, it.forces_row_security, it.is_invoker, it.is_barrier, it.is_definer]);
    out.list(&it.policies, Writer::policy);
    out.opt(it.path.as_ref(), |out, path| out.list(path, |out, name| out.str(name)));
    out.settings(&it.settings);
    if it.database != DatabaseFlags::default()
        || !it.triggers.is_empty()
        || it.locale.is_some()
        || !it.rules.is_empty()
    {
        out.opt(it.database.connection_limit.as_ref(), |out, limit| out.u32(*limit));
        out.bits(&[it.database.refuses_connections, it.database.is_template]);
    }
    if !it.triggers.is_empty() || it.locale.is_some() || !it.rules.is_empty() {
        out.list(&it.triggers, Writer::trigger);
    }
    if it.locale.is_some() || !it.rules.is_empty() {
        out.opt(it.locale.as_ref(), |out, name| out.str(name));
    }
    if !it.rules.is_empty() {
        out.list(&it.rules, Writer::rule);
    }
    out.0
}

/// The other way round; XX001 for other bytes.
pub fn decode_security(bytes: &[u8]) -> Result<Security> {
    let mut input = Reader::new(bytes)?;
    let (owner, acl) = (input.role()?, input.opt(Reader::acl)?);
    let columns = BTreeMap::from_iter(input.list(|it| Ok((it.u32()? as usize, it.acl()?)))?);
    let [row_security, forces_row_security, is_invoker, is_barrier, is_definer] = input.bits()?;
    let policies = input.list(Reader::policy)?;
    let path = input.opt(|it| it.list(Reader::str))?.map(Into::into);
    let settings = input.settings()?;
    let mut database = DatabaseFlags::default();
    if !input.0.is_empty() {
        database.connection_limit = input.opt(Reader::u32)?;
        [database.refuses_connections, database.is_template] = input.bits()?;
    }
    let triggers = if input.0.is_empty() { Vec::new() } else { input.list(Reader::trigger)? };
    let locale = if input.0.is_empty() { None } else { input.opt(Reader::str)? };
    let rules = if input.0.is_empty() { Vec::new() } else { input.list(Reader::rule)? };
    input.end()?;
    Ok(Security {
        rules,
        locale,
        triggers,
        database,
        owner,
        acl,
        columns,
        row_security,
        forces_row_security,
        policies,
        is_invoker,
        is_barrier,
        is_definer,
        path,
        settings,
    })
}

impl Writer {
    fn acl(&mut self, acl: &Acl) {
        self.list(&acl.0, |out, it| {
            for field in [it.grantee.0, it.grantor.0, it.privileges.0, it.options.0] {
                out.u32(field);
            }
        });
    }

    fn settings(&mut self, settings: &StoredSettings) {
        self.list(settings, |out, (name, value)| {
            out.str(name);
            out.str(value);
        });
    }

    fn policy(&mut self, policy: &Policy) {
        self.u32(policy.id);
        self.str(&policy.name);
        self.opt(policy.command.as_ref(), |out, it| out.u32(it.0));
        self.bool(policy.is_permissive);
        self.list(&policy.roles, |out, it| out.u32(it.0));
        self.opt(policy.using.as_ref(), Writer::definition);
        self.opt(policy.check.as_ref(), Writer::definition);
        self.list(&policy.depends, |out, id| out.u32(*id));
    }
}

impl Reader<'_> {
    fn role(&mut self) -> Result<RoleId> {
        self.u32().map(RoleId)
    }

    fn privileges(&mut self) -> Result<Privileges> {
        self.u32().map(Privileges)
    }

    fn acl(&mut self) -> Result<Acl> {
        let mut acl = Acl::default();
        self.list(|it| {
            acl.add(Grant {
                grantee: it.role()?,
                grantor: it.role()?,
                privileges: it.privileges()?,
                options: it.privileges()?,
            });
            Ok(())
        })?;
        Ok(acl)
    }

    fn settings(&mut self) -> Result<StoredSettings> {
        self.list(|it| Ok((it.str()?, it.str()?)))
    }

    fn policy(&mut self) -> Result<Policy> {
        Ok(Policy {
            id: self.u32()?,
            name: self.str()?,
            command: self.opt(Reader::privileges)?,
            is_permissive: self.bool()?,
            roles: self.list(Reader::role)?,
            using: self.opt(Reader::definition)?,
            check: self.opt(Reader::definition)?,
            depends: self.list(Reader::u32)?,
        })
    }
}
