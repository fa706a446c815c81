//! `orrery workload`: prints a synthetic workload as a script. It opens no database.

use std::io::{self, BufWriter, Write};

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, ValueEnum};
use orrery_workload::{Part, Schema, Workload};

use crate::error::{Result, ShellError};

const DEFAULT_STATEMENT_COUNT: u64 = 1_000;

/// Arguments of `workload`.
#[derive(Args, Clone, Debug, PartialEq)]
pub struct WorkloadArguments {
    /// The kind of application
    #[arg(value_parser = PossibleValuesParser::new(Schema::ALL.map(Schema::name)).try_map(|name| name.parse::<Schema>()))]
    schema: Schema,
    /// The same seed gives the same script
    #[arg(long, value_name = "N")]
    seed: u64,
    /// The size of the tables: 1 is about 200,000 rows
    #[arg(long, value_name = "S", default_value_t = 1.0, value_parser = scale, allow_negative_numbers = true)]
    scale: f64,
    /// How many statements of the stream; 10,000 are about a week [default: 1000]
    #[arg(long, value_name = "N")]
    statements: Option<u64>,
    /// What to print, in the order given
    #[arg(
        long = "part",
        value_name = "PART",
        value_delimiter = ',',
        default_value = "schema,data,statements"
    )]
    parts: Vec<PartName>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum PartName {
    Schema,
    Data,
    Statements,
    Indexes,
    Drift,
}

/// Prints the script.
///
/// # Errors
/// The arguments contradict each other, or the output fails.
pub fn run(arguments: &WorkloadArguments) -> Result<()> {
    if arguments.statements.is_some() && !arguments.parts.contains(&PartName::Statements) {
        return Err(ShellError::Usage("--statements has no effect: --part does not name statements".into()));
    }
    let workload = Workload::new(arguments.schema, arguments.seed, arguments.scale)
        .map_err(|error| ShellError::Usage(error.message().into()))?;
    let mut parts = arguments.parts.iter().map(|name| match name {
        PartName::Schema => Part::Schema,
        PartName::Data => Part::Data,
        PartName::Statements => Part::Statements(arguments.statements.unwrap_or(DEFAULT_STATEMENT_COUNT)),
        PartName::Indexes => Part::Indexes,
        PartName::Drift => Part::Drift,
    });
    let mut out = BufWriter::with_capacity(1 << 16, io::stdout().lock());
    let written = parts.try_for_each(|part| workload.write(part, &mut out));
    written.and_then(|()| out.flush()).map_err(ShellError::io("output"))
}

fn scale(text: &str) -> std::result::Result<f64, String> {
    let (least, most) = Workload::SCALES.into_inner();
    let scale = text.parse().ok().filter(|scale| Workload::SCALES.contains(scale));
    scale.ok_or_else(|| format!("it must be a number between {least} and {most}"))
}
