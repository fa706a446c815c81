//! Simulated object storage. Requests take some steps, and may fail before or after they take effect. It outlives crashes.

use orrery_base::rng::Rng;
use orrery_base::task::lock;
use orrery_base::{BoxFuture, Error, Result, SqlState};
use orrery_store::pages::ObjectStore;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Mutex;
use std::task::Poll;

const STEP_COUNT_MAX: u64 = 4;

pub struct Objects(pub Mutex<State>);

pub struct State {
    pub contents: BTreeMap<String, Vec<u8>>,
    pub error_per_mille: u64,
    /// A part of an object that was asked for and absent.
    pub missed: Option<String>,
    rng: Rng,
}

impl Objects {
    pub fn new(seed: u64) -> Objects {
        let rng = Rng::fork(seed, "objects");
        Objects(Mutex::new(State { contents: BTreeMap::new(), error_per_mille: 0, missed: None, rng }))
    }

    fn request<'a, T: Send>(
        &'a self,
        effect: impl FnOnce(&mut State) -> T + Send + 'a,
    ) -> BoxFuture<'a, Result<T>> {
        Box::pin(async move {
            self.travel().await?;
            let answer = effect(&mut lock(&self.0));
            self.travel().await.map(|()| answer)
        })
    }

    async fn travel(&self) -> Result<()> {
        let mut steps = 0..lock(&self.0).rng.below(STEP_COUNT_MAX);
        std::future::poll_fn(|context| {
            context.waker().wake_by_ref();
            steps.next().map_or(Poll::Ready(()), |_| Poll::Pending)
        })
        .await;
        let state = &mut *lock(&self.0);
        match state.rng.chance(state.error_per_mille, 1000) {
            true => Err(Error::new(SqlState::IO_ERROR, "a simulated outage")),
            false => Ok(()),
        }
    }
}

impl std::fmt::Debug for Objects {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Objects")
    }
}

impl ObjectStore for Objects {
    fn identity(&self) -> &str {
        "simulated"
    }

    fn get<'a>(&'a self, key: &'a str, range: Range<u64>) -> BoxFuture<'a, Result<Option<Vec<u8>>>> {
        self.request(move |state| {
            let found = state.contents.get(key);
            if found.is_none() && !key.ends_with("/owner") {
                state.missed = Some(key.to_owned());
            }
            found.map(|it| it[it.len().min(range.start as usize)..it.len().min(range.end as usize)].to_vec())
        })
    }

    fn put<'a>(&'a self, key: &'a str, bytes: Vec<u8>) -> BoxFuture<'a, Result<()>> {
        self.request(|state| drop(state.contents.insert(key.to_owned(), bytes)))
    }

    fn folders<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<Vec<String>>> {
        let name_in = move |key: &String| Some(key.strip_prefix(folder)?.split('/').nth(1)?.to_owned());
        self.request(move |state| state.contents.keys().filter_map(name_in).collect())
    }

    fn remove_folder<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<()>> {
        self.request(move |state| {
            state.contents.retain(|key, _| key.rsplit_once('/').is_none_or(|it| it.0 != folder))
        })
    }
}
