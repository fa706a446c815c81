//! Names of PostgreSQL's functions that are not built: a call of one is 0A000, not an unknown name. A few work in one place only,
//! where the binder takes them first: `json_to_record` and the like in FROM.

/// Sorted.
const NAMES: &[&str] = &[
    "convert",
    "json_to_record",
    "json_to_recordset",
    "jsonb_to_record",
    "jsonb_to_recordset",
    "line",
    "lseg",
    "path",
    "pg_current_snapshot",
    "pgp_armor_headers",
    "pgp_key_id",
    "pgp_pub_decrypt",
    "pgp_pub_decrypt_bytea",
    "pgp_pub_encrypt",
    "pgp_pub_encrypt_bytea",
    "to_ascii",
    "txid_current_snapshot",
    "xmlagg",
];

/// Functions for administration, large objects and XML. A final `*` stands for a family.
const SPECIALISED: &str = "
    brin_desummarize_range brin_summarize_new_values brin_summarize_range cursor_to_xml
    cursor_to_xmlschema database_to_xml database_to_xml_and_xmlschema database_to_xmlschema
    has_parameter_privilege lo_export
    lo_import
    makeaclitem pg_available_extension_versions pg_backup_*
    pg_collation_actual_version pg_collation_for pg_column_compression pg_column_is_updatable
    pg_conf_load_time pg_config pg_control_* pg_copy_* pg_create_* pg_current_logfile pg_cursor
    pg_database_collation_actual_version pg_encoding_max_length pg_event_trigger_*
    pg_extension_config_dump pg_extension_update_paths pg_filenode_relation pg_get_backend_memory_contexts
    pg_get_catalog_foreign_keys pg_get_function_arg_default pg_get_multixact_members pg_get_object_address
    pg_get_replication_slots pg_get_shmem_allocations
    pg_get_statisticsobjdef pg_get_statisticsobjdef_expressions pg_get_wal_resource_managers pg_hba_file_rules
    pg_ident_file_mappings pg_identify_object_as_address pg_import_system_collations
    pg_index_has_property pg_indexam_has_property pg_indexam_progress_phasename
    pg_isolation_test_session_is_blocked pg_jit_available pg_last_committed_xact pg_lock_status
    pg_log_backend_memory_contexts pg_logical_* pg_ls_* pg_mcv_list_items pg_nextoid
    pg_notification_queue_usage pg_prepared_statement pg_prepared_xact pg_promote pg_read_*
    pg_relation_filepath pg_replication_* pg_rotate_logfile pg_rotate_logfile_old
    pg_safe_snapshot_blocking_pids pg_settings_get_flags pg_show_all_file_settings
    pg_show_replication_origin_status pg_stat_* pg_stop_making_pinned_objects pg_switch_wal
    pg_tablespace_databases pg_tablespace_size pg_terminate_backend pg_timezone_abbrevs pg_timezone_names
    pg_wal_replay_* pg_xact_* query_to_xml query_to_xml_and_xmlschema query_to_xmlschema schema_to_xml
    schema_to_xml_and_xmlschema schema_to_xmlschema table_to_xml table_to_xml_and_xmlschema table_to_xmlschema txid_status xmlcomment";

/// Whether a call that fits no function here probably means one of PostgreSQL's. Unlike those of [`is_known`], these names take no part
/// in the choice among overloads, and some have overloads that are built.
pub fn is_specialised(name: &str) -> bool {
    SPECIALISED
        .split_whitespace()
        .any(|it| it.strip_suffix('*').map_or(it == name, |stem| name.starts_with(stem)))
}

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
    matches!(name, "pg_node_tree" | "regcollation" | "regoper")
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
