//! Evaluates an [`IncrementalQuery`]: the groups of its core, their changes, and the rows that they give. Maintained views keep the groups
//! in a tree, and live queries in memory.

mod accumulator;
mod deltas;
mod overlay;

pub use deltas::Deltas;
pub use overlay::Overlay;

use crate::dml::{columns_of, rows_of};
use crate::{Batch, ExecContext, Query};
use accumulator::Accumulator;
use orrery_base::codec::{Bytes, Stored};
use orrery_base::limits::BATCH_ROW_COUNT;
use orrery_base::{Cx, Error, Result, stored};
use orrery_expr::eval::sizes::datum_bytes;
use orrery_plan::Plan;
use orrery_plan::incremental::IncrementalQuery;
use orrery_types::datum::Datum;
use orrery_types::value_bytes::{read_datum, write_datum};
use orrery_types::{SqlType, encode};
use sha2::Digest;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Longer keys are hashed, so that they fit a tree.
const KEY_BYTES_MAX: usize = 64;
/// About what a row or an accumulator takes beside its values.
const OVERHEAD_BYTES: usize = 160;

/// A group of the core's rows, or a change of one.
#[derive(Clone, Default)]
pub struct Group {
    /// See [`row_bytes`].
    keys: Bytes,
    pub count: i64,
    accumulators: Vec<Accumulator>,
}

stored!(Group { keys, count, accumulators });

impl Group {
    /// Applies a change. Returns `false` if a minimum or maximum went, and the group must be [computed again](Evaluator::recompute).
    pub fn merge(&mut self, change: &Group) -> Result<bool> {
        if self.count == 0 {
            self.keys = change.keys.clone();
            self.accumulators.resize(change.accumulators.len(), Accumulator::default());
        }
        self.count += change.count;
        self.accumulators
            .iter_mut()
            .zip(&change.accumulators)
            .try_fold(true, |is_known, (own, change)| Ok(own.merge(change)? && is_known))
    }

    /// Errors: XX001.
    pub fn keys(&self, query: &IncrementalQuery) -> Result<Vec<Datum>> {
        read_row(&self.keys.0, &query.core_types[..query.key_count])
    }

    /// Follows the enum `ty`, which gets a label at `place`. Errors: XX001.
    pub fn shift_ranks(&mut self, query: &IncrementalQuery, ty: SqlType, place: i32) -> Result<()> {
        self.accumulators
            .iter_mut()
            .zip(&query.aggregates)
            .try_for_each(|(state, of)| state.shift_ranks(of, ty, place))
    }

    /// How often its row is in the result, if it passes HAVING.
    pub fn multiplicity(&self, query: &IncrementalQuery) -> i64 {
        if query.is_grouped { i64::from(self.count > 0 || query.has_single_group()) } else { self.count }
    }
}

/// By keys of which none is the prefix of another.
pub type Groups = BTreeMap<Vec<u8>, Group>;

/// Runs the plans of a query in one snapshot.
#[derive(Clone, Copy)]
pub struct Evaluator<'a> {
    pub cx: &'a Cx,
    pub context: &'a ExecContext,
    pub query: &'a IncrementalQuery,
    /// For the groups that one call returns.
    pub bytes_max: usize,
}

/// Groups on their way.
#[derive(Default)]
struct Gathered {
    groups: Groups,
    byte_count: usize,
    /// Rows of other groups are skipped.
    is_closed: bool,
}

impl Evaluator<'_> {
    pub fn open_core(self) -> Result<Query> {
        Ok(Query::open(self.query.plan_core(None)?, self.context.clone()))
    }

    /// The groups of the core's next rows, and whether rows are left.
    pub async fn read_core(self, core: &mut Query) -> Result<(Groups, bool)> {
        let mut gathered = Gathered::default();
        if self.query.has_single_group() {
            gathered.groups.insert(self.group_key(&[])?, self.empty_group(row_bytes([]).into()));
        }
        self.gather(core, 1, &mut gathered).await.map(|has_more| (gathered.groups, has_more))
    }

    /// How the groups have changed. A query with joins needs all changes up to the snapshot at once. `None`: they are too many.
    pub async fn changes(self, deltas: &Deltas) -> Result<Option<Groups>> {
        let Some(terms) = self.query.plan_delta(&|it| deltas.has_changed(it))? else { return Ok(None) };
        let working = deltas.working_tables(self.query)?;
        let mut gathered = Gathered::default();
        for term in terms {
            let mut rows = self.open(term.plan, working.clone());
            while self.gather(&mut rows, term.sign, &mut gathered).await? {
                // Only a join has more rows than the changes have.
                if !self.query.is_linear() {
                    return Ok(None);
                }
            }
        }
        Ok(Some(gathered.groups))
    }

    /// The same groups, from their rows.
    pub async fn recompute(self, mut groups: Groups) -> Result<Groups> {
        if groups.is_empty() {
            return Ok(groups);
        }
        let keys = groups.values().map(|it| it.keys(self.query)).collect::<Result<Vec<_>>>()?;
        let mut rows = self
            .open(self.query.plan_core(Some(&Vec::from_iter(keys.iter().map(Vec::as_slice))))?, Vec::new());
        groups.values_mut().for_each(|it| *it = self.empty_group(it.keys.0.clone()));
        let mut gathered = Gathered { groups, byte_count: 0, is_closed: true };
        self.gather(&mut rows, 1, &mut gathered).await.map(|_| gathered.groups)
    }

    /// For each group that is in the result: its columns, then those that the result is ordered by.
    pub async fn finish(self, groups: &[&Group]) -> Result<Vec<Option<Vec<Datum>>>> {
        let (query, mut finished) = (self.query, vec![None; groups.len()]);
        let types = query.core_types[..query.key_count]
            .iter()
            .copied()
            .chain(query.aggregates.iter().map(|it| it.ty));
        let rows =
            groups.iter().enumerate().filter(|it| it.1.multiplicity(query) != 0).map(|(number, group)| {
                let values =
                    group.accumulators.iter().zip(&query.aggregates).map(|(state, of)| state.value(of));
                group
                    .keys(query)?
                    .into_iter()
                    .map(Ok)
                    .chain(values)
                    .chain([Ok(Datum::Int8(number as i64))])
                    .collect()
            });
        let mut output = self.open(
            query.finish.clone(),
            vec![(0, batches(rows, &Vec::from_iter(types.chain([SqlType::Int8])))?)],
        );
        while let Some(rows) = self.next_rows(&mut output).await? {
            for mut row in rows {
                let number = row.pop().as_ref().map_or(0, integer);
                finished[number as usize] = Some(row);
            }
        }
        Ok(finished)
    }

    fn open(self, plan: Arc<Plan>, working: Vec<(usize, Arc<Vec<Batch>>)>) -> Query {
        Query::open(plan, ExecContext { working, ..self.context.clone() })
    }

    async fn next_rows(self, query: &mut Query) -> Result<Option<Vec<Vec<Datum>>>> {
        let Some(batch) = query.next(self.cx).await? else { return Ok(None) };
        self.cx.charge(64 * batch.row_count).await?;
        rows_of(&batch.columns, &Vec::from_iter(query.fields().iter().map(|it| it.ty)), batch.row_count)
            .map(Some)
    }

    /// Returns whether it stopped for lack of memory.
    async fn gather(self, source: &mut Query, sign: i64, into: &mut Gathered) -> Result<bool> {
        let (query, mut scratch) = (self.query, Vec::new());
        while let Some(rows) = self.next_rows(source).await? {
            for row in &rows {
                let (row, weights) = row.split_at(query.core_types.len());
                let (key, weight) =
                    (self.group_key(row)?, sign * weights.iter().map(integer).product::<i64>());
                if into.is_closed && !into.groups.contains_key(&key) {
                    continue;
                }
                let group = into.groups.entry(key).or_insert_with(|| {
                    into.byte_count += 2 * row.iter().map(datum_bytes).sum::<usize>()
                        + OVERHEAD_BYTES * (1 + 2 * query.aggregates.len());
                    self.empty_group(row_bytes(&row[..query.key_count]).into())
                });
                group.count += weight;
                for (state, of) in group.accumulators.iter_mut().zip(&query.aggregates) {
                    state.add(of, (row, &query.core_types), weight, &mut scratch)?;
                }
            }
            if into.byte_count > self.bytes_max {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// GROUP BY puts equal values together. Without it 1.0 and 1.00 are different rows.
    fn group_key(self, row: &[Datum]) -> Result<Vec<u8>> {
        let mut key = Vec::with_capacity(KEY_BYTES_MAX);
        false.put(&mut key);
        for (value, ty) in row[..self.query.key_count].iter().zip(&self.query.core_types) {
            match self.query.is_grouped {
                true => encode::push_key(&mut key, value, *ty, false)?,
                false => write_datum(&mut key, value),
            }
        }
        Ok(if key.len() > KEY_BYTES_MAX {
            [&true.to_bytes(), &sha2::Sha256::digest(key)[..]].concat()
        } else {
            key
        })
    }

    fn empty_group(self, keys: Arc<[u8]>) -> Group {
        Group {
            keys: Bytes(keys),
            count: 0,
            accumulators: vec![Accumulator::default(); self.query.aggregates.len()],
        }
    }
}

/// Equal only for identical rows.
pub fn row_bytes<'a>(row: impl IntoIterator<Item = &'a Datum>) -> Vec<u8> {
    let mut bytes = Vec::new();
    row.into_iter().for_each(|it| write_datum(&mut bytes, it));
    bytes
}

/// The inverse of [`row_bytes`]. Errors: XX001.
pub fn read_row(mut bytes: &[u8], types: &[SqlType]) -> Result<Vec<Datum>> {
    types.iter().map(|ty| read_datum(&mut bytes, *ty).ok_or_else(damaged)).collect()
}

/// Makes a working table.
pub fn batches(
    mut rows: impl Iterator<Item = Result<Vec<Datum>>>,
    types: &[SqlType],
) -> Result<Arc<Vec<Batch>>> {
    let mut all = Vec::new();
    while let rows = rows.by_ref().take(BATCH_ROW_COUNT).collect::<Result<Vec<_>>>()?
        && !rows.is_empty()
    {
        all.push(Batch { columns: columns_of(&rows, types)?, row_count: rows.len() });
    }
    Ok(Arc::new(all))
}

fn integer(value: &Datum) -> i64 {
    let Datum::Int8(value) = value else { unreachable!("weights and numbers are bigints") };
    *value
}

pub fn damaged() -> Error {
    Error::corrupt("the state of a maintained view is damaged")
        .with_hint("Drop the view and create it again.")
}
