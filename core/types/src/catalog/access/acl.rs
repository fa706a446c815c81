//! Privileges, and access control lists: who granted which of them to whom.

use super::{ObjectKind, RoleId};
use std::ops::{BitAnd, BitOr, Sub};

/// A set of privileges. The bits are PostgreSQL's, and part of the file format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Privileges(pub u32);

/// Names and letters, by bit.
const NAMES: [(&str, char); 15] = [
    ("INSERT", 'a'),
    ("SELECT", 'r'),
    ("UPDATE", 'w'),
    ("DELETE", 'd'),
    ("TRUNCATE", 'D'),
    ("REFERENCES", 'x'),
    ("TRIGGER", 't'),
    ("EXECUTE", 'X'),
    ("USAGE", 'U'),
    ("CREATE", 'C'),
    ("TEMPORARY", 'T'),
    ("CONNECT", 'c'),
    // Nothing is granted on settings here.
    ("SET", 's'),
    ("ALTER SYSTEM", 'A'),
    ("MAINTAIN", 'm'),
];

impl Privileges {
    pub const NONE: Self = Self(0);
    pub const INSERT: Self = Self(1);
    pub const SELECT: Self = Self(1 << 1);
    pub const UPDATE: Self = Self(1 << 2);
    pub const DELETE: Self = Self(1 << 3);
    pub const TRUNCATE: Self = Self(1 << 4);
    pub const REFERENCES: Self = Self(1 << 5);
    pub const TRIGGER: Self = Self(1 << 6);
    pub const EXECUTE: Self = Self(1 << 7);
    pub const USAGE: Self = Self(1 << 8);
    pub const CREATE: Self = Self(1 << 9);
    pub const TEMPORARY: Self = Self(1 << 10);
    pub const CONNECT: Self = Self(1 << 11);
    /// On a role: becoming it.
    pub const SET: Self = Self(1 << 12);
    /// An owner has it without a grant, so the lists of older files mean what they meant.
    pub const MAINTAIN: Self = Self(1 << 14);
    /// All that there are on a column.
    pub const OF_COLUMNS: Self = Self(Self::INSERT.0 | Self::SELECT.0 | Self::UPDATE.0 | Self::REFERENCES.0);

    /// The one of this name, in any case.
    pub fn named(name: &str) -> Option<Self> {
        let bit = NAMES.iter().position(|it| it.0.eq_ignore_ascii_case(name));
        bit.map(|bit| Self(1 << bit)).or_else(|| name.eq_ignore_ascii_case("temp").then_some(Self::TEMPORARY))
    }

    pub fn is_empty(self) -> bool {
        self == Self::NONE
    }

    pub fn intersects(self, other: Self) -> bool {
        !(self & other).is_empty()
    }

    /// Each by itself.
    pub fn each(self) -> impl Iterator<Item = Self> {
        (0..NAMES.len()).map(|bit| Self(1 << bit)).filter(move |it| self.intersects(*it))
    }

    /// The name of the first.
    pub fn name(self) -> &'static str {
        NAMES.get(self.0.trailing_zeros() as usize).map_or("", |it| it.0)
    }

    /// The letter of the first in an `aclitem`.
    pub fn letter(self) -> char {
        NAMES.get(self.0.trailing_zeros() as usize).map_or('?', |it| it.1)
    }
}

impl BitOr for Privileges {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

impl BitAnd for Privileges {
    type Output = Self;

    fn bitand(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }
}

impl Sub for Privileges {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }
}

/// What one role granted to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Grant {
    pub grantee: RoleId,
    pub grantor: RoleId,
    pub privileges: Privileges,
    /// Those WITH GRANT OPTION.
    pub options: Privileges,
}

impl Grant {
    /// One without grant options.
    pub fn plain(grantee: RoleId, grantor: RoleId, privileges: Privileges) -> Grant {
        Grant { grantee, grantor, privileges, options: Privileges::NONE }
    }
}

/// An access control list: one grant for each pair of grantee and grantor, the oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Acl(pub Vec<Grant>);

impl Acl {
    /// That of an object on which nothing was granted or revoked.
    pub fn initial(kind: ObjectKind, owner: RoleId) -> Acl {
        let public = match kind {
            ObjectKind::Function | ObjectKind::Type => kind.all(),
            ObjectKind::Database => Privileges::CONNECT | Privileges::TEMPORARY,
            ObjectKind::Table | ObjectKind::Sequence | ObjectKind::Schema => Privileges::NONE,
        };
        let mut acl = Acl::default();
        acl.add(Grant::plain(RoleId::PUBLIC, owner, public));
        acl.add(Grant::plain(owner, owner, kind.all()));
        acl
    }

    pub fn add(&mut self, grant: Grant) {
        if let Some(known) = self.like(grant) {
            known.privileges = known.privileges | grant.privileges;
            known.options = known.options | grant.options;
        } else if !grant.privileges.is_empty() {
            self.0.push(grant);
        }
    }

    pub fn remove(&mut self, grant: Grant) {
        if let Some(known) = self.like(grant) {
            known.privileges = known.privileges - grant.privileges;
            known.options = known.options - grant.options - grant.privileges;
        }
        self.0.retain(|it| !it.privileges.is_empty());
    }

    /// Whether one of the roles has one of the privileges.
    pub fn allows(&self, roles: &[RoleId], wanted: Privileges) -> bool {
        self.0.iter().any(|it| it.privileges.intersects(wanted) && roles.contains(&it.grantee))
    }

    /// The grant options that were given to this very role.
    pub fn options_of(&self, role: RoleId) -> Privileges {
        self.0.iter().filter(|it| it.grantee == role).fold(Privileges::NONE, |all, it| all | it.options)
    }

    pub(super) fn needs_format_12(&self) -> bool {
        self.0
            .iter()
            .any(|grant| grant.privileges.intersects(Privileges::MAINTAIN) || grant.grantee.needs_format_12())
    }

    /// Whether a role is a grantee or a grantor in it.
    pub fn names(&self, role: RoleId) -> bool {
        self.0.iter().any(|it| it.grantee == role || it.grantor == role)
    }

    /// Its grants in an order in which they can be made, the owner's first; without what no chain of options leads to. `table` is the
    /// table's list, if this is a column's.
    pub fn derivation(&self, owner: RoleId, table: Option<&Acl>) -> Vec<Grant> {
        let (mut made, mut left) = (Acl::default(), self.clone());
        loop {
            let possible = |grant: &Grant| {
                let on_table = table.map_or(Privileges::NONE, |it| it.options_of(grant.grantor));
                let held = if grant.grantor == owner {
                    grant.privileges
                } else {
                    made.options_of(grant.grantor) | on_table
                };
                Grant { privileges: grant.privileges & held, options: grant.options & held, ..*grant }
            };
            let Some(next) = left.0.iter().map(possible).find(|it| !it.privileges.is_empty()) else {
                return made.0;
            };
            left.remove(next);
            made.0.push(next);
        }
    }

    pub(super) fn drop_abandoned(&mut self, owner: RoleId, table: Option<&Acl>) -> bool {
        let mut abandoned = self.clone();
        self.derivation(owner, table).into_iter().for_each(|it| abandoned.remove(it));
        abandoned.0.iter().for_each(|it| self.remove(*it));
        !abandoned.0.is_empty()
    }

    pub(super) fn replace(&mut self, old: RoleId, new: RoleId) {
        let now = |role| if role == old { new } else { role };
        for grant in std::mem::take(&mut self.0) {
            self.add(Grant { grantee: now(grant.grantee), grantor: now(grant.grantor), ..grant });
        }
    }

    fn like(&mut self, grant: Grant) -> Option<&mut Grant> {
        self.0.iter_mut().find(|it| (it.grantee, it.grantor) == (grant.grantee, grant.grantor))
    }
}
