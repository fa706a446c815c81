//! What is computed from one version of the catalog, kept as long as that version: the rows of `pg_class`, say.
//!
//! Invariant: nothing is kept of a catalog that may still change. One is changed only while it has a single owner, a copy begins with
//! nothing, and keeping begins when it is shared ([`Catalog::start_memo`]).

use super::Catalog;
use orrery_base::Result;
use orrery_base::task::lock;
use std::any::Any;
use std::sync::{Arc, Mutex, OnceLock};

/// Pairs of a key and its value, of any types. They are few: one for each relation and function of the system that was used.
#[derive(Debug, Default)]
pub struct Memo {
    pairs: OnceLock<Mutex<Vec<Box<dyn Any + Send>>>>,
    committed: OnceLock<()>,
}

impl Clone for Memo {
    fn clone(&self) -> Self {
        Memo::default()
    }
}

impl Catalog {
    /// Marks it as just what a commit has left, but for who looks at it. A copy, which may be changed, lacks the mark.
    pub fn mark_committed(self: &Arc<Self>) {
        self.memo.committed.get_or_init(|| ());
    }

    pub fn is_committed(&self) -> bool {
        self.memo.committed.get().is_some()
    }

    /// From now on [`Catalog::memoized`] keeps its values.
    pub fn start_memo(self: &Arc<Self>) {
        self.memo.pairs.get_or_init(Mutex::default);
    }

    /// What `compute` gives, which depends on nothing but this catalog and `key`. Errors: those of `compute`, which are not kept.
    pub fn memoized<K, V>(&self, key: K, compute: impl FnOnce() -> Result<V>) -> Result<V>
    where
        K: PartialEq + Send + 'static,
        V: Clone + Send + 'static,
    {
        self.memo.get_or_compute(key, compute)
    }
}

impl Memo {
    /// One that keeps its values from the start.
    pub(super) fn started() -> Memo {
        Memo { pairs: OnceLock::from(Mutex::default()), committed: OnceLock::new() }
    }

    pub(super) fn get_or_compute<K, V>(&self, key: K, compute: impl FnOnce() -> Result<V>) -> Result<V>
    where
        K: PartialEq + Send + 'static,
        V: Clone + Send + 'static,
    {
        let Some(pairs) = self.pairs.get() else { return compute() };
        let find = |pairs: &[Box<dyn Any + Send>]| {
            let mut typed = pairs.iter().filter_map(|pair| pair.downcast_ref::<(K, V)>());
            typed.find(|pair| pair.0 == key).map(|pair| pair.1.clone())
        };
        if let Some(value) = find(&lock(pairs)) {
            return Ok(value);
        }
        // Without the lock: it may take long, and ask for other values.
        let value = compute()?;
        let mut pairs = lock(pairs);
        if find(&pairs).is_none() {
            pairs.push(Box::new((key, value.clone())));
        }
        Ok(value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_shared_catalog_keeps_values() {
        let ask = |catalog: &Catalog, key: char, value: u32| catalog.memoized(key, || Ok(value)).unwrap();
        let shared = Arc::new(Catalog::default());
        shared.start_memo();
        assert_eq!([ask(&shared, 'a', 1), ask(&shared, 'a', 2), ask(&shared, 'b', 3)], [1, 1, 3]);
        let copy = (*shared).clone();
        assert_eq!([ask(&copy, 'a', 4), ask(&copy, 'a', 5)], [4, 5]);
    }
}
