SELECT n.nspname AS schema, c.relname AS name, c.oid::regclass::text AS sql_name,
       CASE c.relkind WHEN 'v' THEN 'view' WHEN 'm' THEN 'materialized view' ELSE 'table' END AS kind,
       d.description AS comment, a.columns, coalesce(k.keys, '[]') AS keys, coalesce(i.indexes, '[]') AS indexes
FROM pg_catalog.pg_class c
JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
JOIN (SELECT attrelid,
             json_agg(json_build_object('name', attname, 'type', format_type(atttypid, atttypmod), 'not_null', attnotnull,
                                        'comment', description, 'labels', labels) ORDER BY attnum) AS columns
      FROM pg_catalog.pg_attribute
      LEFT JOIN pg_catalog.pg_description ON objoid = attrelid AND objsubid = attnum
      LEFT JOIN (SELECT enumtypid, string_agg(quote_literal(enumlabel), ', ' ORDER BY enumsortorder) AS labels
                 FROM pg_catalog.pg_enum GROUP BY 1) e ON enumtypid = atttypid
      WHERE attnum > 0 AND NOT attisdropped AND has_column_privilege(attrelid, attnum, 'SELECT')
      GROUP BY 1) a ON a.attrelid = c.oid
LEFT JOIN (SELECT conrelid, json_agg(pg_get_constraintdef(oid) ORDER BY contype <> 'p', conname) AS keys
           FROM pg_catalog.pg_constraint WHERE contype IN ('p', 'u', 'f') GROUP BY 1) k ON k.conrelid = c.oid
LEFT JOIN (SELECT indrelid, json_agg(pg_get_indexdef(indexrelid) ORDER BY indexrelid) AS indexes
           FROM pg_catalog.pg_index WHERE NOT indisprimary GROUP BY 1) i ON i.indrelid = c.oid
LEFT JOIN pg_catalog.pg_description d ON d.objoid = c.oid AND d.objsubid = 0 AND d.classoid = 'pg_catalog.pg_class'::regclass
WHERE c.relkind IN ('r', 'p', 'v', 'm') AND NOT c.relispartition AND has_schema_privilege(n.oid, 'USAGE')
  AND n.nspname NOT IN ('pg_catalog', 'information_schema', 'orrery')
ORDER BY 1, 2
