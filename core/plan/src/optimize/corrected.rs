//! Estimates of scans and joins, with the corrections that were learned for their like ([`orrery_learn::corrections`]).
//!
//! Statistics are good at one column and know nothing of two, so the terms are mostly pairs. Of each restricted column there are a few
//! *traits*: how far up in its values the rows are, how near to the very top, how many rows are left out, how many NULLs. The terms are
//! a trait with one of another column (rich users are old ones), a join with a trait of either side (and have many posts), and two joins
//! that meet in a table (who has many posts has many badges). The scales are those that did best on real tables.

use super::Planner;
use super::fingerprint::{Detail, mix, of_set};
use super::statistics::{Tables, table_rows};
use crate::logical::ColumnId;
use crate::reasons::{corrected, factor, log_of};
use crate::{Basis, JoinKind};
use orrery_base::task::lock;
use orrery_expr::Expr;
use orrery_learn::Term;
use orrery_learn::corrections::{bounded, merged};
use orrery_learn::fixed::ONE;
use orrery_types::catalog::Table;
use std::rc::Rc;
use std::sync::Arc;

/// Restricted columns of a table that have traits, at most: their pairs are many.
const SUBJECT_COUNT_MAX: usize = 6;
/// Joins with more conditions are not learned.
const CONDITION_COUNT_MAX: usize = 32;
/// Scales of terms, in tenths: a trait by itself, one that statistics know nothing of, a pair, a trait beside a column of a join.
const ALONE: i32 = 3;
const UNKNOWN: i32 = 10;
const PAIR: i32 = 7;
const BESIDE_KEY: i32 = 7;

/// What the predicates on one column, or of one shape, say.
struct Subject {
    traits: Vec<Term>,
    /// The statistics had the very values.
    is_known: bool,
}

/// One of the relations of an inner join.
pub(super) struct Relation<'a> {
    /// With its correction.
    pub(super) rows: f64,
    /// Its predicates, if it is a table.
    pub(super) table: Option<(&'a Table, &'a [Expr])>,
    pub(super) has_column: &'a dyn Fn(ColumnId) -> bool,
}

/// What counts in the estimate of each set of a join's relations, by their bits, that has all of `relations`.
struct Factor {
    relations: u128,
    key: u64,
    terms: Arc<[Term]>,
    correction: i32,
}

/// The parts of all sets.
pub(super) struct JoinParts(Vec<Factor>);

/// A [`Basis`] whose terms are gathered only if its join is in the plan.
#[derive(Clone)]
pub(super) struct JoinBasis {
    parts: Rc<JoinParts>,
    set: u128,
    rows: f64,
    correction: i32,
}

impl std::fmt::Debug for JoinBasis {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} rows, corrected by {}", self.rows, self.correction)
    }
}

impl JoinParts {
    fn of(&self, set: u128) -> impl Iterator<Item = &Factor> {
        self.0.iter().filter(move |part| part.relations & !set == 0)
    }

    /// The rows of one relation, without their correction.
    pub(super) fn uncorrected(&self, relation: usize, rows: f64) -> f64 {
        rows / factor(self.0[relation].correction)
    }
}

impl JoinBasis {
    pub(super) fn corrected(&self) -> f64 {
        corrected(self.rows, self.correction)
    }

    pub(super) fn is_raised(&self) -> bool {
        self.correction > 0
    }

    pub(super) fn whole(&self) -> Arc<Basis> {
        let terms = merged(self.parts.of(self.set).flat_map(|it| it.terms.iter().copied()).collect());
        let key = of_set(self.parts.of(self.set).map(|it| it.key));
        Arc::new(Basis { rows: self.rows, correction: self.correction, key, terms })
    }
}

impl Planner {
    /// Of the rows of a table that pass; `None` where nothing is learned.
    pub(super) fn scan_basis(
        &self,
        table: &Table,
        predicates: &[Expr],
        tables: &Tables<'_>,
    ) -> Option<Arc<Basis>> {
        if !self.guide.records_bases || predicates.is_empty() {
            return None;
        }
        let rows = (table_rows(table) * self.selectivity(predicates, tables)).max(1.0);
        // With other statistics, what was learned against these is void.
        let literals = of_set(predicates.iter().map(|it| self.fingerprint(it, Detail::Literals)));
        let key = mix(mix(table.id.0.into(), literals), log_of(rows) as u64);
        let analysed = table.statistics.as_ref().map_or(0, |it| mix(it.row_count, it.byte_count));
        let subjects = self.subjects(predicates, tables);
        let mut terms = Vec::new();
        for (place, Subject { traits, is_known }) in subjects.iter().enumerate() {
            for one in traits {
                terms.push(scaled(
                    mix(one.key, analysed),
                    one.value,
                    if *is_known { ALONE } else { UNKNOWN },
                ));
                for other in subjects[..place].iter().flat_map(|it| &it.traits) {
                    terms.push(scaled(
                        mix(1, of_set([one.key, other.key])),
                        one.value * other.value / ONE,
                        PAIR,
                    ));
                }
            }
        }
        let terms = merged(terms);
        Some(Arc::new(Basis { rows, correction: self.correction(key, &terms), key, terms }))
    }

    /// Of an inner join. `conditions`: each with the relations that it names and its selectivity.
    pub(super) fn join_parts(
        &self,
        relations: &[Relation<'_>],
        conditions: &[(&Expr, u128, f64)],
        tables: &Tables<'_>,
    ) -> Option<Rc<JoinParts>> {
        if !self.guide.records_bases || conditions.len() > CONDITION_COUNT_MAX {
            return None;
        }
        let mut parts: Vec<Factor> =
            (0..relations.len()).map(|at| self.relation_part(relations, at, tables)).collect();
        let traits_of = |it: &Relation<'_>| {
            let subjects = it.table.map_or(Vec::new(), |(_, predicates)| self.subjects(predicates, tables));
            subjects.into_iter().flat_map(|it| it.traits).collect::<Vec<Term>>()
        };
        let traits: Vec<Vec<Term>> = relations.iter().map(traits_of).collect();
        let edges: Vec<u64> = conditions.iter().map(|it| self.fingerprint(it.0, Detail::Shape)).collect();
        for (place, &(condition, bits, share)) in conditions.iter().enumerate() {
            let mut terms = vec![Term { key: edges[place], value: ONE }];
            condition.each_column(&mut |id| {
                let side = relations.iter().position(|it| (it.has_column)(id));
                for one in side.map_or(&[][..], |side| &traits[side]) {
                    terms.push(Term { key: mix(edges[place], one.key), ..*one });
                    terms.push(scaled(mix(self.column_print(id), one.key), one.value, BESIDE_KEY));
                }
            });
            let key = mix(self.fingerprint(condition, Detail::Literals), share.to_bits());
            parts.push(self.part(bits, key, terms));
            for (other, edge) in conditions[..place].iter().zip(&edges).filter(|it| it.0.1 & bits != 0) {
                let both = Term { key: mix(2, of_set([edges[place], *edge])), value: ONE };
                parts.push(self.part(bits | other.1, 0, vec![both]));
            }
        }
        Some(Rc::new(JoinParts(parts)))
    }

    /// Of a set of the relations, which has so many rows by the statistics alone.
    pub(super) fn join_basis(&self, parts: &Rc<JoinParts>, set: u128, rows: f64) -> JoinBasis {
        let key = || of_set(parts.of(set).map(|it| it.key));
        let counted = self.guide.corrections.as_ref().and_then(|it| lock(it).exactly(key()));
        let correction =
            counted.unwrap_or_else(|| bounded(parts.of(set).map(|it| i64::from(it.correction)).sum()));
        JoinBasis { parts: parts.clone(), set, rows, correction }
    }

    /// Of a join whose sides stay where they are. `rows`: from the sides' corrected rows.
    pub(super) fn outer_basis(&self, kind: JoinKind, on: &[Expr], rows: f64) -> Option<JoinBasis> {
        if !self.guide.records_bases {
            return None;
        }
        let print = |detail| mix(kind as u64, of_set(on.iter().map(|it| self.fingerprint(it, detail))));
        let key = mix(print(Detail::Literals), log_of(rows) as u64);
        let part = self.part(1, key, vec![Term { key: print(Detail::Shape), value: ONE }]);
        Some(self.join_basis(&Rc::new(JoinParts(vec![part])), 1, rows))
    }

    fn correction(&self, key: u64, terms: &[Term]) -> i32 {
        self.guide.corrections.as_ref().map_or(0, |it| lock(it).of(key, terms))
    }

    fn part(&self, relations: u128, key: u64, terms: Vec<Term>) -> Factor {
        let terms = merged(terms);
        let correction = self.guide.corrections.as_ref().map_or(0, |it| lock(it).by_terms(&terms));
        Factor { relations, key, terms, correction }
    }

    fn relation_part(&self, all: &[Relation<'_>], place: usize, tables: &Tables<'_>) -> Factor {
        let (Relation { rows, table, .. }, relations) = (&all[place], 1 << place);
        match table.and_then(|(table, predicates)| self.scan_basis(table, predicates, tables)) {
            Some(it) => Factor { relations, key: it.key, terms: it.terms.clone(), correction: it.correction },
            None => {
                let key = mix(table.map_or(0, |it| it.0.id.0.into()), log_of(*rows) as u64);
                Factor { relations, key, terms: Arc::default(), correction: 0 }
            }
        }
    }

    fn subjects(&self, predicates: &[Expr], tables: &Tables<'_>) -> Vec<Subject> {
        let subject_of = |predicate: &Expr| match self.quantile(predicate, tables) {
            Some(found) => self.column_print(found.column),
            None => self.fingerprint(predicate, Detail::Shape),
        };
        let mut keyed: Vec<(u64, &Expr)> = predicates.iter().map(|it| (subject_of(it), it)).collect();
        keyed.sort_by_key(|it| it.0);
        let subject = |same: &[(u64, &Expr)]| {
            let own: Vec<Expr> = same.iter().map(|it| it.1.clone()).collect();
            let share = self.selectivity(&own, tables);
            let quantiles = own.iter().filter_map(|it| self.quantile(it, tables));
            let first = quantiles.max_by(|a, b| a.below.total_cmp(&b.below));
            let mut values = vec![1.0 - share];
            if let Some(first) = &first {
                let middle = ((first.below + share / 2.0) / (1.0 - first.nulls).max(1e-6)).min(1.0);
                let top = -f64::from(log_of(1.0 - middle)) / f64::from(ONE);
                values.extend([2.0 * middle - 1.0, ((top - 1.0) / 2.0).min(3.0), first.nulls]);
            }
            let term =
                |(value, kind): (f64, u64)| Term { key: mix(same[0].0, kind), value: (value * 256.0) as i32 };
            let traits = values.into_iter().zip(0..).map(term).filter(|it| it.value.abs() >= ONE / 20);
            Subject { traits: traits.collect(), is_known: first.is_some() }
        };
        keyed.chunk_by(|a, b| a.0 == b.0).take(SUBJECT_COUNT_MAX).map(subject).collect()
    }
}

fn scaled(key: u64, value: i32, tenths: i32) -> Term {
    Term { key, value: value * tenths / 10 }
}
