//! One start of a node: the host of its shards, and the driver of its metadata group.

use orrery_base::task::{Task, lock};
use orrery_base::{Cx, Error, Result, SimHooks, stored};
use orrery_engine::{Database, DatabaseOptions};
use orrery_shard::{DiskSpace, Host, METADATA, Message, Node, NodeConfig, Volume};
use orrery_store::{Envelope, NodeNumber, Store, StoreOptions};
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

#[derive(Debug)]
pub(super) enum Packet {
    Metadata { envelope: Envelope },
    Shards { message: Message },
}

stored!(enum Packet { 1 = Metadata { envelope }, 2 = Shards { message } });

/// What a process asks of its machine.
pub(super) enum Output {
    Spawn(Volume, Task<()>),
    Send(NodeNumber, Box<Packet>),
    Remove(Volume),
    Warn(String),
    Opened(Running),
    Halted(Error),
}

#[derive(Clone)]
pub(crate) struct Running {
    pub node: Arc<Node>,
    pub metadata: Option<Arc<Store>>,
    pub engine: Option<Database>,
}

pub(super) struct Process {
    pub hooks: Arc<SimHooks>,
    pub store: StoreOptions,
    pub volumes: Mutex<BTreeSet<Volume>>,
    pub outputs: Mutex<Vec<Output>>,
}

impl Host for Process {
    fn open(&self, volume: Volume) -> Result<StoreOptions> {
        lock(&self.volumes).insert(volume);
        Ok(self.store.clone())
    }

    fn spawn(&self, volume: Volume, task: Task<()>) {
        self.push(Output::Spawn(volume, task));
    }

    fn send(&self, to: NodeNumber, message: Message) {
        self.push(Output::Send(to, Packet::Shards { message }.into()));
    }

    fn volumes(&self) -> Vec<Volume> {
        lock(&self.volumes).iter().copied().collect()
    }

    fn remove(&self, volume: Volume) {
        lock(&self.volumes).remove(&volume);
        self.push(Output::Remove(volume));
    }

    fn disk_space(&self) -> Option<DiskSpace> {
        None
    }

    fn warn(&self, line: &str) {
        self.push(Output::Warn(line.to_owned()));
    }
}

impl Process {
    pub fn run<F: Future<Output = ()> + Send + 'static>(&self, body: impl FnOnce(Cx) -> F) {
        self.spawn(METADATA, Task::new(self.hooks.clone(), body));
    }

    pub fn boot(self: &Arc<Self>, config: NodeConfig, metadata: Option<StoreOptions>, has_sql: bool) {
        let this = self.clone();
        self.run(|cx| async move {
            this.push(
                this.open_node(&cx, config, metadata, has_sql)
                    .await
                    .map_or_else(Output::Halted, Output::Opened),
            )
        });
    }

    fn push(&self, output: Output) {
        lock(&self.outputs).push(output);
    }

    async fn open_node(
        self: &Arc<Self>,
        cx: &Cx,
        config: NodeConfig,
        metadata: Option<StoreOptions>,
        has_sql: bool,
    ) -> Result<Running> {
        let (metadata, engine) = match metadata {
            Some(store) if has_sql => {
                let db =
                    cx.run(Database::open(self.hooks.clone(), DatabaseOptions { store, name: None })).await?;
                db.set_members_format(orrery_types::catalog::CatalogFormat::NEWEST);
                (Some(db.store().clone()), Some(db))
            }
            Some(options) => (Some(Store::open(cx, options).await?), None),
            None => (None, None),
        };
        metadata.iter().for_each(|it| self.drive_metadata(it.clone(), engine.clone()));
        Ok(Running {
            node: Node::new(config, metadata.clone(), self.clone(), self.hooks.clone()),
            metadata,
            engine,
        })
    }

    fn drive_metadata(self: &Arc<Self>, metadata: Arc<Store>, engine: Option<Database>) {
        let member = metadata.member().expect("it was opened as a node");
        for (_, task) in member.background_tasks() {
            let this = self.clone();
            self.run(|cx| async move { this.push(Output::Halted(cx.run(task).await)) });
        }
        match engine {
            Some(engine) => self.run(|cx| async move { drop(cx.run(engine.housekeeping()).await) }),
            None => self.run(|cx| async move { drop(metadata.housekeeping(&cx).await) }),
        }
        let this = self.clone();
        self.run(|_| async move {
            while let Ok(envelopes) = member.outgoing().await {
                envelopes.into_iter().for_each(|envelope| {
                    this.push(Output::Send(envelope.recipient(), Packet::Metadata { envelope }.into()))
                });
            }
        });
    }
}
