"""What the suite may expect of Orrery: what it expects of PostgreSQL, but for collations and two-phase commit."""

from sqlalchemy.testing import exclusions, provision
from sqlalchemy.testing.requirements import SuiteRequirements

# The suite skips these unless a dialect claims them.
SUPPORTED = """
aggregate_order_by array_type autocommit boolean_col_expressions check_constraint_reflection comment_reflection
comment_reflection_full_unicode computed_columns computed_columns_default_persisted computed_columns_reflect_persisted
computed_columns_stored constraint_comment_reflection create_or_replace_view create_table_as create_temp_table_as
cross_schema_fk_reflection ctes ctes_on_dml ctes_with_update_delete ctes_with_values date_historic datetime_historic
datetime_interval datetime_literals datetime_timezone datetime_timezone_historic default_schema_name_switch deferrable_fks
delete_from except_ expression_server_defaults fetch_expression fetch_first fetch_no_order_by fetch_offset_with_options fetch_ties
fk_constraint_option_reflection_ondelete_noaction fk_constraint_option_reflection_ondelete_restrict
fk_constraint_option_reflection_onupdate_restrict float_or_double_precision_behaves_generically
foreign_key_constraint_name_reflection foreign_key_constraint_option_reflection_ondelete
foreign_key_constraint_option_reflection_onupdate has_temp_table identity_columns identity_columns_standard
implicit_default_schema index_ddl_if_exists index_reflects_included_columns indexes_check_column_order indexes_with_expressions
infinity_floats inline_check_constraint_reflection intersect isolation_level json_type legacy_unconditional_json_extract
materialized_views mod_operator_as_percent_sign nullsordering percent_schema_names precision_numerics_enotation_small
precision_numerics_many_significant_digits precision_numerics_retains_significant_digits reflect_indexes_with_expressions
reflect_table_options reflect_tables_no_columns reflects_pk_names regexp_match regexp_replace repeated_column_foreign_keys
savepoints schema_create_delete server_defaults skip_autocommit_rollback supports_bitwise_and supports_bitwise_not
supports_bitwise_or supports_bitwise_shift supports_bitwise_xor supports_distinct_on table_ddl_if_exists table_value_constructor
temp_table_comment_reflection temp_table_names temporary_views time_timezone timestamp_microseconds tuple_in tuple_in_w_empty
unicode_ddl unique_constraints_reflect_as_index update_from uuid_data_type views window_functions window_range
window_range_non_numeric window_range_numeric
""".split()


class Requirements(SuiteRequirements):
    @property
    def async_dialect(self):
        return exclusions.only_if(lambda config: config.db.dialect.is_async)

    def get_isolation_levels(self, config):
        levels = ["SERIALIZABLE", "READ UNCOMMITTED", "READ COMMITTED", "REPEATABLE READ", "AUTOCOMMIT"]
        return {"default": "READ COMMITTED", "supported": levels}


for name in SUPPORTED:
    setattr(Requirements, name, property(lambda self: exclusions.open()))


@provision.temp_table_keyword_args.for_db("orrery")
def temporary_table_options(config, engine):
    return {"prefixes": ["TEMPORARY"]}


@provision.set_default_schema_on_connection.for_db("orrery")
def set_default_schema(config, dbapi_connection, schema_name):
    dbapi_connection.set("search_path", schema_name)
