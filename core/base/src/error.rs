//! The one error type. An [`Error`] says what happened in PostgreSQL's codes ([`SqlState`]) and what the caller should
//! do about it ([`Duty`]); its text is for people and is not API.

use std::fmt;

/// The result of almost everything in the core.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// A five-character SQLSTATE code (PostgreSQL documentation, Appendix A).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SqlState(pub [u8; 5]);

impl SqlState {
    /// The code as text.
    pub fn as_str(&self) -> &str {
        std::str::from_utf8(&self.0).expect("SQLSTATE codes are ASCII constants")
    }

    /// Whether it is about the values that a statement met (classes 21, 22, 23): what nobody looks at has none.
    pub fn is_of_data(&self) -> bool {
        matches!(&self.0, [b'2', b'1'..=b'3', ..])
    }

    /// What the caller should do about an error of this code, by its class.
    pub fn duty(&self) -> Duty {
        match &self.0 {
            b"58P01" | b"58030" | b"58000" | b"53100" => Duty::Io,
            c if c.starts_with(b"40") || c == b"55P03" || c == b"72000" || c == b"57P03" => Duty::Retry,
            c if c == b"XX001" || c == b"XX002" => Duty::Corrupt,
            c if c == b"XX000" || c == b"08007" => Duty::Misuse,
            _ => Duty::User,
        }
    }
}

impl fmt::Display for SqlState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl fmt::Debug for SqlState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// What the caller should do about an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Duty {
    /// Run the transaction again.
    Retry,
    /// Change the statement or its data.
    User,
    /// The file is damaged: restore, or `orrery check`.
    Corrupt,
    /// The disk or the operating system refused: fix that, then try again.
    Io,
    /// A defect of ours, or an outcome that nobody knows.
    Misuse,
}

/// What went wrong. One pointer wide, so that `Result<u64>` stays small on the hot path.
#[derive(Clone, PartialEq, Eq)]
pub struct Error(Box<Inner>);

#[derive(Clone, PartialEq, Eq)]
struct Inner {
    code: SqlState,
    position: Option<u32>,
    message: String,
    detail: Option<String>,
    hint: Option<String>,
    subjects: Vec<(Subject, String)>,
    cause: Option<Cause>,
}

/// Tells apart errors of one SQLSTATE, for code that must react to just one of them. It does not leave the process.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Cause {
    /// A hypertable has other chunks than the statement was planned for.
    ChunksChanged,
    /// A prepared statement would return other columns than it was described with.
    ResultTypeChanged,
    /// A value does not have the type of the column that it is assigned to.
    AssignmentMismatch,
    /// A set-returning function stands where none may.
    MisplacedSetFunction,
    /// A foreign key still refers to a row that is updated or deleted.
    StillReferenced,
    /// PostgreSQL has a function of this name and these argument types, and Orrery does not.
    FunctionNotBuilt,
    /// A user's code has failed in a job while the database took writes, whatever the SQLSTATE suggests.
    JobCode,
    /// Another relation has this name.
    NameTaken { name: String },
    /// A row that a statement has waited for went to another partition.
    RowLeftPartition,
    /// A follower has met something that only the cluster's leader can do.
    NeedsLeader,
    /// The transaction has lost locks or writes in a failover, so it can only roll back.
    TransactionLost,
    /// A file has something else where a database has its superblocks.
    NotADatabase,
}
crate::stored!(enum Cause {
    0 = ChunksChanged {},
    1 = ResultTypeChanged {},
    2 = AssignmentMismatch {},
    3 = MisplacedSetFunction {},
    4 = StillReferenced {},
    5 = FunctionNotBuilt {},
    6 = NameTaken { name },
    7 = JobCode {},
    8 = RowLeftPartition {},
    9 = NeedsLeader {},
    10 = TransactionLost {},
    11 = NotADatabase {},
});

/// What an error can name apart from its message, for programs: PostgreSQL's fields of these names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject {
    Schema,
    Table,
    Column,
    DataType,
    Constraint,
    /// What was being done, as the line of a COPY.
    Context,
}

impl Error {
    /// An error of this code with a message in PostgreSQL's style: lower case, no full stop.
    #[cold]
    pub fn new(code: SqlState, message: impl Into<String>) -> Self {
        let (message, subjects) = (message.into(), Vec::new());
        Error(Box::new(Inner {
            code,
            position: None,
            message,
            detail: None,
            hint: None,
            subjects,
            cause: None,
        }))
    }

    /// The error of a transaction on a follower that cannot go on there. A client sees it only if its statement
    /// could not be restarted on the leader.
    #[cold]
    #[doc(hidden)]
    pub fn needs_leader(reason: &str) -> Self {
        let message = format!("could not run the statement on this node, because {reason}");
        Error::new(SqlState::SERIALIZATION_FAILURE, message).caused_by(Cause::NeedsLeader)
    }

    /// See [`Cause::TransactionLost`].
    #[cold]
    #[doc(hidden)]
    pub fn transaction_lost(message: impl Into<String>) -> Self {
        Error::new(SqlState::SERIALIZATION_FAILURE, message).caused_by(Cause::TransactionLost)
    }

    /// What is not built yet is refused by name (L6).
    #[cold]
    pub fn unsupported(what: impl fmt::Display) -> Self {
        Error::new(SqlState::FEATURE_NOT_SUPPORTED, format!("{what} is not supported"))
    }

    /// A broken promise inside the engine.
    #[cold]
    pub fn internal(message: impl Into<String>) -> Self {
        Error::new(SqlState::INTERNAL_ERROR, message)
    }

    /// Damage found on disk.
    #[cold]
    pub fn corrupt(message: impl Into<String>) -> Self {
        Error::new(SqlState::DATA_CORRUPTED, message)
    }

    /// Sets where in the statement text the error is: 1-based, in characters. An earlier position stays.
    #[must_use]
    pub fn at(mut self, position: u32) -> Self {
        if self.0.position.is_none() && position > 0 {
            self.0.position = Some(position);
        }
        self
    }

    /// Sets the second line, with the values that matter.
    #[must_use]
    pub fn with_detail(mut self, detail: impl Into<String>) -> Self {
        self.0.detail = Some(detail.into());
        self
    }

    /// Sets the advice.
    #[must_use]
    pub fn with_hint(mut self, hint: impl Into<String>) -> Self {
        self.0.hint = Some(hint.into());
        self
    }

    /// Names what it is about, in place of an earlier name of this kind.
    #[must_use]
    pub fn about(mut self, subject: Subject, name: impl Into<String>) -> Self {
        self.0.subjects.retain(|it| it.0 != subject);
        self.0.subjects.push((subject, name.into()));
        self
    }

    /// The same error at another position, or at none.
    #[must_use]
    pub fn moved_to(mut self, position: Option<u32>) -> Self {
        self.0.position = position.filter(|&it| it > 0);
        self
    }

    /// 42501: the role may not do this.
    #[cold]
    pub fn denied(message: impl Into<String>) -> Self {
        Error::new(SqlState::INSUFFICIENT_PRIVILEGE, message)
    }

    /// The same error without its detail.
    #[must_use]
    pub fn without_detail(mut self) -> Self {
        self.0.detail = None;
        self
    }

    /// The same error, its position counted from so many characters further left.
    #[must_use]
    pub fn shifted(self, chars: u32) -> Self {
        let position = self.0.position.map(|position| position + chars);
        self.moved_to(position)
    }

    /// The same error with message, detail and hint put into other words.
    #[must_use]
    pub fn reworded(mut self, reword: impl Fn(&str) -> String) -> Self {
        let Inner { message, detail, hint, .. } = &mut *self.0;
        for text in [message].into_iter().chain(detail).chain(hint) {
            *text = reword(text);
        }
        self
    }

    /// The name of the table, constraint or other thing that it is about, if it has one.
    pub fn subject(&self, subject: Subject) -> Option<&str> {
        self.0.subjects.iter().find(|it| it.0 == subject).map(|it| it.1.as_str())
    }

    /// The SQLSTATE code.
    pub fn code(&self) -> SqlState {
        self.0.code
    }

    /// What the caller should do.
    pub fn duty(&self) -> Duty {
        self.0.code.duty()
    }

    /// 1-based character position in the statement text, if known.
    pub fn position(&self) -> Option<u32> {
        self.0.position
    }

    /// The first line.
    pub fn message(&self) -> &str {
        &self.0.message
    }

    /// The second line, if any.
    pub fn detail(&self) -> Option<&str> {
        self.0.detail.as_deref()
    }

    /// Advice, if any.
    pub fn hint(&self) -> Option<&str> {
        self.0.hint.as_deref()
    }
}

#[doc(hidden)]
impl Error {
    #[must_use]
    pub fn caused_by(mut self, cause: Cause) -> Self {
        self.0.cause = Some(cause);
        self
    }

    /// 42P07
    pub fn duplicate_relation(name: &str) -> Self {
        Error::new(SqlState::DUPLICATE_TABLE, format!("relation \"{name}\" already exists"))
            .caused_by(Cause::NameTaken { name: name.to_owned() })
    }

    /// 0A000 for a call that PostgreSQL has a built-in function for.
    pub fn function_not_built(what: String) -> Self {
        Error::unsupported(what).caused_by(Cause::FunctionNotBuilt)
    }

    pub fn typed_cause(&self) -> Option<&Cause> {
        self.0.cause.as_ref()
    }

    pub fn is_caused_by(&self, cause: Cause) -> bool {
        self.0.cause == Some(cause)
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.0.message, self.0.code)
    }
}

impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.0.code, self.0.message)?;
        if let Some(detail) = &self.0.detail {
            write!(f, " [{detail}]")?;
        }
        Ok(())
    }
}

impl std::error::Error for Error {}

/// What a line of a statement's notices begins with if it is a warning.
pub const WARNING_PREFIX: &str = "WARNING: ";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_position_stays() {
        let error = Error::new(SqlState::SYNTAX_ERROR, "syntax error").at(0).at(7).at(3);
        assert_eq!(error.position(), Some(7));
    }

    #[test]
    fn duties_follow_the_class() {
        assert_eq!(SqlState::DEADLOCK_DETECTED.duty(), Duty::Retry);
        assert_eq!(SqlState::DISK_FULL.duty(), Duty::Io);
        assert_eq!(SqlState::DATA_CORRUPTED.duty(), Duty::Corrupt);
        assert_eq!(SqlState::UNIQUE_VIOLATION.duty(), Duty::User);
    }
}
