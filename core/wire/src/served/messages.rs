//! What a follower and the leader exchange for a forwarded statement. Values travel as they do to an attached process, so both nodes
//! must have the same [`crate::attach::VERSION`].

use crate::attach::codec::{Decoder, encode};
use crate::attach::{Codec, Columns, Values, frame};
use bincode::{Decode, Encode};
use orrery_base::{Error, Result};
use orrery_engine::{Field, Notice, StatementDescription, Tag};
use orrery_types::text::FormatSettings;

const MESSAGE: u8 = b'm';
const MESSAGE_BYTES_MAX: usize = u32::MAX as usize;

type Form<T> = <T as Codec>::Form;

#[derive(Encode, Decode)]
pub(super) enum ToLeader {
    Statement(Box<Statement>),
    /// It is ignored if the statement has ended meanwhile.
    Cancel,
}

#[derive(Encode, Decode)]
pub(super) struct Statement {
    /// A stored [`orrery_engine::SessionChanges`].
    pub(super) changes: Vec<u8>,
    pub(super) steps: BlockSteps,
    pub(super) text: String,
    pub(super) operation: Operation,
}

/// What the protocol has done to the transaction block since its last statement, in this order.
#[derive(Default, Encode, Decode)]
pub(super) struct BlockSteps {
    pub(super) undoes_statement: bool,
    pub(super) marks_statement: bool,
    pub(super) fails: bool,
}

/// Each is a method of [`super::ServedSession`].
#[derive(Encode, Decode)]
pub(super) enum Operation {
    Execute(Values),
    ExecuteMany(Columns),
    Describe,
    Declare,
}

#[derive(Encode, Decode)]
pub(super) enum ToFollower {
    Rows(Columns),
    End(Box<End>),
    /// The session on the leader has ended, and has run nothing since its last [`ToFollower::End`].
    Closed,
}

#[derive(Encode, Decode)]
pub(super) struct End {
    pub(super) outcome: Outcome,
    pub(super) notices: Form<Vec<Notice>>,
    /// A stored [`orrery_engine::SessionChanges`].
    pub(super) changes: Vec<u8>,
    pub(super) block: Option<Block>,
    /// The session has something that exists only on the leader (FORWARD2).
    pub(super) is_pinned: bool,
}

#[derive(Clone, Copy, Encode, Decode)]
pub(super) struct Block {
    pub(super) is_implicit: bool,
    pub(super) has_failed: bool,
}

#[derive(Encode, Decode)]
pub(super) enum Outcome {
    Done(Form<Tag>),
    Rows {
        fields: Form<Vec<Field>>,
        format: Form<FormatSettings>,
        tag: Form<Tag>,
    },
    Described(Form<StatementDescription>),
    /// `cause` is a stored [`orrery_base::Cause`].
    Failed {
        error: Form<Error>,
        cause: Option<Vec<u8>>,
    },
}

/// Appends a message. Errors: 54000.
pub(super) fn write(into: &mut Vec<u8>, message: &impl Encode) -> Result<()> {
    frame(into, MESSAGE, MESSAGE_BYTES_MAX, |body| encode(body, message))
}

/// Errors: 08P01.
pub(super) fn read<T: Decode<()>>(body: &[u8]) -> Result<T> {
    Decoder::new(body).last()
}

pub(super) fn bytes_max(tag: u8) -> Option<usize> {
    (tag == MESSAGE).then_some(MESSAGE_BYTES_MAX)
}
