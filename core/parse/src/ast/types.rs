//! Type names, and the statements that make types.

use super::{Expr, FunctionName, Name};
use orrery_types::SqlType;
use orrery_types::catalog::CheckOption;
use std::sync::Arc;

/// A type as it is written: one of ours, or a user's by its name.
#[derive(Clone, Debug)]
pub struct TypeName {
    /// Which; `Unknown` of a user's type.
    pub ty: SqlType,
    /// A user's type.
    pub named: Option<Box<NamedType>>,
}

/// A user's type.
#[derive(Clone, Debug)]
pub struct NamedType {
    pub name: Name,
    /// An array of it.
    pub is_array: bool,
    /// The numbers in parentheses after its name.
    pub modifiers: Vec<i64>,
}

impl NamedType {
    pub fn new(name: Name, is_array: bool) -> NamedType {
        NamedType { name, is_array, modifiers: Vec::new() }
    }
}

impl From<SqlType> for TypeName {
    fn from(ty: SqlType) -> TypeName {
        TypeName { ty, named: None }
    }
}

/// CREATE TYPE, CREATE DOMAIN
#[derive(Clone, Debug)]
pub struct CreateType {
    pub name: Name,
    pub kind: NewType,
}

/// What a new type is.
#[derive(Clone, Debug)]
pub enum NewType {
    Range {
        subtype: TypeName,
        multirange: Option<Name>,
        /// It names the collation `"C"` or `"POSIX"`.
        is_in_byte_order: bool,
    },
    /// Its labels, in order.
    Enum(Vec<String>),
    /// Its fields.
    Composite(Vec<(Name, TypeName)>),
    /// A domain.
    Domain {
        /// Over which type.
        base: TypeName,
        /// DEFAULT: its text and tree.
        default: Option<(String, Expr)>,
        /// NOT NULL
        not_null: bool,
        /// CHECK
        checks: Vec<DomainCheck>,
        /// COLLATE
        collation: Option<String>,
    },
}

/// A CHECK of a domain.
#[derive(Clone, Debug)]
pub struct DomainCheck {
    /// CONSTRAINT
    pub name: Option<Name>,
    pub text: String,
    pub expr: Expr,
}

/// ALTER TYPE
#[derive(Clone, Debug)]
pub struct AlterType {
    /// Which type.
    pub name: Name,
    /// ALTER DOMAIN
    pub domain: bool,
    pub change: TypeChange,
}

/// What ALTER TYPE does.
#[derive(Clone, Debug)]
pub enum TypeChange {
    SetSchema(Name),
    AddValue {
        label: String,
        if_not_exists: bool,
        /// BEFORE (true) or AFTER which label.
        place: Option<(bool, String)>,
    },
    RenameValue {
        from: String,
        to: String,
    },
    RenameTo(Name),
    RenameAttribute {
        from: Name,
        to: Name,
    },
    Attributes(Vec<AttributeChange>),
    /// ALTER DOMAIN
    Domain(DomainChange),
}

/// What ALTER DOMAIN does.
#[derive(Clone, Debug)]
pub enum DomainChange {
    /// `None`: DROP DEFAULT
    SetDefault(Option<(String, Expr)>),
    SetNotNull(bool),
    AddCheck {
        check: DomainCheck,
        not_valid: bool,
    },
    DropCheck {
        name: Name,
        if_exists: bool,
    },
    RenameCheck {
        from: Name,
        to: Name,
    },
    Validate(Name),
}

/// ADD, DROP, ALTER ATTRIBUTE
#[derive(Clone, Debug)]
pub enum AttributeChange {
    Add(Name, TypeName),
    Drop { name: Name, if_exists: bool },
    SetType(Name, TypeName),
}

/// ALTER VIEW
#[derive(Clone, Debug)]
pub struct AlterView {
    pub name: Name,
    /// IF EXISTS
    pub if_exists: bool,
    pub change: ViewChange,
}

/// What ALTER VIEW does.
#[derive(Clone, Debug)]
pub enum ViewChange {
    RenameTo(Name),
    RenameColumn {
        from: Name,
        to: Name,
    },
    SetSchema(Name),
    /// SET or RESET of options: of the check option, if it is among them.
    Options(Option<Option<CheckOption>>, super::ViewSecurity),
}

/// CREATE, ALTER, DROP SCHEMA.
#[derive(Clone, Debug)]
pub enum SchemaStatement {
    /// Without a name it is called as its owner.
    Create {
        name: Option<Name>,
        if_not_exists: bool,
        owner: super::RoleName,
        /// The definitions inside, in the order in which they run.
        elements: Vec<Arc<super::Statement>>,
    },
    Rename {
        name: Name,
        to: Name,
    },
    Drop {
        names: Vec<Name>,
        if_exists: bool,
        cascade: bool,
    },
}

/// COMMENT ON
#[derive(Clone, Debug)]
pub struct Comment {
    pub on: Commented,
    /// `None`: there is to be none.
    pub text: Option<String>,
}

/// What a comment is on.
#[derive(Clone, Debug)]
pub enum Commented {
    Text(orrery_types::catalog::text_objects::TextKind, Name),
    Publication(Name),
    Table(Name),
    View(Name),
    Index(Name),
    Sequence(Name),
    Type(Name),
    Domain(Name),
    Schema(Name),
    Column { of: Name, column: Name },
    Constraint { name: Name, table: Name, of_domain: bool },
    Policy { name: Name, table: Name },
    MaterializedView(Name),
    Function(FunctionName),
    Cast(super::CastTypes),
}

impl Name {
    /// The name without the schema before it.
    #[must_use]
    pub fn own(&self) -> Name {
        Name { text: orrery_types::names::last(&self.text).to_owned(), at: self.at }
    }
}
