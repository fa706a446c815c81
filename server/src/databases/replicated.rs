//! The databases of a cluster's node, which follow the [`Registry`].
//!
//! - DATABASES1: only a node that leads every group changes roles or databases. It first recovers a change of the
//!   roles that an earlier leader has committed in some database and not saved (ROLES1).
//! - DATABASES2: CREATE DATABASE ends only when a majority of the cluster votes in the new group. If its leader is
//!   lost before that, the next one drops it.

use super::Databases;
use super::commands::is_blank;
use super::registry::{Record, Records, Registry, not_leading};
use crate::best_effort::best_effort;
use crate::cluster::{Command, Group};
use crate::database::{Database, no_database};
use orrery_base::codec::Stored;
use orrery_base::task::lock;
use orrery_base::{Error, Result, SqlState};
use orrery_store::Cluster;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

pub(super) struct Replicated {
    pub records: Arc<Records>,
    registry: Mutex<Option<Arc<Registry>>>,
    /// That of the records when they were last read.
    stamp: tokio::sync::Mutex<Option<Vec<u8>>>,
    /// Each group's id and term when this node last took over (DATABASES1).
    led_terms: tokio::sync::Mutex<Vec<(u64, u64)>>,
    has_opened_files: AtomicBool,
}

impl Replicated {
    pub fn new(records: Arc<Records>) -> Replicated {
        let (registry, stamp, led_terms, has_opened_files) = Default::default();
        Replicated { records, registry, stamp, led_terms, has_opened_files }
    }

    /// `None` while the cluster has never had a second database.
    pub fn registry(&self) -> Option<Arc<Registry>> {
        lock(&self.registry).clone()
    }

    /// Of all databases that clients can use.
    pub fn names(&self) -> Vec<String> {
        let registry = self.registry().unwrap_or_default();
        [&self.records.node.first.name].into_iter().chain(registry.ready().map(|it| it.1)).cloned().collect()
    }

    /// Those databases, if this node leads them all.
    fn led(&self) -> Option<Vec<Arc<Database>>> {
        let (node, registry) = (&self.records.node, self.registry().unwrap_or_default());
        let led = |(id, name): (u64, &String)| {
            node.group(id)?.database().ok().filter(|it| it.name == *name && it.member().is_leading())
        };
        [(0, &node.first.name)].into_iter().chain(registry.ready()).map(led).collect()
    }
}

impl Databases {
    fn replicated(&self) -> &Replicated {
        self.replicated.as_ref().expect("the server is a node")
    }

    /// Waits until a database and the roles have all that the cluster had committed so long ago. Errors: 57P03.
    pub(crate) async fn catch_up(&self, database: &Database, staleness_ms: u64) -> Result<()> {
        let Replicated { records, .. } = self.replicated();
        let (node, is_first) = (&records.node, database.name == records.node.first.name);
        if is_first || records.is_writer() {
            node.catch_up(database, staleness_ms).await?;
        } else {
            let first = node.first.database()?;
            tokio::try_join!(node.catch_up(database, staleness_ms), node.catch_up(&first, staleness_ms))?;
        }
        // Without a registry, the first database has its roles itself.
        if records.is_writer() || is_first && self.replicated().registry().is_none() {
            return Ok(());
        }
        self.read_records().await
    }

    /// Errors: 3D000, 57P03.
    pub(super) async fn find_replicated(&self, name: &str) -> Result<Arc<Database>> {
        let (replicated, node) = (self.replicated(), &self.replicated().records.node);
        let first = node.first.database()?;
        let id = || replicated.registry()?.ready().find(|it| it.1 == name).map(|it| it.0);
        if name != first.name && !replicated.records.is_writer() && (id().is_none() || !node.is_cut_off()) {
            node.catch_up(&first, 0).await?;
        }
        self.read_records().await?;
        if name == first.name {
            return Ok(first);
        }
        let id = id().ok_or_else(|| no_database(name))?;
        let group = || node.group(id).filter(|it| it.name == name && it.has_started());
        self.platform.within(node.leader_timeout(), self.platform.until(|| group().is_some())).await;
        let unready = || {
            Error::new(
                SqlState::CANNOT_CONNECT_NOW,
                format!("this node does not have database \"{name}\" yet"),
            )
        };
        let database = group().ok_or_else(unready)?.database()?;
        if self.roles.connect_listed(&database) { Ok(database) } else { Err(unready()) }
    }

    /// Takes the registry and the roles from this node's copy of the first database.
    pub(super) async fn read_records(&self) -> Result<()> {
        let Replicated { records, registry, stamp, .. } = self.replicated();
        let found = records.read(Record::Stamp).await?;
        let mut stamp = stamp.lock().await;
        if *stamp != found {
            let decode = |it: Vec<u8>| {
                Registry::from_bytes(&it)
                    .ok_or_else(|| Error::corrupt("the cluster's list of databases is damaged"))
            };
            let read = records.read(Record::Registry).await?.map(decode).transpose()?;
            self.roles.reload().await?;
            (*lock(registry), *stamp) = (read.map(Arc::new), found);
        }
        self.roles.connect_listed(&records.node.first.database()?);
        Ok(())
    }

    async fn change_registry(&self, change: impl FnOnce(&mut Registry)) -> Result<()> {
        self.read_records().await?;
        let mut registry = Arc::unwrap_or_clone(self.replicated().registry().unwrap_or_default());
        change(&mut registry);
        self.replicated().records.write(Record::Registry, registry.to_bytes()).await?;
        self.read_records().await
    }

    /// DATABASES1. Errors: 40001, and those of a commit.
    pub(crate) async fn lead_all(&self) -> Result<()> {
        let replicated @ Replicated { records, .. } = self.replicated();
        self.read_records().await?;
        let is_decided = || {
            replicated.led().is_some() || records.node.member().is_none_or(|it| it.status().role != "leader")
        };
        self.platform.within(records.node.leader_timeout(), self.platform.until(is_decided)).await;
        let mut led_terms = replicated.led_terms.lock().await;
        let databases = replicated.led().ok_or_else(not_leading)?;
        let terms =
            Vec::from_iter(databases.iter().map(|it| it.member().status()).map(|it| (it.cluster, it.term)));
        if *led_terms == terms {
            return Ok(());
        }
        self.roles.reload().await?;
        *lock(&records.writer_term) = Some(terms[0].1);
        if let Some(registry) = replicated.registry() {
            let names = Vec::from_iter(registry.names.values().chain([&databases[0].name]).cloned());
            self.roles.take_in(&databases, &names).await?;
            *led_terms = terms;
        }
        Ok(())
    }

    /// Moves the roles from the first database into the cluster's list, unless that has happened. Errors: 0A000
    /// while a member may run an earlier release; as [`Databases::lead_all`].
    pub(super) async fn start_registry(&self) -> Result<()> {
        let node = &self.replicated().records.node;
        self.lead_all().await?;
        if self.replicated().registry().is_some() {
            return Ok(());
        }
        let first = node.first.database()?;
        let format = first.runner().run(first.engine.committed_catalog()).await?.format;
        if format.max(node.common_format(&first.member().status())) < orrery_types::catalog::CatalogFormat::V4
        {
            return Err(Error::unsupported(
                "a second database while a member of the cluster may run an earlier release",
            ));
        }
        self.change_registry(|_| {}).await?;
        self.lead_all().await
    }

    /// Makes a closed plain file the first member of a new group.
    async fn found_group(&self, name: &str) -> Result<(u64, Arc<Database>)> {
        let id = u64::from_le_bytes(self.platform.random()) | 1;
        let group = self.replicated().records.node.start_group(name, id, true)?;
        self.platform.until(|| group.has_started()).await;
        let database = group.database()?;
        database.member().leadership_changed(false).await?;
        Ok((id, database))
    }

    /// The rest of CREATE DATABASE, once the file is made. `list` enters it in the list of roles (DATABASES2).
    pub(super) async fn replicate<F: Future<Output = Result<()>>>(
        &self,
        name: &str,
        list: impl FnOnce(Arc<Database>) -> F,
    ) -> Result<()> {
        let records = &self.replicated().records;
        let (id, database) = self.found_group(name).await?;
        self.change_registry(|it| {
            it.pending.into_iter().for_each(|earlier| it.remove(earlier));
            it.names.insert(id, name.to_owned());
            it.pending = Some(id);
        })
        .await?;
        let is_copied = || {
            let (status, all) = (
                database.member().status(),
                records.node.member().map(|it| it.status().members).unwrap_or_default(),
            );
            let voters = || all.iter().filter(|it| it.is_voter);
            let votes = |number| status.members.iter().any(|it| it.number == number && it.is_voter);
            let has_majority = voters().filter(|it| votes(it.number)).count() > voters().count() / 2;
            !status.is_changing && has_majority && voters().all(|it| votes(it.number) || !it.is_fit)
        };
        let is_given_up = || !records.is_writer() || records.node.is_leaving.load(Ordering::SeqCst);
        self.platform.until(|| is_copied() || is_given_up()).await;
        if !is_copied() {
            return Err(not_leading());
        }
        list(database).await?;
        self.change_registry(|it| it.pending = None).await
    }

    /// The rest of DROP DATABASE, and of ALTER DATABASE … RENAME if there is a new name.
    pub(super) async fn drop_or_rename(&self, database: Arc<Database>, to: Option<&str>) -> Result<()> {
        self.replicated().records.node.announce_end(&database.name).await;
        let (id, led_terms) = (database.member().status().cluster, self.replicated().led_terms.lock().await);
        let change = |it: &mut Registry| match to {
            Some(to) => drop(it.names.insert(id, to.to_owned())),
            None => it.remove(id),
        };
        // The database's mark may hold the last change of the roles (ROLES2).
        let changed = async {
            self.roles.save_now().await?;
            self.change_registry(change).await
        };
        if let Err(error) = changed.await {
            self.readmit(&database);
            return Err(error);
        }
        drop((database, led_terms));
        self.match_registry().await?;
        // It is committed. If this fails, the next leader brings the list of roles up to date.
        best_effort("lead all databases", self.lead_all().await);
        Ok(())
    }

    /// Runs `init`, and brings the directory's other databases into the new cluster.
    pub(crate) async fn found_cluster(&self, init: impl Future<Output = Result<()>>) -> Result<()> {
        let (_changing, node) = (self.begin_change().await?, &self.replicated().records.node);
        let (names, mut founded) = (self.files_to_adopt().await?, Vec::new());
        init.await?;
        for name in names {
            founded.push((self.found_group(&name).await?.0, name));
        }
        if founded.is_empty() {
            return Ok(());
        }
        node.catch_up(&*node.first.database()?, 0).await?;
        self.lead_all().await?;
        self.change_registry(|it| it.names.extend(founded)).await?;
        self.lead_all().await
    }

    /// Errors: 55000 if a database could not come along, since the new cluster would silently lack it.
    async fn files_to_adopt(&self) -> Result<Vec<String>> {
        let node = &self.replicated().records.node;
        let (mut names, owner) = (Vec::new(), node.server()?.owner.clone());
        for name in self.file_names()?.into_iter().filter(|it| *it != node.first.name) {
            let refusal = |why: &str| {
                Error::new(
                    SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
                    format!(
                        "database \"{name}\" cannot come into a new cluster: {why}. To go without it, move its files away"
                    ),
                )
            };
            let file = self.open_file(&name, Cluster::None).await.map_err(|it| refusal(it.message()))?;
            let catalog = file.runner().run(file.engine.committed_catalog()).await;
            let obstacle = match file.engine.store() {
                store if store.refuse_if_read_only().is_err() => {
                    Some("stop the node, and run \"orrery cluster leave\" on its file")
                }
                store if !store.prepared_transactions().is_empty() => Some("it has prepared transactions"),
                _ => None,
            };
            self.close_file(file).await?;
            obstacle.map_or(Ok(()), |why| Err(refusal(why)))?;
            // Every plain server has these, whether they are used or not.
            let is_initial = [super::MAINTENANCE, super::TEMPLATE, &owner].contains(&name.as_str());
            if !is_initial || !is_blank(&*catalog?) {
                names.push(name);
            }
        }
        Ok(names)
    }

    /// Puts the other databases aside, and runs `join` for the first.
    pub(crate) async fn set_others_aside(&self, join: impl Future<Output = Result<()>>) -> Result<()> {
        let (_changing, node) = (self.begin_change().await?, &self.replicated().records.node);
        for group in node.groups().iter().skip(1) {
            best_effort("retire a database's group", group.order(Command::Retire).await);
            self.set_aside(&group.name)?;
        }
        join.await
    }

    /// The background task's step: opens, renames and removes this node's databases, and takes over as the leader.
    pub(crate) async fn follow_registry(&self) {
        let replicated = self.replicated();
        let step = async {
            self.read_records().await?;
            let _changing = self.begin_change().await?;
            let Some(registry) = replicated.registry() else { return Ok(()) };
            self.match_registry().await?;
            if replicated.led().is_some() {
                self.lead_all().await?;
                if registry.pending.is_some() {
                    self.change_registry(|it| it.pending.into_iter().for_each(|id| it.remove(id))).await?;
                }
            }
            Ok::<_, Error>(())
        };
        if let Some(error) = step.await.err().filter(|it| it.duty() != orrery_base::Duty::Retry) {
            replicated
                .records
                .node
                .complain(&format!("could not follow the cluster's list of databases: {error}"));
        }
    }

    async fn match_registry(&self) -> Result<()> {
        let (replicated, node) = (self.replicated(), &self.replicated().records.node);
        if !replicated.has_opened_files.swap(true, Ordering::SeqCst) {
            // Only a file knows its group: its name may have changed while this node was away.
            for name in
                self.file_names()?.iter().filter(|name| node.groups().iter().all(|it| it.name != **name))
            {
                node.start_group(name, 0, false)?;
            }
        }
        self.platform.until(|| node.groups().iter().all(|it| it.has_started())).await;
        let others = || node.groups().split_off(1);
        let is_listed = |registry: &Registry, it: &Group| registry.names.get(&it.id()) == Some(&it.name);
        let registry = replicated.registry().unwrap_or_default();
        if others().len() == registry.names.len() && others().iter().all(|it| is_listed(&registry, it)) {
            return Ok(());
        }
        // After a restart the registry may be older than the files.
        if node.is_cut_off() {
            return Ok(());
        }
        node.catch_up(&*node.first.database()?, 0).await?;
        self.read_records().await?;
        let (registry, mut renamed) = (replicated.registry().unwrap_or_default(), Vec::new());
        for group in others().iter().filter(|it| !is_listed(&registry, it)) {
            let was_open = group.database().is_ok();
            best_effort("retire a database's group", group.order(Command::Retire).await);
            // Two databases may have swapped their names.
            let passing = format!("renaming-{:016x}", group.id());
            match registry.names.get(&group.id()) {
                Some(name) => {
                    renamed.push((self.rename_file(&group.name, &passing).map(|()| passing)?, name))
                }
                None if registry.dropped.contains(&group.id()) => {
                    self.platform.blocking(|| self.storage.remove_shards(group.id(), None))?;
                    self.remove(&group.name)?
                }
                None if was_open || group.id() != 0 => self.set_aside(&group.name)?,
                None => {}
            }
        }
        renamed.iter().try_for_each(|(from, to)| self.rename_file(from, to))?;
        for (id, name) in registry.names.iter().filter(|it| node.group(*it.0).is_none()) {
            // A file that could not be opened before is judged by the group's task.
            if !self.file_names()?.contains(name) {
                self.remove(name)?;
            }
            node.start_group(name, *id, false)?;
        }
        Ok(())
    }

    fn rename_file(&self, from: &str, to: &str) -> Result<()> {
        if from == to {
            return Ok(());
        }
        self.vacate_name(to)?;
        self.platform.blocking(|| self.storage.rename(from, to))
    }

    /// Clears a name of the log that an interrupted DROP has left, or of a file that is not the cluster's.
    pub(super) fn vacate_name(&self, name: &str) -> Result<()> {
        if self.file_names()?.iter().any(|it| it == name) { self.set_aside(name) } else { self.remove(name) }
    }
}
