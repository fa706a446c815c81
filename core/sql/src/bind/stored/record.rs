//! What the binder finds out about a definition, by the positions that [`super::number`] gave its nodes.

use crate::bind::binder::Binder;
use crate::bind::expressions::coerce::{Category, category};
use crate::bind::queries::scope::{ScopeColumn, Source, SourceColumn};
use orrery_parse::ast::ExprKind;
use orrery_parse::walk::{Node, walk};
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use orrery_types::text::{self, FormatSettings};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

/// Numbered nodes have positions from here on. No text is so long, so nothing is recorded of the views, function bodies and
/// policies that a definition uses.
pub(crate) const FIRST_NODE: u32 = 1 << 31;

const _: () = assert!(orrery_base::limits::STATEMENT_BYTES_MAX < FIRST_NODE as usize);

/// A column that a name or a star stands for.
#[derive(Clone)]
pub(crate) struct ColumnUse {
    pub(crate) source: Source,
    pub(crate) name: Rc<str>,
}

impl From<&ScopeColumn> for ColumnUse {
    fn from(column: &ScopeColumn) -> ColumnUse {
        ColumnUse { source: column.source, name: column.name.clone() }
    }
}

/// A field of a row value.
#[derive(Clone)]
pub(crate) struct FieldUse {
    pub(crate) column: SourceColumn,
    pub(crate) name: String,
}

/// What a name means.
#[derive(Clone)]
pub(crate) enum Meaning {
    Column(ColumnUse),
    /// The whole row of a FROM item.
    Row(u32),
    /// `ctid` or `tableoid` of a FROM item.
    SystemColumn(u32),
    /// A function's parameter by its index, or a field of it.
    Parameter(usize, Option<FieldUse>),
    Field(FieldUse),
    /// An output column in ORDER BY, GROUP BY or DISTINCT ON.
    Output(usize),
    /// A user's function, or the object that a constant names.
    Object(u32),
    /// A constant array of `regclass` or the like: its elements, with references in place of the names that have one.
    Objects {
        kind: orrery_types::Reg,
        elements: Vec<Option<String>>,
        lengths: Vec<usize>,
    },
    /// A user's operator.
    Operator(u32),
    /// A WITH query or a relation of the system: its name stays.
    NotInCatalog,
}

/// What `*` or `.*` stands for.
#[derive(Clone)]
pub(crate) enum Expansion {
    Columns(Vec<ColumnUse>),
    Fields(Vec<FieldUse>),
}

/// A string that was read as a value of another type.
pub(crate) struct Constant {
    pub(crate) written: String,
    /// A text that gives the same value under any settings and at any time. `None`: it names the clock, and there is no time.
    pub(crate) fixed: Option<String>,
    /// Under the default settings, the text as written is another value.
    pub(crate) needs_settings: bool,
}

#[derive(Default)]
pub(crate) struct Recorder {
    pub(crate) meanings: BTreeMap<u32, Meaning>,
    pub(crate) stars: BTreeMap<u32, Expansion>,
    /// The output columns that each GROUP BY ALL stands for.
    pub(crate) grouped_outputs: BTreeMap<u32, Vec<usize>>,
    /// The columns of each FROM item.
    pub(crate) ranges: BTreeMap<u32, Vec<ColumnUse>>,
    /// The left and right columns that each join merges.
    pub(crate) merged: BTreeMap<u32, Vec<[ColumnUse; 2]>>,
    pub(crate) constants: BTreeMap<u32, Constant>,
    pub(crate) types: BTreeMap<u32, SqlType>,
    /// The columns that each call of `read_csv` and the like found in its files.
    pub(crate) file_schemas: BTreeMap<u32, Vec<orrery_plan::Field>>,
    /// The type that a node was implicitly cast to. `Unknown`: any type was taken, or several.
    pub(crate) casts: BTreeMap<u32, SqlType>,
    /// The id of the user's cast that converts a node.
    pub(crate) users_casts: BTreeMap<u32, u32>,
    /// The ids of the users' operators that each construct implies.
    pub(crate) implied: BTreeMap<u32, BTreeSet<u32>>,
    /// The id of the user's `=` that compares a merged column, by the join and the column's place in it.
    pub(crate) merging_operators: BTreeMap<(u32, usize), u32>,
    /// Subqueries that were not bound, because an equal one was: that one. Also what each alias in QUALIFY stands for.
    pub(crate) repeated: BTreeMap<u32, ExprKind>,
}

impl Recorder {
    /// The node at this position means what an equal one does, and is not bound.
    pub(crate) fn repeat(&mut self, at: u32, first: &orrery_parse::ast::Expr) {
        self.repeated.insert(at, first.kind.clone());
        if let Some(operators) = self.implied.get(&first.at).cloned() {
            self.implied.insert(at, operators);
        }
    }

    /// Puts the subqueries that were bound in place of their repetitions, so that both are resolved alike and stay equal.
    pub(crate) fn share_repeated(&self, root: Node<'_>) {
        walk(root, &mut |node| {
            if let Node::Expr(expr) = node
                && let Some(first) = self.repeated.get(&expr.at)
            {
                expr.kind = first.clone();
            }
        });
    }

    /// Keeps the value of a literal that settings or the clock may decide, or that PostgreSQL prints in a form of its own.
    pub(crate) fn fix(&mut self, at: u32, written: &str, value: &Datum, ty: SqlType) {
        let needs_settings = !text::parse(written, ty).is_ok_and(|plain| plain.identical(value));
        let is_normalized = matches!(
            category(ty.element().unwrap_or(ty)),
            Category::DateTime | Category::Timespan | Category::Boolean
        ) || matches!(ty, SqlType::Jsonb | SqlType::Uuid);
        let fixed = text::format(value, ty, FormatSettings::default());
        if (needs_settings || is_normalized) && text::parse(&fixed, ty).is_ok_and(|it| it.identical(value)) {
            // Of the fields of a composite constant, one that needs the settings counts.
            if needs_settings || !self.constants.contains_key(&at) {
                self.constants
                    .insert(at, Constant { written: written.to_owned(), fixed: Some(fixed), needs_settings });
            }
        }
    }
}

impl Binder<'_> {
    /// Calls `record` if `at` is a numbered node.
    #[inline]
    pub(crate) fn record(&self, at: u32, record: impl FnOnce(&mut Recorder)) {
        if at >= FIRST_NODE
            && let Some(recorder) = &self.shared.recorder
        {
            record(&mut recorder.borrow_mut());
        }
    }

    #[inline]
    pub(crate) fn record_meaning(&self, at: u32, meaning: impl FnOnce() -> Meaning) {
        self.record(at, |recorder| drop(recorder.meanings.insert(at, meaning())));
    }

    #[inline]
    pub(crate) fn record_star(&self, at: u32, expansion: impl FnOnce() -> Expansion) {
        self.record(at, |recorder| drop(recorder.stars.insert(at, expansion())));
    }

    #[inline]
    pub(crate) fn record_type(&self, at: u32, ty: impl FnOnce() -> SqlType) {
        self.record(at, |recorder| {
            recorder.types.insert(at, ty());
        });
    }

    /// The binder also casts values of its own under a node's position. Those are not of the node's type, or come before it is known.
    #[inline]
    pub(crate) fn record_cast(&self, at: u32, from: impl FnOnce() -> SqlType, to: SqlType) {
        self.record(at, |recorder| {
            if recorder.types.get(&at) == Some(&from()) {
                let to = to.base_of_value();
                let known = recorder.casts.entry(at).or_insert(to);
                // A label becomes an enum by way of its text.
                if *known != to && !matches!(known.element().unwrap_or(*known), SqlType::Enum(_)) {
                    *known = SqlType::Unknown;
                }
            }
        });
    }
}
