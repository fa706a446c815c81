//! Finds what cannot be taken over. It changes neither side: the schema is tried on a database in memory.

use super::database::{self, DatabaseStatement};
use super::facts::Fact;
use super::schema::{self, Step};
use super::settings::{self, Setting};
use super::source::Source;
use super::sql::Sql;
use super::tables::{Following, Tables, USER_RELATIONS};
use super::{is_unsupported, large_objects, privileges, refused, refused_writes, roles, say, target};
use orrerydb::{Database, Result};
use std::collections::BTreeSet;

/// Each of these queries gives one finding a row.
const SOURCE_BLOCKERS: &[&str] = &[
    "SELECT 'wal_level must be logical: set it, and restart the source' WHERE current_setting('wal_level') <> 'logical'",
    "SELECT 'the source is a standby: connect to its primary' WHERE pg_is_in_recovery()",
    "SELECT 'two free replication slots are needed: raise max_replication_slots' FROM pg_replication_slots
        HAVING count(*) + 2 > current_setting('max_replication_slots')::int",
    "SELECT 'the role needs CREATE on the source database, for a publication' WHERE NOT has_database_privilege(current_database(), 'CREATE')",
    "SELECT 'two WAL senders are needed: raise max_wal_senders' WHERE current_setting('max_wal_senders')::int < 2",
    "SELECT 'the source would take the migration for a synchronous standby: replace * in synchronous_standby_names by names'
        WHERE current_setting('synchronous_standby_names') LIKE '%*%'",
];
const SOURCE_LOSSES: &[&str] = &[
    "SELECT 'the ICU rules of the database' FROM pg_database d WHERE datname = current_database() AND to_jsonb(d) ->> 'daticurules' <> ''",
];
const SOURCE_NOTES: &[&str] = &[
    "SELECT 'nothing limits the WAL that the source keeps for a stopped migration: max_slot_wal_keep_size would'
        WHERE current_setting('max_slot_wal_keep_size', true) = '-1'",
    "SELECT format('publication %I is not copied', pubname) FROM pg_publication",
    "SELECT format('subscription %I is not copied', subname) FROM pg_subscription JOIN pg_database d ON d.oid = subdbid
        WHERE datname = current_database()",
];

/// What a new migration does.
#[derive(Default)]
pub struct Plan {
    pub locale: Option<String>,
    pub role_statements: Vec<String>,
    pub database_statements: Vec<DatabaseStatement>,
    pub steps: Vec<Step>,
    pub tables: Tables,
    pub facts: BTreeSet<(Fact, String)>,
    left_out_table_count: usize,
    blockers: Vec<String>,
    losses: Vec<String>,
    notes: Vec<String>,
}

/// Prints the findings. `target` is `None` for a file that does not exist yet. Errors: 55000 if they forbid the migration.
pub fn run(source: &mut Source<'_>, target: Option<&mut Box<dyn Sql>>, allows_losses: bool) -> Result<Plan> {
    let mut plan = Plan {
        blockers: source.client.values(&SOURCE_BLOCKERS.join(";"))?,
        losses: source_losses(source)?,
        notes: source.client.values(&SOURCE_NOTES.join(";"))?,
        facts: source.selection.facts(),
        ..Plan::default()
    };
    plan.blockers.extend(source.selection.unmatched(&mut source.client)?);
    plan.facts.extend(plan.losses.iter().map(|loss| (Fact::AcceptedLoss, loss.clone())));
    plan.facts
        .extend(source.scope()?.inaccessible.keys().map(|oid| (Fact::InaccessibleRelation, oid.to_string())));
    if let Err(error) = source.replication() {
        source.client.run("SELECT 1")?;
        plan.blockers.push(format!("the role cannot open a replication connection ({})", error.message()));
    }
    let scratch = &mut Database::in_memory()?.connect();
    target::configure(scratch)?;
    let mut own_role = scratch.value("SELECT current_user")?;
    if let Some(target) = target {
        own_role = target.value("SELECT current_user")?;
        roles::mirror(&mut **target, scratch)?;
        plan.blockers.extend(target.values(
            "SELECT 'the target is not empty: it has large objects' FROM pg_largeobject_metadata LIMIT 1",
        )?);
        let used = target.value(&format!("SELECT min(relname::text) FROM {USER_RELATIONS} WHERE relnamespace::regnamespace::text <> 'orrery'"))?;
        plan.blockers
            .extend((!used.is_empty()).then(|| format!("the target is not empty: it has \"{used}\"")));
    }
    target::match_version(scratch, source)?;
    let tried = plan.try_all(source, scratch, &own_role);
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
    say(format_args!("checked: {} tables can be taken over", plan.tables.len() - plan.left_out_table_count));
    Ok(plan)
}

/// What the source's catalog alone shows to be lost. The switch asks again.
pub fn source_losses(source: &mut Source<'_>) -> Result<Vec<String>> {
    let mut losses = source.client.values(&SOURCE_LOSSES.join(";"))?;
    losses.extend(large_objects::losses(&mut source.client)?);
    losses.extend(source.scope()?.inaccessible.into_values());
    Ok(losses)
}

impl Plan {
    /// `own_role` runs the migration in the target. It has to be a superuser there, so its privileges are not compared.
    fn try_all(&mut self, source: &mut Source<'_>, scratch: &mut dyn Sql, own_role: &str) -> Result<()> {
        let locale = database::locale(&mut source.client)?;
        self.notes.extend(database::unordered_indexes(&mut source.client)?);
        match database::set_locale(scratch, &locale) {
            Ok(()) => self.locale = Some(locale),
            Err(error) => self.losses.push(format!("the locale {locale}: {}", error.message())),
        }
        let known_roles = scratch.values("SELECT rolname FROM pg_roles")?;
        let mut roles = self.try_roles(&mut source.client, scratch, &known_roles)?;
        for statement in database::access(source)? {
            match statement.run(scratch) {
                Ok(()) => self.database_statements.push(statement),
                Err(error) => self.losses.push(format!("{}: {}", statement.parts.join(" "), error.message())),
            }
        }
        let settings = settings::read(source)?;
        self.try_schema(source, scratch, &settings)?;
        self.losses.extend(refused_writes::find(source)?);
        self.try_settings(scratch, &settings, &known_roles);
        if source.major_version > 15 {
            self.database_statements
                .push(DatabaseStatement::new("ALTER DATABASE", "SET orrery.postgres_version TO 18"));
            self.notes.push(
                "the target will report PostgreSQL 18, by its setting orrery.postgres_version".to_owned(),
            );
        }
        roles.remove(own_role);
        let differences = privileges::compare(source, scratch, &roles)?;
        self.losses.extend(privileges::describe(&differences));
        self.facts.extend(differences.into_iter().map(|difference| (Fact::AcceptedLoss, difference.text)));
        self.facts.extend(roles.into_iter().map(|role| (Fact::Role, role)));
        Ok(())
    }

    fn try_settings(&mut self, scratch: &mut dyn Sql, settings: &[Setting], known_roles: &[String]) {
        for setting in settings {
            self.facts.insert((Fact::Setting, setting.fact()));
            let statement = setting.statement(known_roles);
            if setting.role.is_none() && setting.name == "default_transaction_read_only" {
                self.notes.push(format!(
                    "{} is not copied: it may only be there to stop the source's writers",
                    setting.label()
                ));
            } else if let Err(error) = statement.run(scratch) {
                self.notes.push(format!("{} is not copied: {}", setting.label(), error.message()));
            } else {
                self.database_statements.push(statement);
            }
        }
    }

    fn try_schema(
        &mut self,
        source: &mut Source<'_>,
        scratch: &mut dyn Sql,
        settings: &[Setting],
    ) -> Result<()> {
        (self.tables, self.steps) = schema::read_with_tables(source, true)?;
        for step in &mut self.steps {
            scratch.run("BEGIN")?;
            let failure = schema::attempt_step(scratch, &step.sql, settings)?;
            scratch.run("COMMIT")?;
            // A view's query may fail only because the tables are empty.
            if let Some(error) = failure
                && (schema::refreshed_view(&step.sql).is_none() || is_unsupported(&error))
            {
                step.is_left_out = true;
                self.losses.push(format!("{}: {}", schema::summary(&step.sql), error.message()));
            }
        }
        for table in self.tables.values() {
            let name = &table.name;
            if !scratch.has_relation(name)? {
                self.left_out_table_count += 1;
                self.losses.push(format!("the rows of table {name}"));
            } else if table.following == Following::Inserts {
                self.notes.push(format!("table {name} has no replica identity that can be published: only its inserts are followed, and the switch copies it again if it differs"));
            } else if table.following == Following::Nothing {
                self.notes.push(format!("table {name} is copied during the switch: to be followed it must be logged and have a replica identity that can be published"));
            }
        }
        Ok(())
    }

    /// Returns the names of the source's roles. One that the target has already gains nothing but what the schema grants it.
    fn try_roles(
        &mut self,
        source: &mut dyn Sql,
        scratch: &mut dyn Sql,
        known: &[String],
    ) -> Result<BTreeSet<String>> {
        let mut names = BTreeSet::new();
        for role in roles::read(source)? {
            let name = &role.name;
            names.insert(name.clone());
            if known.contains(name) {
                self.notes.push(format!(
                    "role \"{name}\" exists in the target, and keeps its password, attributes and memberships"
                ));
            } else if let Err(error) = scratch.run(&role.create) {
                self.losses.push(format!("role \"{name}\": {}", error.message()));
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
        Ok(names)
    }
}
