//! Automatic parameterization: texts that differ only in their literals share one statement with parameters,
//! which is parsed and planned once.
//!
//! - AUTOPARAM1: the shared statement replaces a text only if the text's own plan would be the same. That
//!   holds when the planner has no choice (a row by its full key, rows of VALUES), or when [`SEEN_COUNT`]
//!   texts with different literals all got that plan. A text with another plan is tolerated if both plans
//!   cost less than planning does. Where the literals choose partitions, a text is compared with the plan for its own partitions.
//! - AUTOPARAM2: a literal becomes a parameter only if the parameter's type holds its exact value. Any other
//!   text is parsed as written and raises its own errors.
//! - AUTOPARAM3: an entry is valid only in the schema epoch in which it was made. Statistics are part of the
//!   schema.

use crate::state::catalog_view::CatalogView;
use crate::state::database::DatabaseState;
use crate::state::partition_plans::{self, Run};
use crate::state::plan_cache::parse_one;
use crate::state::prepared::{Planned, Planning, Prepared};
use orrery_base::task::lock;
use orrery_base::{Error, Governor};
use orrery_expr::functions::EvalContext;
use orrery_expr::functions::cast::cast_datum;
use orrery_parse as parse;
use orrery_parse::Shape;
use orrery_plan::optimize::Guide;
use orrery_plan::{Plan, Statement};
use orrery_sql::bind::{BindSettings, Bound, bind_with_uses};
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use orrery_types::text::FormatSettings;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

/// The most shapes that are cached. The cache is cleared when it is full.
const SHAPE_COUNT_MAX: usize = 1000;
/// How many texts of one shape must have the same plan before the shared statement replaces them.
const SEEN_COUNT: usize = 5;
/// The cost of parsing and planning a short text (about 100 µs), in the planner's units.
const PLANNING_COST: f64 = 25.0;

/// The cache, keyed by shape: the text without its literals.
#[derive(Default)]
pub(crate) struct AutoParameters(Mutex<BTreeMap<String, Entry>>);

struct Entry {
    epoch: u64,
    known: Known,
}

enum Known {
    /// The texts seen so far. No decision is made yet.
    Seen(Vec<Arc<Prepared>>),
    /// This statement replaces all texts of the shape, with parameters of these types.
    Same(Arc<Prepared>, Arc<[SqlType]>),
    /// The plans differ, or the literals cannot become parameters.
    Never,
}

/// The statement that runs a text, with the parameter values that replace its literals.
pub struct ForText {
    /// The statement.
    pub prepared: Arc<Prepared>,
    /// The values of the literals that became parameters.
    pub params: Vec<Datum>,
    /// Maps error positions in the statement back to the text.
    pub places: Places,
}

/// The position and length of each literal that became a parameter.
#[derive(Clone, Debug, Default)]
pub struct Places(Vec<(u32, u32)>);

impl Places {
    /// The error with its position in the text.
    pub fn restore(&self, error: Error) -> Error {
        parse::moved(error, |position| parse::place_with_literals(position, &self.0))
    }
}

impl AutoParameters {
    /// Returns the shared statement of this shape, if there is one and it accepts these literals.
    pub(crate) fn find(&self, db: &DatabaseState, shape: &Shape, format: FormatSettings) -> Option<ForText> {
        let epoch = db.schema.quiet_epoch()?;
        let (prepared, types) = match lock(&self.0).get(&shape.text) {
            Some(Entry { epoch: then, known: Known::Same(prepared, types) }) if *then == epoch => {
                (prepared.clone(), types.clone())
            }
            _ => return None,
        };
        let params = literals_as_params(shape, &types, format)?;
        let places = Places(shape.literals.iter().map(|it| (it.at, it.char_count)).collect());
        Some(ForText { prepared, params, places })
    }

    /// Records a text that was parsed as written.
    pub(crate) fn record(
        &self,
        db: &DatabaseState,
        view: &CatalogView,
        shape: Shape,
        prepared: &Arc<Prepared>,
        format: FormatSettings,
    ) {
        let Some(epoch) = db.schema.quiet_epoch() else { return };
        let mut entries = lock(&self.0);
        if entries.len() >= SHAPE_COUNT_MAX {
            entries.clear();
        }
        let fresh = || Entry { epoch, known: Known::Seen(Vec::new()) };
        let entry = entries.entry(shape.text.clone()).or_insert_with(fresh);
        if entry.epoch != epoch {
            *entry = fresh();
        }
        let Known::Seen(seen) = &mut entry.known else { return };
        // The second text shows that the shape recurs, and the last one decides.
        if !matches!(seen.len(), 1 | SEEN_COUNT..) {
            return seen.push(prepared.clone());
        }
        // Binding may take long, and every session needs the lock.
        let mut seen = seen.clone();
        drop(entries);
        let known = match db.off_thread_if(true, || general(db, view, &shape, format, &seen)) {
            Some(Verdict::Same(prepared, types)) => Known::Same(prepared, types),
            Some(Verdict::Wait) => {
                seen.extend((seen.len() < SEEN_COUNT).then(|| prepared.clone()));
                Known::Seen(seen)
            }
            None => Known::Never,
        };
        lock(&self.0).insert(shape.text, Entry { epoch, known });
    }
}

enum Verdict {
    Same(Arc<Prepared>, Arc<[SqlType]>),
    Wait,
}

/// Decides whether a parameterized statement may replace the texts seen (AUTOPARAM1, AUTOPARAM2). `None`
/// means that it never may.
fn general(
    db: &DatabaseState,
    view: &CatalogView,
    shape: &Shape,
    format: FormatSettings,
    seen: &[Arc<Prepared>],
) -> Option<Verdict> {
    let Some((_, catalog)) = db.schema.current_with_epoch() else { return Some(Verdict::Wait) };
    let catalog = view.of(&catalog);
    let parsed = Arc::new(parse_one(&shape.with_params()).ok()?);
    let settings = BindSettings { format, ..BindSettings::default() };
    let governor = crate::state::limits::governor_for_trial();
    // Bind once to infer the parameter types, then again with those types declared.
    let asked = Prepared::new(parsed.clone(), Vec::new()).bind(&catalog, settings, &governor).ok()?;
    let Bound::Dml(statement) = &*asked.bound else { return None };
    let types: Arc<[SqlType]> = statement.param_types().into();
    let is_row = is_row(statement);
    let holds = |(literal, ty): (&parse::Plain, &SqlType)| holds_value(&literal.value, *ty, is_row);
    if types.len() != shape.literals.len() || !shape.literals.iter().zip(&*types).all(holds) {
        return None;
    }
    let mut general = Prepared::new(parsed, types.to_vec());
    general.count_as(seen[0].text());
    let planned = general.bind(&catalog, settings, &governor).ok()?;
    let Bound::Dml(statement) = &*planned.bound else { return None };
    if !statement.is_point() && !is_row {
        if seen.len() < SEEN_COUNT {
            return Some(Verdict::Wait);
        }
        let is_served_well = |text: &Arc<Prepared>| {
            let Some(shared) = plan_for_text(&general, &planned, text, &types, &governor) else {
                return false;
            };
            let Some(shared) = shared.statement().map(Statement::source) else { return false };
            let is_like = |plan: &Plan| plan.is_like(shared);
            let is_cheap = |plan: &Plan| plan.cost() < PLANNING_COST;
            let is_cheap_like_it = || {
                let guide = Guide { outline: Some(shared.reasons.outline.clone()), ..Guide::default() };
                let held = bind_with_uses(&text.parsed, &catalog, &[], settings, &guide, &governor);
                matches!(held, Ok((Bound::Dml(held), ..)) if is_like(held.source()) && is_cheap(held.source()))
            };
            text.has_plan(is_like) || text.has_plan(is_cheap) && is_cheap_like_it()
        };
        if !seen.iter().all(is_served_well) {
            return None;
        }
    }
    Some(Verdict::Same(Arc::new(general), types))
}

/// The plan of the shared statement that would run for the literals of a text.
fn plan_for_text(
    shared: &Prepared,
    planned: &Planned,
    text: &Prepared,
    types: &[SqlType],
    governor: &Arc<Governor>,
) -> Option<Planned> {
    if !planned.is_template() {
        return Some(planned.clone());
    }
    let format = planned.settings.format;
    let values = literals_as_params(&parse::shape(&text.parsed.commented_text())?, types, format)?;
    // If the time chooses partitions too, the text's own plan is a template, which this one is not like.
    let run = Run { context: EvalContext::constant(0, 0, format, governor), values: &values };
    partition_plans::runnable(shared, planned.clone(), Some(run), Planning { steering: None, governor }).ok()
}

/// Whether the statement only stores its literals in columns.
fn is_row(statement: &Statement) -> bool {
    matches!(statement, Statement::Insert(it) if it.conflict_update.is_none() && it.source.reads_nothing())
}

/// Whether a parameter of this type means the same as the literal. A string takes its type from the context,
/// as a parameter does. A number has its own type: `integer = 1.5` differs from `integer = 2`. In an inserted
/// row, though, it is cast to the column's type.
fn holds_value(value: &Datum, ty: SqlType, in_row: bool) -> bool {
    use SqlType::{Float4, Float8, Int2, Int4, Int8, Numeric, Unknown};
    match value {
        Datum::Text(_) => ty != Unknown,
        Datum::Numeric(_) if !in_row => matches!(ty, Numeric | Float8),
        _ => matches!(ty, Int2 | Int4 | Int8 | Numeric | Float8) || in_row && ty == Float4,
    }
}

/// The literals as parameters; `None` where one does not fit.
fn literals_as_params(shape: &Shape, types: &[SqlType], format: FormatSettings) -> Option<Vec<Datum>> {
    let one = |(literal, ty): (&parse::Plain, &SqlType)| match (&literal.value, ty) {
        (value @ Datum::Int4(_), SqlType::Int4) | (value @ Datum::Text(_), SqlType::Text) => {
            Some(value.clone())
        }
        (Datum::Int4(value), SqlType::Int8) => Some(Datum::Int8((*value).into())),
        (value, ty) => cast_datum(value, *ty, false, format).ok(),
    };
    shape.literals.iter().zip(types).map(one).collect()
}
