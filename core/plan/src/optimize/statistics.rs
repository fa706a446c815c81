//! How many rows a condition lets through (PostgreSQL's selfuncs), from what ANALYZE found, with PostgreSQL's defaults
//! where it found nothing.

use super::conditions;
use super::{Planner, cost, spatial};
use crate::catalog_rows::CatalogRows;
use crate::logical::ColumnId;
use crate::virtual_table::VirtualTable;
use crate::{JoinKind, PatternKind};
use orrery_expr::functions::Operator;
use orrery_expr::functions::compare::Comparison;
use orrery_expr::{Expr, SubqueryUse};
use orrery_types::SqlType;
use orrery_types::catalog::{ColumnStatistics, Table};
use orrery_types::civil::Zone;
use orrery_types::datum::Datum;
use orrery_types::text;
use std::cmp::Ordering;

const DEFAULT_EQUAL: f64 = 0.005;
const DEFAULT_INEQUALITY: f64 = 1.0 / 3.0;
const DEFAULT_RANGE: f64 = 0.005;
const DEFAULT_MATCH: f64 = 0.005;
pub(super) const SEARCH_OPERATORS: [&str; 19] = [
    "@>", "<@", "&&", "?", "?|", "?&", "@?", "@@", "%", "<%", "%>", "<<%", "%>>", "<<", "<<=", ">>", ">>=",
    "~=", "-|-",
];
const DEFAULT_NULL: f64 = 0.005;
const DEFAULT_OTHER: f64 = 0.5;
const DEFAULT_DISTINCT: f64 = 200.0;
const DEFAULT_ARRAY_LENGTH: f64 = 10.0;
/// The estimate of a longer list is extrapolated.
const LIST_SAMPLE_LENGTH: usize = 64;
/// A value with fewer rows is cheap under any plan.
const SKEWED_ROW_COUNT_MIN: f64 = 250.0;
/// The same in a partition, because its siblings add to it.
const SKEWED_PARTITION_ROW_COUNT_MIN: f64 = 16.0;

/// Rows of a table.
pub(super) fn table_rows(table: &Table) -> f64 {
    (table.assumed_rows() as f64).max(1.0)
}

/// How many different tuples these columns of a table have: as counted, or as if no column said anything of another.
pub(super) fn distinct_tuples(table: &Table, ordinals: &[usize]) -> f64 {
    let counted = table.statistics.as_ref().and_then(|it| it.distinct_of(ordinals));
    let product = || ordinals.iter().map(|ordinal| Known::of(table, *ordinal).distinct()).product();
    counted.unwrap_or_else(product).min(table_rows(table))
}

/// Pages of a table's rows.
pub(super) fn table_pages(table: &Table) -> f64 {
    let bytes_of_row = match &table.statistics {
        Some(statistics) if statistics.row_count > 0 => {
            statistics.byte_count as f64 / statistics.row_count as f64
        }
        _ => 32.0 * table.columns.len() as f64,
    };
    (table_rows(table) * bytes_of_row / cost::PAGE_BYTES).ceil().max(1.0)
}

/// What the rows of a table are fetched from.
pub(super) fn table_leaves(table: &Table) -> cost::Leaves {
    match table.live_rows.are_in_columns() {
        true => cost::Leaves::Columns,
        false => cost::Leaves::Rows { pages: table_pages(table) },
    }
}

/// See [`Planner::quantile`].
pub(super) struct Quantile {
    pub(super) column: ColumnId,
    /// Shares of all rows: those with lesser values, and those with none.
    pub(super) below: f64,
    pub(super) nulls: f64,
}

/// What is known of one column of a table.
#[derive(Clone, Copy)]
pub(super) struct Known<'a> {
    rows: f64,
    /// How many rows the table had at its last ANALYZE.
    analyzed_rows: f64,
    unique: bool,
    is_of_partition: bool,
    /// Its values are dates or times without a zone.
    is_local_time: bool,
    statistics: Option<&'a ColumnStatistics>,
}

impl<'a> Known<'a> {
    pub(super) fn of(table: &'a Table, ordinal: usize) -> Known<'a> {
        let unique = table.primary_key == [ordinal]
            || table
                .indexes
                .iter()
                .any(|it| it.unique && it.columns.len() == 1 && it.columns[0].ordinal == ordinal);
        // The statistics of an empty table say nothing about the rows that came since.
        let of_table = table.statistics.as_ref().filter(|it| it.row_count > 0);
        let analyzed_rows = of_table.map_or(1.0, |it| it.row_count as f64);
        Known {
            rows: table_rows(table),
            analyzed_rows,
            unique,
            is_of_partition: !table.inheritance.parents.is_empty(),
            is_local_time: table
                .columns
                .get(ordinal)
                .is_some_and(|column| matches!(column.ty, SqlType::Date | SqlType::Timestamp)),
            statistics: of_table.and_then(|it| it.columns.get(ordinal)),
        }
    }

    /// A value as the statistics would have it: an instant becomes a local time if the column has those.
    pub(super) fn comparable(&self, value: Datum, zone: Zone) -> Datum {
        match value {
            Datum::Timestamptz(instant) if self.is_local_time => {
                zone.to_local(instant).map_or(value, Datum::Timestamp)
            }
            _ => value,
        }
    }

    pub(super) fn is_unique(&self) -> bool {
        self.unique
    }

    pub(super) fn null_fraction(&self) -> f64 {
        self.statistics.map_or(0.0, |it| it.null_fraction)
    }

    pub(super) fn distinct(&self) -> f64 {
        if self.unique {
            return self.rows;
        }
        match self.statistics {
            // As in PostgreSQL, many distinct values are expected to grow with the table.
            Some(statistics) if statistics.distinct_count > 0.1 * self.analyzed_rows => {
                (statistics.distinct_count * (self.rows / self.analyzed_rows)).clamp(1.0, self.rows)
            }
            Some(statistics) if statistics.distinct_count >= 1.0 => statistics.distinct_count.min(self.rows),
            Some(_) => 1.0,
            None => DEFAULT_DISTINCT.min(self.rows),
        }
    }

    pub(super) fn equal(&self, value: Option<&Datum>) -> f64 {
        if self.unique {
            return 1.0 / self.rows;
        }
        let Some(statistics) = self.statistics else { return DEFAULT_EQUAL };
        let common: f64 = statistics.most_common.iter().map(|it| it.1).sum();
        let rest = (1.0 - statistics.null_fraction - common).max(0.0);
        let rest_distinct = (self.distinct() - statistics.most_common.len() as f64).max(1.0);
        match value {
            None => ((1.0 - statistics.null_fraction) / self.distinct()).min(1.0),
            Some(value) => {
                let is_it = |it: &&(Datum, f64)| compare(&it.0, value) == Some(Ordering::Equal);
                match statistics.most_common.iter().find(is_it) {
                    Some((_, share)) => *share,
                    None => (rest / rest_distinct).min(rest),
                }
            }
        }
    }

    /// Share of rows with one of these values.
    pub(super) fn one_of(&self, values: &[Datum]) -> f64 {
        let sample = &values[..values.len().min(LIST_SAMPLE_LENGTH)];
        let share: f64 = sample.iter().map(|it| self.equal(Some(it))).sum();
        (share * (values.len() as f64 / sample.len().max(1) as f64)).min(1.0)
    }

    /// Whether values differ so much in frequency that they may need different plans.
    pub(super) fn is_skewed(&self) -> bool {
        let (Some(statistics), mean) = (self.statistics, self.equal(None)) else { return false };
        let shares = || statistics.most_common.iter().map(|it| it.1);
        let has_rare_rest = shares().sum::<f64>() + statistics.null_fraction > 0.9;
        let row_count_min =
            if self.is_of_partition { SKEWED_PARTITION_ROW_COUNT_MIN } else { SKEWED_ROW_COUNT_MIN };
        shares().any(|share| share * self.rows > row_count_min && (share > 8.0 * mean || has_rare_rest))
    }

    /// Share of rows that begin with a pattern's fixed prefix, if it has one.
    pub(super) fn with_prefix(&self, kind: PatternKind, pattern: &Datum) -> Option<f64> {
        let Datum::Text(pattern) = pattern else { return None };
        let (lower, upper) = kind.range(pattern);
        let share = self.below(Some(&upper?.into()), false) - self.below(Some(&lower.into()), false);
        Some(if self.statistics.is_some() { share.max(DEFAULT_MATCH / 10.0) } else { DEFAULT_MATCH })
    }

    /// Share of rows below `value` (or equal to it).
    pub(super) fn below(&self, value: Option<&Datum>, inclusive: bool) -> f64 {
        let (Some(statistics), Some(value)) = (self.statistics, value) else { return DEFAULT_INEQUALITY };
        let wanted = |order: Option<Ordering>| {
            order == Some(Ordering::Less) || inclusive && order == Some(Ordering::Equal)
        };
        let mut common = 0.0;
        let mut common_all = 0.0;
        for (known, share) in &statistics.most_common {
            common_all += share;
            if wanted(compare(known, value)) {
                common += share;
            }
        }
        let rest = (1.0 - statistics.null_fraction - common_all).max(0.0);
        let in_rest = match histogram_fraction(&statistics.histogram, value) {
            Some(fraction) => {
                // The histogram counts the rows below the value. Those with the value itself are all that a narrow range has.
                let is_value = |known: &Datum| compare(known, value) == Some(Ordering::Equal);
                let is_in_histogram = (fraction > 0.0 || is_value(&statistics.histogram[0]))
                    && !statistics.most_common.iter().any(|(known, _)| is_value(known));
                let equal = if inclusive && is_in_histogram { self.equal(Some(value)) } else { 0.0 };
                (fraction * rest + equal).min(rest)
            }
            None if statistics.most_common.is_empty() => return DEFAULT_INEQUALITY,
            None => rest * DEFAULT_INEQUALITY,
        };
        // Never quite none: the statistics are older than the data.
        (common + in_rest).clamp(1e-6, 1.0)
    }
}

fn histogram_fraction(bounds: &[Datum], value: &Datum) -> Option<f64> {
    if bounds.len() < 2 {
        return None;
    }
    let buckets = (bounds.len() - 1) as f64;
    let above = bounds.partition_point(|bound| compare(bound, value) == Some(Ordering::Less));
    if above == 0 {
        return Some(0.0);
    }
    if above == bounds.len() {
        return Some(1.0);
    }
    let (low, high) = (&bounds[above - 1], &bounds[above]);
    let within = match (scalar(low), scalar(high), scalar(value)) {
        (Some(low), Some(high), Some(value)) if high > low => ((value - low) / (high - low)).clamp(0.0, 1.0),
        _ => 0.5,
    };
    Some(((above - 1) as f64 + within) / buckets)
}

fn scalar(value: &Datum) -> Option<f64> {
    Some(match value {
        Datum::Bool(value) => f64::from(u8::from(*value)),
        Datum::Int2(value) => f64::from(*value),
        Datum::Int4(value) => f64::from(*value),
        // In microseconds, to compare with timestamps.
        Datum::Date(days) => f64::from(*days) * 86_400e6,
        Datum::Int8(value) | Datum::Timestamp(value) | Datum::Timestamptz(value) | Datum::Time(value) => {
            *value as f64
        }
        Datum::Float4(value) => f64::from(*value),
        Datum::Float8(value) => *value,
        Datum::Numeric(value) => value.to_f64(),
        _ => return None,
    })
}

fn compare(a: &Datum, b: &Datum) -> Option<Ordering> {
    match (a, b) {
        (Datum::Int8(a), Datum::Int8(b)) => Some(a.cmp(b)),
        (Datum::Int4(a), Datum::Int4(b)) => Some(a.cmp(b)),
        // Of character(n) one side may be padded; for an estimate blanks at the end never matter.
        (Datum::Text(a), Datum::Text(b)) => Some(text::unpadded(a).cmp(text::unpadded(b))),
        (Datum::Bytea(a), Datum::Bytea(b)) => Some(a.cmp(b)),
        (Datum::Uuid(a), Datum::Uuid(b)) => Some(a.cmp(b)),
        (Datum::Jsonb(_), Datum::Jsonb(_)) | (Datum::Array(_), Datum::Array(_)) => Some(a.order(b)),
        (Datum::Interval(a), Datum::Interval(b)) => (a == b).then_some(Ordering::Equal),
        (a, b) => Some(scalar(a)?.total_cmp(&scalar(b)?)),
    }
}

fn plain(expr: &Expr) -> &Expr {
    match expr {
        Expr::Cast { input, .. } => plain(input),
        Expr::Call { function, args, .. } if function.operator == Some(Operator::Retype) => plain(&args[0]),
        other => other,
    }
}

impl Planner {
    /// What is known of a column, given the scans it may come from.
    fn known<'a>(&self, expr: &Expr, tables: &'a Tables<'a>) -> Option<(ColumnId, Option<Known<'a>>)> {
        let Expr::Column { id, .. } = plain(expr) else { return None };
        let known = self.columns[*id]
            .origin
            .and_then(|(occurrence, ordinal)| tables.find(occurrence).map(|table| Known::of(table, ordinal)));
        Some((*id, known.or_else(|| tables.of_catalog(*id))))
    }

    fn estimated(&self, expr: &Expr) -> Option<Datum> {
        self.parameters.peek(expr).filter(|it| !it.is_null())
    }

    pub(super) fn array_length(&self, array: &Expr) -> f64 {
        match self.parameters.peek(array) {
            Some(Datum::Array(array)) => array.items.len().max(1) as f64,
            Some(Datum::Null) => 1.0,
            _ => DEFAULT_ARRAY_LENGTH,
        }
    }

    /// `input = ANY (array)`
    fn membership(&self, input: &Expr, array: &Expr, tables: &Tables<'_>) -> f64 {
        match (self.known(input, tables).and_then(|it| it.1), self.parameters.peek(array)) {
            (_, Some(Datum::Null)) => 0.0,
            (Some(known), Some(Datum::Array(array))) => known.one_of(&array.items),
            (known, _) => {
                (known.map_or(DEFAULT_EQUAL, |it| it.equal(None)) * self.array_length(array)).min(1.0)
            }
        }
    }

    fn prefix_share(&self, predicate: &Expr, tables: &Tables<'_>) -> Option<f64> {
        let (id, kind, pattern) = conditions::pattern(predicate)?;
        let known = self.known(&Expr::Column { id, ty: self.columns[id].ty }, tables)?.1?;
        known.with_prefix(kind, &self.estimated(pattern)?)
    }

    /// For an operator between a column with statistics and a known value.
    fn sampled_share(&self, predicate: &Expr, tables: &Tables<'_>) -> Option<f64> {
        let mut predicate = predicate.clone();
        let Expr::Call { args, .. } = &mut predicate else { return None };
        let [left, right] = args.as_mut_slice() else { return None };
        let (column, value) = if left.has_columns() { (left, right) } else { (right, left) };
        let (id, known) = self.known(column, tables)?;
        *value = Expr::Literal { value: self.estimated(value)?, ty: value.ty() };
        spatial::sampled_share(predicate, self.columns[id].ty, known?.statistics?)
    }

    /// The share of rows for which all of the predicates are true.
    pub(super) fn selectivity(&self, predicates: &[Expr], tables: &Tables<'_>) -> f64 {
        let mut share = 1.0;
        let mut ranges: Vec<(ColumnId, Option<f64>, Option<f64>, f64)> = Vec::new();
        for predicate in predicates {
            match self.range(predicate, tables) {
                Some((id, is_lower, part, nulls)) => {
                    let at = ranges.iter().position(|it| it.0 == id).unwrap_or_else(|| {
                        ranges.push((id, None, None, nulls));
                        ranges.len() - 1
                    });
                    let bound = if is_lower { &mut ranges[at].1 } else { &mut ranges[at].2 };
                    *bound = Some(bound.map_or(part, |before: f64| before.min(part)));
                }
                None => share *= self.one(predicate, tables),
            }
        }
        for (_, lower, upper, nulls) in ranges {
            share *= match (lower, upper) {
                // Both from the defaults: PostgreSQL's guess for a pair.
                (Some(low), Some(high)) if low == DEFAULT_INEQUALITY && high == DEFAULT_INEQUALITY => {
                    DEFAULT_RANGE
                }
                (Some(low), Some(high)) => (low + high - 1.0 + nulls).max(1e-6),
                (Some(part), None) | (None, Some(part)) => part,
                (None, None) => 1.0,
            };
        }
        share.clamp(0.0, 1.0)
    }

    /// Where the rows begin that a predicate on one column lets through, if it has literals and the column statistics.
    pub(super) fn quantile(&self, predicate: &Expr, tables: &Tables<'_>) -> Option<Quantile> {
        let (column, comparison, values) = super::partial::against_literals(predicate)?;
        let (column, known) = self.known(column, tables)?;
        let known = known.filter(|it| it.statistics.is_some())?;
        let below = match comparison {
            Comparison::NotEqual => return None,
            Comparison::Less | Comparison::LessEqual => 0.0,
            _ => {
                let first = values.iter().min_by(|a, b| compare(a, b).unwrap_or(Ordering::Equal))?;
                known.below(Some(first), comparison == Comparison::Greater)
            }
        };
        Some(Quantile { column, below, nulls: known.null_fraction() })
    }

    /// `column < constant` and the like: the column, whether the bound is a lower one, the share, the share of NULLs.
    fn range(&self, predicate: &Expr, tables: &Tables<'_>) -> Option<(ColumnId, bool, f64, f64)> {
        let Expr::Call { function, args, .. } = predicate else { return None };
        let [a, b] = args.as_slice() else { return None };
        let (column, constant, op) = match (plain(a), plain(b)) {
            (Expr::Column { .. }, _) if !b.has_columns() => (a, b, function.comparison()?),
            (_, Expr::Column { .. }) if !a.has_columns() => (b, a, function.comparison()?.turned()),
            _ => return None,
        };
        let is_lower = match op {
            Comparison::Less | Comparison::LessEqual => false,
            Comparison::Greater | Comparison::GreaterEqual => true,
            _ => return None,
        };
        let (id, known) = self.known(column, tables)?;
        let Some(known) = known else { return Some((id, is_lower, DEFAULT_INEQUALITY, 0.0)) };
        // A guard puts NULL into one class with the narrowest ranges.
        if self.parameters.peek(constant).is_some_and(|value| value.is_null())
            && conditions::compared(predicate).is_some()
        {
            return Some((id, is_lower, 0.0, known.null_fraction()));
        }
        let inclusive = matches!(op, Comparison::LessEqual | Comparison::Greater);
        let value = self.estimated(constant).map(|value| known.comparable(value, self.parameters.clock.zone));
        let below = known.below(value.as_ref(), inclusive);
        let share = match is_lower {
            true if below == DEFAULT_INEQUALITY => DEFAULT_INEQUALITY,
            true => (1.0 - known.null_fraction() - below).clamp(1e-6, 1.0),
            false => below,
        };
        Some((id, is_lower, share, known.null_fraction()))
    }

    fn one(&self, predicate: &Expr, tables: &Tables<'_>) -> f64 {
        if let Some(default) = spatial::default_share(predicate) {
            return self.sampled_share(predicate, tables).unwrap_or(default);
        }
        match predicate {
            Expr::Literal { value, .. } => f64::from(u8::from(*value == Datum::Bool(true))),
            Expr::And(parts) => self.selectivity(parts, tables),
            Expr::Or(parts) => {
                1.0 - parts
                    .iter()
                    .map(|it| 1.0 - self.selectivity(std::slice::from_ref(it), tables))
                    .product::<f64>()
            }
            Expr::Not(inner) => match &**inner {
                Expr::IsNull(_) | Expr::Literal { .. } => 1.0 - self.one(inner, tables),
                inner => 1.0 - self.selectivity(std::slice::from_ref(inner), tables),
            },
            Expr::IsNull(input) => match self.known(input, tables) {
                // The table's statistics do not count the NULLs that an outer join adds.
                Some((id, _)) if tables.is_null_extended(id) => DEFAULT_OTHER,
                Some((_, Some(known))) if known.statistics.is_some() => known.null_fraction(),
                _ => DEFAULT_NULL,
            },
            Expr::IsNotDistinct(a, b) => self.equality(a, b, tables),
            Expr::InList { input, list } => match self.known(input, tables) {
                Some((_, Some(known))) => known.one_of(list),
                _ => (DEFAULT_EQUAL * list.len() as f64).min(1.0),
            },
            Expr::Call { function, args, .. } if args.len() == 2 => match function.operator {
                Some(Operator::Compare(Comparison::Equal)) => self.equality(&args[0], &args[1], tables),
                Some(Operator::Compare(Comparison::NotEqual)) => {
                    1.0 - self.equality(&args[0], &args[1], tables)
                }
                Some(Operator::Compare(_)) => DEFAULT_INEQUALITY,
                Some(Operator::Like | Operator::LikeFolded | Operator::Matches | Operator::StartsWith) => {
                    self.prefix_share(predicate, tables).unwrap_or(DEFAULT_MATCH)
                }
                Some(Operator::EqualsAny) => self.membership(&args[0], &args[1], tables),
                Some(Operator::NotLike | Operator::NotLikeFolded) => 1.0 - DEFAULT_MATCH,
                None if SEARCH_OPERATORS.contains(&function.name) => DEFAULT_MATCH,
                _ => DEFAULT_OTHER,
            },
            Expr::Column { .. } => match self.known(predicate, tables) {
                Some((_, Some(known))) if known.statistics.is_some() => known.equal(Some(&Datum::Bool(true))),
                _ => DEFAULT_OTHER,
            },
            Expr::Subquery { kind: SubqueryUse::In(_), .. } => DEFAULT_OTHER,
            _ => DEFAULT_OTHER,
        }
    }

    fn share_equal_to(&self, known: Known<'_>, value: &Expr) -> f64 {
        match self.parameters.peek(value) {
            // A guard puts NULL into one class with the rare values. Without skew there is no guard, and the plan serves all values.
            Some(Datum::Null) if known.is_skewed() => 0.0,
            Some(Datum::Null) | None => known.equal(None),
            Some(value) => known.equal(Some(&known.comparable(value, self.parameters.clock.zone))),
        }
    }

    fn equality(&self, a: &Expr, b: &Expr, tables: &Tables<'_>) -> f64 {
        match (self.known(a, tables), self.known(b, tables)) {
            (Some((_, a)), Some((_, b))) => {
                let distinct = |known: Option<Known<'_>>| known.map_or(DEFAULT_DISTINCT, |it| it.distinct());
                let nulls = |known: Option<Known<'_>>| known.map_or(0.0, |it| it.null_fraction());
                (1.0 - nulls(a)) * (1.0 - nulls(b)) / distinct(a).max(distinct(b))
            }
            (Some((_, Some(known))), None) if !b.has_columns() => self.share_equal_to(known, b),
            (None, Some((_, Some(known)))) if !a.has_columns() => self.share_equal_to(known, a),
            _ => DEFAULT_EQUAL,
        }
    }

    /// How many groups `rows` rows fall into.
    pub(super) fn group_count(&self, groups: &[&Expr], rows: f64, tables: &Tables<'_>) -> f64 {
        if let Some(count) = self.tuples_of_one_table(groups, tables) {
            return count.min(rows).max(1.0);
        }
        let mut count = 1.0;
        for group in groups {
            let mut one: f64 = 1.0;
            let mut ids = Vec::new();
            group.each_column(&mut |id| ids.push(id));
            for id in ids {
                let column = Expr::Column { id, ty: self.columns[id].ty };
                one *= match self.known(&column, tables) {
                    Some((_, Some(known))) => known.distinct(),
                    _ => DEFAULT_DISTINCT,
                };
            }
            count *= one;
        }
        count.min(rows).max(1.0)
    }
}

impl Planner {
    /// Where the groups are several columns of one table: how many tuples they have in it.
    fn tuples_of_one_table(&self, groups: &[&Expr], tables: &Tables<'_>) -> Option<f64> {
        let mut ordinals = Vec::with_capacity(groups.len());
        let mut common = None;
        for group in groups {
            let Expr::Column { id, .. } = group else { return None };
            let (occurrence, ordinal) = self.columns[*id].origin?;
            if *common.get_or_insert(occurrence) != occurrence {
                return None;
            }
            ordinals.push(ordinal);
        }
        Some(distinct_tuples(tables.find(common?)?, &ordinals))
    }
}

/// The relations below a node.
#[derive(Default)]
pub(super) struct Tables<'a> {
    /// By occurrence.
    stored: Vec<(usize, &'a Table)>,
    /// With the ids of their columns.
    system: Vec<(&'a [ColumnId], &'a CatalogRows)>,
    /// The inner sides of outer joins.
    null_extended: Vec<&'a crate::logical::Logical>,
}

impl<'a> Tables<'a> {
    /// Those of a logical tree.
    pub(super) fn of(node: &'a crate::logical::Logical, planner: &Planner) -> Tables<'a> {
        let mut tables = Tables::default();
        tables.add(node, planner);
        tables
    }

    pub(super) fn add(&mut self, node: &'a crate::logical::Logical, planner: &Planner) {
        use crate::logical::Logical;
        match node {
            Logical::Scan { table, columns } => {
                let occurrence = columns.iter().find_map(|(_, id)| planner.columns[*id].origin);
                if let Some((occurrence, _)) = occurrence {
                    self.stored.push((occurrence, table));
                }
            }
            Logical::VirtualScan { source: VirtualTable::Catalog(rows), columns } => {
                self.system.push((columns, rows))
            }
            Logical::Values { .. }
            | Logical::Series { .. }
            | Logical::VirtualScan { .. }
            | Logical::Working { .. }
            | Logical::Recursive { .. }
            | Logical::With { .. } => {}
            Logical::Filter { input, .. }
            | Logical::Extend { input, .. }
            | Logical::Aggregate { input, .. }
            | Logical::Sort { input, .. }
            | Logical::Window { input, .. }
            | Logical::Limit { input, .. }
            | Logical::LockRows { input, .. }
            | Logical::Distinct { input, .. } => self.add(input, planner),
            Logical::Join { left, right, kind, .. } | Logical::Apply { left, right, kind, .. } => {
                self.null_extended
                    .extend(matches!(kind, JoinKind::Left | JoinKind::Full).then_some(&**right));
                self.add(left, planner);
                self.add(right, planner);
            }
            Logical::Append { inputs, .. } => inputs.iter().for_each(|it| self.add(&it.0, planner)),
        }
    }

    /// What is known of a column, if it is one of a system relation.
    fn of_catalog(&self, id: ColumnId) -> Option<Known<'a>> {
        self.system.iter().find_map(|(columns, rows)| {
            let statistics = rows.statistics(columns.iter().position(|it| *it == id)?);
            let rows = rows.row_count.max(1) as f64;
            Some(Known {
                rows,
                analyzed_rows: rows,
                unique: false,
                is_of_partition: false,
                is_local_time: false,
                statistics,
            })
        })
    }

    fn is_null_extended(&self, id: ColumnId) -> bool {
        self.null_extended.iter().any(|it| it.columns().contains(&id))
    }

    fn find(&self, occurrence: usize) -> Option<&'a Table> {
        self.stored.iter().find(|it| it.0 == occurrence).map(|it| it.1)
    }
}
