//! The server's roles: the list that all databases follow (`orrery_types::catalog::access::server`), and how it changes durably.
//!
//! - ROLES1: a transaction's change of the list is committed in its own database, in that file's mark, together with all else that it did.
//!   Then it is put in force in all databases, saved in the list's file, copied into the files that have these roles, and acknowledged.
//! - ROLES2: no such transaction commits while the list's file is behind. So a start finds at most one change to recover: that of the
//!   mark whose version follows the list's.
//! - ROLES3: nothing waits for a database's locks. A copy that cannot be written now is tried again, and at the next start.

mod adopt;
mod check;
mod codec;
mod idle;
mod replicated;

use crate::database::Database;
use crate::databases::registry::{Record, Records};
use crate::platform::{Platform, Storage};
use adopt::Arrival;
use codec::{Mark, Saved};
use orrery_base::task::{BoxFuture, lock};
use orrery_base::{Error, Result, SqlState, Timestamp};
use orrery_engine::{RoleCommit, RoleKeeper};
use orrery_types::catalog::access::Attribute::{CreateDb, CreateRole, Login, Superuser};
use orrery_types::catalog::access::server::{ListChange, ListedDatabase, ListedRole, RoleList, RoleServer};
use orrery_types::catalog::access::{Role, RoleId, has_dependents};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

/// Between two attempts to write copies.
const COPY_PAUSE: Duration = Duration::from_millis(500);

/// See the module.
pub(crate) struct Roles {
    platform: Arc<dyn Platform>,
    storage: Arc<dyn Storage>,
    /// On a cluster's node, these have the list in place of its file.
    records: Option<Arc<Records>>,
    list: Mutex<Arc<RoleList>>,
    next_key: AtomicU32,
    /// Makes up the salts of roles that do not exist, the same at each start.
    pub(crate) secret: [u8; 32],
    /// Held by whoever changes the list.
    progress: tokio::sync::Mutex<Progress>,
    /// The open databases, by their keys.
    open: Mutex<BTreeMap<u32, Weak<Database>>>,
    /// Those that are closed for being idle.
    idle: Mutex<BTreeMap<u32, idle::IdleDatabase>>,
    /// Those whose files lack their marks.
    unmarked: Mutex<BTreeSet<u32>>,
    is_retrying: AtomicBool,
}

struct Progress {
    version: u64,
    is_saved: bool,
}

/// A change of the list that the server makes itself, and the list with it.
pub(crate) struct Draft {
    pub(crate) list: RoleList,
    pub(crate) change: ListChange,
}

impl Roles {
    /// Reads the list. Errors: XX001, the disk's.
    pub(crate) fn load(
        platform: Arc<dyn Platform>,
        storage: Arc<dyn Storage>,
        records: Option<Arc<Records>>,
    ) -> Result<Arc<Roles>> {
        let file = if records.is_some() { None } else { platform.blocking(|| storage.read_roles())? };
        let saved = match file {
            Some(bytes) => Saved::decode(&bytes)?,
            None => Saved {
                version: 0,
                next_key: RoleList::KEYS.start,
                secret: platform.random(),
                list: RoleList::default(),
            },
        };
        Ok(Arc::new(Roles {
            platform,
            storage,
            records,
            list: Mutex::new(Arc::new(saved.list)),
            next_key: saved.next_key.into(),
            secret: saved.secret,
            progress: Progress { version: saved.version, is_saved: true }.into(),
            open: Mutex::default(),
            idle: Mutex::default(),
            unmarked: Mutex::default(),
            is_retrying: AtomicBool::new(false),
        }))
    }

    pub(crate) fn list(&self) -> Arc<RoleList> {
        lock(&self.list).clone()
    }

    /// Errors: 54000.
    fn new_key(&self) -> Result<u32> {
        let next = |key| (key < RoleList::KEYS.end).then_some(key + 1);
        let key = self.next_key.try_update(Ordering::Relaxed, Ordering::Relaxed, next);
        key.map_err(|_| {
            Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "no id for a role or a database is left")
        })
    }

    /// Takes in databases that were just opened: recovers a change from their marks, and adopts the roles that the list does not know.
    /// `names` are all databases that there are, open or not. Errors: those of reading them.
    pub(crate) async fn take_in(
        self: &Arc<Self>,
        databases: &[Arc<Database>],
        names: &[String],
    ) -> Result<()> {
        let mut progress = self.progress.lock().await;
        let mut arrivals = Vec::new();
        for database in databases {
            let (group, mark) =
                (database.group(), database.runner().run(database.engine.server_mark()).await?);
            let mark = mark
                .as_deref()
                .and_then(Mark::decode)
                .filter(|it| group.is_none_or(|group| it.token == group));
            let key = match group {
                Some(group) => self.key_of_group(group),
                None => mark
                    .as_ref()
                    .and_then(|mark| self.key_by_token(mark.token, &database.name, names, &arrivals)),
            };
            if let Some(mark) = mark.filter(|it| key.is_some() && it.version == progress.version + 1) {
                self.next_key.fetch_max(mark.next_key, Ordering::Relaxed);
                self.put_in_force(&mut progress, &mark.change);
            }
            let catalog = database.runner().run(database.engine.committed_catalog()).await?;
            let is_trusted = database.name
                == self.records.as_ref().map_or(RoleList::MAINTENANCE, |it| &it.node.first.name);
            arrivals.push(Arrival {
                name: database.name.clone(),
                key,
                group,
                is_trusted,
                access: catalog.access.clone(),
            });
        }
        let mut draft = self.draft();
        let is_gone =
            |key: u32, it: &ListedDatabase| match arrivals.iter().find(|arrival| arrival.name == it.name) {
                _ if arrivals.iter().any(|it| it.key == Some(key)) => false,
                Some(_) => true,
                None => !names.contains(&it.name),
            };
        let open = lock(&self.open).clone();
        for (key, _) in
            self.list().databases.iter().filter(|it| !open.contains_key(it.0) && is_gone(*it.0, it.1))
        {
            draft.remove_database(*key);
        }
        let keys = adopt::all(self, &mut draft, &arrivals)?;
        if !draft.change.is_empty() {
            // No database may follow keys that the next leader would not know.
            if self.records.is_some() {
                self.write(progress.version + 1, draft.list.clone()).await?;
            }
            self.put_in_force(&mut progress, &draft.change);
            progress.is_saved = self.records.is_some();
        }
        self.save_or_complain(&mut progress).await;
        for ((database, arrival), key) in databases.iter().zip(&arrivals).zip(&keys) {
            self.connect(database, *key, arrival.key.is_none());
        }
        drop(progress);
        let local = draft.list.roles.values().filter(|it| keys.iter().any(|key| it.homes.contains(key)));
        for warning in BTreeSet::from_iter(local.map(|it| &it.role.name))
            .into_iter()
            .filter_map(|it| draft.list.warning(it))
        {
            tracing::warn!("{warning}");
        }
        self.copy_all().await;
        Ok(())
    }

    /// The database that a file is. Of several copies of one file, it is the one that has kept the name.
    fn key_by_token(&self, token: u64, name: &str, names: &[String], earlier: &[Arrival]) -> Option<u32> {
        let list = self.list();
        let (&key, entry) = list.databases.iter().find(|it| it.1.token == token)?;
        let is_taken = earlier.iter().any(|it| it.key == Some(key)) || lock(&self.open).contains_key(&key);
        (!is_taken && (entry.name == name || !names.contains(&entry.name))).then_some(key)
    }

    /// Lists a database that the server has just made. `describe` completes its entry. Errors: its own, the disk's.
    pub(crate) async fn add(
        self: &Arc<Self>,
        database: &Arc<Database>,
        describe: impl FnOnce(&mut Draft, u32, &mut ListedDatabase) -> Result<()>,
    ) -> Result<()> {
        let (key, mut entry) = (self.new_key()?, self.new_entry(&database.name, database.group()));
        self.change(|draft| {
            describe(draft, key, &mut entry)?;
            draft.change.set_database(&mut draft.list, key, Some(entry));
            Ok(())
        })
        .await?;
        self.connect(database, key, true);
        self.copy_all().await;
        Ok(())
    }

    /// In a cluster, a database's token is the id of its group.
    fn new_entry(&self, name: &str, group: Option<u64>) -> ListedDatabase {
        ListedDatabase {
            name: name.to_owned(),
            token: group.unwrap_or_else(|| u64::from_le_bytes(self.platform.random())),
            ..ListedDatabase::default()
        }
    }

    /// Makes a superuser, unless the server has a role of this name. Errors: the disk's.
    pub(crate) async fn ensure_superuser(self: &Arc<Self>, name: &str) -> Result<()> {
        let mut progress = self.progress.lock().await;
        let mut draft = self.draft();
        if draft.list.server_role(name).is_some() {
            return Ok(());
        }
        let mut role = Role::new(RoleId(self.new_key()?), name);
        for attribute in [Superuser, CreateDb, CreateRole, Login] {
            role.attributes[attribute as usize] = true;
        }
        draft.change.set_role(&mut draft.list, role.id, Some(ListedRole::of_server(role)));
        // Even on a full disk: the owner must get in to free some space.
        self.put_in_force(&mut progress, &draft.change);
        self.save_or_complain(&mut progress).await;
        drop(progress);
        self.copy_all().await;
        Ok(())
    }

    /// The database of this name is closed: its file is no longer written to.
    pub(crate) fn disconnect(&self, name: &str) {
        lock(&self.open).retain(|_, it| it.upgrade().is_some_and(|it| it.name != name));
    }

    /// Forgets a database whose file is gone. The next start would do the same, so this cannot fail.
    pub(crate) async fn remove(&self, name: &str) {
        let mut progress = self.progress.lock().await;
        let mut draft = self.draft();
        if let Some((key, _)) = draft.list.database_named(name) {
            draft.remove_database(key);
            self.put_in_force(&mut progress, &draft.change);
            self.save_or_complain(&mut progress).await;
        }
    }

    /// Saves the list if its file is behind (ROLES2), as before a database's mark is lost. Errors: the disk's.
    pub(crate) async fn save_now(&self) -> Result<()> {
        self.save(&mut *self.progress.lock().await).await
    }

    /// Changes the list, durably or not at all.
    async fn change(&self, edit: impl FnOnce(&mut Draft) -> Result<()>) -> Result<()> {
        let mut progress = self.progress.lock().await;
        let mut draft = self.draft();
        edit(&mut draft)?;
        check::change(&self.list(), &draft.change)?;
        self.write(progress.version + 1, draft.list).await?;
        self.put_in_force(&mut progress, &draft.change);
        progress.is_saved = true;
        Ok(())
    }

    fn draft(&self) -> Draft {
        Draft { list: RoleList::clone(&self.list()), change: ListChange::default() }
    }

    fn connect(self: &Arc<Self>, database: &Arc<Database>, key: u32, lacks_mark: bool) {
        lock(&self.open).insert(key, Arc::downgrade(database));
        lock(&self.idle).remove(&key);
        lock(&self.unmarked).extend(lacks_mark.then_some(key));
        database.engine.set_role_keeper(Arc::new(Keeper { roles: self.clone(), database: key }));
    }

    fn open_databases(&self) -> Vec<(u32, Arc<Database>)> {
        lock(&self.open).iter().filter_map(|(key, it)| Some((*key, it.upgrade()?))).collect()
    }

    fn put_in_force(&self, progress: &mut Progress, change: &ListChange) {
        let changed = Arc::new(self.list().with(change));
        self.note_stale_copies(&changed, change);
        *lock(&self.list) = changed;
        *progress = Progress { version: progress.version + 1, is_saved: false };
        self.open_databases().iter().for_each(|(_, database)| database.engine.follow_roles());
    }

    async fn save(&self, progress: &mut Progress) -> Result<()> {
        if !progress.is_saved {
            self.write(progress.version, RoleList::clone(&self.list())).await?;
            progress.is_saved = true;
        }
        Ok(())
    }

    async fn save_or_complain(&self, progress: &mut Progress) {
        if let Err(error) = self.save(progress).await {
            tracing::error!(%error, "could not save the list of roles: they cannot be changed until it can");
        }
    }

    async fn write(&self, version: u64, list: RoleList) -> Result<()> {
        let saved =
            Saved { version, next_key: self.next_key.load(Ordering::Relaxed), secret: self.secret, list };
        match &self.records {
            Some(records) => records.write(Record::Roles, saved.encode()).await,
            None => self.platform.blocking(|| self.storage.write_roles(&saved.encode())),
        }
    }

    fn mark(&self, database: u32, version: u64, change: ListChange) -> Vec<u8> {
        let token = self.list().databases.get(&database).map_or(0, |it| it.token);
        Mark { token, version, next_key: self.next_key.load(Ordering::Relaxed), change }.encode()
    }

    /// Errors: those of [`check::change`]; 2BP01 for a dropped role that is used in another database than `own`.
    async fn check(&self, own: u32, change: &ListChange) -> Result<()> {
        let list = self.list();
        check::change(&list, change)?;
        let after = list.with(change);
        for dropped in change.dropped() {
            let mut lines = Vec::new();
            for (&key, database) in Vec::from_iter(list.databases.iter().filter(|it| *it.0 != own)) {
                let id = database.ids.id(dropped.role.id);
                // MERGE has given its id to another role.
                if after.databases.get(&key).is_none_or(|it| after.role(it.ids.key(id)).is_some()) {
                    continue;
                }
                let count = self.dependent_count_in(key, id).await?;
                let word = if count == 1 { "object" } else { "objects" };
                lines.extend((count > 0).then(|| format!("{count} {word} in database {}", database.name)));
            }
            if !lines.is_empty() {
                return Err(has_dependents(&dropped.role.name, &lines));
            }
        }
        Ok(())
    }

    /// ROLES1
    async fn commit(self: &Arc<Self>, own: u32, commit: RoleCommit) -> Result<Timestamp> {
        if let Some(records) = &self.records {
            Box::pin(records.node.server()?.databases.lead_all()).await?;
        }
        let mut progress = self.progress.lock().await;
        let database = lock(&self.open).get(&own).and_then(Weak::upgrade);
        let database = database
            .ok_or_else(|| Error::new(SqlState::CANNOT_CONNECT_NOW, "the database is being closed"))?;
        self.save(&mut progress).await?;
        self.check(own, &commit.change).await?;
        let change = commit.change.clone();
        let mark = self.mark(own, progress.version + 1, change.clone());
        let at = database.runner().run(commit.run(mark)).await?;
        lock(&self.unmarked).remove(&own);
        self.put_in_force(&mut progress, &change);
        self.save_or_complain(&mut progress).await;
        drop(progress);
        self.copy_all().await;
        Ok(at)
    }

    /// ROLES3
    async fn copy_all(self: &Arc<Self>) {
        if self.try_to_copy().await || self.is_retrying.swap(true, Ordering::SeqCst) {
            return;
        }
        let roles = self.clone();
        self.platform.spawn(Box::pin(async move {
            loop {
                roles.platform.sleep(COPY_PAUSE).await;
                // Cleared first, so that whoever fails from now on starts a task of their own.
                roles.is_retrying.store(false, Ordering::SeqCst);
                if roles.try_to_copy().await || roles.is_retrying.swap(true, Ordering::SeqCst) {
                    return;
                }
            }
        }));
    }

    /// Whether every file that takes writes has its copies now.
    pub(crate) async fn try_to_copy(&self) -> bool {
        let mut are_done = true;
        for (key, database) in self.open_databases().into_iter().filter(|it| it.1.is_writable()) {
            let mark = lock(&self.unmarked).contains(&key).then(|| self.mark(key, 0, ListChange::default()));
            match database.runner().run(database.engine.copy_roles(mark)).await {
                Ok(true) => drop(lock(&self.unmarked).remove(&key)),
                Ok(false) | Err(_) => are_done = false,
            }
        }
        are_done
    }
}

impl Draft {
    /// Removes a database, and the roles that were local to it alone.
    fn remove_database(&mut self, key: u32) {
        self.change.set_database(&mut self.list, key, None);
        for role in self.list.roles.clone().values().filter(|it| it.homes.contains(&key)) {
            let Some(mut role) = self.list.role(role.role.id).map(Arc::unwrap_or_clone) else { continue };
            role.homes.remove(&key);
            match role.homes.is_empty() {
                true => self.change.remove_role(&mut self.list, role.role.id),
                false => self.change.set_role(&mut self.list, role.role.id, Some(role)),
            }
        }
    }

    /// Makes a role that is local exist in a further database.
    pub(crate) fn add_home(&mut self, role: &ListedRole, database: u32) {
        if !role.homes.is_empty() {
            let mut role = role.clone();
            role.homes.insert(database);
            self.change.set_role(&mut self.list, role.role.id, Some(role));
        }
    }
}

/// [`Roles`] for one database.
struct Keeper {
    roles: Arc<Roles>,
    database: u32,
}

impl RoleServer for Keeper {
    fn database(&self) -> u32 {
        self.database
    }

    fn list(&self) -> Arc<RoleList> {
        self.roles.list()
    }

    fn new_key(&self) -> Result<RoleId> {
        self.roles.new_key().map(RoleId)
    }

    fn settled(&self) -> BoxFuture<'_, ()> {
        Box::pin(async { drop(self.roles.progress.lock().await) })
    }
}

impl RoleKeeper for Keeper {
    fn check<'a>(&'a self, change: &'a ListChange) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.roles.check(self.database, change))
    }

    fn commit(&self, commit: RoleCommit) -> BoxFuture<'static, Result<Timestamp>> {
        let (roles, own) = (self.roles.clone(), self.database);
        self.roles.platform.to_its_end(async move { roles.commit(own, commit).await })
    }
}
