//! Names of PostgreSQL's functions that are not built: a call of one is 0A000, not an unknown name. A few work in one place only,
//! where the binder takes them first: `json_to_record` and its kin in FROM, `set_config` of constants.

/// Sorted.
const NAMES: &[&str] = &[
    "convert",
    "current_query",
    "erf",
    "erfc",
    "float4send",
    "float8send",
    "hashint4",
    "hashint8",
    "hashtext",
    "inet_client_addr",
    "json_to_record",
    "json_to_recordset",
    "json_to_tsvector",
    "jsonb_path_query_tz",
    "jsonb_to_record",
    "jsonb_to_recordset",
    "jsonb_to_tsvector",
    "numnode",
    "pg_lsn",
    "pgp_armor_headers",
    "pgp_key_id",
    "pgp_pub_decrypt",
    "pgp_pub_decrypt_bytea",
    "pgp_pub_encrypt",
    "pgp_pub_encrypt_bytea",
    "phraseto_tsquery",
    "plainto_tsquery",
    "set_config",
    "to_ascii",
    "to_tsquery",
    "to_tsvector",
    "ts_headline",
    "xmlagg",
];

/// Whether PostgreSQL has a function or an operator of this name that Orrery may lack.
pub fn is_known(name: &str) -> bool {
    NAMES.binary_search(&name).is_ok() || matches!(name, "@@" | "@?")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::functions::{aggregates, scalars};

    #[test]
    fn sorted_and_not_built() {
        assert!(NAMES.is_sorted());
        for name in NAMES {
            assert!(scalars(name).is_empty() && aggregates(name).is_empty(), "{name} is built");
        }
    }
}
