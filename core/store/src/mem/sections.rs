//! Splits a tree's key space into sections by the layers that have keys there. A spilled piece that overlaps
//! nothing else gets a section of its own, so a checkpoint can adopt its leaves without rewriting them.

use super::spill::Span;
use super::view::{Layer, range_tombstones};
use crate::pages::LoneTree;
use orrery_base::kv::KeyRange;
use orrery_base::{Timestamp, TreeId};
use std::collections::VecDeque;
use std::ops::Bound;
use std::sync::Arc;

/// A part of a tree's keys.
pub struct Section {
    pub range: KeyRange,
    /// The layers that may have something there, newest first.
    pub layers: Vec<Arc<Layer>>,
    /// All that is there.
    pub lone: Option<LoneTree>,
}

/// All keys of a tree, in order. `layers` are those that count, newest first.
pub fn sections(tree: TreeId, layers: &[Arc<Layer>]) -> VecDeque<Section> {
    let lone = lone_trees(tree, layers);
    let mut is_lone = vec![false; layers.len()];
    lone.iter().for_each(|(index, ..)| is_lone[*index] = true);
    let others = layers.iter().zip(is_lone).filter(|(_, is_lone)| !is_lone).map(|(layer, _)| layer);
    let others: Vec<&Arc<Layer>> = others.collect();
    let between = |start: Bound<Vec<u8>>, end: Bound<Vec<u8>>| {
        let range = KeyRange { start, end };
        let reaches = |layer: &&&Arc<Layer>| span_of(tree, layer).is_none_or(|span| span.reaches(&range));
        let layers: Vec<Arc<Layer>> = others.iter().filter(reaches).map(|&layer| layer.clone()).collect();
        (!layers.is_empty()).then_some(Section { range, layers, lone: None })
    };
    debug_assert!(
        lone.is_sorted_by(|a, b| a.1.greatest < b.1.least),
        "sections are disjoint and in key order"
    );
    let mut found = VecDeque::new();
    let mut start = Bound::Unbounded;
    for (index, span, lone) in lone {
        found.extend(between(start, Bound::Excluded(span.least.clone())));
        let (least, greatest) = (span.least.clone(), span.greatest.clone());
        start = Bound::Excluded(greatest.clone());
        let range = KeyRange { start: Bound::Included(least), end: Bound::Included(greatest) };
        found.push_back(Section { range, layers: vec![layers[index].clone()], lone: Some(lone) });
    }
    found.extend(between(start, Bound::Unbounded));
    found
}

/// Where a spilled layer has keys of the tree.
fn span_of(tree: TreeId, layer: &Layer) -> Option<&Span> {
    let piece = layer.on_disk()?;
    piece.span(tree).filter(|_| layer.dropped(tree, Timestamp::MAX).is_none())
}

/// The spilled layers whose key range overlaps nothing else, by their place among the layers, in key order.
fn lone_trees(tree: TreeId, layers: &[Arc<Layer>]) -> Vec<(usize, &Span, LoneTree)> {
    let spans = layers.iter().enumerate().filter_map(|(index, layer)| Some((index, span_of(tree, layer)?)));
    let mut spans: Vec<(usize, &Span)> = spans.collect();
    spans.sort_by(|one, other| one.1.least.cmp(&other.1.least));
    let mut reach: Option<&[u8]> = None;
    let mut lone = Vec::new();
    let tombstones = range_tombstones(layers, tree, Timestamp::MAX);
    for (at, &(index, span)) in spans.iter().enumerate() {
        let ends_before = spans.get(at + 1).is_none_or(|(_, next)| span.greatest < next.least);
        let is_apart = ends_before && reach.is_none_or(|reach| reach < span.least.as_slice());
        reach = reach.max(Some(&span.greatest));
        let bounds = (Bound::Included(span.least.as_slice()), Bound::Included(span.greatest.as_slice()));
        let is_empty = |layer: &Arc<Layer>| {
            layer.on_disk().is_some() || layer.gather(tree, bounds, false, Timestamp::MAX, &mut |_, _| false)
        };
        let Some((piece, undone, timestamp)) = layers[index].piece() else { continue };
        let is_deleted = tombstones.iter().any(|it| it.timestamp > timestamp && it.range.overlaps(bounds));
        if is_apart && !is_deleted && layers.iter().all(is_empty) {
            let tree = piece.lone_tree(tree, undone, timestamp);
            lone.extend(tree.map(|tree| (index, span, tree)));
        }
    }
    lone
}
