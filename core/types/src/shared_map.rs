//! A sorted map of which many versions live at once: the catalogue's.
//!
//! The pairs are stored in short sorted chunks that copies share. To copy a map is to copy a pointer, and a change copies the one chunk
//! that it is in, beside the list of chunks.
//!
//! Invariants:
//! 1. No chunk is empty or longer than [`CHUNK_LEN_MAX`].
//! 2. The keys ascend, within a chunk and from one chunk to the next.

use std::borrow::Borrow;
use std::fmt;
use std::sync::Arc;

/// Pairs in a chunk. The list of chunks of 10,000 tables is then as long as three of them.
const CHUNK_LEN_MAX: usize = 64;

type Chunk<K, V> = Arc<Vec<(K, V)>>;

/// See the module.
pub struct SharedMap<K, V> {
    chunks: Arc<Vec<Chunk<K, V>>>,
}

impl<K, V> Clone for SharedMap<K, V> {
    fn clone(&self) -> Self {
        SharedMap { chunks: self.chunks.clone() }
    }
}

impl<K, V> Default for SharedMap<K, V> {
    fn default() -> Self {
        SharedMap { chunks: Arc::default() }
    }
}

impl<K: PartialEq, V: PartialEq> PartialEq for SharedMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for SharedMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

impl<K, V> SharedMap<K, V> {
    /// All pairs, by key.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&K, &V)> + Clone {
        self.chunks.iter().flat_map(|chunk| chunk.iter()).map(|(key, value)| (key, value))
    }

    /// All keys, ascending.
    pub fn keys(&self) -> impl DoubleEndedIterator<Item = &K> + Clone {
        self.iter().map(|it| it.0)
    }

    /// All values, by key.
    pub fn values(&self) -> impl DoubleEndedIterator<Item = &V> + Clone {
        self.iter().map(|it| it.1)
    }

    /// How many pairs there are.
    pub fn len(&self) -> usize {
        self.chunks.iter().map(|chunk| chunk.len()).sum()
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.chunks.is_empty()
    }
}

impl<K: Ord, V> SharedMap<K, V> {
    /// Where a key is, or would be put: the chunk and the place in it.
    fn find<Q: Ord + ?Sized>(&self, key: &Q) -> (usize, Result<usize, usize>)
    where
        K: Borrow<Q>,
    {
        let after = self.chunks.partition_point(|chunk| chunk[0].0.borrow() <= key);
        let chunk = after.saturating_sub(1);
        let place = self.chunks.get(chunk).map(|it| it.binary_search_by(|pair| pair.0.borrow().cmp(key)));
        (chunk, place.unwrap_or(Err(0)))
    }

    /// The value of a key.
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        let (chunk, place) = self.find(key);
        let place = place.ok()?;
        Some(&self.chunks[chunk][place].1)
    }

    /// The pairs whose keys are not below this one.
    pub fn iter_from(&self, key: &K) -> impl Iterator<Item = &(K, V)> + use<'_, K, V> {
        let (chunk, Ok(place) | Err(place)) = self.find(key);
        self.chunks[chunk..].iter().flat_map(|chunk| chunk.iter()).skip(place)
    }

    /// The pairs that `other` lacks or has with another value. Chunks that both share are skipped.
    pub fn difference<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a (K, V)>
    where
        V: PartialEq,
    {
        let is_shared = |chunk: &Chunk<K, V>| {
            other.chunks.get(other.find(&chunk[0].0).0).is_some_and(|it| Arc::ptr_eq(it, chunk))
        };
        self.chunks
            .iter()
            .filter(move |it| !is_shared(it))
            .flat_map(|chunk| chunk.iter())
            .filter(|it| other.get(&it.0) != Some(&it.1))
    }

    /// Whether the key is there.
    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.find(key).1.is_ok()
    }
}

impl<V> SharedMap<String, V> {
    /// The values of the keys that begin so, by key.
    pub fn values_under<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = &'a V> {
        self.iter_from(&prefix.to_owned())
            .map_while(move |(key, value)| key.starts_with(prefix).then_some(value))
    }
}

impl<K: Ord + Clone, V: Clone> SharedMap<K, V> {
    /// Puts a value under a key; the one before comes back.
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        let (chunk, place) = self.find(&key);
        let chunks = Arc::make_mut(&mut self.chunks);
        if chunks.is_empty() {
            chunks.push(Arc::new(vec![(key, value)]));
            return None;
        }
        let pairs = Arc::make_mut(&mut chunks[chunk]);
        let place = match place {
            Ok(place) => return Some(std::mem::replace(&mut pairs[place].1, value)),
            Err(place) => place,
        };
        pairs.insert(place, (key, value));
        if pairs.len() > CHUNK_LEN_MAX {
            // Keys that only grow leave full chunks.
            let at = if chunk + 1 == chunks.len() && place == CHUNK_LEN_MAX {
                CHUNK_LEN_MAX
            } else {
                CHUNK_LEN_MAX / 2
            };
            let rest = Arc::make_mut(&mut chunks[chunk]).split_off(at);
            chunks.insert(chunk + 1, Arc::new(rest));
        }
        None
    }

    /// Takes a key out; its value comes back.
    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        let (chunk, place) = self.find(key);
        let place = place.ok()?;
        let chunks = Arc::make_mut(&mut self.chunks);
        let (_, value) = Arc::make_mut(&mut chunks[chunk]).remove(place);
        if chunks[chunk].is_empty() {
            chunks.remove(chunk);
        } else if let Some(next) = chunks.get(chunk + 1)
            && chunks[chunk].len() + next.len() <= CHUNK_LEN_MAX / 2
        {
            let next = chunks.remove(chunk + 1);
            Arc::make_mut(&mut chunks[chunk]).extend(next.iter().cloned());
        }
        Some(value)
    }

    /// Keeps the pairs that `keep` says.
    pub fn retain(&mut self, mut keep: impl FnMut(&K, &V) -> bool) {
        let gone: Vec<K> =
            self.iter().filter(|(key, value)| !keep(key, value)).map(|it| it.0.clone()).collect();
        gone.iter().for_each(|key| drop(self.remove(key)));
    }
}

impl<K: Ord + Clone, V: Clone> FromIterator<(K, V)> for SharedMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(pairs: I) -> Self {
        let mut map = SharedMap::default();
        pairs.into_iter().for_each(|(key, value)| drop(map.insert(key, value)));
        map
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use orrery_base::rng::Rng;
    use std::collections::BTreeMap;

    /// Changes from a seed, and what std's map makes of them; older versions stay as they were.
    #[test]
    fn does_what_a_btree_map_does() {
        for seed in 0..50 {
            let mut rng = Rng::new(seed);
            let (mut map, mut model) = (SharedMap::default(), BTreeMap::new());
            let mut versions = Vec::new();
            let key_count = [4, 100, 3000][seed as usize % 3];
            for step in 0..2000u64 {
                let key = rng.below(key_count);
                match rng.below(8) {
                    0..=3 => assert_eq!(map.insert(key, step), model.insert(key, step)),
                    4 | 5 => assert_eq!(map.remove(&key), model.remove(&key)),
                    6 if step % 500 == 0 => {
                        map.retain(|key, _| key % 3 != 0);
                        model.retain(|key, _| key % 3 != 0);
                    }
                    _ => assert_eq!(map.get(&key), model.get(&key)),
                }
                if step % 400 == 0 {
                    versions.push((map.clone(), model.clone()));
                }
            }
            versions.push((map, model));
            for (map, model) in versions {
                assert!(map.iter().eq(model.iter()));
                assert!(map.values().rev().eq(model.values().rev()));
                assert_eq!((map.len(), map.is_empty()), (model.len(), model.is_empty()));
                assert!(map.chunks.iter().all(|chunk| (1..=CHUNK_LEN_MAX).contains(&chunk.len())));
            }
        }
    }

    #[test]
    fn keys_that_grow_fill_their_chunks() {
        let map: SharedMap<u32, ()> = (0..1000).map(|key| (key, ())).collect();
        assert_eq!(map.chunks.len(), 1000_usize.div_ceil(CHUNK_LEN_MAX));
    }
}
