//! Which sets of relations are joined, and of which two parts: the work of planning a join is the number of these pairs.

/// Relations of which all trees are tried; above, only those that add one relation at a time, and products only where no condition
/// connects the rest.
const BUSHY_MAX: usize = 8;

/// Relations (bits of a set) and the conditions that connect them.
pub(super) struct Graph {
    count: usize,
    /// The relations of each condition.
    edges: Vec<usize>,
    /// Sets that no condition holds together are left out.
    is_sparse: bool,
}

impl Graph {
    pub(super) fn new(count: usize, edges: Vec<usize>) -> Self {
        let mut graph = Graph { count, edges, is_sparse: false };
        graph.is_sparse = count > BUSHY_MAX && graph.is_connected((1 << count) - 1);
        graph
    }

    /// Whether conditions lead from each relation of the set to every other, inside of it.
    pub(super) fn is_connected(&self, set: usize) -> bool {
        let mut reached = set.isolate_lowest_one();
        loop {
            let next = self
                .edges
                .iter()
                .filter(|edge| **edge & reached != 0)
                .fold(reached, |all, it| all | it & set);
            if next == reached {
                return reached == set;
            }
            reached = next;
        }
    }

    /// The pairs that a set is made of: those that a condition connects; if there are none, any.
    pub(super) fn pairs(&self, set: usize) -> Vec<(usize, usize)> {
        if self.is_sparse && !self.is_connected(set) {
            return Vec::new();
        }
        let inside: Vec<usize> = self.edges.iter().copied().filter(|edge| edge & !set == 0).collect();
        let (mut joined, mut products) = (Vec::new(), Vec::new());
        let mut try_pair = |left: usize| {
            let right = set & !left;
            if self.is_sparse && !(self.is_connected(left) && self.is_connected(right)) {
                return;
            }
            let is_joined = inside.iter().any(|edge| edge & left != 0 && edge & right != 0);
            if is_joined { joined.push((left, right)) } else { products.push((left, right)) }
        };
        if self.count <= BUSHY_MAX {
            let mut left = (set - 1) & set;
            while left > 0 {
                try_pair(left);
                left = (left - 1) & set;
            }
        } else {
            // One relation on either side, in the same order: the larger left sides first.
            let single = (0..self.count).map(|it| 1 << it).filter(|bit| set & bit != 0);
            let single: Vec<usize> = single.collect();
            single.iter().for_each(|bit| try_pair(set & !bit));
            if set.count_ones() > 2 {
                single.iter().rev().for_each(|bit| try_pair(*bit));
            }
        }
        if joined.is_empty() { products } else { joined }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn work(count: usize, edges: Vec<usize>) -> usize {
        let graph = Graph::new(count, edges);
        (1..1usize << count).filter(|set| set.count_ones() > 1).map(|set| graph.pairs(set).len()).sum()
    }

    #[test]
    fn the_work_of_ten_relations_is_bounded() {
        let chain = |count: usize| (1..count).map(|it| 0b11 << (it - 1)).collect::<Vec<usize>>();
        let star = |count: usize| (1..count).map(|it| 1 | 1 << it).collect::<Vec<usize>>();
        let clique = |count: usize| {
            (0..count).flat_map(|a| (0..a).map(move |b| 1 << a | 1 << b)).collect::<Vec<usize>>()
        };
        assert_eq!(work(10, chain(10)), 162);
        assert_eq!(work(10, star(10)), 4608);
        assert_eq!(work(10, clique(10)), 10_130);
        // Without a condition there is no way around products.
        assert_eq!(work(10, Vec::new()), 10_130);
        assert_eq!(work(3, chain(3)), 12);
    }

    #[test]
    fn every_set_has_its_pairs() {
        let graph = Graph::new(3, vec![0b011, 0b110]);
        assert_eq!(graph.pairs(0b101), [(0b100, 0b001), (0b001, 0b100)], "a product");
        assert_eq!(graph.pairs(0b011), [(0b010, 0b001), (0b001, 0b010)]);
        let split = Graph::new(9, vec![0b11]);
        assert!(!split.pairs(0b111).is_empty());
    }
}
