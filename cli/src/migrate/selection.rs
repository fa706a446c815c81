//! Which schemas and relations are taken over: those that the options select, and that the source's role can read and publish.

use super::facts::Fact;
use super::source::Source;
use super::sql::{Sql, identifier, literal, number, select};
use super::tables::USER_RELATIONS;
use super::words::{split, unquoted};
use clap::Args;
use orrerydb::Result;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Args, Clone, Debug, Default, PartialEq, Eq)]
pub struct Selection {
    /// Take over only these schemas. A pattern may have * and ?, and each of these options may be repeated
    #[arg(long, short = 'n', value_name = "PATTERN")]
    schema: Vec<String>,
    /// Leave out these schemas
    #[arg(long, short = 'N', value_name = "PATTERN")]
    exclude_schema: Vec<String>,
    /// Take over only these tables and views, with their partitions
    #[arg(long, value_name = "PATTERN")]
    table: Vec<String>,
    /// Leave out these tables, views and sequences
    #[arg(long, value_name = "PATTERN")]
    exclude_table: Vec<String>,
}

/// What a selection comes to in the source's current schema.
#[derive(Default, PartialEq, Eq)]
pub struct Scope {
    pub relations: BTreeSet<u32>,
    /// Why each of these selected relations cannot be taken over.
    pub inaccessible: BTreeMap<u32, String>,
    /// The options that make `pg_dump` leave out the rest. With its options that include, it would drop types and extensions too.
    pub dump_options: Vec<String>,
}

struct Relation {
    quoted_name: String,
    /// The table of which it is a partition, or which owns this sequence.
    parent: Option<u32>,
    is_in_schemas: bool,
    is_included: bool,
    is_excluded: bool,
    obstacle: Option<String>,
}

impl Selection {
    pub fn read(target: &mut dyn Sql) -> Result<Selection> {
        let mut read = |fact: Fact| fact.read(target).map(Vec::from_iter);
        Ok(Selection {
            schema: read(Fact::SchemaPattern)?,
            exclude_schema: read(Fact::ExcludedSchemaPattern)?,
            table: read(Fact::TablePattern)?,
            exclude_table: read(Fact::ExcludedTablePattern)?,
        })
    }

    pub fn facts(&self) -> BTreeSet<(Fact, String)> {
        let lists = [
            (Fact::SchemaPattern, &self.schema),
            (Fact::ExcludedSchemaPattern, &self.exclude_schema),
            (Fact::TablePattern, &self.table),
            (Fact::ExcludedTablePattern, &self.exclude_table),
        ];
        lists
            .into_iter()
            .flat_map(|(fact, patterns)| patterns.iter().map(move |pattern| (fact, pattern.clone())))
            .collect()
    }

    /// A condition on `nspname`.
    pub fn schema_condition(&self) -> String {
        let included = any(&self.schema, matches_schema);
        format!(
            "(({} OR {included}) AND NOT {})",
            self.schema.is_empty(),
            any(&self.exclude_schema, matches_schema)
        )
    }

    /// Describes each pattern that matches nothing, and so is likely to be misspelt.
    pub fn unmatched(&self, source: &mut dyn Sql) -> Result<Vec<String>> {
        let schemas =
            self.schema.iter().chain(&self.exclude_schema).map(|pattern| (pattern, matches_schema(pattern)));
        let tables =
            self.table.iter().chain(&self.exclude_table).map(|pattern| (pattern, matches_table(pattern)));
        let mut findings = Vec::new();
        for (pattern, condition) in schemas.chain(tables) {
            let query = format!(
                "SELECT count(*) FROM pg_namespace n LEFT JOIN pg_class ON relnamespace = n.oid WHERE {condition}"
            );
            if source.value(&query)? == "0" {
                findings.push(format!("the pattern {pattern} matches nothing"));
            }
        }
        Ok(findings)
    }
}

impl Source<'_> {
    pub fn scope(&mut self) -> Result<Scope> {
        let mut scope = Scope::default();
        let other_schemas = format!(
            "SELECT nspname FROM pg_namespace WHERE nspname !~ '^pg_' AND NOT {} ORDER BY 1",
            self.selection.schema_condition()
        );
        for name in self.client.values(&other_schemas)? {
            scope.dump_options.push(format!("--exclude-schema={}", identifier(&name)));
        }
        let relations = self.relations()?;
        for (oid, relation) in &relations {
            // Partitions and owned sequences go with their tables.
            let lineage = || std::iter::successors(Some(relation), |child| relations.get(&child.parent?));
            let is_selected = lineage().any(|member| member.is_included)
                && lineage().any(|member| member.is_in_schemas)
                && !lineage().any(|member| member.is_excluded);
            if is_selected
                && lineage().all(|member| member.obstacle.is_none() || !member.is_in_schemas)
                && relation.is_in_schemas
            {
                scope.relations.insert(*oid);
                continue;
            }
            if is_selected && let Some(obstacle) = &relation.obstacle {
                scope.inaccessible.insert(*oid, obstacle.clone());
            }
            if relation.is_in_schemas {
                scope.dump_options.push(format!("--exclude-table={}", relation.quoted_name));
            }
        }
        Ok(scope)
    }

    fn relations(&mut self) -> Result<BTreeMap<u32, Relation>> {
        let in_schemas = self.selection.schema_condition();
        let includes_all = self.selection.table.is_empty();
        let included = any(&self.selection.table, matches_table);
        let excluded = any(&self.selection.exclude_table, matches_table);
        // Any table's default may use a sequence that no table owns, so `--table` keeps those.
        let query = format!(
            "SELECT c.oid, nspname, relname, coalesce(inhparent, refobjid), {in_schemas},
                {includes_all} OR {included} OR relkind = 'S' AND refobjid IS NULL, {excluded},
                format(CASE WHEN NOT {in_schemas} THEN 'partition %s is in a schema that is not selected'
                    WHEN relkind = 'r' AND NOT pg_has_role(relowner, 'USAGE') THEN 'the role must own table %s to publish it'
                    WHEN relkind IN ('r', 'p', 'S') AND NOT (has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT'))
                        THEN 'the role cannot read %s'
                    WHEN relkind = 'r' AND row_security_active(c.oid) THEN 'the role cannot read all of %s without BYPASSRLS' END, c.oid::regclass)
            FROM {USER_RELATIONS} JOIN pg_namespace n ON n.oid = relnamespace
            LEFT JOIN pg_inherits ON relispartition AND inhrelid = c.oid
            LEFT JOIN pg_depend ON relkind = 'S' AND objid = c.oid AND classid = 'pg_class'::regclass AND refclassid = classid AND deptype IN ('a', 'i')
            WHERE relkind IN ('r', 'p', 'S', 'v', 'm', 'f')"
        );
        let mut relations = BTreeMap::new();
        for [oid, schema, name, parent, in_schemas, included, excluded, obstacle] in
            select(&mut self.client, &query)?
        {
            let relation = Relation {
                quoted_name: format!("{}.{}", identifier(&schema), identifier(&name)),
                parent: (!parent.is_empty()).then(|| number(&parent)).transpose()?,
                is_in_schemas: in_schemas == "t",
                is_included: included == "t",
                is_excluded: excluded == "t" || self.left_out_oids.contains(&oid),
                obstacle: (!obstacle.is_empty()).then_some(obstacle),
            };
            relations.insert(number(&oid)?, relation);
        }
        Ok(relations)
    }
}

fn any(patterns: &[String], matches: fn(&str) -> String) -> String {
    format!(
        "(false{})",
        String::from_iter(patterns.iter().map(|pattern| format!(" OR {}", matches(pattern))))
    )
}

fn matches_schema(pattern: &str) -> String {
    matches_name("nspname", pattern)
}

fn matches_table(pattern: &str) -> String {
    match split(pattern, b".")[..] {
        [schema, name] => format!("{} AND {}", matches_schema(schema), matches_name("relname", name)),
        _ => matches_name("relname", pattern),
    }
}

fn matches_name(column: &str, pattern: &str) -> String {
    let name = literal(&unquoted(pattern));
    if pattern.starts_with('"') {
        return format!("{column} = {name}");
    }
    let escaped = name.replace('\\', "\\\\").replace('%', "\\%").replace('_', "\\_");
    format!("{column} LIKE {}", escaped.replace('*', "%").replace('?', "_"))
}
