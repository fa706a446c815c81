//! The members of a cluster and the shards of its tables, as its system views show them.

use crate::protocol::{Host, malformed};
use crate::values;
use orrery_base::sharding::Scheme;
use orrery_types::{SqlType, encode, text};
use orrerydb::{Connection, Error, Result, SqlState, Value};
use std::collections::BTreeMap;

#[derive(Default)]
pub(crate) struct Members {
    pub(crate) hosts: BTreeMap<i32, Host>,
    pub(crate) leader: Option<i32>,
}

impl Members {
    /// `known` fills in the addresses that this node cannot tell, as after its restart.
    pub(crate) fn read(connection: &mut Connection, known: BTreeMap<i32, Host>) -> Result<Members> {
        let mut members = Members::default();
        let rows = match connection
            .query("SELECT /*+ builtin */ node, role = 'leader', client_address FROM orrery.cluster", &[])
        {
            // An earlier release.
            Err(error) if error.code() == SqlState::UNDEFINED_COLUMN => {
                return Ok(Members { hosts: known, leader: None });
            }
            rows => rows?,
        };
        for row in rows {
            let row = row?;
            let (node, address) = (row.get(0)?, row.text(2)?.unwrap_or_default());
            members.leader = members.leader.or(row.get::<bool>(1)?.then_some(node));
            let address = address.rsplit_once(':').filter(|it| !it.0.starts_with('/'));
            members.hosts.extend(known.get(&node).map(|it| (node, it.clone())));
            members.hosts.extend(address.and_then(|(host, port)| {
                Some((node, (host.trim_matches(['[', ']']).to_owned(), port.parse().ok()?)))
            }));
        }
        Ok(members)
    }
}

/// It is empty for a table that is not sharded, or whose boundaries the role may not see.
#[derive(Default)]
pub(crate) struct TableMap {
    is_hashed: bool,
    key_types: Vec<SqlType>,
    /// Each shard's first key or hash, in order, and its leader.
    shards: Vec<(Vec<u8>, Option<i32>)>,
}

impl TableMap {
    /// Errors: 42P01.
    pub(crate) fn read(connection: &mut Connection, table: &str) -> Result<TableMap> {
        const ROUTES: &str = "SELECT /*+ builtin */ is_hashed, key_types, key_modifiers, start_position, leader FROM orrery.shard_routes WHERE relid = $1 ORDER BY 4";
        let oid: i64 = connection
            .query("SELECT $1::text::regclass::oid", &[table.into()])?
            .next()
            .ok_or_else(malformed)??
            .get(0)?;
        let mut map = TableMap::default();
        let rows = match connection.query(ROUTES, &[oid.into()]) {
            // An earlier release.
            Err(error) if error.code() == SqlState::UNDEFINED_TABLE => return Ok(map),
            rows => rows?,
        };
        for row in rows {
            let row = row?;
            let numbers = |list: Option<String>| {
                Vec::from_iter(list.unwrap_or_default().split(['{', ',', '}']).flat_map(str::parse::<i64>))
            };
            let types = numbers(row.text(1)?).into_iter().zip(numbers(row.text(2)?));
            (map.is_hashed, map.key_types) =
                (row.get(0)?, types.map(|it| values::type_of(it.0 as u32, it.1 as u32)).collect());
            map.shards.push((row.get(3)?, row.get(4)?));
        }
        Ok(map)
    }

    /// `key` begins with the shard key. Errors: 22023 if it is shorter; those of a value that does not fit its column.
    pub(crate) fn leader_of(&self, key: &[Value]) -> Result<Option<i32>> {
        if key.len() < self.key_types.len() {
            let message = format!(
                "the shard key has {} columns, but {} values were given",
                self.key_types.len(),
                key.len()
            );
            return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
        }
        let mut position = Vec::new();
        for (value, ty) in orrerydb::simulated::datums(key).into_iter().zip(&self.key_types) {
            let value = values::text_of(&value).map_or(Ok(value), |it| text::parse(&it, *ty))?;
            encode::push_key(&mut position, &value, *ty, false)?;
        }
        if self.is_hashed {
            position =
                Scheme { space: 0, is_hashed: true, widths: Vec::new() }.hash(&position).to_be_bytes().into();
        }
        Ok(self.shards[..self.shards.partition_point(|it| it.0 <= position)].last().and_then(|it| it.1))
    }
}
