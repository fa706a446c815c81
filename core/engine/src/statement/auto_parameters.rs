//! Texts that were seen before but for their literals: one statement with parameters stands for all of them, so that it is parsed and
//! planned once.
//!
//! - T1: it stands for a text only if the plan of that text alone would be the same: where there is no choice (a row by its whole key,
//!   rows of VALUES), or where [`SEEN_COUNT`] texts with literals of their own were all planned like it. A text with another plan does
//!   not count against it if both plans, for that text, cost less than planning does.
//! - T2: a literal becomes a parameter only of a type that holds its very value; any other text is parsed as it stands, and raises its
//!   own errors.
//! - T3: what was learned holds in the schema epoch that it was learned in, and statistics are a part of the schema.

use crate::database::Inner;
use crate::session::Session;
use crate::session::view::CatalogView;
use crate::statement::plans::{Prepared, parse_one};
use orrery_base::task::lock;
use orrery_base::{Error, Result};
use orrery_expr::functions::cast::cast_datum;
use orrery_parse as parse;
use orrery_parse::Shape;
use orrery_plan::optimize::{Guide, Methods};
use orrery_plan::{Plan, Statement};
use orrery_sql::bind::{BindSettings, Bound, bind_with_uses};
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use orrery_types::text::FormatSettings;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

/// Shapes remembered; when there is one too many, all begin anew.
const SHAPE_COUNT_MAX: usize = 1000;
/// Texts of one shape whose plans must be alike before one of another origin takes their place.
const SEEN_COUNT: usize = 5;
/// What parsing and planning a short text take, about 100 µs, in the planner's units.
const PLANNING_COST: f64 = 25.0;

/// What was learned of texts by their shapes.
#[derive(Default)]
pub(crate) struct AutoParameters(Mutex<BTreeMap<String, Entry>>);

struct Entry {
    epoch: u64,
    known: Known,
}

enum Known {
    /// These came.
    Seen(Vec<Arc<Prepared>>),
    /// This stands for all, with parameters of these types.
    Same(Arc<Prepared>, Arc<[SqlType]>),
    /// They differ, or their literals are no parameters.
    Never,
}

/// A statement for a text, with the parameters that make it that text.
pub struct ForText {
    /// The statement.
    pub prepared: Arc<Prepared>,
    /// Its parameters, where its literals became some.
    pub params: Vec<Datum>,
    /// How positions in it are positions in the text.
    pub places: Places,
}

/// Where the literals stood that became parameters, and how long they were.
#[derive(Clone, Debug, Default)]
pub struct Places(Vec<(u32, u32)>);

impl Places {
    /// The error with its position in the text.
    pub fn restore(&self, error: Error) -> Error {
        parse::moved(error, |position| parse::place_with_literals(position, &self.0))
    }
}

impl Session {
    /// As [`Session::prepare`], for a text that is run once and not kept: one that differs from an earlier one only in plain literals
    /// may be that statement again.
    pub fn prepare_text(&self, text: &str) -> Result<ForText> {
        let as_it_is = |prepared| ForText { prepared, params: Vec::new(), places: Places::default() };
        let view = self.view();
        if let Some(known) = view.plans.known(text) {
            return Ok(as_it_is(known));
        }
        // Plans may be other ones to a session with settings of its own.
        let format = self.slot.borrow().and_then(|state| {
            let settings = state.settings.bind_settings();
            (settings.methods == Methods::default()).then_some(settings.format)
        });
        let shape = format.and_then(|format| Some((parse::shape(text)?, format)));
        let Some((shape, format)) = shape else { return self.prepare(text).map(as_it_is) };
        if let Some(found) = view.auto_parameters.find(&self.db, &shape, format) {
            return Ok(found);
        }
        let prepared = self.prepare(text)?;
        view.auto_parameters.saw(&self.db, &view, shape, &prepared, format);
        Ok(as_it_is(prepared))
    }
}

impl AutoParameters {
    /// The statement that stands for a text of this shape, if one does and takes these literals.
    fn find(&self, db: &Inner, shape: &Shape, format: FormatSettings) -> Option<ForText> {
        let epoch = db.schema.quiet_epoch()?;
        let (prepared, types) = match lock(&self.0).get(&shape.text) {
            Some(Entry { epoch: then, known: Known::Same(prepared, types) }) if *then == epoch => {
                (prepared.clone(), types.clone())
            }
            _ => return None,
        };
        let params = fitted(shape, &types, format)?;
        let places = Places(shape.literals.iter().map(|it| (it.at, it.char_count)).collect());
        Some(ForText { prepared, params, places })
    }

    /// Learns from a text that was parsed for itself.
    fn saw(
        &self,
        db: &Inner,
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
        // The second text of a shape shows that there are several, the last one settles it.
        if matches!(seen.len(), 1 | SEEN_COUNT) {
            match general(db, view, &shape, format, seen) {
                Some(Verdict::Same(prepared, types)) => entry.known = Known::Same(prepared, types),
                Some(Verdict::Wait) => seen.push(prepared.clone()),
                None => entry.known = Known::Never,
            }
        } else {
            seen.push(prepared.clone());
        }
    }
}

enum Verdict {
    Same(Arc<Prepared>, Arc<[SqlType]>),
    Wait,
}

/// The statement with parameters, if it may stand for those seen (T1, T2); `None`: never.
fn general(
    db: &Inner,
    view: &CatalogView,
    shape: &Shape,
    format: FormatSettings,
    seen: &[Arc<Prepared>],
) -> Option<Verdict> {
    let Some((_, catalog)) = db.schema.current_with_epoch() else { return Some(Verdict::Wait) };
    let catalog = view.of(&catalog);
    let parsed = Arc::new(parse_one(&shape.with_params()).ok()?);
    let settings = BindSettings { format, ..BindSettings::default() };
    // First with the types that the places of the parameters ask for, then with these for good.
    let asked = Prepared::new(parsed.clone(), Vec::new()).bind(&catalog, settings).ok()?;
    let Bound::Dml(statement) = &*asked.bound else { return None };
    let types: Arc<[SqlType]> = statement.param_types().into();
    let is_row = is_row(statement);
    let holds = |(literal, ty): (&parse::Plain, &SqlType)| holds_value(&literal.value, *ty, is_row);
    if types.len() != shape.literals.len() || !shape.literals.iter().zip(&*types).all(holds) {
        return None;
    }
    let mut general = Prepared::new(parsed, types.to_vec());
    general.count_as(seen[0].text());
    let planned = general.bind(&catalog, settings).ok()?;
    let Bound::Dml(statement) = &*planned.bound else { return None };
    if planned.point.is_none() && !is_row {
        if seen.len() < SEEN_COUNT {
            return Some(Verdict::Wait);
        }
        let is_like = |plan: &Plan| plan.is_like(statement.source());
        let is_cheap = |plan: &Plan| plan.cost() < PLANNING_COST;
        let guide = Guide { outline: Some(statement.source().reasons.outline.clone()), ..Guide::default() };
        let is_cheap_like_it = |text: &Prepared| {
            let held = bind_with_uses(&text.parsed, &catalog, &[], settings, &guide);
            matches!(held, Ok((Bound::Dml(it), ..)) if is_like(it.source()) && is_cheap(it.source()))
        };
        if !seen.iter().all(|it| it.has_plan(is_like) || it.has_plan(is_cheap) && is_cheap_like_it(it)) {
            return None;
        }
    }
    Some(Verdict::Same(Arc::new(general), types))
}

/// Whether all that it does with literals is to put them into columns.
fn is_row(statement: &Statement) -> bool {
    matches!(statement, Statement::Insert(it) if it.conflict_update.is_none() && it.source.reads_nothing())
}

/// Whether a parameter of this type says what the literal says (as far as it can be cast). A string has the type that its place asks for, as
/// a parameter has; a number has its own, and `integer = 1.5` is no `integer = 2`. But in a row it is cast to the column's type.
fn holds_value(value: &Datum, ty: SqlType, in_row: bool) -> bool {
    use SqlType::{Float4, Float8, Int2, Int4, Int8, Numeric, Unknown};
    match value {
        Datum::Text(_) => ty != Unknown,
        Datum::Numeric(_) if !in_row => matches!(ty, Numeric | Float8),
        _ => matches!(ty, Int2 | Int4 | Int8 | Numeric | Float8) || in_row && ty == Float4,
    }
}

/// The literals as parameters; `None` where one does not fit.
fn fitted(shape: &Shape, types: &[SqlType], format: FormatSettings) -> Option<Vec<Datum>> {
    let one = |(literal, ty): (&parse::Plain, &SqlType)| match (&literal.value, ty) {
        (value @ Datum::Int4(_), SqlType::Int4) | (value @ Datum::Text(_), SqlType::Text) => {
            Some(value.clone())
        }
        (Datum::Int4(value), SqlType::Int8) => Some(Datum::Int8((*value).into())),
        (value, ty) => cast_datum(value, *ty, false, format).ok(),
    };
    shape.literals.iter().zip(types).map(one).collect()
}
