-- What of pg_catalog and information_schema is written in SQL over the rest of them.
--
-- * By the name of a relation that the engine makes itself, that relation's own text means the engine's: the text gives it the columns
--   that PostgreSQL's has, in that order.
-- * CREATE TABLE: there is nothing of the kind here. The relation is there without rows, because programs ask for it.
-- * A column called "18:name" or "15:name" exists only under that `orrery.postgres_version`, and a relation only where it has a column.
-- * Statements begin with a line and end with a semicolon at a line's end. Functions are found by the words that their names begin
--   with (`texts::FUNCTION_WORDS`).

CREATE VIEW pg_catalog.pg_attribute AS SELECT attrelid, attname, atttypid, attstattarget AS "15:attstattarget", attlen, attnum,
    attndims AS "15:attndims", -1 AS "15:attcacheoff", atttypmod, attndims AS "18:attndims", attbyval, attalign, attstorage, attcompression,
    attnotnull, atthasdef, atthasmissing, attidentity, attgenerated, attisdropped, attislocal, attinhcount, attcollation,
    nullif(attstattarget, -1) AS "18:attstattarget", attacl, attoptions, attfdwoptions, NULL::text[] AS attmissingval
    FROM pg_catalog.pg_attribute;
CREATE VIEW pg_catalog.pg_auth_members AS SELECT oid AS "18:oid", roleid, member, grantor, admin_option,
    inherit_option AS "18:inherit_option", set_option AS "18:set_option" FROM pg_catalog.pg_auth_members;
CREATE VIEW pg_catalog.pg_class AS SELECT oid, relname, relnamespace, reltype, reloftype, relowner, relam, relfilenode, reltablespace,
    relpages, reltuples, relallvisible, 0 AS "18:relallfrozen",
    reltoastrelid, relhasindex, relisshared, relpersistence, relkind, relnatts, relchecks, relhasrules,
    relhastriggers, relhassubclass, relrowsecurity, relforcerowsecurity, relispopulated, relreplident, relispartition, 0::oid AS relrewrite,
    0::bigint AS relfrozenxid, 0::bigint AS relminmxid, relacl, reloptions, relpartbound FROM pg_catalog.pg_class;
CREATE VIEW pg_catalog.pg_collation AS SELECT oid, collname, collnamespace, collowner, collprovider,
    collisdeterministic, -1 AS collencoding, CASE collprovider WHEN 'c' THEN locale END AS collcollate,
    CASE collprovider WHEN 'c' THEN ctype END AS collctype, CASE WHEN collprovider IN ('i', 'b') THEN locale END AS "15:colliculocale",
    CASE WHEN collprovider IN ('i', 'b') THEN locale END AS "18:colllocale", NULL::text AS "18:collicurules",
    collversion FROM pg_catalog.pg_collation;
CREATE VIEW pg_catalog.pg_constraint AS SELECT oid, conname, connamespace, contype, condeferrable, condeferred,
    conenforced AS "18:conenforced", convalidated, conrelid, contypid, conindid, conparentid, confrelid, confupdtype, confdeltype,
    confmatchtype, conislocal, coninhcount, connoinherit, conperiod AS "18:conperiod", conkey,
    confkey, NULL::bigint[] AS conpfeqop, NULL::bigint[] AS conppeqop, NULL::bigint[] AS conffeqop, NULL::smallint[] AS confdelsetcols,
    NULL::bigint[] AS conexclop, conbin FROM pg_catalog.pg_constraint;
CREATE VIEW pg_catalog.pg_database AS SELECT oid, datname, datdba, encoding, datlocprovider, datistemplate, datallowconn,
    false AS "18:dathasloginevt", datconnlimit, 0::bigint AS datfrozenxid, 0::bigint AS datminmxid, 1663::oid AS dattablespace,
    datcollate, datctype, daticulocale AS "15:daticulocale", daticulocale AS "18:datlocale", NULL::text AS "18:daticurules",
    NULL::text AS datcollversion, datacl FROM pg_catalog.pg_database;
-- By the class of enums pg_dump knows that another database may hash the rows differently, and loads them through the parent.
CREATE VIEW pg_catalog.pg_partitioned_table AS SELECT partrelid, partstrat, partnatts, partdefid, partattrs,
    (SELECT ARRAY[oid::bigint] FROM pg_catalog.pg_opclass WHERE has_own_hash AND opcname = 'enum_ops' AND opcmethod = 405) AS partclass,
    NULL::bigint[] AS partcollation, partexprs FROM pg_catalog.pg_partitioned_table;
CREATE VIEW pg_catalog.pg_proc AS SELECT oid, proname, pronamespace, proowner, coalesce(prolang, 12)::oid AS prolang, procost,
    prorows, 0::oid AS provariadic, 0::regproc AS prosupport, prokind, prosecdef, proleakproof, proisstrict, proretset, provolatile,
    proparallel, pronargs, pronargdefaults, prorettype, proargtypes, proallargtypes, proargmodes, proargnames, proargdefaults,
    NULL::bigint[] AS protrftypes, prosrc, NULL::text AS probin, NULL::text AS prosqlbody, proconfig, proacl FROM pg_catalog.pg_proc;
CREATE VIEW pg_catalog.pg_publication AS SELECT *, 'n'::"char" AS "18:pubgencols" FROM pg_catalog.pg_publication;
CREATE VIEW pg_catalog.pg_range AS SELECT rngtypid, rngsubtype, rngmultitypid, rngcollation, rngsubtype::bigint + 2147483648 AS rngsubopc,
    0::regproc AS rngcanonical, 0::regproc AS rngsubdiff FROM pg_catalog.pg_range;
CREATE VIEW pg_catalog.pg_roles AS SELECT rolname, rolsuper, rolinherit, rolcreaterole, rolcreatedb, rolcanlogin, rolreplication,
    rolconnlimit, rolpassword, rolvaliduntil, rolbypassrls, rolconfig, oid FROM pg_catalog.pg_roles;
CREATE VIEW pg_catalog.pg_stats AS SELECT *, NULL::text[] AS "18:range_length_histogram", NULL::real AS "18:range_empty_frac",
    NULL::text[] AS "18:range_bounds_histogram" FROM pg_catalog.pg_stats;
CREATE VIEW pg_catalog.pg_type AS SELECT oid, typname, typnamespace, typowner, typlen, typbyval, typtype, typcategory, typispreferred,
    typisdefined, typdelim, typrelid, 0::regproc AS typsubscript, typelem, typarray, (2010000000 + 4 * own)::regproc AS typinput,
    (2010000001 + 4 * out)::regproc AS typoutput, (2010000002 + 4 * own)::regproc AS typreceive,
    (2010000003 + 4 * out)::regproc AS typsend, 0::regproc AS typmodin, 0::regproc AS typmodout, 0::regproc AS typanalyze,
    CASE typlen WHEN 1 THEN 'c' WHEN 2 THEN 's' WHEN 8 THEN 'd' WHEN 16 THEN 'd' ELSE 'i' END AS typalign,
    CASE WHEN typlen > 0 THEN 'p' ELSE 'x' END AS typstorage, typnotnull, typbasetype, typtypmod, typndims, typcollation,
    typdefault AS typdefaultbin, typdefault, typacl
    FROM (SELECT *, CASE typtype WHEN 'd' THEN typbasetype::bigint ELSE own END AS out
        FROM (SELECT *, CASE typtype WHEN 'c' THEN 2249 WHEN 'd' THEN 2276 WHEN 'e' THEN 3500 WHEN 'r' THEN 3831 WHEN 'm' THEN 4537
            ELSE CASE WHEN typcategory = 'A' OR typelem <> 0 THEN 2287 ELSE oid::bigint END END AS own FROM pg_catalog.pg_type) AS t) AS t;

CREATE VIEW pg_catalog.pg_aggregate AS SELECT oid::regproc AS aggfnoid, 'n' AS aggkind, 0::smallint AS aggnumdirectargs,
    coalesce(aggtransfn, 0::oid)::regproc AS aggtransfn, coalesce(aggfinalfn, 0::oid)::regproc AS aggfinalfn,
    0::regproc AS aggcombinefn, 0::regproc AS aggserialfn, 0::regproc AS aggdeserialfn,
    0::regproc AS aggmtransfn, 0::regproc AS aggminvtransfn, 0::regproc AS aggmfinalfn,
    coalesce(aggfinalextra, false) AS aggfinalextra, false AS aggmfinalextra,
    'r' AS aggfinalmodify, 'r' AS aggmfinalmodify, 0::oid AS aggsortop, coalesce(aggtranstype, prorettype) AS aggtranstype, 0 AS aggtransspace,
    0::oid AS aggmtranstype, 0 AS aggmtransspace, agginitval, NULL::text AS aggminitval
    FROM pg_catalog.pg_proc LEFT JOIN pg_catalog.pg_aggregate ON aggfnoid = oid WHERE prokind = 'a';
CREATE VIEW pg_catalog.pg_amop AS SELECT (c.opcintype::bigint * 8 + s.number)::oid AS oid, c.opcfamily AS amopfamily,
    c.opcintype AS amoplefttype, c.opcintype AS amoprighttype, s.number::smallint AS amopstrategy, 's' AS amoppurpose, o.oid AS amopopr,
    c.opcmethod AS amopmethod, 0::oid AS amopsortfamily
    FROM pg_catalog.pg_opclass c CROSS JOIN (VALUES (1, '<'), (2, '<='), (3, '='), (4, '>='), (5, '>')) AS s (number, name)
        JOIN pg_catalog.pg_operator o ON o.oprname = s.name AND o.oprleft = c.opcintype AND o.oprright = c.opcintype
    WHERE c.opcmethod = 403 AND c.opcdefault;
CREATE VIEW pg_catalog.pg_authid AS SELECT oid, rolname, rolsuper, rolinherit, rolcreaterole, rolcreatedb, rolcanlogin, rolreplication,
    rolbypassrls, rolconnlimit, rolpassword, rolvaliduntil FROM pg_catalog.pg_authid;
CREATE VIEW pg_catalog.pg_available_extension_versions AS SELECT name, default_version AS version,
    installed_version IS NOT NULL AS installed, false AS superuser, true AS trusted, true AS relocatable, NULL::name AS schema,
    NULL::text[] AS requires, comment FROM pg_catalog.pg_available_extensions;

CREATE VIEW pg_catalog.pg_extension AS SELECT oid, extname, 10::oid AS extowner, extnamespace, true AS extrelocatable, extversion,
    NULL::bigint[] AS extconfig, NULL::text[] AS extcondition FROM pg_catalog.pg_extension;

CREATE VIEW pg_catalog.pg_group AS SELECT rolname AS groname, oid AS grosysid, ARRAY(SELECT member::bigint
    FROM pg_catalog.pg_auth_members WHERE roleid = r.oid) AS grolist FROM pg_catalog.pg_roles r WHERE NOT rolcanlogin;
CREATE VIEW pg_catalog.pg_language AS SELECT oid::oid, lanname::name, 10::oid AS lanowner, oid = 13563 AS lanispl, oid > 12 AS lanpltrusted,
    0::oid AS lanplcallfoid, 0::oid AS laninline, 0::oid AS lanvalidator, NULL::text[] AS lanacl
    FROM (VALUES (12, 'internal'), (14, 'sql'), (13563, 'plpgsql')) AS t (oid, lanname);
CREATE VIEW pg_catalog.pg_opclass AS SELECT oid, opcmethod, opcname, 11::oid AS opcnamespace, 10::oid AS opcowner, oid AS opcfamily,
    opcintype, opcdefault, 0::oid AS opckeytype FROM pg_catalog.pg_opclass;
CREATE VIEW pg_catalog.pg_opfamily AS SELECT opcfamily AS oid, opcmethod AS opfmethod, opcname AS opfname, opcnamespace AS opfnamespace,
    opcowner AS opfowner FROM pg_catalog.pg_opclass;
CREATE VIEW pg_catalog.pg_rewrite AS SELECT (oid::bigint + 4)::oid AS oid, '_RETURN'::name AS rulename, oid AS ev_class, '1' AS ev_type,
    'O' AS ev_enabled, true AS is_instead, '<>' AS ev_qual, pg_get_viewdef(oid) AS ev_action
    FROM pg_catalog.pg_class WHERE relkind IN ('v', 'm')
    UNION ALL SELECT oid, rulename, ev_class, ev_type, ev_enabled, is_instead, ev_qual, ev_action FROM pg_catalog.pg_stored_rules;
CREATE VIEW pg_catalog.pg_policies AS SELECT nspname AS schemaname, relname AS tablename, polname AS policyname,
    CASE WHEN polpermissive THEN 'PERMISSIVE' ELSE 'RESTRICTIVE' END AS permissive,
    ARRAY(SELECT coalesce(pg_get_userbyid(r), 'public') FROM unnest(polroles) AS r ORDER BY 1) AS roles,
    CASE polcmd WHEN 'r' THEN 'SELECT' WHEN 'a' THEN 'INSERT' WHEN 'w' THEN 'UPDATE' WHEN 'd' THEN 'DELETE' ELSE 'ALL' END AS cmd,
    polqual AS qual, polwithcheck AS with_check
    FROM pg_catalog.pg_policy JOIN pg_catalog.pg_class c ON c.oid = polrelid JOIN pg_catalog.pg_namespace n ON n.oid = relnamespace;
CREATE VIEW pg_catalog.pg_shadow AS SELECT usename, usesysid, usecreatedb, usesuper, userepl, usebypassrls, rolpassword AS passwd, valuntil,
    useconfig FROM pg_catalog.pg_user JOIN pg_catalog.pg_authid ON oid = usesysid;
CREATE VIEW pg_catalog.pg_stat_sys_tables AS SELECT * FROM pg_catalog.pg_stat_all_tables WHERE false;
CREATE VIEW pg_catalog.pg_stat_sys_indexes AS SELECT * FROM pg_catalog.pg_stat_all_indexes WHERE false;
CREATE VIEW pg_catalog.pg_statio_all_indexes AS SELECT relid, indexrelid, schemaname, relname, indexrelname, NULL::bigint AS idx_blks_read,
    NULL::bigint AS idx_blks_hit FROM pg_catalog.pg_stat_all_indexes;
CREATE VIEW pg_catalog.pg_statio_user_indexes AS SELECT * FROM pg_catalog.pg_statio_all_indexes;
CREATE VIEW pg_catalog.pg_statio_all_tables AS SELECT relid, schemaname, relname, NULL::bigint AS heap_blks_read,
    NULL::bigint AS heap_blks_hit, NULL::bigint AS idx_blks_read, NULL::bigint AS idx_blks_hit, NULL::bigint AS toast_blks_read,
    NULL::bigint AS toast_blks_hit, NULL::bigint AS tidx_blks_read, NULL::bigint AS tidx_blks_hit FROM pg_catalog.pg_stat_all_tables;
CREATE VIEW pg_catalog.pg_statio_user_tables AS SELECT * FROM pg_catalog.pg_statio_all_tables;
CREATE VIEW pg_catalog.pg_user AS SELECT rolname AS usename, oid AS usesysid, rolcreatedb AS usecreatedb, rolsuper AS usesuper,
    rolreplication AS userepl, rolbypassrls AS usebypassrls, rolpassword AS passwd, rolvaliduntil AS valuntil, rolconfig AS useconfig
    FROM pg_catalog.pg_roles WHERE rolcanlogin;

CREATE TABLE pg_catalog.pg_amproc (oid oid, amprocfamily oid, amproclefttype oid, amprocrighttype oid, amprocnum smallint, amproc regproc);
CREATE TABLE pg_catalog.pg_conversion (oid oid, conname name, connamespace oid, conowner oid, conforencoding integer, contoencoding integer,
    conproc regproc, condefault boolean);
CREATE TABLE pg_catalog.pg_event_trigger (oid oid, evtname name, evtevent name, evtowner oid, evtfoid oid, evtenabled text, evttags text[]);
CREATE TABLE pg_catalog.pg_foreign_data_wrapper (oid oid, fdwname name, fdwowner oid, fdwhandler oid, fdwvalidator oid, fdwacl text[],
    fdwoptions text[]);
CREATE TABLE pg_catalog.pg_foreign_server (oid oid, srvname name, srvowner oid, srvfdw oid, srvtype text, srvversion text, srvacl text[],
    srvoptions text[]);
CREATE TABLE pg_catalog.pg_foreign_table (ftrelid oid, ftserver oid, ftoptions text[]);
CREATE TABLE pg_catalog.pg_init_privs (objoid oid, classoid oid, objsubid integer, privtype text, initprivs text[]);
CREATE TABLE pg_catalog.pg_largeobject (loid oid, pageno integer, data bytea);
CREATE TABLE pg_catalog.pg_largeobject_metadata (oid oid, lomowner oid, lomacl text[]);
CREATE TABLE pg_catalog.pg_parameter_acl (oid oid, parname text, paracl text[]);
CREATE TABLE pg_catalog.pg_replication_origin (roident oid, roname text);
CREATE VIEW pg_catalog.pg_rules AS SELECT schemaname, tablename, rulename, definition FROM pg_catalog.pg_stored_rules;
CREATE TABLE pg_catalog.pg_seclabel (objoid oid, classoid oid, objsubid integer, provider text, label text);
CREATE TABLE pg_catalog.pg_seclabels (objoid oid, classoid oid, objsubid integer, objtype text, objnamespace oid, objname text,
    provider text, label text);
CREATE TABLE pg_catalog.pg_shdepend (dbid oid, classid oid, objid oid, objsubid integer, refclassid oid, refobjid oid, deptype text);
CREATE TABLE pg_catalog.pg_shdescription (objoid oid, classoid oid, description text);
CREATE TABLE pg_catalog.pg_shseclabel (objoid oid, classoid oid, provider text, label text);
CREATE TABLE pg_catalog.pg_stat_user_functions (funcid oid, schemaname name, funcname name, calls bigint, total_time double precision,
    self_time double precision);
CREATE TABLE pg_catalog.pg_statistic_ext (oid oid, stxrelid oid, stxname name, stxnamespace oid, stxowner oid, stxstattarget integer,
    stxkeys smallint[], stxkind text[], stxexprs text);
CREATE TABLE pg_catalog.pg_subscription (oid oid, subdbid oid, subskiplsn text, subname name, subowner oid, subenabled boolean,
    subbinary boolean, "15:substream" boolean, "18:substream" text, subtwophasestate text, subdisableonerr boolean,
    "18:subpasswordrequired" boolean, "18:subrunasowner" boolean, "18:subfailover" boolean, subconninfo text, subslotname name,
    subsynccommit text, subpublications text[], "18:suborigin" text);
CREATE TABLE pg_catalog.pg_subscription_rel (srsubid oid, srrelid oid, srsubstate text, srsublsn text);
CREATE TABLE pg_catalog.pg_transform (oid oid, trftype oid, trflang oid, trffromsql regproc, trftosql regproc);
CREATE TABLE pg_catalog.pg_user_mapping (oid oid, umuser oid, umserver oid, umoptions text[]);
CREATE TABLE pg_catalog.pg_user_mappings (umid oid, srvid oid, srvname name, umuser oid, usename name, umoptions text[]);

CREATE VIEW information_schema.administrable_role_authorizations AS SELECT * FROM information_schema.applicable_roles
    WHERE is_grantable = 'YES';
CREATE VIEW information_schema.applicable_roles AS SELECT pg_get_userbyid(member)::name AS grantee, pg_get_userbyid(roleid)::name AS role_name,
    CASE WHEN admin_option THEN 'YES' ELSE 'NO' END AS is_grantable FROM pg_catalog.pg_auth_members WHERE pg_has_role(member, 'USAGE');
CREATE VIEW information_schema.attributes AS SELECT table_catalog AS udt_catalog, n.nspname AS udt_schema, c.relname AS udt_name,
    a.attname AS attribute_name, a.attnum::integer AS ordinal_position, NULL::text AS attribute_default, 'YES' AS is_nullable,
    information_schema._pg_data_type(t.typtype, t.typcategory, t.oid) AS data_type,
    information_schema._pg_char_max_length(t.oid, a.atttypmod) AS character_maximum_length,
    information_schema._pg_char_octet_length(t.oid, a.atttypmod) AS character_octet_length,
    information_schema._pg_numeric_precision(t.oid, a.atttypmod) AS numeric_precision,
    information_schema._pg_numeric_precision_radix(t.oid, a.atttypmod) AS numeric_precision_radix,
    information_schema._pg_numeric_scale(t.oid, a.atttypmod) AS numeric_scale,
    information_schema._pg_datetime_precision(t.oid, a.atttypmod) AS datetime_precision, table_catalog AS attribute_udt_catalog,
    tn.nspname AS attribute_udt_schema, t.typname AS attribute_udt_name, a.attnum::text AS dtd_identifier,
    'NO' AS is_derived_reference_attribute
    FROM pg_catalog.pg_attribute a JOIN pg_catalog.pg_class c ON c.oid = a.attrelid AND c.relkind = 'c'
        JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace JOIN pg_catalog.pg_type t ON t.oid = a.atttypid
        JOIN pg_catalog.pg_namespace tn ON tn.oid = t.typnamespace, (SELECT current_database() AS table_catalog) AS d;
CREATE VIEW information_schema.character_sets AS SELECT NULL::name AS character_set_catalog, NULL::name AS character_set_schema,
    'UTF8'::name AS character_set_name, 'UCS'::name AS character_repertoire, 'UTF8'::name AS form_of_use,
    current_database() AS default_collate_catalog, 'pg_catalog'::name AS default_collate_schema, 'C'::name AS default_collate_name;
CREATE VIEW information_schema.collations AS SELECT current_database() AS collation_catalog, 'pg_catalog'::name AS collation_schema,
    collname AS collation_name, 'NO PAD' AS pad_attribute FROM pg_catalog.pg_collation;
CREATE VIEW information_schema.column_domain_usage AS SELECT domain_catalog, domain_schema, domain_name, table_catalog, table_schema,
    table_name, column_name FROM information_schema.columns WHERE domain_name IS NOT NULL;
CREATE VIEW information_schema.column_privileges AS SELECT DISTINCT grantor, grantee, table_catalog, table_schema, table_name, c.column_name,
    privilege_type, is_grantable FROM information_schema.columns c JOIN pg_catalog.grants g ON schema_name = table_schema
        AND object_name = table_name AND coalesce(g.column_name = c.column_name, true)
    WHERE privilege_type IN ('SELECT', 'INSERT', 'UPDATE', 'REFERENCES');
CREATE VIEW information_schema.column_udt_usage AS SELECT udt_catalog, udt_schema, udt_name, table_catalog, table_schema, table_name,
    column_name FROM information_schema.columns;
CREATE VIEW information_schema.columns AS SELECT table_catalog, table_schema, table_name, column_name, ordinal_position, column_default,
    is_nullable, data_type, character_maximum_length, character_octet_length, numeric_precision, numeric_precision_radix, numeric_scale,
    datetime_precision, NULL::text AS interval_type, NULL::integer AS interval_precision, NULL::name AS character_set_catalog,
    NULL::name AS character_set_schema, NULL::name AS character_set_name, CASE WHEN collation_name IS NOT NULL THEN table_catalog END
    AS collation_catalog, CASE WHEN collation_name IS NOT NULL THEN 'pg_catalog'::name END AS collation_schema,
    collation_name, domain_catalog, domain_schema, domain_name, table_catalog AS udt_catalog, udt_schema, udt_name,
    NULL::name AS scope_catalog, NULL::name AS scope_schema, NULL::name AS scope_name, NULL::integer AS maximum_cardinality,
    ordinal_position::text::name AS dtd_identifier, 'NO' AS is_self_referencing, is_identity, identity_generation, identity_start,
    identity_increment, identity_maximum, identity_minimum, identity_cycle, is_generated, generation_expression, is_updatable
    FROM information_schema.columns;
CREATE VIEW information_schema.constraint_table_usage AS SELECT DISTINCT table_catalog, table_schema, table_name, constraint_catalog,
    constraint_schema, constraint_name FROM information_schema.constraint_column_usage;
CREATE VIEW information_schema.domain_constraints AS SELECT current_database() AS constraint_catalog, n.nspname AS constraint_schema,
    c.conname AS constraint_name, current_database() AS domain_catalog, n.nspname AS domain_schema, t.typname AS domain_name,
    'NO' AS is_deferrable, 'NO' AS initially_deferred
    FROM pg_catalog.pg_constraint c JOIN pg_catalog.pg_type t ON t.oid = c.contypid
        JOIN pg_catalog.pg_namespace n ON n.oid = t.typnamespace;
CREATE VIEW information_schema.domains AS SELECT domain_catalog, n.nspname AS domain_schema, d.typname AS domain_name,
    information_schema._pg_data_type(t.typtype, t.typcategory, t.oid) AS data_type,
    information_schema._pg_char_max_length(t.oid, d.typtypmod) AS character_maximum_length,
    information_schema._pg_char_octet_length(t.oid, d.typtypmod) AS character_octet_length, NULL::name AS character_set_catalog,
    NULL::name AS character_set_schema, NULL::name AS character_set_name, NULL::name AS collation_catalog, NULL::name AS collation_schema,
    NULL::name AS collation_name, information_schema._pg_numeric_precision(t.oid, d.typtypmod) AS numeric_precision,
    information_schema._pg_numeric_precision_radix(t.oid, d.typtypmod) AS numeric_precision_radix,
    information_schema._pg_numeric_scale(t.oid, d.typtypmod) AS numeric_scale,
    information_schema._pg_datetime_precision(t.oid, d.typtypmod) AS datetime_precision, NULL::text AS interval_type,
    NULL::integer AS interval_precision, d.typdefault AS domain_default, domain_catalog AS udt_catalog, tn.nspname AS udt_schema,
    t.typname AS udt_name, NULL::name AS scope_catalog, NULL::name AS scope_schema, NULL::name AS scope_name,
    NULL::integer AS maximum_cardinality, '1'::name AS dtd_identifier
    FROM pg_catalog.pg_type d JOIN pg_catalog.pg_namespace n ON n.oid = d.typnamespace JOIN pg_catalog.pg_type t ON t.oid = d.typbasetype
        JOIN pg_catalog.pg_namespace tn ON tn.oid = t.typnamespace, (SELECT current_database() AS domain_catalog) AS c
    WHERE d.typtype = 'd';
CREATE VIEW information_schema.element_types AS SELECT table_catalog AS object_catalog, table_schema AS object_schema,
    table_name AS object_name, 'TABLE' AS object_type, dtd_identifier AS collection_type_identifier,
    information_schema._pg_data_type(t.typtype, t.typcategory, t.oid) AS data_type, udt_catalog, n.nspname AS udt_schema,
    t.typname AS udt_name, ('a' || dtd_identifier)::name AS dtd_identifier
    FROM information_schema.columns c JOIN pg_catalog.pg_namespace un ON un.nspname = c.udt_schema
        JOIN pg_catalog.pg_type a ON a.typname = c.udt_name AND a.typnamespace = un.oid JOIN pg_catalog.pg_type t ON t.oid = a.typelem
        JOIN pg_catalog.pg_namespace n ON n.oid = t.typnamespace WHERE c.data_type = 'ARRAY';
CREATE VIEW information_schema.enabled_roles AS SELECT rolname AS role_name FROM pg_catalog.pg_roles WHERE pg_has_role(oid, 'USAGE');
CREATE VIEW information_schema.information_schema_catalog_name AS SELECT current_database() AS catalog_name;
CREATE VIEW information_schema.parameters AS SELECT current_database() AS specific_catalog, n.nspname AS specific_schema,
    (p.proname::text || '_' || p.oid)::name AS specific_name, a.place::integer AS ordinal_position,
    CASE p.proargmodes[a.place] WHEN 'o' THEN 'OUT' WHEN 'b' THEN 'INOUT' WHEN 't' THEN 'OUT' ELSE 'IN' END AS parameter_mode,
    'NO' AS is_result, 'NO' AS as_locator, nullif(p.proargnames[a.place], '')::name AS parameter_name,
    information_schema._pg_data_type(t.typtype, t.typcategory, t.oid) AS data_type, current_database() AS udt_catalog,
    tn.nspname AS udt_schema, t.typname AS udt_name, a.place::text::name AS dtd_identifier
    FROM pg_catalog.pg_proc p JOIN pg_catalog.pg_namespace n ON n.oid = p.pronamespace AND p.prolang <> 12
        CROSS JOIN LATERAL unnest(coalesce(p.proallargtypes, p.proargtypes)) WITH ORDINALITY AS a (type, place)
        JOIN pg_catalog.pg_type t ON t.oid = a.type JOIN pg_catalog.pg_namespace tn ON tn.oid = t.typnamespace;
CREATE VIEW information_schema.role_column_grants AS SELECT * FROM information_schema.column_privileges;
CREATE VIEW information_schema.role_routine_grants AS SELECT * FROM information_schema.routine_privileges;
CREATE VIEW information_schema.role_table_grants AS SELECT * FROM information_schema.table_privileges;
CREATE VIEW information_schema.routine_privileges AS SELECT grantor, grantee, specific_catalog, specific_schema, specific_name,
    routine_catalog, routine_schema, routine_name, privilege_type, is_grantable
    FROM information_schema.routines JOIN pg_catalog.grants ON specific_name::text = object_name::text || '_' || oid::text;
CREATE VIEW information_schema.routines AS SELECT current_database() AS specific_catalog, n.nspname AS specific_schema,
    (p.proname::text || '_' || p.oid)::name AS specific_name, current_database() AS routine_catalog, n.nspname AS routine_schema,
    p.proname AS routine_name, CASE p.prokind WHEN 'p' THEN 'PROCEDURE' WHEN 'f' THEN 'FUNCTION' END AS routine_type, NULL::name AS module_catalog,
    NULL::name AS module_schema, NULL::name AS module_name, NULL::name AS udt_catalog, NULL::name AS udt_schema, NULL::name AS udt_name,
    CASE WHEN p.prokind <> 'p' THEN information_schema._pg_data_type(t.typtype, t.typcategory, p.prorettype) END AS data_type,
    NULL::integer AS character_maximum_length, NULL::integer AS character_octet_length, NULL::integer AS numeric_precision,
    NULL::integer AS numeric_precision_radix, NULL::integer AS numeric_scale, NULL::integer AS datetime_precision,
    current_database() AS type_udt_catalog, tn.nspname AS type_udt_schema, t.typname AS type_udt_name, '0'::name AS dtd_identifier,
    CASE p.prolang WHEN 14 THEN 'SQL' ELSE 'EXTERNAL' END AS routine_body, p.prosrc AS routine_definition, NULL::text AS external_name, CASE p.prolang WHEN 14 THEN 'SQL' ELSE 'PLPGSQL' END AS external_language,
    'GENERAL' AS parameter_style, CASE p.provolatile WHEN 'i' THEN 'YES' ELSE 'NO' END AS is_deterministic, 'MODIFIES' AS sql_data_access,
    CASE WHEN p.prokind <> 'p' THEN CASE WHEN p.proisstrict THEN 'YES' ELSE 'NO' END END AS is_null_call, NULL::text AS sql_path,
    'YES' AS schema_level_routine, 0 AS max_dynamic_result_sets, CASE WHEN p.prosecdef THEN 'DEFINER' ELSE 'INVOKER' END AS security_type, NULL::timestamptz AS created,
    NULL::timestamptz AS last_altered
    FROM pg_catalog.pg_proc p JOIN pg_catalog.pg_namespace n ON n.oid = p.pronamespace AND p.prolang <> 12
        LEFT JOIN pg_catalog.pg_type t ON t.oid = p.prorettype LEFT JOIN pg_catalog.pg_namespace tn ON tn.oid = t.typnamespace;
CREATE VIEW information_schema.schemata AS SELECT catalog_name, schema_name, schema_owner, NULL::name AS default_character_set_catalog,
    NULL::name AS default_character_set_schema, NULL::name AS default_character_set_name, NULL::text AS sql_path
    FROM information_schema.schemata;
CREATE VIEW information_schema.table_constraints AS SELECT *, CASE constraint_type WHEN 'UNIQUE' THEN 'YES' END AS nulls_distinct
    FROM information_schema.table_constraints;
CREATE VIEW information_schema.table_privileges AS SELECT grantor, grantee, current_database() AS table_catalog,
    schema_name AS table_schema, object_name AS table_name, privilege_type, is_grantable,
    CASE privilege_type WHEN 'SELECT' THEN 'YES' ELSE 'NO' END AS with_hierarchy
    FROM pg_catalog.grants WHERE kind IN ('table', 'view') AND column_name IS NULL;
CREATE VIEW information_schema.tables AS SELECT table_catalog, table_schema, table_name, table_type, NULL::name
    AS self_referencing_column_name, NULL::text AS reference_generation, NULL::name AS user_defined_type_catalog,
    NULL::name AS user_defined_type_schema, NULL::name AS user_defined_type_name, is_insertable_into, is_typed, commit_action
    FROM information_schema.tables;
CREATE VIEW information_schema.user_defined_types AS SELECT current_database() AS user_defined_type_catalog,
    n.nspname AS user_defined_type_schema, c.relname AS user_defined_type_name, 'STRUCTURED' AS user_defined_type_category,
    'YES' AS is_instantiable FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace WHERE c.relkind = 'c';
CREATE VIEW information_schema.view_table_usage AS SELECT DISTINCT current_database() AS view_catalog, vn.nspname AS view_schema,
    v.relname AS view_name, current_database() AS table_catalog, tn.nspname AS table_schema, t.relname AS table_name
    FROM pg_catalog.pg_depend d JOIN pg_catalog.pg_rewrite r ON r.oid = d.objid JOIN pg_catalog.pg_class v ON v.oid = r.ev_class
        JOIN pg_catalog.pg_namespace vn ON vn.oid = v.relnamespace JOIN pg_catalog.pg_class t ON t.oid = d.refobjid AND t.oid <> v.oid
        JOIN pg_catalog.pg_namespace tn ON tn.oid = t.relnamespace WHERE d.refclassid = 1259 AND v.relkind = 'v';
CREATE VIEW information_schema.views AS SELECT *, 'NO' AS is_trigger_updatable, 'NO' AS is_trigger_deletable,
    'NO' AS is_trigger_insertable_into FROM information_schema.views;

CREATE TABLE information_schema.column_options (table_catalog name, table_schema name, table_name name, column_name name, option_name name,
    option_value text);
CREATE TABLE information_schema.foreign_data_wrappers (foreign_data_wrapper_catalog name, foreign_data_wrapper_name name,
    authorization_identifier name, library_name text, foreign_data_wrapper_language text);
CREATE TABLE information_schema.foreign_servers (foreign_server_catalog name, foreign_server_name name, foreign_data_wrapper_catalog name,
    foreign_data_wrapper_name name, foreign_server_type text, foreign_server_version text, authorization_identifier name);
CREATE TABLE information_schema.foreign_tables (foreign_table_catalog name, foreign_table_schema name, foreign_table_name name,
    foreign_server_catalog name, foreign_server_name name);
CREATE TABLE information_schema.triggered_update_columns (trigger_catalog name, trigger_schema name, trigger_name name,
    event_object_catalog name, event_object_schema name, event_object_table name, event_object_column name);
CREATE TABLE information_schema.user_mappings (authorization_identifier name, foreign_server_catalog name, foreign_server_name name);

CREATE FUNCTION information_schema._pg_char_max_length(type bigint, modifier integer) RETURNS integer LANGUAGE sql IMMUTABLE
    AS 'SELECT CASE WHEN type IN (1042, 1043) AND modifier > 0 THEN modifier - 4 WHEN type IN (1560, 1562) AND modifier > 0 THEN modifier END';
CREATE FUNCTION information_schema._pg_char_octet_length(type bigint, modifier integer) RETURNS integer LANGUAGE sql IMMUTABLE
    AS 'SELECT CASE WHEN type IN (25, 1042, 1043) THEN CASE WHEN modifier > 0 THEN (modifier - 4) * 4 ELSE 1073741824 END END';
CREATE FUNCTION information_schema._pg_data_type(kind text, category text, type bigint) RETURNS text LANGUAGE sql STABLE
    AS 'SELECT CASE WHEN category = ''A'' THEN ''ARRAY'' WHEN kind IN (''c'', ''e'') THEN ''USER-DEFINED'' ELSE format_type(type, NULL) END';
CREATE FUNCTION information_schema._pg_datetime_precision(type bigint, modifier integer) RETURNS integer LANGUAGE sql IMMUTABLE
    AS 'SELECT CASE WHEN type = 1082 THEN 0 WHEN type IN (1083, 1114, 1184, 1186, 1266) THEN CASE WHEN modifier < 0 THEN 6 ELSE modifier END END';
CREATE FUNCTION information_schema._pg_expandarray(anyarray, OUT x anyelement, OUT n integer) RETURNS SETOF record LANGUAGE sql IMMUTABLE STRICT
    AS 'SELECT $1[s], s - array_lower($1, 1) + 1 FROM generate_series(array_lower($1, 1), array_upper($1, 1)) AS s';
CREATE FUNCTION information_schema._pg_numeric_precision(type bigint, modifier integer) RETURNS integer LANGUAGE sql IMMUTABLE
    AS 'SELECT CASE type WHEN 21 THEN 16 WHEN 23 THEN 32 WHEN 20 THEN 64 WHEN 700 THEN 24 WHEN 701 THEN 53
        WHEN 1700 THEN CASE WHEN modifier >= 0 THEN (modifier - 4) >> 16 & 65535 END END';
CREATE FUNCTION information_schema._pg_numeric_precision_radix(type bigint, modifier integer) RETURNS integer LANGUAGE sql IMMUTABLE
    AS 'SELECT CASE WHEN type IN (20, 21, 23, 700, 701) THEN 2 WHEN type = 1700 THEN 10 END';
CREATE FUNCTION information_schema._pg_numeric_scale(type bigint, modifier integer) RETURNS integer LANGUAGE sql IMMUTABLE
    AS 'SELECT CASE WHEN type IN (20, 21, 23) THEN 0 WHEN type = 1700 AND modifier >= 0 THEN ((modifier - 4 & 2047) # 1024) - 1024 END';

CREATE FUNCTION pg_catalog.acldefault(kind text, owner bigint) RETURNS text[] LANGUAGE sql STABLE STRICT
    AS $$SELECT array_remove(ARRAY['=' || CASE kind WHEN 'f' THEN 'X' WHEN 'T' THEN 'U' WHEN 'l' THEN 'U' WHEN 'd' THEN 'Tc' END || '/' || r,
    r || '=' || CASE kind WHEN 'r' THEN CASE WHEN version() LIKE 'PostgreSQL 15.%' THEN 'arwdDxt' ELSE 'arwdDxtm' END
    WHEN 'L' THEN 'rw' WHEN 's' THEN 'rwU' WHEN 'f' THEN 'X' WHEN 'n' THEN 'UC' WHEN 'd' THEN 'CTc' WHEN 't' THEN 'C'
    WHEN 'c' THEN NULL ELSE 'U' END || '/' || r], NULL) FROM (SELECT quote_ident(pg_get_userbyid(owner)) AS r) AS named$$;
CREATE FUNCTION pg_catalog.getdatabaseencoding() RETURNS name LANGUAGE sql STABLE AS 'SELECT ''UTF8''::name';
CREATE FUNCTION pg_catalog.pg_char_to_encoding(text) RETURNS integer LANGUAGE sql IMMUTABLE STRICT
    AS 'SELECT CASE WHEN lower($1) IN (''utf8'', ''utf-8'', ''unicode'') THEN 6 ELSE -1 END';
CREATE FUNCTION pg_catalog.pg_collation_is_visible(bigint) RETURNS boolean LANGUAGE sql STABLE STRICT AS 'SELECT true';
CREATE FUNCTION pg_catalog.pg_conversion_is_visible(bigint) RETURNS boolean LANGUAGE sql STABLE STRICT AS 'SELECT true';
CREATE FUNCTION pg_catalog.pg_describe_object(classid bigint, objid bigint, objsubid integer) RETURNS text LANGUAGE sql STABLE STRICT
    AS 'SELECT CASE classid WHEN 1259 THEN (SELECT CASE relkind WHEN ''i'' THEN ''index '' WHEN ''S'' THEN ''sequence '' WHEN ''v'' THEN ''view ''
            ELSE ''table '' END FROM pg_catalog.pg_class WHERE oid = objid) || objid::regclass::text
        WHEN 1247 THEN ''type '' || objid::regtype::text WHEN 1255 THEN ''function '' || objid::regprocedure::text
        WHEN 2615 THEN ''schema '' || objid::regnamespace::text
        WHEN 2618 THEN (SELECT ''rule '' || rulename || CASE WHEN relkind IN (''v'', ''m'') THEN '' on view '' ELSE '' on table '' END || ev_class::regclass::text
            FROM pg_catalog.pg_rewrite r JOIN pg_catalog.pg_class c ON c.oid = ev_class WHERE r.oid = objid) END';
CREATE FUNCTION pg_catalog.pg_get_function_sqlbody(bigint) RETURNS text LANGUAGE sql STABLE STRICT
    AS $$ SELECT substring(pg_get_functiondef(oid) FROM '\n((?:BEGIN ATOMIC\n|RETURN ).*)\n') FROM pg_catalog.pg_proc WHERE oid = $1 AND prosrc = '' $$;
CREATE FUNCTION pg_catalog.pg_get_keywords(OUT word text, OUT catcode text, OUT barelabel boolean, OUT catdesc text, OUT baredesc text)
    RETURNS SETOF record LANGUAGE sql STABLE AS 'SELECT * FROM pg_catalog.keywords';
CREATE FUNCTION pg_catalog.pg_get_ruledef(bigint, boolean) RETURNS text LANGUAGE sql STABLE STRICT
    AS 'SELECT ''CREATE RULE "_RETURN" AS ON SELECT TO '' || ev_class::regclass::text || '' DO INSTEAD '' || ev_action
        FROM pg_catalog.pg_rewrite WHERE oid = $1 AND ev_type = ''1''
        UNION ALL SELECT CASE WHEN $2 THEN pretty_definition ELSE definition END FROM pg_catalog.pg_stored_rules WHERE oid = $1';
CREATE FUNCTION pg_catalog.pg_get_ruledef(bigint) RETURNS text LANGUAGE sql STABLE STRICT AS 'SELECT pg_get_ruledef($1, false)';
CREATE FUNCTION pg_catalog.pg_name_character(whole text, place integer) RETURNS text LANGUAGE sql IMMUTABLE STRICT
    AS $$ SELECT CASE WHEN place BETWEEN 0 AND 63 THEN substr(whole, place + 1, 1) END $$;
CREATE FUNCTION pg_catalog.pg_opclass_is_visible(bigint) RETURNS boolean LANGUAGE sql STABLE STRICT AS 'SELECT true';
CREATE FUNCTION pg_catalog.pg_operator_is_visible(bigint) RETURNS boolean LANGUAGE sql STABLE STRICT AS 'SELECT true';
CREATE FUNCTION pg_catalog.pg_opfamily_is_visible(bigint) RETURNS boolean LANGUAGE sql STABLE STRICT AS 'SELECT true';
CREATE FUNCTION pg_catalog.pg_options_to_table(text[], OUT option_name text, OUT option_value text) RETURNS SETOF record LANGUAGE sql
    IMMUTABLE STRICT AS 'SELECT split_part(o, ''='', 1), substr(o, strpos(o, ''='') + 1) FROM unnest($1) AS o';
CREATE FUNCTION pg_catalog.pg_partition_tree(regclass, OUT relid regclass, OUT parentrelid regclass, OUT isleaf boolean, OUT level integer)
    RETURNS SETOF record LANGUAGE sql STABLE STRICT
    AS 'WITH RECURSIVE tree (relid, parentrelid, level) AS (
            SELECT c.oid::bigint, (SELECT inhparent::bigint FROM pg_catalog.pg_inherits WHERE inhrelid = c.oid), 0
            FROM pg_catalog.pg_class c WHERE c.oid = $1 AND (c.relispartition OR c.relkind IN (''p'', ''I''))
            UNION ALL SELECT i.inhrelid::bigint, i.inhparent::bigint, tree.level + 1
            FROM tree JOIN pg_catalog.pg_inherits i ON i.inhparent = tree.relid)
        SELECT t.relid::regclass, t.parentrelid::regclass, c.relkind NOT IN (''p'', ''I''), t.level
        FROM tree t JOIN pg_catalog.pg_class c ON c.oid = t.relid';
CREATE FUNCTION pg_catalog.pg_relation_filenode(regclass) RETURNS bigint LANGUAGE sql STABLE STRICT
    AS 'SELECT relfilenode::bigint FROM pg_catalog.pg_class WHERE oid = $1 AND relfilenode <> 0';
CREATE FUNCTION pg_catalog.pg_sequence_parameters(bigint, OUT start_value bigint, OUT minimum_value bigint, OUT maximum_value bigint,
    OUT increment bigint, OUT cycle_option boolean, OUT cache_size bigint, OUT data_type oid) RETURNS record LANGUAGE sql STABLE STRICT
    AS 'SELECT seqstart, seqmin, seqmax, seqincrement, seqcycle, seqcache, seqtypid FROM pg_catalog.pg_sequence WHERE seqrelid = $1';
CREATE FUNCTION pg_catalog.pg_session_setting(text) RETURNS text LANGUAGE sql STABLE STRICT
    AS 'SELECT setting FROM orrery.current_settings WHERE name = lower($1)';
CREATE FUNCTION pg_catalog.pg_listening_channels() RETURNS SETOF text LANGUAGE sql STABLE
    AS 'SELECT name FROM pg_catalog.pg_listening_channels';
CREATE FUNCTION pg_catalog.pg_statistics_obj_is_visible(bigint) RETURNS boolean LANGUAGE sql STABLE STRICT AS 'SELECT true';
CREATE FUNCTION pg_catalog.pg_tablespace_location(bigint) RETURNS text LANGUAGE sql STABLE STRICT AS 'SELECT ''''';
CREATE FUNCTION pg_catalog.pg_tablespace_size(bigint) RETURNS bigint LANGUAGE sql STABLE STRICT AS 'SELECT pg_database_size(current_database())';
CREATE FUNCTION pg_catalog.pg_ts_config_is_visible(bigint) RETURNS boolean LANGUAGE sql STABLE STRICT AS 'SELECT true';
CREATE FUNCTION pg_catalog.pg_ts_dict_is_visible(bigint) RETURNS boolean LANGUAGE sql STABLE STRICT AS 'SELECT true';
CREATE FUNCTION pg_catalog.pg_ts_parser_is_visible(bigint) RETURNS boolean LANGUAGE sql STABLE STRICT AS 'SELECT true';
CREATE FUNCTION pg_catalog.pg_ts_template_is_visible(bigint) RETURNS boolean LANGUAGE sql STABLE STRICT AS 'SELECT true';
CREATE FUNCTION pg_catalog.row_security_active(regclass) RETURNS boolean LANGUAGE sql STABLE STRICT
    AS $$SELECT relrowsecurity AND NOT (rolsuper OR rolbypassrls) AND (relforcerowsecurity OR NOT pg_has_role(relowner, 'USAGE'))
    FROM pg_catalog.pg_class c, pg_catalog.pg_roles WHERE c.oid = $1 AND rolname = current_user$$;

CREATE FUNCTION pg_catalog.aclexplode(text[], OUT grantor oid, OUT grantee oid, OUT privilege_type text, OUT is_grantable boolean)
    RETURNS SETOF record LANGUAGE sql STABLE STRICT
    AS $$SELECT coalesce(to_regrole(m[3])::oid, 0), CASE m[1] WHEN '' THEN 0 ELSE to_regrole(m[1])::oid END, p.name, strpos(m[2], p.letter || '*') > 0
        FROM unnest($1) WITH ORDINALITY AS a (item, place),
            regexp_match(regexp_replace(regexp_replace(item, '^(\w+)=', '"\1"='), '/(\w+)$', '/"\1"'), '^((?:"[^"]*")*)=([a-zA-Z*]*)/(.*)$') AS m,
            (VALUES (1, 'a', 'INSERT'), (2, 'r', 'SELECT'), (3, 'w', 'UPDATE'), (4, 'd', 'DELETE'), (5, 'D', 'TRUNCATE'), (6, 'x', 'REFERENCES'),
                (7, 't', 'TRIGGER'), (8, 'X', 'EXECUTE'), (9, 'U', 'USAGE'), (10, 'C', 'CREATE'), (11, 'T', 'TEMPORARY'), (12, 'c', 'CONNECT'),
                (13, 'm', 'MAINTAIN')) AS p (place, letter, name)
        WHERE strpos(m[2], p.letter) > 0 ORDER BY a.place, p.place$$;

CREATE FUNCTION pg_catalog.pg_relation_is_updatable(regclass, boolean) RETURNS integer LANGUAGE sql STABLE STRICT
    AS $$SELECT coalesce((SELECT 28 FROM pg_catalog.pg_class c WHERE oid = $1 AND (relkind IN ('r', 'p') OR relkind = 'v' AND EXISTS (
        SELECT FROM information_schema.views WHERE table_name = relname AND to_regnamespace(quote_ident(table_schema)) = relnamespace
            AND is_updatable = 'YES'))), 0)$$;

CREATE FUNCTION information_schema._pg_truetypid(pg_attribute record, pg_type record) RETURNS oid LANGUAGE sql IMMUTABLE
    AS $$SELECT CASE WHEN ($2).typtype = 'd' THEN ($2).typbasetype ELSE ($1).atttypid END$$;

CREATE FUNCTION information_schema._pg_truetypmod(pg_attribute record, pg_type record) RETURNS integer LANGUAGE sql IMMUTABLE
    AS $$SELECT CASE WHEN ($2).typtype = 'd' THEN ($2).typtypmod ELSE ($1).atttypmod END$$;

CREATE FUNCTION pg_catalog.pg_index_column_has_property(regclass, integer, text) RETURNS boolean LANGUAGE sql STABLE STRICT
    AS $$SELECT CASE WHEN lower($3) = 'returnable' THEN is_btree WHEN lower($3) IN ('orderable', 'distance_orderable') AND NOT is_key THEN false
        WHEN is_key THEN CASE lower($3)
            WHEN 'asc' THEN is_btree AND bits & 1 = 0 WHEN 'desc' THEN is_btree AND bits & 1 = 1
            WHEN 'nulls_first' THEN is_btree AND bits & 2 = 2 WHEN 'nulls_last' THEN is_btree AND bits & 2 = 0
            WHEN 'orderable' THEN is_btree WHEN 'search_array' THEN is_btree WHEN 'search_nulls' THEN is_btree
            WHEN 'distance_orderable' THEN false END END
    FROM (SELECT c.relam = 403 AS is_btree, $2 <= i.indnkeyatts AS is_key, i.indoption[$2 - 1]::integer AS bits
        FROM pg_catalog.pg_index i JOIN pg_catalog.pg_class c ON c.oid = i.indexrelid WHERE i.indexrelid = $1 AND $2 BETWEEN 1 AND i.indnatts) k$$;

CREATE FUNCTION pg_catalog.xml_is_well_formed(text) RETURNS boolean LANGUAGE sql STABLE STRICT AS $$SELECT CASE current_setting('xmloption')
    WHEN 'document' THEN pg_catalog.xml_is_well_formed_document($1) ELSE pg_catalog.xml_is_well_formed_content($1) END$$;
