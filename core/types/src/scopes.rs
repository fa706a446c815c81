//! The interfaces of a server to which a token can be limited.

use orrery_base::{Error, Result, SqlState};
use std::collections::BTreeSet;

/// A way to reach a server. Only some of them take SQL.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Interface {
    Postgres,
    Http,
    Rest,
    Neon,
    Ingest,
    Redis,
    Mysql,
    Flight,
}

impl Interface {
    const ALL: [Interface; 8] = [
        Self::Postgres,
        Self::Http,
        Self::Rest,
        Self::Neon,
        Self::Ingest,
        Self::Redis,
        Self::Mysql,
        Self::Flight,
    ];

    /// As users write it, and as API keys store it.
    pub fn name(self) -> &'static str {
        match self {
            Interface::Postgres => "postgres",
            Interface::Http => "http",
            Interface::Rest => "rest",
            Interface::Neon => "neon",
            Interface::Ingest => "ingest",
            Interface::Redis => "redis",
            Interface::Mysql => "mysql",
            Interface::Flight => "flight",
        }
    }

    fn named(name: &str) -> Result<Interface> {
        Self::ALL.into_iter().find(|interface| interface.name() == name).ok_or_else(|| {
            let message =
                format!("unknown scope \"{name}\": the scopes are {}", Self::ALL.map(Self::name).join(", "));
            Error::new(SqlState::INVALID_PARAMETER_VALUE, message)
        })
    }
}

/// The interfaces that accept a token.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Scopes {
    #[default]
    All,
    Only(BTreeSet<Interface>),
}

impl Scopes {
    /// Errors: 22023 for an unknown name.
    pub fn parse(names: impl IntoIterator<Item = impl AsRef<str>>) -> Result<Scopes> {
        names.into_iter().map(|name| Interface::named(name.as_ref())).collect::<Result<_>>().map(Scopes::Only)
    }

    pub fn allow(&self, interface: Interface) -> bool {
        match self {
            Scopes::All => true,
            Scopes::Only(interfaces) => interfaces.contains(&interface),
        }
    }

    /// The names with commas between them; `None` for [`Scopes::All`].
    pub fn names(&self) -> Option<String> {
        let Scopes::Only(interfaces) = self else { return None };
        Some(Vec::from_iter(interfaces.iter().map(|interface| interface.name())).join(","))
    }
}
