//! Finds what cannot be taken over. It changes neither side: the schema is tried on a database in memory.

use super::schema::{self, Step};
use super::source::Source;
use super::sql::{Sql, literal};
use super::tables::{self, Following, Tables, USER_RELATIONS};
use super::{refused, roles, say, target};
use orrerydb::{Database, Result};
use std::collections::BTreeSet;

/// Each of these queries gives one finding a row. `$relations` stands for [`USER_RELATIONS`].
const SOURCE_BLOCKERS: &[&str] = &[
    "SELECT 'wal_level must be logical: set it, and restart the source' WHERE current_setting('wal_level') <> 'logical'",
    "SELECT 'the source is a standby: connect to its primary' WHERE pg_is_in_recovery()",
    "SELECT 'two free replication slots are needed: raise max_replication_slots' FROM pg_replication_slots
        HAVING count(*) + 2 > current_setting('max_replication_slots')::int",
    "SELECT 'the role needs CREATE on the source database, for a publication' WHERE NOT has_database_privilege(current_database(), 'CREATE')",
    "SELECT format('the role must own table %s to publish it', c.oid::regclass) FROM $relations
        WHERE relkind = 'r' AND NOT pg_has_role(relowner, 'USAGE')",
    "SELECT format('the role cannot read all of %s', c.oid::regclass) FROM $relations WHERE relkind IN ('r', 'p', 'S')
        AND NOT (has_schema_privilege(relnamespace, 'USAGE') AND has_table_privilege(c.oid, 'SELECT') AND NOT row_security_active(c.oid))",
];
const SOURCE_LOSSES: &[&str] =
    &["SELECT format('large objects (%s)', count(*)) FROM pg_largeobject_metadata HAVING count(*) > 0"];
const SOURCE_NOTES: &[&str] = &[
    "SELECT format('the source sorts text by %s; the default collation of Orrery is C', datcollate) FROM pg_database
        WHERE datname = current_database() AND datcollate NOT IN ('C', 'POSIX')",
    "SELECT 'the privileges on the database itself are not copied' FROM pg_database WHERE datname = current_database() AND datacl IS NOT NULL",
    "SELECT format('the default of %s for %s is not copied', split_part(unnest(setconfig), '=', 1),
        coalesce('role ' || nullif(setrole, 0)::regrole, 'the database'))
        FROM pg_db_role_setting WHERE setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))",
    "SELECT format('publication %I is not copied', pubname) FROM pg_publication",
    "SELECT format('subscription %I is not copied', subname) FROM pg_subscription JOIN pg_database d ON d.oid = subdbid
        WHERE datname = current_database()",
    "SELECT format('table %s is unlogged', c.oid::regclass) FROM $relations WHERE relkind = 'r' AND relpersistence = 'u'",
];

/// What a new migration does.
#[derive(Default)]
pub struct Plan {
    pub role_statements: Vec<String>,
    pub steps: Vec<Step>,
    pub tables: Tables,
    pub left_out_tables: BTreeSet<u32>,
    blockers: Vec<String>,
    losses: Vec<String>,
    notes: Vec<String>,
}

/// Prints the findings. `target` is `None` for a file that does not exist yet. Errors: 55000 if they forbid the migration.
pub fn run(source: &mut Source<'_>, target: Option<&mut Box<dyn Sql>>, allows_losses: bool) -> Result<Plan> {
    let mut ask =
        |queries: &[&str]| source.client.values(&queries.join(";").replace("$relations", USER_RELATIONS));
    let mut plan = Plan {
        blockers: ask(SOURCE_BLOCKERS)?,
        losses: ask(SOURCE_LOSSES)?,
        notes: ask(SOURCE_NOTES)?,
        ..Plan::default()
    };
    if let Err(error) = source.replication() {
        source.client.run("SELECT 1")?;
        plan.blockers.push(format!("the role cannot open a replication connection ({})", error.message()));
    }
    let mut known_roles = Vec::new();
    if let Some(target) = target {
        known_roles = target.values("SELECT rolname FROM pg_roles")?;
        let used = target.value(&format!("SELECT min(relname::text) FROM {USER_RELATIONS} WHERE relnamespace::regnamespace::text <> 'orrery'"))?;
        plan.blockers
            .extend((!used.is_empty()).then(|| format!("the target is not empty: it has \"{used}\"")));
    }
    let tried = plan.try_schema(source, known_roles);
    for (label, lines) in
        [("must be fixed", &plan.blockers), ("cannot be taken over", &plan.losses), ("note", &plan.notes)]
    {
        lines.iter().for_each(|it| say(format_args!("{label}: {it}")));
    }
    tried?;
    if !plan.blockers.is_empty() {
        return Err(refused("the migration cannot begin; nothing was changed"));
    }
    if !plan.losses.is_empty() && !allows_losses {
        return Err(refused("not everything can be taken over; nothing was changed")
            .with_hint("Change the source, or leave these objects out with --skip-unsupported."));
    }
    say(format_args!("checked: {} tables can be taken over", plan.tables.len() - plan.left_out_tables.len()));
    Ok(plan)
}

impl Plan {
    fn try_schema(&mut self, source: &mut Source<'_>, known_roles: Vec<String>) -> Result<()> {
        let scratch = &mut Database::in_memory()?.connect();
        target::configure(scratch)?;
        self.try_roles(&mut source.client, scratch, known_roles)?;
        (self.tables, self.steps) = (tables::read(&mut source.client)?, schema::read(source)?);
        for step in &mut self.steps {
            // A view's query may fail only because the tables are empty.
            let suffix = if step.sql.starts_with("REFRESH") { " WITH NO DATA" } else { "" };
            if let Err(error) = scratch.run(&format!("{}{suffix}", step.sql)) {
                step.is_left_out = true;
                self.losses.push(format!("{}: {}", schema::summary(&step.sql), error.message()));
            }
        }
        for (oid, table) in &self.tables {
            let name = &table.name;
            if scratch.value(&format!("SELECT to_regclass({}) IS NULL", literal(name)))? == "t" {
                self.left_out_tables.insert(*oid);
                self.losses.push(format!("the rows of table {name}"));
            } else if table.following == Following::Inserts {
                self.notes.push(format!("table {name} has no replica identity: only its inserts are followed, and the switch copies it again if it differs"));
            } else if table.following == Following::Nothing {
                self.notes.push(format!("table {name} is copied during the switch: to be followed it must be logged and have a replica identity"));
            }
        }
        Ok(())
    }

    /// A role that the target has already gains nothing but what the schema grants it.
    fn try_roles(
        &mut self,
        source: &mut dyn Sql,
        scratch: &mut dyn Sql,
        mut known: Vec<String>,
    ) -> Result<()> {
        let built_in = scratch.values("SELECT rolname FROM pg_roles")?;
        if known.is_empty() {
            known.clone_from(&built_in);
        }
        for role in roles::read(source)? {
            let name = &role.name;
            if !built_in.contains(name)
                && let Err(error) = scratch.run(&role.create)
            {
                self.losses.push(format!("role \"{name}\": {}", error.message()));
            } else if known.contains(name) {
                self.notes.push(format!(
                    "role \"{name}\" exists in the target, and keeps its attributes and memberships"
                ));
            } else {
                self.notes
                    .extend(role.is_superuser.then(|| format!("role \"{name}\" is created as a superuser")));
                self.notes.extend(
                    role.lacks_password.then(|| format!("role \"{name}\" is created without a password")),
                );
                self.role_statements.push(role.create);
            }
        }
        for membership in roles::memberships(source)?.into_iter().filter(|it| !known.contains(&it.member)) {
            match scratch.run(&membership.grant) {
                Ok(()) => self.role_statements.push(membership.grant),
                Err(error) => self.losses.push(format!("{}: {}", membership.grant, error.message())),
            }
        }
        Ok(())
    }
}

/// For the switch: the source may have gained such objects since the check.
pub fn refuse_losses(source: &mut Source<'_>) -> Result<()> {
    for query in SOURCE_LOSSES {
        if let Some(loss) = source.client.values(query)?.pop() {
            return Err(refused(format!("{loss} cannot be taken over, so the switch was not made"))
                .with_hint("--skip-unsupported leaves them out."));
        }
    }
    Ok(())
}
