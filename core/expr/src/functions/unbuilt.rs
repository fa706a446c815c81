//! Names of PostgreSQL's functions that are not built: a call of one is 0A000, not an unknown name. A few work in one place only,
//! where the binder takes them first: `json_to_record` and the like in FROM.

/// Sorted.
const NAMES: &[&str] = &[
    "box",
    "circle",
    "convert",
    "current_query",
    "erf",
    "erfc",
    "float4send",
    "float8send",
    "json_to_record",
    "json_to_recordset",
    "json_to_tsvector",
    "jsonb_path_query_tz",
    "jsonb_to_record",
    "jsonb_to_recordset",
    "jsonb_to_tsvector",
    "line",
    "lseg",
    "numnode",
    "path",
    "pg_current_snapshot",
    "pg_snapshot_xip",
    "pg_snapshot_xmax",
    "pg_snapshot_xmin",
    "pg_visible_in_snapshot",
    "pgp_armor_headers",
    "pgp_key_id",
    "pgp_pub_decrypt",
    "pgp_pub_decrypt_bytea",
    "pgp_pub_encrypt",
    "pgp_pub_encrypt_bytea",
    "phraseto_tsquery",
    "plainto_tsquery",
    "point",
    "polygon",
    "setweight",
    "to_ascii",
    "to_tsquery",
    "to_tsvector",
    "ts_headline",
    "ts_rank",
    "ts_rank_cd",
    "txid_current_snapshot",
    "txid_snapshot_xip",
    "txid_snapshot_xmax",
    "txid_snapshot_xmin",
    "txid_visible_in_snapshot",
    "websearch_to_tsquery",
    "xmlagg",
    "xpath",
    "xpath_exists",
];

/// Whether PostgreSQL has a function or an operator of this name that Orrery may lack.
pub fn is_known(name: &str) -> bool {
    NAMES.binary_search(&name).is_ok() || matches!(name, "@@" | "@?")
}

/// Whether PostgreSQL has this aggregate for a first argument of this type, while Orrery has it only for other types.
pub fn is_known_aggregate(name: &str, first_type: &str) -> bool {
    matches!(
        (name, first_type),
        ("string_agg", "bytea") | ("percentile_cont" | "percentile_disc", "double precision[]" | "numeric[]")
    )
}

/// Whether PostgreSQL has a type of this name that Orrery lacks. A user's type may have the name, so the parser cannot refuse it.
pub fn is_known_type(name: &str) -> bool {
    matches!(
        name,
        "pg_snapshot"
            | "regcollation"
            | "regconfig"
            | "regdictionary"
            | "regoper"
            | "regoperator"
            | "txid_snapshot"
    )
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
