//! The schemas. Each is a folder: `tables.rs` says what its rows are, `templates.rs` what is asked of them.

mod forum;
mod shop;
mod telemetry;

use std::str::FromStr;

use orrery_base::{Error, Result, SqlState};

use crate::data::Table;
use crate::stream::Template;

/// A kind of application.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Schema {
    /// Customers, products and orders: look-ups, joins and reports.
    Shop,
    /// Users, threads and who follows whom: the newest few of long lists.
    Forum,
    /// Devices, readings and tickets: mostly writes, and ranges of time.
    Telemetry,
}

/// All that makes a schema.
#[derive(Debug)]
pub struct Definition {
    pub tables: &'static [&'static Table],
    pub templates: &'static [Template],
    pub indexes: &'static [&'static str],
    pub drift: &'static [&'static str],
}

impl Schema {
    /// Every schema.
    pub const ALL: [Schema; 3] = [Schema::Shop, Schema::Forum, Schema::Telemetry];

    /// Its name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Schema::Shop => "shop",
            Schema::Forum => "forum",
            Schema::Telemetry => "telemetry",
        }
    }

    pub(crate) fn definition(self) -> &'static Definition {
        match self {
            Schema::Shop => &shop::DEFINITION,
            Schema::Forum => &forum::DEFINITION,
            Schema::Telemetry => &telemetry::DEFINITION,
        }
    }
}

impl FromStr for Schema {
    type Err = Error;

    fn from_str(name: &str) -> Result<Schema> {
        Schema::ALL.into_iter().find(|schema| schema.name() == name).ok_or_else(|| {
            let names = Schema::ALL.map(Schema::name).join(", ");
            Error::new(
                SqlState::INVALID_PARAMETER_VALUE,
                format!("no workload \"{name}\": there are {names}"),
            )
        })
    }
}
