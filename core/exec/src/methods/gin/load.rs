//! Builds a GIN index. Rows come in key order, so each term needs only its last block in memory, and nothing is sorted but the terms.

use super::block::BlockWriter;
use super::{push_terms, terms_of};

use crate::methods::{IndexAccess, Loader, RowKey};
use orrery_base::hash::hash64;
use orrery_base::{BoxFuture, Result};
use orrery_types::datum::Datum;
use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hasher};

#[derive(Default)]
struct TermHasher(u64);

impl Hasher for TermHasher {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        self.0 = hash64(self.0, bytes);
    }

    fn write_usize(&mut self, _length: usize) {}
}

pub(super) struct BlockLoader {
    lists: HashMap<Box<[u8]>, BlockWriter, BuildHasherDefault<TermHasher>>,
    row_terms: Vec<u8>,
    byte_count: usize,
    byte_count_max: usize,
}

impl BlockLoader {
    pub(super) fn new(byte_count_max: usize) -> Self {
        BlockLoader { lists: HashMap::default(), row_terms: Vec::new(), byte_count: 0, byte_count_max }
    }
}

impl Loader for BlockLoader {
    fn add<'a>(
        &'a mut self,
        at: IndexAccess<'a>,
        row: &'a [Datum],
        row_key: &'a [u8],
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let key = RowKey::new(row_key);
            self.row_terms.clear();
            push_terms(at.table, at.index, row, &mut self.row_terms)?;
            for term in terms_of(&self.row_terms) {
                let writer = match self.lists.get_mut(term) {
                    Some(writer) => writer,
                    None => {
                        self.byte_count += size_of::<BlockWriter>() + 2 * key.memory_bytes() + term.len();
                        self.lists.entry(term.into()).or_default()
                    }
                };
                let before = writer.capacity();
                writer.push(at, term, &key)?;
                self.byte_count += writer.capacity() - before;
            }
            if self.byte_count > self.byte_count_max { self.flush(at).await } else { Ok(()) }
        })
    }

    fn flush<'a>(&'a mut self, at: IndexAccess<'a>) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let mut lists = Vec::from_iter(std::mem::take(&mut self.lists));
            self.byte_count = 0;
            lists.sort_unstable_by(|a, b| a.0.cmp(&b.0));
            for (term, mut writer) in lists {
                at.cx.charge(128).await?;
                at.spill().await?;
                writer.flush(at, &term)?;
            }
            Ok(())
        })
    }
}
