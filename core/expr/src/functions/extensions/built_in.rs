//! The extensions that have no code of their own: what they bring is part of the engine, or is about PostgreSQL's files.

use super::{Availability, Extension};
use crate::functions::{armor, ciphers, crypto, passwords};

const fn built_in(name: &'static str, version: &'static str, comment: &'static str) -> Extension {
    Extension { availability: Availability::BuiltIn, ..Extension::new(name, version, comment) }
}

const fn in_name_only(name: &'static str, version: &'static str, unbuilt: &'static str) -> Extension {
    Extension {
        unbuilt,
        ..built_in(name, version, "accepted so that dumps load; its functions are refused with 0A000")
    }
}

const fn unlisted(name: &'static str) -> Extension {
    Extension { availability: Availability::Unlisted, ..Extension::new(name, "", "") }
}

pub(super) static EXTENSIONS: &[Extension] = &[
    built_in("btree_gin", "1.3", "scalar keys in GIN indexes"),
    Extension {
        unbuilt: "cash_dist date_dist float4_dist float8_dist int2_dist int4_dist int8_dist
            interval_dist oid_dist time_dist ts_dist tstz_dist",
        ..built_in("btree_gist", "1.7", "scalar keys in GiST indexes and exclusion constraints")
    },
    Extension {
        unbuilt: "pg_stat_statements pg_stat_statements_info pg_stat_statements_reset",
        ..built_in("pg_stat_statements", "1.10", "orrery.statements under PostgreSQL's column names")
    },
    Extension {
        scalars: &[crypto::ENTRIES, ciphers::ENTRIES, armor::ENTRIES, &passwords::ENTRIES],
        ..built_in("pgcrypto", "1.3", "cryptographic functions")
    },
    Extension {
        scalars: &[crypto::UUID_ENTRIES],
        ..built_in("uuid-ossp", "1.1", "generate universally unique identifiers (UUIDs)")
    },
    in_name_only("adminpack", "2.1", "pg_file_rename pg_file_sync pg_file_unlink pg_file_write pg_logdir_ls"),
    in_name_only("amcheck", "1.3", "bt_index_check bt_index_parent_check gin_index_check verify_heapam"),
    in_name_only(
        "pageinspect",
        "1.11",
        "brin_metapage_info brin_page_items brin_page_type brin_revmap_data bt_metap bt_multi_page_stats
         bt_page_items bt_page_stats fsm_page_contents get_raw_page gin_leafpage_items gin_metapage_info
         gin_page_opaque_info gist_page_items gist_page_items_bytea gist_page_opaque_info
         hash_bitmap_info hash_metapage_info hash_page_items hash_page_stats hash_page_type
         heap_page_item_attrs heap_page_items heap_tuple_infomask_flags page_checksum page_header
         tuple_data_split",
    ),
    in_name_only(
        "pg_buffercache",
        "1.3",
        "pg_buffercache_evict pg_buffercache_pages pg_buffercache_summary pg_buffercache_usage_counts",
    ),
    in_name_only("pg_freespacemap", "1.2", "pg_freespace"),
    in_name_only("pg_prewarm", "1.2", "autoprewarm_dump_now autoprewarm_start_worker pg_prewarm"),
    in_name_only(
        "pg_visibility",
        "1.2",
        "pg_check_frozen pg_check_visible pg_truncate_visibility_map pg_visibility pg_visibility_map
         pg_visibility_map_summary",
    ),
    in_name_only(
        "pg_walinspect",
        "1.0",
        "pg_get_wal_block_info pg_get_wal_record_info pg_get_wal_records_info
         pg_get_wal_records_info_till_end_of_wal pg_get_wal_stats pg_get_wal_stats_till_end_of_wal",
    ),
    in_name_only("pgrowlocks", "1.2", "pgrowlocks"),
    in_name_only(
        "pgstattuple",
        "1.5",
        "pg_relpages pgstatginindex pgstathashindex pgstatindex pgstattuple pgstattuple_approx",
    ),
    unlisted("auto_explain"),
    unlisted("plpgsql"),
];
