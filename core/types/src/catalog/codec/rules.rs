//! A rule, as a part of its relation's row of security.
//!
//! ```text
//! rule    u32 id, str name, place in `Operation::ALL`, opt str condition, bool instead, list action, place in `Firing::ALL`, opt str comment
//! action  bool notifies, then str channel and str payload, or else str statement
//! ```

use super::{Reader, Writer};
use crate::catalog::rules::{RewriteRule, RuleAction};
use crate::catalog::triggers::{Firing, Operation};
use orrery_base::Result;

impl Writer {
    pub(super) fn rule(&mut self, rule: &RewriteRule) {
        let RewriteRule { id, name, operation, condition, is_instead, actions, firing, comment } = rule;
        self.u32(*id);
        self.str(name);
        self.place(&Operation::ALL, operation);
        self.opt(condition.as_ref(), Writer::definition);
        self.bool(*is_instead);
        self.list(actions, |out, action| {
            out.bool(matches!(action, RuleAction::Notify { .. }));
            match action {
                RuleAction::Statement(definition) => out.definition(definition),
                RuleAction::Notify { channel, payload } => {
                    out.str(channel);
                    out.str(payload);
                }
            }
        });
        self.place(&Firing::ALL, firing);
        self.opt(comment.as_ref(), |out, text| out.str(text));
    }
}

impl Reader<'_> {
    pub(super) fn rule(&mut self) -> Result<RewriteRule> {
        Ok(RewriteRule {
            id: self.u32()?,
            name: self.str()?,
            operation: self.item(&Operation::ALL)?,
            condition: self.opt(Reader::definition)?,
            is_instead: self.bool()?,
            actions: self.list(|input| match input.bool()? {
                true => Ok(RuleAction::Notify { channel: input.str()?, payload: input.str()? }),
                false => input.definition().map(RuleAction::Statement),
            })?,
            firing: self.item(&Firing::ALL)?,
            comment: self.opt(Reader::str)?,
        })
    }
}
