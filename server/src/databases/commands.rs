//! CREATE DATABASE, DROP DATABASE and ALTER DATABASE … RENAME. `caller` is the catalog as the session that runs the command sees it.

use super::{Databases, TEMPLATE};
use crate::best_effort::best_effort;
use crate::clients::{Clients, Entry};
use crate::database::{Database, no_database};
use crate::roles::Draft;
use orrery_base::{Duty, Error, Result, SqlState};
use orrery_engine::{DatabaseCommand, Mailbox, Tag};
use orrery_store::Cluster;
use orrery_types::catalog::access::server::{ListedDatabase, ListedRole};
use orrery_types::catalog::access::{Attribute, DatabaseFlags, RoleId, no_role};
use orrery_types::catalog::locale::{Locale, LocaleOptions};
use orrery_types::catalog::{Catalog, CatalogFormat};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The name that stands for an empty database.
const EMPTY_TEMPLATE: &str = "template0";
/// How long a command waits for others to leave a database, as in PostgreSQL.
const LEAVING_TIME: Duration = Duration::from_secs(5);

/// A database to be made.
struct New<'a> {
    name: &'a str,
    /// The key of its owner.
    owner: RoleId,
    flags: DatabaseFlags,
    template: Option<&'a str>,
    /// The database in which the command runs.
    origin: Option<&'a str>,
    locale: Locale,
}

impl Databases {
    /// Errors: 42501, 3D000, 42P04, 55006, the disk's; 40001 on a cluster's node.
    pub(crate) async fn run(
        &self,
        caller: &Catalog,
        command: &DatabaseCommand,
        clients: &Clients,
    ) -> Result<Tag> {
        let user = caller.access.name_of(caller.viewer.current);
        let mut tag = Tag { command: command.tag(), row_count: None, notice: None };
        let _changing = self.begin_change().await?;
        if let Some(replicated) = &self.replicated {
            if let DatabaseCommand::Drop { name, .. } | DatabaseCommand::Rename { name, .. } = command
                && *name == replicated.records.node.first.name
            {
                return Err(Error::new(
                    SqlState::OBJECT_IN_USE,
                    "a cluster's first database cannot be dropped or renamed",
                ));
            }
            self.lead_all().await?;
        }
        match command {
            DatabaseCommand::TransferLeadership { .. } | DatabaseCommand::RemoveNode { .. } => {
                return Err(Error::internal("ALTER CLUSTER is the node's to run"));
            }
            DatabaseCommand::Create { name, owner, template, flags, locale } => {
                self.create(caller, name, (owner.as_deref(), template.as_deref()), *flags, locale).await?;
                tracing::info!(database = name, user, "created a database");
            }
            DatabaseCommand::Drop { name, if_exists, force } => {
                match self.drop_one(caller, name, *force, clients).await {
                    Ok(()) => tracing::info!(database = name, user, "dropped a database"),
                    Err(error) if *if_exists && error.code() == SqlState::INVALID_CATALOG_NAME => {
                        tag.notice = Some(format!("{}, skipping", error.message()));
                    }
                    Err(error) => return Err(error),
                }
            }
            DatabaseCommand::Rename { name, to } => {
                self.rename(caller, name, to, clients).await?;
                tracing::info!(database = name, to, user, "renamed a database");
            }
        }
        Ok(tag)
    }

    /// Prepares a cluster for CREATE DATABASE. The caller's catalog is out of date afterwards.
    pub(crate) async fn allow_several(&self, caller: &Catalog) -> Result<()> {
        require_createdb(caller, "create database")?;
        let _changing = self.begin_change().await?;
        self.start_registry().await
    }

    /// Makes one of the databases that always exist, unless it is there.
    pub(super) async fn create_initial(&self, name: &str) -> Result<()> {
        if self.names()?.iter().any(|it| it == name) {
            return Ok(());
        }
        let flags = DatabaseFlags { is_template: name == TEMPLATE, ..DatabaseFlags::default() };
        self.make(New {
            name,
            owner: RoleId::BUILT_IN,
            flags,
            locale: self.locale.clone().unwrap_or_default(),
            template: None,
            origin: None,
        })
        .await
    }

    async fn create(
        &self,
        caller: &Catalog,
        name: &str,
        (owner, template): (Option<&str>, Option<&str>),
        flags: DatabaseFlags,
        locale: &LocaleOptions,
    ) -> Result<()> {
        require_createdb(caller, "create database")?;
        let named = |name| caller.access.role_named(name).map(|it| it.id).ok_or_else(|| no_role(name));
        let owner = owner.map_or(Ok(caller.viewer.current), named)?;
        caller.require_member(owner)?;
        self.require_free(name)?;
        let template = match template.unwrap_or(TEMPLATE) {
            EMPTY_TEMPLATE => None,
            TEMPLATE if !self.names()?.iter().any(|it| it == TEMPLATE) => None,
            template => self.is_worth_copying(caller, template).await?.then_some(template),
        };
        let inherited = self.inherited_locale(template).await?;
        let mut locale = locale.over(&inherited)?;
        // Releases before format 12 took C.UTF-8 for C, so the tables of a template that was made with it have C's rules.
        if let Some(template) = template.filter(|_| inherited.is_plain() && locale.rules.language.is_none()) {
            let database = self.find_while_changing(template).await?;
            if !database.runner().run(database.engine.committed_catalog()).await?.tables.is_empty() {
                locale = inherited;
            }
        }
        if let Some(replicated) = self.replicated.as_ref().filter(|_| !locale.is_plain()) {
            let node = &replicated.records.node;
            let first = self.find_while_changing(&node.first.name).await?;
            caller
                .format
                .max(node.common_format(&first.member().status()))
                .require(CatalogFormat::V12, "a locale")?;
        }
        self.make(New {
            name,
            locale,
            owner: caller.access.key_of(owner),
            flags,
            template,
            origin: Some(caller.database_name()),
        })
        .await
    }

    /// The locale of a new database that names none: that of the template which it copies, or the server's option, or that of `template1`.
    async fn inherited_locale(&self, copied: Option<&str>) -> Result<Locale> {
        match (copied, &self.locale) {
            (Some(template), _) => {
                let database = self.find_while_changing(template).await?;
                Ok((*database.runner().run(database.engine.committed_catalog()).await?.locale).clone())
            }
            (None, Some(locale)) => Ok(locale.clone()),
            (None, None) => Locale::parse(
                self.roles
                    .list()
                    .database_named(TEMPLATE)
                    .and_then(|(_, listed)| listed.security.locale.clone())
                    .as_deref()
                    .unwrap_or("C"),
            ),
        }
    }

    /// Errors: 3D000; 42501 unless it is the caller's, or is marked as a template.
    async fn is_worth_copying(&self, caller: &Catalog, template: &str) -> Result<bool> {
        let database = self.find_while_changing(template).await?;
        let catalog = database.runner().run(database.engine.committed_catalog()).await?;
        let is_template =
            self.roles.list().database_named(template).is_some_and(|it| it.1.security.database.is_template);
        if !is_template && template != TEMPLATE {
            require_owner(caller, template)?;
        }
        // An empty file is made much faster than a copy.
        Ok(template != TEMPLATE || !is_blank(&catalog))
    }

    /// Errors: the disk's; nothing is left of it then.
    async fn make(&self, new: New<'_>) -> Result<()> {
        self.vacate_name(new.name)?;
        let (new, discard) = (&new, |error| self.remove(new.name).err().unwrap_or(error));
        let list = |database| async move {
            self.roles.add(&database, |draft, key, entry| new.describe(draft, key, entry)).await
        };
        let database = self.make_file(new).await.map_err(discard)?;
        if self.replicated.is_some() {
            self.close_file(database).await.map_err(discard)?;
            return self.replicate(new.name, list).await;
        }
        if let Err(error) = list(database.clone()).await {
            best_effort("close a database", database.close().await);
            return Err(discard(error));
        }
        self.publish(new.name, Some(database));
        Ok(())
    }

    async fn make_file(&self, new: &New<'_>) -> Result<Arc<Database>> {
        if let Some(template) = new.template {
            self.platform.blocking(|| self.storage.copy(template, new.name))?;
        }
        let database = self.open_file(new.name, Cluster::None).await?;
        // A copy has the settings of its template.
        if let Err(error) = new.initialize(&database).await {
            best_effort("close a database", database.close().await);
            return Err(error);
        }
        Ok(database)
    }

    async fn drop_one(&self, caller: &Catalog, name: &str, force: bool, clients: &Clients) -> Result<()> {
        let roles = &self.roles;
        let is_superuser = caller.access.is_superuser(caller.viewer.current);
        match self.find_while_changing(name).await {
            Err(error) if error.duty() == Duty::Corrupt && is_superuser && self.replicated.is_none() => {}
            found => {
                let database = found?;
                require_owner(caller, name)?;
                if name == caller.database_name() {
                    return Err(Error::new(
                        SqlState::OBJECT_IN_USE,
                        "cannot drop the currently open database",
                    ));
                }
                if name == TEMPLATE
                    && roles.list().database_named(name).is_some_and(|it| it.1.security.database.is_template)
                {
                    return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, "cannot drop a template database"));
                }
                self.vacate(&database, force, clients, || true).await?;
                if self.replicated.is_some() {
                    return self.drop_or_rename(database, None).await;
                }
                // On a full disk it fails, and this command is the way to free space.
                best_effort("save the roles", roles.save_now().await);
                roles.disconnect(name);
                // What it cannot write is about to be removed.
                best_effort("close a database", database.close().await);
            }
        }
        self.remove(name)?;
        roles.remove(name).await;
        Ok(())
    }

    async fn rename(&self, caller: &Catalog, name: &str, to: &str, clients: &Clients) -> Result<()> {
        let database = self.find_while_changing(name).await?;
        require_owner(caller, name)?;
        require_createdb(caller, "rename database")?;
        self.require_free(to)?;
        if name == caller.database_name() {
            return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, "current database cannot be renamed"));
        }
        if self.replicated.is_some() {
            self.vacate(&database, false, clients, || true).await?;
            return self.drop_or_rename(database, Some(to)).await;
        }
        self.remove(to)?;
        // A client that is still logging in would keep the file locked.
        self.vacate(&database, false, clients, || Arc::strong_count(&database) == 1).await?;
        self.roles.try_to_copy().await;
        self.roles.disconnect(name);
        let (closed, files) = (database.checkpoint_and_close().await, database.files());
        drop(database);
        self.platform.until(|| files.strong_count() == 0).await;
        let renamed = closed.and_then(|()| self.platform.blocking(|| self.storage.rename(name, to)));
        // The list knows the file by its mark, and takes the new name from it.
        let reopened = self.find_while_changing(if renamed.is_ok() { to } else { name }).await;
        renamed.and(reopened).map(drop)
    }

    /// Takes a database from the open ones once its clients have left. Errors: 55006; it stays open then.
    async fn vacate(
        &self,
        database: &Arc<Database>,
        force: bool,
        clients: &Clients,
        is_unused: impl Fn() -> bool,
    ) -> Result<()> {
        let name = &database.name;
        database.is_closing.store(true, Ordering::SeqCst);
        self.publish(name, None);
        let is_in_it = |entry: &Entry| entry.database == *name;
        if force {
            clients.signal(is_in_it, Mailbox::terminate);
        }
        let have_left = self.platform.until(|| clients.count(is_in_it) == 0 && is_unused());
        if self.platform.within(LEAVING_TIME, have_left).await.is_some() {
            return Ok(());
        }
        self.readmit(database);
        Err(Error::new(
            SqlState::OBJECT_IN_USE,
            format!("database \"{name}\" is being accessed by other users"),
        ))
    }

    /// Undoes [`Databases::vacate`].
    pub(super) fn readmit(&self, database: &Arc<Database>) {
        database.is_closing.store(false, Ordering::SeqCst);
        self.publish(&database.name, Some(database.clone()));
    }

    /// Errors: 42P04.
    fn require_free(&self, name: &str) -> Result<()> {
        match name == EMPTY_TEMPLATE || self.names()?.iter().any(|it| it == name) {
            true => {
                Err(Error::new(SqlState::DUPLICATE_DATABASE, format!("database \"{name}\" already exists")))
            }
            false => Ok(()),
        }
    }
}

impl New<'_> {
    async fn initialize(&self, database: &Database) -> Result<()> {
        let mut runner = database.runner();
        if self.template.is_none() {
            runner.run(database.engine.enable_auto_tuning()).await?;
        }
        if runner.run(database.engine.committed_catalog()).await?.locale.rules != self.locale.rules {
            runner.run(database.engine.set_locale(&self.locale)).await?;
        }
        Ok(())
    }

    /// Fills in its entry in the list. Local roles that it needs exist in it too: its template's, its owner, and
    /// those of its origin whose names would otherwise mean nobody.
    fn describe(&self, draft: &mut Draft, key: u32, entry: &mut ListedDatabase) -> Result<()> {
        let list = draft.list.clone();
        let template = self.template.and_then(|name| list.database_named(name));
        let mut owner: Arc<ListedRole> =
            list.role(self.owner).ok_or_else(|| no_role("the database's owner"))?;
        if let Some((from, template)) = template {
            entry.ids = template.ids.clone();
            list.roles.values().filter(|it| it.homes.contains(&from)).for_each(|it| draft.add_home(it, key));
            // The copied objects belong to the role that the name means there.
            owner = list.role_in(from, &owner.role.name).unwrap_or(owner);
        }
        if let Some(hidden) =
            list.server_role(&owner.role.name).filter(|it| template.is_none() && !it.role.id.is_created())
        {
            entry.ids.assign(owner.role.id, hidden.role.id);
        }
        draft.add_home(&owner, key);
        let origin = self.origin.and_then(|name| list.database_named(name)).map(|it| it.0);
        for role in list.roles.values().filter(|it| origin.is_some_and(|origin| it.homes.contains(&origin))) {
            if draft.list.role_in(key, &role.role.name).is_none() {
                draft.add_home(role, key);
            }
        }
        (entry.security.owner, entry.security.database) = (owner.role.id, self.flags);
        entry.security.locale = (!self.locale.is_plain()).then(|| self.locale.to_string());
        Ok(())
    }
}

/// Whether a database has nothing that a new one lacks.
pub(super) fn is_blank(catalog: &Catalog) -> bool {
    let is_database = |id: u32| catalog.databases().any(|it| it.0 == id);
    let has_only_public = catalog.objects().filter(|it| !is_database(it.id)).map(|it| it.name).eq(["public"]);
    has_only_public
        && catalog.comments.is_empty()
        && catalog.access.objects.keys().all(|id| is_database(*id))
        && catalog.access.roles.values().all(|it| it.default_acls.is_empty())
}

fn require_createdb(caller: &Catalog, action: &str) -> Result<()> {
    match caller.access.may(caller.viewer.current, Attribute::CreateDb) {
        true => Ok(()),
        false => Err(Error::denied(format!("permission denied to {action}"))),
    }
}

fn require_owner(caller: &Catalog, name: &str) -> Result<()> {
    // The database may have been listed only now.
    let followed = caller.followed();
    let Catalog { access, viewer, .. } = followed.as_ref().unwrap_or(caller);
    let key = access.served.as_ref().and_then(|it| Some(it.server.list().database_named(name)?.0));
    let key = key.ok_or_else(|| no_database(name))?;
    let owns = access.owns(viewer.current, followed.as_ref().unwrap_or(caller).database_id(name)?);
    match access.is_superuser(viewer.current) || owns && access.reaches(viewer.login.unwrap_or_default(), key)
    {
        true => Ok(()),
        false => Err(Error::denied(format!("must be owner of database {name}"))),
    }
}
