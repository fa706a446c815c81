//! The inner loop for instructions that only count, compare and compute integers. It builds no [`Datum`] and no error.
//!
//! At NULL, an overflow or any other instruction it stops before changing anything, and the general loop runs that instruction.

use crate::control::{Control, Progress};
use crate::instance::Call;
use crate::scalar::{Scalar, Shortcut, integer};
use crate::variables::Slot;
use orrery_parse::plpgsql::{Op, Reference, SqlId};
use orrery_types::SqlType;
use orrery_types::datum::Datum;

/// So many of these count as one instruction of the general loop, which pauses.
const RUN_LENGTH: usize = 64;

impl Call<'_> {
    #[inline(never)]
    pub(crate) fn run_integer_steps(&mut self) {
        for _ in 0..RUN_LENGTH {
            let Some(next) = self.integer_step() else { return };
            self.address = next;
        }
    }

    /// Returns the address of the next instruction.
    #[inline(always)]
    fn integer_step(&mut self) -> Option<usize> {
        match &self.program.code.get(self.address)?.op {
            Op::Jump { condition, to } if to.depth == self.stack.len() => {
                let Some((id, when)) = condition else { return Some(to.address) };
                let Scalar::Kernel(_, args, Some(Shortcut::Compare(comparison))) = self.fixed_scalar(*id)?
                else {
                    return None;
                };
                if comparison.holds(value(&args[0], &self.own.slots)?.cmp(&value(&args[1], &self.own.slots)?))
                    == *when
                {
                    return Some(to.address);
                }
            }
            Op::Next { targets, .. } => {
                let Control::Loop(Progress::Range { next, last, step }, true) = self.stack.last_mut()? else {
                    return None;
                };
                if (*last - *next) * step.signum() < 0 {
                    return None;
                }
                overwrite(&mut self.own.slots[targets[0].variable], *next)?;
                *next += *step;
            }
            Op::Assign(Reference { variable, field: None }, id) => {
                let value = value(self.fixed_scalar(*id)?, &self.own.slots)?;
                overwrite(&mut self.own.slots[*variable], value)?;
            }
            _ => return None,
        }
        Some(self.address + 1)
    }

    /// An expression that is bound, and names no variable whose type may change.
    #[inline(always)]
    fn fixed_scalar(&self, id: SqlId) -> Option<&Scalar> {
        let fragment = self.own.cache.fragments[id].as_ref()?;
        if fragment.assumed.is_empty() { Some(&fragment.scalar.as_ref()?.0) } else { None }
    }
}

/// The value was converted to the variable's type, so it fits.
#[inline(always)]
fn overwrite(slot: &mut Slot, value: i64) -> Option<()> {
    match (&mut slot.value, slot.declared.ty) {
        (Datum::Int4(old), SqlType::Int4) => *old = value as i32,
        (Datum::Int8(old), SqlType::Int8) => *old = value,
        _ => return None,
    }
    Some(())
}

fn value(scalar: &Scalar, slots: &[Slot]) -> Option<i64> {
    let (result, ty) = match scalar {
        Scalar::Literal(value) => return integer(value),
        Scalar::Variable(place) => return integer(place.get(slots)),
        Scalar::Kernel(_, args, Some(Shortcut::IntegerCast(ty))) => (value(&args[0], slots)?, ty),
        Scalar::Kernel(_, args, Some(Shortcut::Integer(operation, ty))) => {
            (operation(value(&args[0], slots)?, value(&args[1], slots)?)?, ty)
        }
        _ => return None,
    };
    match ty {
        SqlType::Int8 => Some(result),
        SqlType::Int4 if i32::try_from(result).is_ok() => Some(result),
        _ => None,
    }
}
