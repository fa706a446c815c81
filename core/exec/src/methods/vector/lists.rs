//! Reads and searches an inverted file. Centroids and codes are those of rotated vectors.

use super::search::Search;
use super::storage::{CENTROID, CODEBOOK, Member, SEGMENT, Segment, VectorIndex, damaged};
use orrery_base::Result;
use orrery_base::codec::Stored;
use orrery_vector::kernels::{from_bytes, to_bytes};
use orrery_vector::{Codebook, Codes, Encoding, Matrix, Metric, Points, Quantizer, Rotation, Space};
use std::sync::Arc;

/// In standard deviations of a code's error. It grows by as much again up to a search of all lists.
const CONFIDENCE_MIN: f32 = 1.8;

/// What was trained.
pub(super) struct Model {
    pub(super) rotation: Rotation,
    pub(super) quantizer: Quantizer,
    /// In the order of the segments.
    pub(super) centroids: Matrix,
    /// A smaller copy, for choosing lists.
    compact_centroids: Points,
}

/// Stored as each member followed by its code.
pub(super) struct List {
    pub(super) members: Vec<Member>,
    pub(super) codes: Codes,
}

impl VectorIndex<'_> {
    pub(super) fn rotated_dimensions(&self) -> usize {
        self.definition.dimensions.next_multiple_of(64)
    }

    pub(super) async fn model(&self) -> Result<Arc<Model>> {
        let name = (CENTROID, 0, self.directory.model_hash);
        if let Some(model) = self.cached(name) {
            return Ok(model);
        }
        let (dimensions, mut bytes, mut words) = (self.rotated_dimensions(), Vec::new(), Vec::new());
        self.each_entry(&[CENTROID], self.mode, &mut |it| bytes.extend_from_slice(it.value)).await?;
        self.each_entry(&[CODEBOOK], self.mode, &mut |it| words.extend(from_bytes(it.value))).await?;
        if bytes.len() != 4 * dimensions * self.directory.segments.len()
            || ![0, Codebook::WORD_COUNT * dimensions].contains(&words.len())
        {
            return Err(damaged());
        }
        let metric =
            Some(self.definition.space.metric).filter(|it| *it != Metric::Hamming).unwrap_or(Metric::L2);
        let rows: Vec<&[u8]> = bytes.chunks_exact(4 * dimensions).collect();
        let mut compact_centroids =
            Points::like(Space { encoding: Encoding::F32, metric }, &rows, self.definition.dimensions);
        rows.iter().for_each(|row| compact_centroids.push(&compact_centroids.encode(row)));
        let byte_count = bytes.len() + compact_centroids.memory_bytes() + 8 * words.len();
        let codebook = (!words.is_empty()).then(|| Codebook::new(&words));
        let model = Model {
            rotation: Rotation::new(dimensions),
            quantizer: Quantizer { is_inner_product: metric == Metric::InnerProduct, codebook },
            centroids: Matrix { dimensions, values: from_bytes(&bytes) },
            compact_centroids,
        };
        Ok(self.keep(name, byte_count, model))
    }

    pub(super) async fn list(&self, segment: &Segment) -> Result<Arc<List>> {
        let name = (SEGMENT, segment.id, segment.hash);
        if let Some(list) = self.cached(name) {
            return Ok(list);
        }
        let (bytes, code_bytes) =
            (self.read_segment(segment).await?, Quantizer::code_bytes(self.rotated_dimensions()));
        let (mut input, count) = (&bytes[..], segment.member_count.min(bytes.len() / code_bytes));
        let (mut members, mut codes) = (Vec::with_capacity(count), Vec::with_capacity(count));
        while !input.is_empty() {
            members.push(Member::take(&mut input).ok_or_else(damaged)?);
            codes.push(input.split_off(..code_bytes).ok_or_else(damaged)?);
        }
        let list = List { members, codes: Codes::new(self.rotated_dimensions(), &codes) };
        Ok(self.keep(
            name,
            list.codes.memory_bytes() + list.members.iter().map(Member::memory_bytes).sum::<usize>(),
            list,
        ))
    }

    pub(super) async fn search_lists(&self, searches: &mut [Search<'_>]) -> Result<()> {
        let (model, segments, mut found) = (self.model().await?, &self.directory.segments, Vec::new());
        let mean_length = self.directory.member_count() / segments.len() + 1;
        for search in searches {
            let query = model.rotation.apply(self.definition.space.floats(search.query.bytes()));
            let probed = model
                .compact_centroids
                .nearest(&to_bytes(&query), search.effort.max(2 * search.depth / mean_length + 1));
            let confidence = CONFIDENCE_MIN * (1.0 + probed.len() as f32 / segments.len() as f32);
            let mut estimator = model.quantizer.estimator(query);
            for place in probed {
                let (list, limit) =
                    (self.list(&segments[place]).await?, search.found.limit().distance() as f32);
                estimator.scan(model.centroids.row(place), &list.codes, (limit, confidence), &mut found);
                found
                    .drain(..)
                    .for_each(|(number, estimate)| search.offer(&list.members[number], estimate, confidence));
                self.at.cx.charge(list.codes.memory_bytes() / 4).await?;
            }
        }
        Ok(())
    }
}
