//! A trigger, as a part of its relation's row of security (docs/internals/format.md).

use super::{Reader, Writer};
use crate::catalog::triggers::{Firing, Operation, Timing, Trigger, TriggerFunction, TriggerKind};
use orrery_base::Result;

impl Writer {
    pub(super) fn trigger(&mut self, trigger: &Trigger) {
        let Trigger { id, name, kind, columns, condition, function, firing, partition_firings, comment } =
            trigger;
        let TriggerKind { timing, operations, is_for_row, constraint, transition_names, arguments } = kind;
        self.u32(*id);
        self.str(name);
        self.place(&Timing::ALL, timing);
        self.list(operations, |out, it| out.place(&Operation::ALL, it));
        self.bool(*is_for_row);
        self.opt(constraint.as_ref(), |out, it| out.bits(&[it.0, it.1]));
        transition_names.iter().for_each(|name| self.opt(name.as_ref(), |out, it| out.str(it)));
        self.list(arguments, |out, it| out.str(it));
        self.ordinals(columns);
        self.opt(condition.as_ref(), Writer::definition);
        self.bool(matches!(function, TriggerFunction::User(_)));
        match function {
            TriggerFunction::User(id) => self.u32(*id),
            TriggerFunction::BuiltIn(name) => self.str(name),
        }
        self.place(&Firing::ALL, firing);
        self.list(partition_firings, |out, (id, firing)| {
            out.u32(*id);
            out.place(&Firing::ALL, firing);
        });
        self.opt(comment.as_ref(), |out, it| out.str(it));
    }
}

impl Reader<'_> {
    pub(super) fn trigger(&mut self) -> Result<Trigger> {
        Ok(Trigger {
            id: self.u32()?,
            name: self.str()?,
            kind: TriggerKind {
                timing: self.item(&Timing::ALL)?,
                operations: self.list(|it| it.item(&Operation::ALL))?,
                is_for_row: self.bool()?,
                constraint: self.opt(|it| it.bits().map(|[a, b]| (a, b)))?,
                transition_names: [self.opt(Reader::str)?, self.opt(Reader::str)?],
                arguments: self.list(Reader::str)?,
            },
            columns: self.ordinals()?,
            condition: self.opt(Reader::definition)?,
            function: if self.bool()? {
                TriggerFunction::User(self.u32()?)
            } else {
                TriggerFunction::BuiltIn(self.str()?)
            },
            firing: self.item(&Firing::ALL)?,
            partition_firings: self.list(|it| Ok((it.u32()?, it.item(&Firing::ALL)?)))?,
            comment: self.opt(Reader::str)?,
        })
    }
}
