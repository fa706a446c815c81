//! Builds an inverted file, and keeps its lists balanced: they split at twice the target length, and dissolve at a quarter of it.

use super::builder::{Builder, Removed, Vectors};
use super::lists::Model;
use super::storage::{CENTROID, CODEBOOK, Member, key_of};
use orrery_base::codec::Stored;
use orrery_base::hash::hash64;
use orrery_base::{Result, probe};
use orrery_vector::kernels::to_bytes;
use orrery_vector::{Centroids, Matrix, Quantizer, Rotation};
use std::collections::BTreeMap;
use std::sync::Arc;

const LIST_LENGTH_MIN: usize = 32;
const SAMPLES_PER_LIST: usize = 40;

/// Members on their way into lists.
struct Additions {
    model: Arc<Model>,
    centroids: Arc<Centroids>,
    /// By the list's place: their number, and their bytes.
    lists: BTreeMap<usize, (usize, Vec<u8>)>,
}

impl Builder<'_> {
    /// How many rotated vectors may be in memory at once.
    fn row_count_max(&self) -> usize {
        (self.source.memory_bytes / 12 / self.index.rotated_dimensions()).max(16)
    }

    fn target_length(&self, member_count: usize) -> usize {
        let list_count = self.index.definition.list_count.unwrap_or(2 * member_count.isqrt() + 1);
        (member_count / list_count.min(self.row_count_max() / 4)).max(LIST_LENGTH_MIN)
    }

    async fn rotated(&self, vectors: &[(Member, Vec<u8>)]) -> Result<Arc<Matrix>> {
        let rotation = Rotation::new(self.index.rotated_dimensions());
        let mut rows = Matrix::new(rotation.dimensions());
        rows.values.reserve_exact(vectors.len() * rows.dimensions);
        for (_, vector) in vectors {
            rows.push(&rotation.apply(self.index.definition.space.floats(vector)));
            self.index.at.cx.charge(8 * rows.dimensions).await?;
        }
        Ok(Arc::new(rows))
    }

    pub(super) async fn build_lists(&mut self) -> Result<()> {
        self.begin_phase("building index: performing k-means");
        if !self.train().await? {
            return Ok(());
        }
        self.begin_phase("building index: assigning tuples");
        let (mut scan, mut additions) = (self.scan()?, self.additions().await?);
        while let Some(vectors) = self.next_vectors(&mut scan, self.row_count_max().min(8192)).await? {
            self.encode(&vectors, &mut additions).await?;
            if additions.lists.values().map(|it| it.1.capacity()).sum::<usize>()
                > self.source.memory_bytes / 4
            {
                self.write_additions(&mut additions).await?;
            }
        }
        self.begin_phase("building index: loading tuples");
        self.write_additions(&mut additions).await?;
        self.split_long_lists().await
    }

    /// Makes empty lists. Returns whether there is any vector.
    async fn train(&mut self) -> Result<bool> {
        let expected = self.source.txn.estimated_row_count(self.index.at.table.tree) as usize;
        let wanted = SAMPLES_PER_LIST * (expected / self.target_length(expected)).max(64);
        let (sample, count) = self.sample(wanted.min(self.row_count_max())).await?;
        if count == 0 {
            return Ok(false);
        }
        let rows = self.rotated(&sample).await?;
        drop(sample);
        let centroids = self.cluster(&rows, (count / self.target_length(count)).max(1)).await?;
        if self.index.definition.has_codebook {
            let words = self.train_codebook(&rows, &centroids).await?;
            self.change_model(&[CODEBOOK], Some(&words)).await?;
        }
        for centroid in centroids.matrix().rows() {
            self.add_list(centroid).await?;
        }
        Ok(true)
    }

    async fn change_model(&mut self, key: &[u8], floats: Option<&[f32]>) -> Result<()> {
        let (at, bytes, directory) = (self.index.at, floats.map(to_bytes), self.directory());
        directory.model_hash =
            hash64(hash64(directory.model_hash, key), bytes.as_deref().unwrap_or_default());
        at.spill().await?;
        bytes.map_or_else(|| at.txn.delete(at.tree(), key), |it| at.txn.put(at.tree(), key, &it))
    }

    async fn add_list(&mut self, centroid: &[f32]) -> Result<usize> {
        let place = self.add_segment();
        self.change_model(&key_of(CENTROID, &[self.segment(place).id]), Some(centroid)).await.map(|()| place)
    }

    /// Removes a list, and returns its members.
    async fn take_list(&mut self, place: usize) -> Result<Vec<Member>> {
        let members = self.index.members(&self.segment(place)).await?;
        self.change_model(&key_of(CENTROID, &[self.segment(place).id]), None).await?;
        self.remove_segment(place).await.map(|()| members)
    }

    async fn additions(&self) -> Result<Additions> {
        let model = self.index.model().await?;
        Ok(Additions {
            centroids: Arc::new(Centroids::new(model.centroids.clone())),
            model,
            lists: BTreeMap::new(),
        })
    }

    async fn encode(&self, vectors: &[(Member, Vec<u8>)], additions: &mut Additions) -> Result<()> {
        for vectors in vectors.chunks(self.row_count_max()) {
            let rows = self.rotated(vectors).await?;
            let places = self.assign(&rows, &additions.centroids).await?;
            for (((member, _), row), place) in vectors.iter().zip(rows.rows()).zip(places) {
                let (count, bytes) = additions.lists.entry(place).or_default();
                *count += 1;
                member.put(bytes);
                additions.model.quantizer.encode(row, additions.model.centroids.row(place), bytes);
                self.index.at.cx.charge(32 * row.len()).await?;
            }
        }
        Ok(())
    }

    async fn write_additions(&mut self, additions: &mut Additions) -> Result<()> {
        while let Some((place, (count, bytes))) = additions.lists.pop_first() {
            self.append(place, count, &bytes).await?;
        }
        Ok(())
    }

    pub(super) async fn add_to_lists(&mut self, vectors: Vectors) -> Result<()> {
        let mut additions = self.additions().await?;
        self.encode(&vectors, &mut additions).await?;
        self.write_additions(&mut additions).await?;
        self.split_long_lists().await
    }

    async fn split_long_lists(&mut self) -> Result<()> {
        let (target, model) =
            (self.target_length(self.index.directory.member_count()), self.index.model().await?);
        while let Some(place) =
            self.index.directory.segments.iter().position(|it| it.member_count > 2 * target)
        {
            probe!(self.index.at.cx.hooks(), "vectors: a list is split");
            for members in self.take_list(place).await?.chunks(self.row_count_max()) {
                self.split(members, target, &model.quantizer).await?;
            }
        }
        Ok(())
    }

    async fn split(&mut self, members: &[Member], target: usize, quantizer: &Quantizer) -> Result<()> {
        let vectors = self.vectors_of(members).await?;
        if vectors.is_empty() {
            return Ok(());
        }
        let rows = self.rotated(&vectors).await?;
        let centroids = self.cluster(&rows, (vectors.len() / target).max(1)).await?;
        let mut numbers: Vec<(usize, usize)> =
            self.assign(&rows, &centroids).await?.into_iter().zip(0..).collect();
        numbers.sort_unstable();
        // Equal vectors stay in one cluster, which is then cut anywhere.
        let cut = |length: usize| if length > 2 * target { target } else { length };
        let lists: Vec<_> =
            numbers.chunk_by(|a, b| a.0 == b.0).flat_map(|it| it.chunks(cut(it.len()))).collect();
        for list in lists {
            let (centroid, mut bytes) = (centroids.matrix().row(list[0].0), Vec::new());
            for &(_, number) in list {
                vectors[number].0.put(&mut bytes);
                quantizer.encode(rows.row(number), centroid, &mut bytes);
                self.index.at.cx.charge(32 * centroid.len()).await?;
            }
            let place = self.add_list(centroid).await?;
            self.append(place, list.len(), &bytes).await?;
        }
        Ok(())
    }

    pub(super) async fn remove_from_lists(&mut self, removed: &mut Removed) -> Result<()> {
        for place in 0..self.index.directory.segments.len() {
            let list = self.index.list(&self.segment(place)).await?;
            let (kept, mut bytes) = (self.cancel(&list.members, removed).await?, Vec::new());
            if kept.len() < list.members.len() {
                for &number in &kept {
                    list.members[number].put(&mut bytes);
                    list.codes.write(number, &mut bytes);
                }
                self.clear_segment(place).await?;
                self.append(place, kept.len(), &bytes).await?;
            }
        }
        self.dissolve_short_lists().await
    }

    async fn dissolve_short_lists(&mut self) -> Result<()> {
        let (target, mut members) = (self.target_length(self.index.directory.member_count()), Vec::new());
        for place in (0..self.index.directory.segments.len()).rev() {
            let length = self.segment(place).member_count;
            if length < target / 4
                && self.index.directory.segments.len() > 1
                && members.len() + length <= self.row_count_max()
            {
                probe!(self.index.at.cx.hooks(), "vectors: a list is dissolved");
                members.extend(self.take_list(place).await?);
            }
        }
        let vectors = self.vectors_of(&members).await?;
        if vectors.is_empty() { Ok(()) } else { self.add_to_lists(vectors).await }
    }
}
