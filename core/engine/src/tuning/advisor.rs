//! The index advisor, a greedy what-if analysis. It plans the most expensive statements again under catalogs
//! with a hypothetical index, and scales each statement's time by the change in cost. It picks the candidate
//! that saves the most after build and maintenance costs, assumes that it exists, and repeats until no
//! candidate pays off. It runs only on request and yields between plannings.

use super::Tuner;
use crate::state::plan_cache::parse_one;
use crate::state::referrer_lookups;
use crate::state::statement_log::days::DAY_MICROS;
use crate::state::statement_log::plan_history::{EXAMPLE_COUNT_MAX, Example, Writes, hundredths};
use crate::state::statement_log::{Counters, LoggedStatement};
use crate::state::tuning_hooks::TuningHooks as _;
use orrery_base::time::Micros;
use orrery_base::{Cx, Result};
use orrery_expr::Expr;
use orrery_learn::decision::{Alternative, Facts, Question, Rule};
use orrery_parse::Parsed;
use orrery_plan::optimize::Guide;
use orrery_plan::{Demand, Outline};
use orrery_sql::bind::{self, Bound};
use orrery_sql::candidates::{self, Candidate};
use orrery_types::SqlType;
use orrery_types::catalog::{Catalog, Index, is_temporary};
use orrery_types::names;

/// The most statements that are considered, and the most indexes that are advised at once.
const STATEMENT_COUNT_MAX: usize = 64;
const ADVICE_COUNT_MAX: usize = 32;
/// Alternatives that a question lists, beside doing nothing.
const ALTERNATIVE_COUNT_MAX: usize = 6;
/// Statements that have not run for this long are ignored. Eight days keep weekly jobs in view.
pub(super) const MEMORY_MICROS: Micros = 8 * DAY_MICROS;
/// In the planner's units: maintaining one index entry, and building one.
const UPKEEP_COST: f64 = 2.0;
const BUILD_COST: f64 = 1.2;
/// An index that begins like an automatic one is advised only for statements that it makes so many times as cheap.
const TWIN_SPEEDUP_MIN: f64 = 4.0;
/// After this long the advisor tries no further candidates, and chooses among those that it has priced.
const TIME_BUDGET_MICROS: Micros = 2_000_000;

/// An index whose benefit exceeds its cost.
pub(super) struct Advice {
    pub(super) candidate: Candidate,
    pub(super) question: Question,
    /// The statements whose plans it changes, those that gain most first.
    pub(super) effects: Vec<Effect>,
    pub(super) upkeep_micros: u64,
    pub(super) build_micros: u64,
}

/// The effect of an index on the duration of one statement.
#[derive(Clone)]
pub(super) struct Effect {
    pub(super) statement: u64,
    pub(super) calls: u64,
    pub(super) before_micros: u64,
    pub(super) after_micros: u64,
}
orrery_base::stored!(Effect { statement, calls, before_micros, after_micros });

impl Effect {
    pub(super) fn gain_micros(&self) -> f64 {
        self.calls as f64 * (self.before_micros as f64 - self.after_micros as f64)
    }
}

/// A logged statement under the catalog with all that was chosen so far.
struct PricedStatement {
    id: u64,
    counters: Counters,
    examples: Vec<(Parsed, Example)>,
    /// The duration of one call.
    micros: f64,
    priced: Priced,
    /// Tables, and their [`candidates::entrances`].
    entrances: Vec<(u32, String)>,
}

/// A statement's plans under some catalog.
#[derive(Default)]
struct Priced {
    /// The mean cost of the examples.
    cost: f64,
    /// The plan outline of the latest example.
    outline: Outline,
    indexes: Vec<String>,
    /// What each example asks of its tables.
    demands: Vec<Vec<Demand>>,
    /// The indexes that its foreign keys lack.
    for_referrers: Vec<Candidate>,
}

/// A candidate, and each statement's cost with it where that is known.
struct Tried {
    candidate: Candidate,
    costs: Vec<Option<f64>>,
}

/// Who acts on the advice.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Audience {
    User,
    /// Self-tuning stores what it considers, where no erasure reaches it. So it gets no predicate with a value that may be personal.
    Tuner,
}

struct Advisor<'a> {
    audience: Audience,
    cx: &'a Cx,
    guide: Guide,
    catalog: Catalog,
    statements: Vec<PricedStatement>,
    writers: Vec<(Writes, Counters)>,
    /// How long a unit of cost takes on this machine.
    unit_micros: f64,
    deadline: Micros,
    budget_bytes: u64,
    /// The names of the candidates that `catalog` has as if they were built.
    taken: Vec<String>,
}

impl Tuner {
    /// Returns the indexes to build within `budget_bytes`, the best first. It yields between plannings.
    /// Errors: 57014.
    pub(super) async fn advise(
        &self,
        cx: &Cx,
        catalog: &Catalog,
        budget_bytes: u64,
        audience: Audience,
    ) -> Result<Vec<Advice>> {
        let guide = Guide { network: None, ..self.guide(self.switches(Default::default()).for_advice()) };
        let (statements, writers) = Default::default();
        let mut advisor = Advisor {
            audience,
            cx,
            guide,
            catalog: catalog.clone(),
            statements,
            writers,
            unit_micros: 1.0,
            deadline: cx.now().saturating_add(TIME_BUDGET_MICROS),
            budget_bytes,
            taken: Vec::new(),
        };
        advisor.read_log(self).await?;
        let blocked_indexes = self.state().blocked_indexes.clone();
        let mut tried = advisor.candidates();
        // A reverted index must not come back with more columns.
        let start = |it: &Candidate| (it.table.id, it.entrance.clone());
        let reverted: Vec<_> = tried
            .iter()
            .map(|it| &it.candidate)
            .filter(|it| blocked_indexes.get(&it.name) == Some(&Micros::MAX))
            .map(start)
            .collect();
        tried.retain(|it| !reverted.contains(&start(&it.candidate)));
        tried.retain(|it| blocked_indexes.get(&it.candidate.name).is_none_or(|until| *until < cx.now()));
        let mut all: Vec<Advice> = Vec::new();
        while all.len() < ADVICE_COUNT_MAX {
            advisor.try_all(&mut tried).await?;
            let Some(advice) = advisor.choose(&mut tried) else { break };
            advisor.take(&advice.candidate, &mut tried).await?;
            all.push(advice);
        }
        // Drop an index whose statements all prefer one that was chosen later.
        all.retain(|it| {
            advisor.statements.iter().any(|statement| statement.priced.indexes.contains(&it.candidate.name))
        });
        Ok(all)
    }
}

impl Advisor<'_> {
    async fn read_log(&mut self, tuner: &Tuner) -> Result<()> {
        let mut all = tuner.statements.list();
        all.retain(|it| it.record().counters.last_seen.saturating_add(MEMORY_MICROS) >= self.cx.now());
        let writer = |it: &std::sync::Arc<LoggedStatement>| {
            let record = it.record();
            record.history.writes.clone().map(|writes| (writes, record.counters))
        };
        self.writers = all.iter().filter_map(writer).collect();
        all.retain(|it| it.record().history.generic.is_some());
        all.sort_by_cached_key(|it| {
            let record = it.record();
            let micros = record.history.plans.last().map_or(0, |plan| plan.times.median());
            std::cmp::Reverse((micros.saturating_mul(record.counters.calls), record.counters.scanned_rows))
        });
        for logged in all.iter().take(STATEMENT_COUNT_MAX) {
            let price_statement = self.price_statement(logged).await?;
            self.statements.extend(price_statement);
        }
        if self.statements.iter().any(|it| it.micros > 0.0) {
            self.unit_micros = unit_micros(&self.statements);
        } else {
            // The clock is fixed, so costs stand in for times.
            self.statements.iter_mut().for_each(|it| it.micros = it.priced.cost);
        }
        Ok(())
    }

    /// Prices a logged statement. Returns `None` if it can no longer be planned.
    async fn price_statement(&self, logged: &LoggedStatement) -> Result<Option<PricedStatement>> {
        let record = logged.record().clone();
        let mut examples: Vec<Example> = record.history.examples.into();
        if examples.is_empty() {
            let (param_types, from, settings) = Default::default();
            examples.extend(record.history.generic.map(|text| Example {
                text: text.into(),
                param_types,
                declared: None,
                from,
                settings,
            }));
        }
        let is_settled = examples.len() >= EXAMPLE_COUNT_MAX;
        examples.dedup_by(|a, b| a.text == b.text);
        let examples: Vec<_> =
            examples.into_iter().filter_map(|it| Some((parse_one(&it.text).ok()?, it))).collect();
        let guide = Guide { lists_demands: true, ..self.guide.clone() };
        let (Some(mut priced), Some(latest)) =
            (self.price(&examples, &self.catalog, &guide).await?, record.history.plans.last())
        else {
            return Ok(None);
        };
        keep_common_predicates(&mut priced.demands, is_settled);
        if self.audience == Audience::Tuner {
            for demand in priced.demands.iter_mut().flatten() {
                demand.rare.retain(|(predicate, _)| is_free_of_values(predicate));
            }
        }
        // It may have got an index since it last ran.
        let has_other_plan = priced.outline != latest.outline;
        let share = if has_other_plan {
            (hundredths(priced.cost) as f64 / latest.cost.max(1) as f64).min(1.0)
        } else {
            1.0
        };
        let keys = |it: &Demand| {
            candidates::entrances(it).into_iter().map(|key| (it.table.id.0, key)).collect::<Vec<_>>()
        };
        let of_referrers =
            priced.for_referrers.iter().map(|candidate| (candidate.table.id.0, candidate.entrance.clone()));
        let entrances = priced.demands.iter().flatten().flat_map(keys).chain(of_referrers).collect();
        let micros = latest.times.median() as f64 * share;
        Ok(Some(PricedStatement {
            id: logged.id,
            counters: record.counters,
            examples,
            micros,
            priced,
            entrances,
        }))
    }

    async fn price(
        &self,
        examples: &[(Parsed, Example)],
        catalog: &Catalog,
        guide: &Guide,
    ) -> Result<Option<Priced>> {
        let mut priced = Priced::default();
        for (parsed, Example { param_types, from, settings, .. }) in examples {
            self.cx.yield_now().await;
            self.cx.check_cancel()?;
            let bound = bind::bind_with_uses(
                parsed,
                &from.see(catalog.clone()),
                param_types,
                *settings,
                guide,
                &crate::state::limits::governor_for_trial(),
            );
            let Ok((Bound::Dml(statement), ..)) = bound else { return Ok(None) };
            let plan = statement.source();
            let lookups = referrer_lookups::of(&statement);
            let lookups_cost =
                plan.root.row_estimate.max(1.0) * lookups.iter().map(|lookup| lookup.cost()).sum::<f64>();
            priced.cost += (plan.cost() + lookups_cost) / examples.len() as f64;
            priced.outline = plan.reasons.outline.clone();
            priced.indexes.extend(referrer_lookups::indexes_read(&statement));
            let scans = lookups.iter().filter(|lookup| guide.lists_demands && lookup.is_scan());
            priced.for_referrers = scans
                .filter_map(|scan| candidates::referrer_candidate(catalog, scan.table, scan.columns))
                .collect();
            priced.demands.push(plan.reasons.demands.clone());
        }
        Ok((!examples.is_empty()).then_some(priced))
    }

    fn candidates(&self) -> Vec<Tried> {
        let demands = self.statements.iter().flat_map(|it| it.priced.demands.last()).flatten();
        let lasting = demands.filter(|it| !is_temporary(&it.table.name));
        let mut all: Vec<Tried> = Vec::new();
        let for_referrers = self.statements.iter().flat_map(|statement| &statement.priced.for_referrers);
        let for_referrers = for_referrers.filter(|candidate| !is_temporary(&candidate.table.name)).cloned();
        for candidate in
            lasting.flat_map(|demand| candidates::candidates(&self.catalog, demand)).chain(for_referrers)
        {
            if all.iter().all(|it| it.candidate.name != candidate.name) {
                all.push(Tried { candidate, costs: vec![None; self.statements.len()] });
            }
        }
        all
    }

    /// Computes the missing cost of each statement under each candidate.
    async fn try_all(&self, all: &mut [Tried]) -> Result<()> {
        for Tried { candidate, costs } in all {
            let mut catalog = None;
            for (statement, cost) in self.statements.iter().zip(costs).filter(|it| it.1.is_none()) {
                *cost = Some(statement.priced.cost);
                if self.cx.now() < self.deadline
                    && statement.could_use(candidate)
                    && let Some(catalog) = catalog.get_or_insert_with(|| candidate.added_to(&self.catalog))
                    && let Some(priced) = self.price(&statement.examples, catalog, &self.guide).await?
                    && priced.indexes.contains(&candidate.name)
                    && (TWIN_SPEEDUP_MIN * priced.cost <= statement.priced.cost
                        || !self.is_near_twin(catalog, candidate))
                {
                    *cost = Some(priced.cost);
                }
            }
        }
        Ok(())
    }

    /// Whether another automatic index has the same first key. `catalog` has the candidate as its table's last index.
    fn is_near_twin(&self, catalog: &Catalog, candidate: &Candidate) -> bool {
        let Some(table) = catalog.table(&candidate.table.name) else { return false };
        let Some((own, others)) = table.indexes.split_last() else { return false };
        let is_advised = |index: &&Index| {
            index.is_automatic() || self.taken.iter().any(|name| name == names::last(&index.name))
        };
        others.iter().filter(is_advised).any(|other| super::own_indexes::begins_alike(table, own, other))
    }

    /// Removes and returns the best candidate, if one pays off.
    fn choose(&self, all: &mut Vec<Tried>) -> Option<Advice> {
        let every: Vec<usize> = (0..self.statements.len()).collect();
        let scores = self.question(&all.iter().collect::<Vec<_>>(), &every).scores().collect::<Vec<_>>();
        let mut ranks: Vec<usize> = (0..all.len()).collect();
        ranks.sort_by_key(|at| (scores[at + 1], all[*at].candidate.bytes));
        // The decision lists the winner and the candidates that would serve the same statements.
        let helped = self.changed_by(&all[*ranks.first()?]);
        let competes = |it: &&Tried| self.changed_by(it).iter().any(|at| helped.contains(at));
        let listed: Vec<&Tried> =
            ranks.iter().map(|at| &all[*at]).filter(competes).take(ALTERNATIVE_COUNT_MAX).collect();
        let concerned: Vec<usize> =
            every.into_iter().filter(|at| listed.iter().any(|it| self.changes(it, *at))).collect();
        let question = self.question(&listed, &concerned);
        let chosen = listed.get(question.answer().checked_sub(1)?)?;
        let effect = |at: usize| {
            let PricedStatement { id, counters, micros, priced, .. } = &self.statements[at];
            let after = micros * chosen.costs[at].unwrap_or(priced.cost) / priced.cost.max(0.01);
            Effect {
                statement: *id,
                calls: counters.calls,
                before_micros: *micros as u64,
                after_micros: after as u64,
            }
        };
        let mut effects: Vec<Effect> = self.changed_by(chosen).into_iter().map(effect).collect();
        effects.sort_by(|a, b| b.gain_micros().total_cmp(&a.gain_micros()));
        let (candidate, upkeep_micros) = (chosen.candidate.clone(), self.upkeep_micros(chosen));
        all.retain(|it| it.candidate.name != candidate.name);
        Some(Advice {
            build_micros: self.build_micros(&candidate),
            candidate,
            question,
            effects,
            upkeep_micros,
        })
    }

    /// Continues as if the candidate had been built.
    async fn take(&mut self, candidate: &Candidate, others: &mut [Tried]) -> Result<()> {
        self.catalog = candidate.added_to(&self.catalog).unwrap_or_else(|| self.catalog.clone());
        self.budget_bytes = self.budget_bytes.saturating_sub(candidate.bytes);
        self.taken.push(candidate.name.clone());
        for at in 0..self.statements.len() {
            if self.statements[at].could_use(candidate)
                && let Some(priced) =
                    self.price(&self.statements[at].examples, &self.catalog, &self.guide).await?
                && priced.indexes.contains(&candidate.name)
            {
                let statement = &mut self.statements[at];
                statement.micros *= priced.cost / statement.priced.cost.max(0.01);
                statement.priced = priced;
                others.iter_mut().for_each(|it| it.costs[at] = None);
            }
        }
        Ok(())
    }

    /// Builds the question of which of these candidates to create, judged by the statements at `places`.
    fn question(&self, candidates: &[&Tried], places: &[usize]) -> Question {
        let statements = || places.iter().map(|at| &self.statements[*at]);
        let as_now = || statements().map(|it| hundredths(it.priced.cost));
        let alternative = |it: &&Tried| {
            let costs =
                places.iter().map(|at| hundredths(it.costs[*at].unwrap_or(self.statements[*at].priced.cost)));
            let facts = Facts::default().list("costs", costs).one("upkeep_micros", self.upkeep_micros(it));
            let facts =
                facts.one("build_micros", self.build_micros(&it.candidate)).one("bytes", it.candidate.bytes);
            Alternative::new(it.candidate.statement(), facts)
        };
        let nothing = Alternative::new("no index", Facts::default().list("costs", as_now()));
        let known = Facts::default().list("statements", statements().map(|it| it.id));
        let known =
            known.list("micros", statements().map(|it| (it.micros * it.counters.calls as f64) as u64));
        Question {
            rule: Rule::BuildIndex,
            known: known.list("costs", as_now()).one("budget_bytes", self.budget_bytes),
            alternatives: std::iter::once(nothing).chain(candidates.iter().map(alternative)).collect(),
        }
    }

    fn changes(&self, tried: &Tried, at: usize) -> bool {
        tried.costs[at].is_some_and(|cost| hundredths(cost) != hundredths(self.statements[at].priced.cost))
    }

    fn changed_by(&self, tried: &Tried) -> Vec<usize> {
        (0..self.statements.len()).filter(|at| self.changes(tried, *at)).collect()
    }

    /// Estimates the maintenance time since the first statement that the index serves appeared. Earlier
    /// writes are taken for a one-time bulk load.
    fn upkeep_micros(&self, tried: &Tried) -> u64 {
        let candidate = &tried.candidate;
        let since = self
            .changed_by(tried)
            .iter()
            .map(|at| self.statements[*at].counters.first_seen)
            .min()
            .unwrap_or(0);
        let entries = |(writes, Counters { rows, first_seen, last_seen, .. }): &(Writes, Counters)| {
            let share = match last_seen.saturating_sub(*first_seen) {
                _ if writes.table != candidate.table.id.0 || *last_seen < since => 0.0,
                0 => 1.0,
                span => ((last_seen - since) as f64 / span as f64).min(1.0),
            };
            let each = match &writes.columns {
                None => 1.0,
                Some(columns) if columns.iter().any(|it| candidate.columns.contains(it)) => 2.0,
                Some(_) => 0.0,
            };
            *rows as f64 * share * each
        };
        (self.writers.iter().map(entries).sum::<f64>()
            * candidate.entries_per_row
            * UPKEEP_COST
            * self.unit_micros) as u64
    }

    fn build_micros(&self, candidate: &Candidate) -> u64 {
        // A longer entry takes longer: a key of 40 bytes, twice as long as one of none.
        let entries = BUILD_COST * candidate.bytes as f64 / 48.0;
        (entries * self.unit_micros) as u64
    }
}

impl PricedStatement {
    fn could_use(&self, candidate: &Candidate) -> bool {
        let is_entered = |it: &(u32, String)| it.0 == candidate.table.id.0 && it.1 == candidate.entrance;
        self.entrances.iter().any(is_entered)
    }
}

/// Keeps only those selective predicates of the latest example that all examples share, and none if there are
/// too few examples.
fn keep_common_predicates(demands: &mut [Vec<Demand>], is_settled: bool) {
    let Some((latest, earlier)) = demands.split_last_mut() else { return };
    for (place, demand) in latest.iter_mut().enumerate() {
        let has = |other: &Vec<Demand>, predicate: &Expr| {
            other.get(place).is_some_and(|it| it.rare.iter().any(|it| it.0.same(predicate)))
        };
        let steady =
            demand.rare.iter().filter(|rare| is_settled && earlier.iter().all(|it| has(it, &rare.0)));
        demand.rare = steady.cloned().collect();
    }
}

/// Whether a predicate has no constant but those that the schema has too: truth values and the labels of enums.
fn is_free_of_values(predicate: &Expr) -> bool {
    let is_open = |ty| !matches!(ty, SqlType::Bool | SqlType::Enum(_));
    !predicate.any(&mut |part| match part {
        Expr::Literal { ty, .. } => is_open(*ty),
        Expr::InList { input, .. } => is_open(input.ty()),
        _ => false,
    })
}

/// The median time of a unit of cost, over all units. A statement that waited has much time and little cost, and does not move it.
fn unit_micros(statements: &[PricedStatement]) -> f64 {
    let mut rates: Vec<(f64, f64)> = statements
        .iter()
        .map(|it| (it.micros / it.priced.cost.max(1.0), it.counters.calls as f64 * it.priced.cost))
        .collect();
    rates.sort_by(|a, b| a.0.total_cmp(&b.0));
    let mut rest = rates.iter().map(|it| it.1).sum::<f64>() / 2.0;
    rates
        .into_iter()
        .find(|it| {
            rest -= it.1;
            rest <= 0.0
        })
        .map_or(1.0, |it| it.0)
}
