//! The syntax tree of CREATE, ALTER and DROP PUBLICATION.

use super::{Expr, Name};

#[derive(Clone, Debug)]
pub enum PublicationStatement {
    Create { name: Name, has_all_tables: bool, members: Vec<PublicationMember>, options: Vec<(Name, String)> },
    Alter(Name, PublicationChange),
    Drop { names: Vec<Name>, if_exists: bool },
}

#[derive(Clone, Debug)]
pub enum PublicationChange {
    Add(Vec<PublicationMember>),
    Set(Vec<PublicationMember>),
    Drop(Vec<PublicationMember>),
    Options(Vec<(Name, String)>),
    Rename(Name),
}

#[derive(Clone, Debug)]
pub enum PublicationMember {
    Table(Box<PublicationTable>),
    /// `None`: CURRENT_SCHEMA.
    Schema(Option<Name>),
}

#[derive(Clone, Debug)]
pub struct PublicationTable {
    pub name: Name,
    pub only: bool,
    pub columns: Option<Vec<Name>>,
    pub filter: Option<Expr>,
}

impl PublicationStatement {
    pub fn tag(&self) -> &'static str {
        match self {
            Self::Create { .. } => "CREATE PUBLICATION",
            Self::Alter(..) => "ALTER PUBLICATION",
            Self::Drop { .. } => "DROP PUBLICATION",
        }
    }
}
