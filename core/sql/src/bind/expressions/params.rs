//! Parameters without a declared type: how they come by one, which says what a value of another type may be read as.
//!
//! PostgreSQL resolves operators by the types that the client declares. A statement is bound here without them first, as it serves values of
//! most types; who runs it asks [`ParamUse::takes`], and binds it anew with the values' types where the answer could be another one.

use crate::bind::binder::Binder;
use crate::bind::expressions::composite::read_text;
use crate::bind::expressions::resolve::{Choice, choose, widen_real};
use crate::bind::state::Parameters;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_expr::functions::text_search::{CONFIGURATION, DICTIONARY};
use orrery_expr::functions::{self, CastContext, Scalar};
use orrery_plan::logical::ColumnId;
use orrery_types::SqlType;
use std::cell::{Cell, RefCell};

/// How a parameter came by its type.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ParamUse {
    /// In another way, or it stands in several places.
    #[default]
    Other,
    /// A result has its type.
    Shown,
    /// It is a column's new value.
    Assigned,
    /// It stands beside an operand of that type, under this operator of two such; whether it is the left one.
    Beside(&'static str, bool),
}

impl ParamUse {
    /// Whether a statement whose parameter has the type `to` says of a value of type `from`, cast to it, what it would say if the
    /// parameter had been declared as `from`.
    pub fn takes(self, from: SqlType, to: SqlType) -> bool {
        match self {
            _ if from == to => true,
            // Programs give vectors as arrays.
            _ if to.holds_vectors() && from.element().is_some() => true,
            ParamUse::Other | ParamUse::Shown => false,
            ParamUse::Assigned => {
                functions::cast_context(from, to).is_some_and(|it| it <= CastContext::Assignment)
            }
            ParamUse::Beside(op, is_left) => {
                let mut types = if is_left { [from, to] } else { [to, from] };
                widen_real(&mut types);
                let found = choose(functions::scalars(op), &types, true);
                matches!(found, Choice::One(function) if function.args == [to, to])
            }
        }
    }
}

/// What a binder records of the parameters that have no type yet: how often each was named, and its use.
#[derive(Default)]
pub(crate) struct ParamUses {
    uses: RefCell<Vec<(u32, ParamUse)>>,
    /// A window was defined while there were parameters without a type.
    has_windows: Cell<bool>,
    /// PostgreSQL looks at the definitions of windows last. Here they are bound with their calls, so they may give a parameter a type that WHERE
    /// does not take; then WHERE is bound before the SELECT list.
    pub(crate) is_filter_first: bool,
    /// If that did not help either: a parameter that is a key of a window gets no type from that.
    pub(crate) skips_window_keys: bool,
}

impl ParamUses {
    fn with(&self, index: usize, update: impl FnOnce(&mut (u32, ParamUse))) {
        let mut uses = self.uses.borrow_mut();
        if uses.len() <= index {
            uses.resize(index + 1, (0, ParamUse::Other));
        }
        update(&mut uses[index]);
    }

    pub(crate) fn named(&self, index: usize) {
        self.with(index, |it| it.0 += 1);
    }

    pub(crate) fn is_named_once(&self, index: usize) -> bool {
        self.uses.borrow().get(index).is_some_and(|it| it.0 == 1)
    }

    /// For binding the same anew.
    pub(crate) fn anew(&self) -> ParamUses {
        ParamUses {
            is_filter_first: self.is_filter_first,
            skips_window_keys: self.skips_window_keys,
            ..ParamUses::default()
        }
    }

    /// Records the windows that a binder of a part of the statement has met.
    pub(crate) fn add_windows_of(&self, part: &ParamUses) {
        self.has_windows.set(self.has_windows.get() || part.has_windows.get());
    }

    /// To bind anew with WHERE first, and after that without the windows' keys, too; `None` if that would change nothing.
    pub(crate) fn with_filter_first(&self) -> Option<ParamUses> {
        let may_help = self.has_windows.get() && !self.skips_window_keys;
        may_help.then(|| ParamUses {
            is_filter_first: true,
            skips_window_keys: self.is_filter_first,
            ..ParamUses::default()
        })
    }

    fn used(&self, index: usize, as_what: ParamUse) {
        self.with(index, |it| match it.1 {
            ParamUse::Other => it.1 = as_what,
            _ => it.0 += 1,
        });
    }

    /// The uses of `count` parameters.
    pub(crate) fn all(&self, count: usize) -> Vec<ParamUse> {
        let uses = self.uses.borrow();
        let one = |index| match uses.get(index) {
            Some((_, ParamUse::Shown)) => ParamUse::Shown,
            Some((1, found)) => *found,
            _ => ParamUse::Other,
        };
        (0..count).map(one).collect()
    }
}

/// What was known of the parameters before a part of the statement was bound on trial.
pub(crate) struct SavedParameters {
    types: Vec<SqlType>,
    read: Vec<(usize, SqlType)>,
    uses: Vec<(u32, ParamUse)>,
}

impl Parameters {
    /// Whether it is a parameter that some use has made the text of a value of this type.
    pub(crate) fn is_read_as(&self, expr: &Expr, ty: SqlType) -> bool {
        matches!(expr, Expr::Param { index, .. } if self.read.contains(&(*index, ty)))
    }

    /// The number of the parameter that stands for a column of a row outside.
    pub(crate) fn parameter_for(&mut self, id: ColumnId) -> usize {
        let slot = match self.slots.iter().position(|known| *known == id) {
            Some(slot) => slot,
            None => {
                self.slots.push(id);
                self.slots.len() - 1
            }
        };
        self.types.len() + slot
    }

    /// The other way round.
    pub(crate) fn column_for(&self, index: usize) -> Option<ColumnId> {
        self.slots.get(index.checked_sub(self.types.len())?).copied()
    }

    /// Whether it has a column of a row outside in it.
    pub(crate) fn sees_outside(&self, expr: &Expr) -> bool {
        expr.any(&mut |it| matches!(it, Expr::Param { index, .. } if *index >= self.types.len()))
    }

    /// Refuses parameters whose type nothing decided.
    pub(crate) fn check_params(&self) -> Result<()> {
        match self.types.iter().position(|ty| *ty == SqlType::Unknown) {
            None => Ok(()),
            Some(index) => {
                let message = format!("could not determine data type of parameter ${}", index + 1);
                Err(Error::new(SqlState::INDETERMINATE_DATATYPE, message))
            }
        }
    }

    pub(crate) fn saved_parameters(&self) -> SavedParameters {
        let uses = self.uses.uses.borrow().clone();
        SavedParameters { types: self.types.clone(), read: self.read.clone(), uses }
    }

    pub(crate) fn restore_parameters(&mut self, saved: SavedParameters) {
        (self.types, self.read) = (saved.types, saved.read);
        self.uses.uses.replace(saved.uses);
    }

    /// A window is about to be defined.
    pub(crate) fn record_window(&self) {
        if self.types.contains(&SqlType::Unknown) {
            self.uses.has_windows.set(true);
        }
    }

    /// A value that is about to be assigned.
    pub(crate) fn record_assigned(&self, expr: &Expr) {
        if let Some(index) = self.untyped(expr) {
            self.uses.used(index, ParamUse::Assigned);
        }
    }

    /// A parameter whose type a result shows: it is what the program gave, whatever it was compared with.
    pub(crate) fn record_shown(&self, parameter: Option<usize>) {
        if let Some(index) = parameter {
            self.uses.with(index, |it| it.1 = ParamUse::Shown);
        }
    }

    /// Operands for which this operator was found.
    pub(crate) fn record_beside(&self, function: &Scalar, args: &[(Expr, u32)]) {
        let ([(a, _), (b, _)], [left, right]) = (args, function.args) else { return };
        let (index, known) = match (self.untyped(a), self.untyped(b)) {
            (Some(index), None) => (index, b),
            (None, Some(index)) => (index, a),
            _ => return,
        };
        if left == right && known.ty().base() == *left {
            let is_left = matches!(a, Expr::Param { index: left, .. } if *left == index);
            self.uses.used(index, ParamUse::Beside(function.name, is_left));
        }
    }

    /// The number of a parameter that has no type yet.
    pub(crate) fn untyped(&self, expr: &Expr) -> Option<usize> {
        match expr {
            Expr::Param { index, ty: SqlType::Unknown }
                if self.types.get(*index) == Some(&SqlType::Unknown) =>
            {
                Some(*index)
            }
            _ => None,
        }
    }
}

impl Binder<'_> {
    /// `$1`. Errors: 42P02.
    pub(crate) fn param(&mut self, number: u32, at: u32) -> Result<Expr> {
        let index = number as usize - 1;
        let found = match self.calls.is_empty() {
            true if self.variables().is_some() => self.variable(None, &format!("${number}")).transpose()?,
            true => {
                self.shared.parameters.uses.named(index);
                self.shared.parameters.types.get(index).map(|ty| Expr::Param { index, ty: *ty })
            }
            false => self.body_parameter(number as usize),
        };
        let found = found.ok_or_else(|| {
            let message = format!("there is no parameter ${number}");
            Error::new(SqlState::UNDEFINED_PARAMETER, message).at(at)
        })?;
        self.read_param(found, at)
    }

    /// A parameter that another use has made the text of another type's value, as that value.
    fn read_param(&mut self, param: Expr, at: u32) -> Result<Expr> {
        let Expr::Param { index, .. } = &param else { return Ok(param) };
        match self.shared.parameters.read.iter().find(|it| it.0 == *index) {
            Some(&(_, SqlType::Reg(kind))) => self.number_of_text(param, kind, false, at),
            Some(&(_, SqlType::Record(id))) => self.read_row(param, id, at),
            Some(&(_, ty @ (CONFIGURATION | DICTIONARY))) => {
                self.coerce(param, ty, CastContext::Explicit, at)
            }
            Some(&(_, ty)) => read_text(self.catalog, param, ty, at),
            None => Ok(param),
        }
    }

    /// A parameter with the type that another use has given it since it was bound. One that was only compared with another of no type is a text
    /// that may still be read as something else.
    pub(crate) fn settled(&mut self, expr: Expr, at: u32) -> Result<Expr> {
        let Expr::Param { index, ty: SqlType::Unknown } = expr else { return Ok(expr) };
        if self.shared.parameters.types[index] == SqlType::Text
            && !self.shared.parameters.read.iter().any(|it| it.0 == index)
        {
            return Ok(expr);
        }
        self.read_param(Expr::Param { index, ty: self.shared.parameters.types[index] }, at)
    }
}
