//! The bytes of the list's file and of a database's mark. Numbers, texts and lists are as in [`orrery_base::codec`].
//!
//! ```text
//! file      "ORRERYRL", u8 format = 1, version, next key, list of the secret's bytes, entries, 8 bytes XXH3 of all before
//! mark      u8 format = 1, token, version, next key, entries
//! entries   list (key, optional role), list (key, optional database); one that is absent was dropped
//! role      its catalog row, list of the keys of its homes
//! database  name, token, list (key, id), its catalog row of privileges, list (key, list (name, value)) of settings
//! ```

use orrery_base::codec::{Bytes, Stored};
use orrery_base::hash::hash64;
use orrery_base::{Error, Result};
use orrery_types::catalog::access::server::{
    Ids, ListChange, ListedDatabase, ListedRole, Replaced, RoleList,
};
use orrery_types::catalog::access::{RoleId, StoredSettings};
use orrery_types::catalog::codec::{decode_role, decode_security, encode_role, encode_security};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const FILE_START: &[u8] = b"ORRERYRL\x01";
const MARK_START: &[u8] = &[1];

/// What the list's file has.
pub(super) struct Saved {
    pub(super) version: u64,
    pub(super) next_key: u32,
    pub(super) secret: [u8; 32],
    pub(super) list: RoleList,
}

/// What a database's file has of the list: which database it is, and the last change that was committed in it.
pub(super) struct Mark {
    pub(super) token: u64,
    /// The list's version with that change; 0 if there was none.
    pub(super) version: u64,
    pub(super) next_key: u32,
    pub(super) change: ListChange,
}

type RoleRow = (Bytes, BTreeSet<u32>);
type DatabaseRow = ((String, u64), (BTreeMap<u32, u32>, (Bytes, BTreeMap<u32, StoredSettings>)));
type Entries = (BTreeMap<u32, Option<RoleRow>>, BTreeMap<u32, Option<DatabaseRow>>);

impl Saved {
    pub(super) fn encode(&self) -> Vec<u8> {
        let roles = self.list.roles.iter().map(|(key, it)| (key.0, Some(role_row(it))));
        let databases = self.list.databases.iter().map(|(key, it)| (*key, Some(database_row(it))));
        let entries: Entries = (roles.collect(), databases.collect());
        let mut bytes = FILE_START.to_vec();
        ((self.version, self.next_key), (Bytes(self.secret.into()), entries)).put(&mut bytes);
        bytes.extend(hash64(0, &bytes).to_le_bytes());
        bytes
    }

    /// Errors: XX001.
    pub(super) fn decode(bytes: &[u8]) -> Result<Saved> {
        let read = || {
            let (body, _) =
                bytes.split_last_chunk().filter(|(body, hash)| hash64(0, body).to_le_bytes() == **hash)?;
            let ((version, next_key), (Bytes(secret), entries)) =
                Stored::from_bytes(body.strip_prefix(FILE_START)?)?;
            let list = RoleList::default().with(&change_of(entries)?);
            Some(Saved { version, next_key, secret: (*secret).try_into().ok()?, list })
        };
        let hint = "Remove the file \"roles\" of the data directory: the next start makes it from the databases' copies.";
        read().ok_or_else(|| Error::corrupt("the server's list of roles is damaged").with_hint(hint))
    }
}

impl Mark {
    pub(super) fn encode(&self) -> Vec<u8> {
        let roles = self.change.roles.iter().map(|(key, it)| (key.0, it.after.as_deref().map(role_row)));
        let databases =
            self.change.databases.iter().map(|(key, it)| (*key, it.after.as_deref().map(database_row)));
        let entries: Entries = (roles.collect(), databases.collect());
        let mut bytes = MARK_START.to_vec();
        ((self.token, self.version), (self.next_key, entries)).put(&mut bytes);
        bytes
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Mark> {
        let ((token, version), (next_key, entries)) = Stored::from_bytes(bytes.strip_prefix(MARK_START)?)?;
        Some(Mark { token, version, next_key, change: change_of(entries)? })
    }
}

fn role_row(listed: &ListedRole) -> RoleRow {
    (Bytes(encode_role(&listed.role).into()), listed.homes.clone())
}

fn database_row(listed: &ListedDatabase) -> DatabaseRow {
    let ids = listed.ids.pairs().map(|(key, id)| (key.0, id.0)).collect();
    let settings = listed.role_settings.iter().map(|(key, it)| (key.0, it.clone())).collect();
    ((listed.name.clone(), listed.token), (ids, (Bytes(encode_security(&listed.security).into()), settings)))
}

fn change_of((roles, databases): Entries) -> Option<ListChange> {
    let role = |(Bytes(row), homes): RoleRow| Some(ListedRole { role: decode_role(&row).ok()?, homes });
    let database = |((name, token), (pairs, (Bytes(row), settings))): DatabaseRow| {
        let mut ids = Ids::default();
        pairs.into_iter().for_each(|(key, id)| ids.assign(RoleId(key), RoleId(id)));
        let role_settings = settings.into_iter().map(|(key, it)| (RoleId(key), it)).collect();
        Some(ListedDatabase { name, token, ids, security: decode_security(&row).ok()?, role_settings })
    };
    Some(ListChange {
        roles: roles
            .into_iter()
            .map(|(key, row)| Some((RoleId(key), replaced(row, role)?)))
            .collect::<Option<_>>()?,
        databases: databases
            .into_iter()
            .map(|(key, row)| Some((key, replaced(row, database)?)))
            .collect::<Option<_>>()?,
    })
}

fn replaced<R, T>(row: Option<R>, read: impl Fn(R) -> Option<T>) -> Option<Replaced<T>> {
    let after = match row {
        Some(row) => Some(Arc::new(read(row)?)),
        None => None,
    };
    Some(Replaced { before: None, after })
}
