//! Evaluates a query over posting lists. It copies their packed blocks, unpacks the shortest list of a conjunction, and of the others only
//! the blocks that may have one of its rows. A part that does not fit into `work_mem` counts as unknown, and is left to the recheck.

use super::{BLOCK, PENDING, PRESENT, TERM_BYTES_MAX, block, push_term, scan, split_key};
use crate::Shared;
use crate::methods::{Found, IndexAccess, RowKey, Search, Wanted};
use orrery_base::kv::{KeyRange, ReadMode, prefix_end};
use orrery_base::{BoxFuture, Governor, Result};
use orrery_expr::gin::{OperatorClass, TermQuery, TermScan};
use std::collections::BTreeMap;
use std::ops::Bound;

/// Deeper parts count as unknown.
const DEPTH_MAX: usize = 24;
/// Fetching and rechecking a row costs about as much as scanning this many entries.
const ENTRIES_PER_RECHECK: usize = 8;

pub(super) async fn run(at: IndexAccess<'_>, shared: &Shared, searches: &[Search]) -> Result<Found> {
    let context = &shared.context;
    let mut reader =
        ListReader { at, place: 0, free_bytes: context.work_memory_bytes / 2, candidate_count: usize::MAX };
    let mut parts = Vec::new();
    for Search { place, wanted } in searches {
        let query = match wanted {
            Wanted::Operator { operator, value, ty } => {
                OperatorClass::of(at.table, at.index, *place)?.query(operator, value, *ty, &shared.eval())?
            }
            Wanted::Ranges(ranges) => TermQuery::within(ranges.clone()),
        };
        reader.place = *place;
        parts.push(reader.conjunct(&query, 0).await?);
    }
    let Matches { rows, is_exact } =
        Node::and(parts).evaluate(None, context.work_memory_bytes / 2, &context.governor)?;
    Ok(rows.map_or(Found::Unknown, |keys| Found::Rows { keys, is_exact }))
}

/// The rows of a [`Node`].
#[derive(Default)]
struct Matches {
    /// In key order; `None` if any row may match.
    rows: Option<Vec<RowKey>>,
    /// All of them match, so none needs a recheck.
    is_exact: bool,
}

/// One term's rows.
#[derive(Default)]
struct PostingList {
    blocks: Vec<(RowKey, Vec<u8>)>,
    pending: Vec<(RowKey, bool)>,
}

/// A [`TermQuery`] with its lists.
enum Node {
    Unknown,
    List(PostingList),
    /// Rows in key order, of which only some match.
    Candidates(Vec<RowKey>),
    /// The smallest first.
    And(Vec<Node>),
    AtLeast(usize, Vec<Node>),
    Not(Box<Node>),
}

struct ListReader<'a> {
    at: IndexAccess<'a>,
    place: usize,
    free_bytes: usize,
    /// An upper limit on the rows that the earlier parts of a conjunction leave.
    candidate_count: usize,
}

impl ListReader<'_> {
    fn node<'a>(&'a mut self, query: &'a TermQuery, depth: usize) -> BoxFuture<'a, Result<Node>> {
        Box::pin(async move {
            Ok(match query {
                _ if depth > DEPTH_MAX => Node::Unknown,
                TermQuery::Unknown => Node::Unknown,
                TermQuery::Term(term) => self.lists(term, term, false).await?,
                TermQuery::Between(first, last) => self.lists(first, last, true).await?,
                TermQuery::Scan(terms) => self.candidates(terms).await?,
                TermQuery::And(parts) => self.conjunction(parts, depth).await?,
                TermQuery::AtLeast(count, parts) => Node::AtLeast(*count, self.nodes(parts, depth).await?),
                TermQuery::Not(inner) => Node::Not(Box::new(self.node(inner, depth + 1).await?)),
                TermQuery::Lossy(inner) => self.node(inner, depth + 1).await?.lossy(),
            })
        })
    }

    async fn nodes(&mut self, parts: &[TermQuery], depth: usize) -> Result<Vec<Node>> {
        let mut nodes = Vec::with_capacity(parts.len());
        for part in parts {
            self.at.cx.charge(256).await?;
            nodes.push(self.node(part, depth + 1).await?);
        }
        Ok(nodes)
    }

    async fn conjunction(&mut self, parts: &[TermQuery], depth: usize) -> Result<Node> {
        let outer_count = self.candidate_count;
        let mut nodes = Vec::with_capacity(parts.len());
        for part in parts {
            nodes.push(self.conjunct(part, depth + 1).await?);
        }
        self.candidate_count = outer_count;
        Ok(Node::and(nodes))
    }

    async fn conjunct(&mut self, query: &TermQuery, depth: usize) -> Result<Node> {
        self.at.cx.charge(256).await?;
        let node = self.node(query, depth).await?;
        self.candidate_count = self.candidate_count.min(node.size());
        Ok(node)
    }

    /// It gives up once rechecking the known candidates is cheaper.
    async fn candidates(&mut self, terms: &TermScan) -> Result<Node> {
        let useful_bytes = self.candidate_count.saturating_mul(ENTRIES_PER_RECHECK * size_of::<RowKey>());
        let rows = scan::rows(self.at, self.place, terms, self.free_bytes.min(useful_bytes)).await?;
        self.free_bytes = self.free_bytes.saturating_sub(rows.as_deref().map_or(0, memory_bytes));
        Ok(rows.map_or(Node::Unknown, Node::Candidates))
    }

    /// The rows with any term from `first` to `last`.
    async fn lists(&mut self, first: &[u8], last: &[u8], last_is_prefix: bool) -> Result<Node> {
        let (mut lists, mut byte_count) = (BTreeMap::<Vec<u8>, PostingList>::new(), 0);
        for kind in [BLOCK, PENDING] {
            let (mut start, mut end) = (vec![kind], vec![kind]);
            push_term(self.place, first, &mut start);
            push_term(self.place, last, &mut end);
            let end = prefix_end(&end[..end.len() - usize::from(last_is_prefix)]);
            let mut entries =
                self.at.read(KeyRange { start: Bound::Included(start), end }, ReadMode::Snapshot)?;
            while let Some((key, value)) = entries.next().await? {
                byte_count += key.len() + value.len() + 2 * size_of::<RowKey>();
                if byte_count + lists.len() * 4 * size_of::<Node>() > self.free_bytes {
                    return Ok(Node::Unknown);
                }
                let (term, row) = split_key(&key)?;
                let list = lists.entry(term.to_vec()).or_default();
                match kind {
                    BLOCK => list.blocks.push((RowKey::new(row), value)),
                    _ => list.pending.push((RowKey::new(row), value == PRESENT)),
                }
            }
        }
        self.free_bytes -= byte_count;
        let node = Node::AtLeast(1, lists.into_values().map(Node::List).collect());
        Ok(if first.len().max(last.len()) < TERM_BYTES_MAX { node } else { node.lossy() })
    }
}

impl Node {
    fn and(mut parts: Vec<Node>) -> Node {
        parts.sort_by_cached_key(Node::size);
        Node::And(parts)
    }

    fn lossy(self) -> Node {
        Node::And(vec![self, Node::Unknown])
    }

    /// An upper limit on its rows.
    fn size(&self) -> usize {
        match self {
            Node::Unknown | Node::Not(_) => usize::MAX,
            Node::Candidates(rows) => rows.len(),
            Node::List(list) => {
                list.pending.len() + list.blocks.iter().map(|it| 1 + it.1.len()).sum::<usize>()
            }
            Node::And(parts) => parts.first().map_or(usize::MAX, Node::size),
            Node::AtLeast(_, parts) => parts.iter().map(Node::size).fold(0, usize::saturating_add),
        }
    }

    /// Its rows among `within`, or among all.
    fn evaluate(&self, within: Option<&[RowKey]>, free_bytes: usize, governor: &Governor) -> Result<Matches> {
        governor.spend(16)?;
        match self {
            Node::Unknown => Ok(Matches::default()),
            Node::List(list) => list.unpack(within, free_bytes, governor),
            Node::Candidates(rows) => {
                governor.spend(rows.len())?;
                let mut wanted = within;
                let rows = rows.iter().filter(|row| wanted.as_mut().is_none_or(|rest| seek(rest, row)));
                Ok(Matches { rows: Some(rows.cloned().collect()), is_exact: false })
            }
            Node::And(parts) => {
                let mut all = Matches { rows: None, is_exact: !parts.is_empty() };
                for part in parts {
                    let held = all.rows.as_deref().map_or(0, memory_bytes);
                    let found = part.evaluate(
                        all.rows.as_deref().or(within),
                        free_bytes.saturating_sub(held),
                        governor,
                    )?;
                    all = Matches { rows: found.rows.or(all.rows), is_exact: all.is_exact && found.is_exact };
                }
                Ok(all)
            }
            Node::AtLeast(1, parts) if parts.len() == 1 => parts[0].evaluate(within, free_bytes, governor),
            Node::AtLeast(count, parts) => {
                let (mut all, mut is_exact, mut free_bytes) = (Vec::new(), true, free_bytes);
                for part in parts {
                    let found = part.evaluate(within, free_bytes, governor)?;
                    let Some(rows) = found.rows else { return Ok(Matches::default()) };
                    free_bytes = free_bytes.saturating_sub(memory_bytes(&rows));
                    is_exact &= found.is_exact;
                    all.extend(rows);
                }
                all.sort();
                let rows = all.chunk_by(RowKey::eq).filter(|it| it.len() >= *count).map(|it| it[0].clone());
                Ok(Matches { rows: Some(rows.collect()), is_exact })
            }
            Node::Not(inner) => {
                let Some(within) = within.filter(|it| memory_bytes(it) <= free_bytes) else {
                    return Ok(Matches::default());
                };
                governor.spend(within.len())?;
                let Matches { rows: Some(rows), is_exact: true } =
                    inner.evaluate(Some(within), free_bytes, governor)?
                else {
                    return Ok(Matches::default());
                };
                let mut rest = &rows[..];
                Ok(Matches {
                    rows: Some(within.iter().filter(|it| !seek(&mut rest, it)).cloned().collect()),
                    is_exact: true,
                })
            }
        }
    }
}

impl PostingList {
    fn unpack(&self, within: Option<&[RowKey]>, free_bytes: usize, governor: &Governor) -> Result<Matches> {
        let (mut rows, mut wanted, mut byte_count) = (Vec::new(), within, 0);
        for (number, (first, bytes)) in self.blocks.iter().enumerate() {
            if let Some(wanted) = &mut wanted {
                seek(wanted, first);
                if wanted
                    .first()
                    .is_none_or(|row| self.blocks.get(number + 1).is_some_and(|next| next.0 <= *row))
                {
                    continue;
                }
            }
            governor.spend(bytes.len())?;
            block::each_row(first.clone(), bytes, |row| {
                if wanted.as_mut().is_none_or(|it| seek(it, row)) {
                    byte_count += row.memory_bytes();
                    rows.push(row.clone());
                }
            })?;
            if byte_count > free_bytes {
                return Ok(Matches::default());
            }
        }
        if !self.pending.is_empty() {
            rows.retain(|row| self.pending.binary_search_by(|it| it.0.cmp(row)).is_err());
            let added = self
                .pending
                .iter()
                .filter(|it| it.1 && within.is_none_or(|rows| rows.binary_search(&it.0).is_ok()));
            rows.extend(added.map(|it| it.0.clone()));
            rows.sort();
        }
        Ok(Matches { rows: Some(rows), is_exact: true })
    }
}

/// Drops the rows below `row`, and returns whether it is the next.
#[inline]
fn seek(rows: &mut &[RowKey], row: &RowKey) -> bool {
    let mut reach = 1;
    while rows.get(reach - 1).is_some_and(|it| it < row) {
        reach *= 2;
    }
    *rows = &rows[rows[..(reach - 1).min(rows.len())].partition_point(|it| it < row)..];
    rows.first() == Some(row)
}

fn memory_bytes(rows: &[RowKey]) -> usize {
    rows.len() * rows.first().map_or(0, RowKey::memory_bytes)
}
