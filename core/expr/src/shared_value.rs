//! A value that an expression uses several times but must compute once, like the operand of `CASE f() WHEN … WHEN …`.

use crate::Expr;
use crate::functions::{Scalar, Volatility, typed_entry};
use orrery_base::Error;
use orrery_types::SqlType;
use orrery_types::datum::Datum;

/// Arguments: a number that is unique in the statement, the value, and the expression that uses it.
static LET: Scalar = typed_entry("let", &[], SqlType::Unknown, false, |_| {
    Err(Error::internal("a shared value as a function"))
});
/// Its argument is that number. It is volatile so that nothing moves it out of its `LET`.
static USE: Scalar = typed_entry("value", &[], SqlType::Unknown, false, |_| {
    Err(Error::internal("a shared value outside of its expression"))
})
.changing(Volatility::Volatile);

/// Like `LET`, but the expression is a condition on each element of the value. The result is that of SQL's ALL.
static EACH: Scalar = typed_entry("each element", &[], SqlType::Bool, false, |_| {
    Err(Error::internal("a test of elements as a function"))
});

/// Builds conditions on the elements of an array.
pub struct EachElement {
    number: Expr,
    /// Stands for the element.
    pub placeholder: Expr,
}

impl EachElement {
    /// `number` is unique in the statement.
    pub fn new(number: usize, ty: SqlType) -> EachElement {
        let number = Expr::Literal { value: Datum::Int8(number as i64), ty: SqlType::Int8 };
        EachElement {
            placeholder: Expr::Call { function: &USE, args: vec![number.clone()], ty, position: 0 },
            number,
        }
    }

    pub fn passes(&self, array: Expr, condition: Expr) -> Expr {
        Expr::Call {
            function: &EACH,
            ty: SqlType::Bool,
            args: vec![self.number.clone(), array, condition],
            position: 0,
        }
    }
}

/// A value that was replaced by a placeholder.
#[derive(Default)]
pub struct SharedValue(Option<[Expr; 2]>);

impl SharedValue {
    /// Replaces `value` by a placeholder that may be copied, if it is volatile.
    pub fn of(value: &mut Expr, number: impl FnOnce() -> usize) -> SharedValue {
        SharedValue(value.is_volatile().then(|| {
            let number = Expr::Literal { value: Datum::Int8(number() as i64), ty: SqlType::Int8 };
            let placeholder =
                Expr::Call { function: &USE, args: vec![number.clone()], ty: value.ty(), position: 0 };
            [number, std::mem::replace(value, placeholder)]
        }))
    }

    /// The expression that computes the value and then `body`, which has the placeholders.
    pub fn within(self, body: Expr) -> Expr {
        let Some([number, value]) = self.0 else { return body };
        Expr::Call { function: &LET, ty: body.ty(), args: vec![number, value, body], position: 0 }
    }
}

impl Expr {
    /// If [`SharedValue::within`] made this: the value, and a function that puts an expression for it into the body.
    pub fn as_shared_value(&self) -> Option<(&Expr, impl Fn(&Expr) -> Expr)> {
        let Expr::Call { function, args, .. } = self else { return None };
        let [number, value, body] = args.as_slice() else { return None };
        let with = |computed: &Expr| {
            let mut body = body.clone();
            substitute(&mut body, number, computed);
            body
        };
        (std::ptr::eq(*function, &LET) || std::ptr::eq(*function, &EACH)).then_some((value, with))
    }

    /// If [`EachElement::passes`] made this: the type of the elements, which the body takes in place of the shared value.
    pub fn tested_element(&self) -> Option<SqlType> {
        match self {
            Expr::Call { function, args, .. } if std::ptr::eq(*function, &EACH) => args[1].ty().element(),
            _ => None,
        }
    }
}

fn substitute(expr: &mut Expr, number: &Expr, value: &Expr) {
    match expr {
        Expr::Call { function, args, .. } if std::ptr::eq(*function, &USE) && args[0].same(number) => {
            *expr = value.clone()
        }
        _ => expr.children_mut(|child| substitute(child, number, value)),
    }
}
