//! A store on the small simulator, one call at a time.

use super::{Disk, Driver};
use orrery_base::rng::Rng;
use orrery_base::{Cx, Result, SimHooks, SqlState, Timestamp, TreeId};
use orrery_store::kv::Map;
use orrery_store::{Store, StoreOptions};
use std::future::Future;
use std::sync::Arc;

pub const TREE: TreeId = TreeId(1000);

pub fn map() -> Map<u64, Vec<u8>> {
    Map::new(TREE)
}

/// What the tests' tasks answer: anything.
pub type Answer = Box<dyn std::any::Any + Send>;

/// A driver whose tasks answer anything.
pub struct Sim(pub Driver<Answer>);

impl Sim {
    pub fn new(disk: Disk, seed: u64) -> Self {
        Sim(Driver::new(disk, seed, SimHooks::simulated(seed, 0, None)))
    }

    pub fn run<T: Send + 'static, F>(&mut self, body: impl FnOnce(Cx) -> F + Send + 'static) -> T
    where
        F: Future<Output = T> + Send + 'static,
    {
        let answer = self.0.block_on(move |cx| async move { Box::new(body(cx).await) as Answer });
        *answer.downcast().unwrap()
    }

    pub fn spawn<T: Send + 'static, F>(&mut self, body: impl FnOnce(Cx) -> F + Send + 'static) -> usize
    where
        F: Future<Output = T> + Send + 'static,
    {
        self.0.spawn(move |cx| async move { Box::new(body(cx).await) as Answer })
    }

    pub fn answer<T: 'static>(&mut self, index: usize) -> T {
        *self.0.answer(index).unwrap().downcast().unwrap()
    }

    pub fn open(&mut self, options: StoreOptions) -> Result<Arc<Store>> {
        self.run(move |cx| async move { Store::open(&cx, options).await })
    }

    pub fn put(&mut self, store: &Arc<Store>, key: u64, value: &[u8]) -> Result<Timestamp> {
        let (store, value) = (store.clone(), value.to_vec());
        self.run(move |cx| async move { store.put_one(&cx, map(), &key, &value).await })
    }

    pub fn get(&mut self, store: &Arc<Store>, key: u64) -> Option<Vec<u8>> {
        let store = store.clone();
        self.run(move |cx| async move { store.get_one(&cx, map(), &key).await }).unwrap()
    }

    pub fn delete(&mut self, store: &Arc<Store>, key: u64) -> Result<bool> {
        let store = store.clone();
        self.run(move |cx| async move { store.delete_one(&cx, map(), &key).await })
    }

    pub fn check(&mut self, store: &Arc<Store>) {
        let store = store.clone();
        let findings: Vec<String> = self.run(move |cx| async move {
            let mut findings = vec![];
            store.check(&cx, &mut |finding| findings.push(finding.to_string())).await.unwrap();
            findings
        });
        assert!(findings.is_empty(), "{findings:?}");
    }

    pub fn checkpoint(&mut self, store: &Arc<Store>) -> Result<()> {
        let store = store.clone();
        self.run(move |cx| async move { store.checkpoint(&cx).await.map(drop) })
    }

    pub fn close(&mut self, store: &Arc<Store>) -> Result<()> {
        let store = store.clone();
        self.run(move |cx| async move { store.close(&cx).await })
    }

    pub fn crash(&mut self, keep_unsynced_percent: u64) -> Sim {
        let mut rng = Rng::new(7);
        Sim::new(self.0.disk.crash(&mut rng, keep_unsynced_percent), 9)
    }
}

pub fn small() -> StoreOptions {
    StoreOptions {
        log_segment_first_bytes: 4096,
        log_segment_max_bytes: 16384,
        memory_bytes: 64 << 20,
        pool_budget_bytes: 1 << 20,
        ..StoreOptions::default()
    }
}

pub fn started(options: StoreOptions) -> (Sim, Arc<Store>) {
    let mut sim = Sim::new(Disk::default(), 3);
    let store = sim.open(options).unwrap();
    (sim, store)
}

pub fn code<T>(result: Result<T>) -> SqlState {
    result.err().expect("it must fail").code()
}
