//! `orrery model`: exports what a database has learned about the time of plans, merges such files, and imports one.

use std::fs::File;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use clap::Subcommand;
use orrery_learn::Network;
use orrery_learn::shared_model::{FILE_BYTES_MAX, Sample, SharedModel, network_of_file};

use crate::db;
use crate::error::{Result, ShellError};
use crate::format::RowSink;

#[derive(Clone, Debug, PartialEq, Subcommand)]
pub enum ModelVerb {
    /// Fine-tune the shipped cost model on a database's measured plans. The file has no statements, names or rows
    Export {
        /// The database file; another process may have it open
        #[arg(value_name = "DB")]
        database: String,
        /// The file to write
        file: PathBuf,
    },
    /// Combine exports, or earlier merges, into one model
    Merge {
        /// The files to combine
        #[arg(value_name = "FILE", required = true, num_args = 2..)]
        files: Vec<PathBuf>,
        /// The file to write
        #[arg(long, value_name = "FILE")]
        to: PathBuf,
    },
    /// Give a database a model. It begins in shadow
    Import {
        /// The database file
        #[arg(value_name = "DB")]
        database: String,
        /// An export, a merge, or a model of orrery-train
        file: PathBuf,
    },
}

/// Returns the line to print.
///
/// # Errors
/// What the database or the file system says; a file that is no model, or does not go with the others.
pub fn run(verb: &ModelVerb) -> Result<String> {
    match verb {
        ModelVerb::Export { database, file } => write(file, &export(database)?),
        ModelVerb::Merge { files, to } => {
            let mut merged = read(&files[0], SharedModel::from_bytes)?;
            for file in &files[1..] {
                merged = read(file, |bytes| merged.merge(&SharedModel::from_bytes(bytes)?))?;
            }
            write(to, &merged)
        }
        ModelVerb::Import { database, file } => import(database, &read(file, network_of_file)?),
    }
}

/// It starts from the shipped model whatever was imported, so that no database passes on another's samples as its own.
fn export(database: &str) -> Result<SharedModel> {
    let (mut session, mut cells) = (db::open_as_told(database, &[], true)?, Cells::default());
    session.execute("SELECT nodes, nanos FROM orrery.plan_samples", &mut cells)?;
    session.close()?;
    let samples = cells.0.as_chunks().0.iter().filter_map(sample).collect();
    SharedModel::fit(Network::shipped(), samples).map_err(db::from_database)
}

fn sample([digits, nanos]: &[String; 2]) -> Option<Sample> {
    let feature = |at: usize| i8::from_str_radix(digits.get(at..at + 2)?, 16).ok();
    let features: Vec<i8> = (0..digits.len()).step_by(2).map(feature).collect::<Option<_>>()?;
    Some(Sample { nodes: features.as_chunks().0.to_vec(), nanos: nanos.parse().ok()? })
}

fn import(database: &str, network: &Network) -> Result<String> {
    let digits: String = network.to_bytes().iter().map(|byte| format!("{byte:02x}")).collect();
    let (mut session, mut state) = (db::open(database, false)?, Cells::default());
    session.execute(&format!("ALTER SYSTEM SET orrery.tuning_model = '{digits}'"), &mut state)?;
    session.execute("SELECT /*+ builtin */ state FROM orrery.tuning WHERE part = 'network'", &mut state)?;
    session.close()?;
    Ok(format!("{database}: the model is {}", state.0.concat()))
}

/// An error names the file.
fn read<T>(path: &Path, decode: impl FnOnce(&[u8]) -> orrerydb::Result<T>) -> Result<T> {
    let (name, mut bytes) = (path.display().to_string(), Vec::new());
    File::open(path)
        .and_then(|it| it.take(FILE_BYTES_MAX as u64).read_to_end(&mut bytes))
        .map_err(ShellError::io(&name))?;
    decode(&bytes).map_err(|error| {
        let mut error = db::from_database(error);
        if let ShellError::Sql(it) = &mut error {
            it.message = format!("{name}: {}", it.message);
        }
        error
    })
}

/// Replaces an earlier model in one step, and nothing else: swapped arguments must not cost a database.
fn write(path: &Path, model: &SharedModel) -> Result<String> {
    let name = path.display().to_string();
    let is_replaceable = |it: std::fs::Metadata| {
        it.is_file() && (it.len() == 0 || read(path, SharedModel::from_bytes).is_ok())
    };
    if !path.metadata().map_or(true, is_replaceable) {
        return Err(ShellError::Usage(format!(
            "{name} exists and is no exported model, so it is not replaced"
        )));
    }
    let replace = || -> io::Result<()> {
        let mut file =
            tempfile::Builder::new().make_in(path.parent().unwrap_or(path), |it| File::create_new(it))?;
        file.write_all(&model.to_bytes())?;
        file.as_file().sync_all()?;
        file.persist(path)?;
        Ok(())
    };
    replace().map_err(ShellError::io(&name))?;
    let sources = if model.export_count() > 1 {
        format!(" of {} exports", model.export_count())
    } else {
        String::new()
    };
    Ok(format!("{name}: learned from {} plans{sources}", model.plan_count()))
}

/// The values of all rows, one after the other.
#[derive(Default)]
struct Cells(Vec<String>);

impl RowSink for Cells {
    fn row(&mut self, cells: &[Option<&str>]) -> io::Result<()> {
        self.0.extend(cells.iter().map(|it| it.unwrap_or_default().to_owned()));
        Ok(())
    }
}
