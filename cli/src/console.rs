//! `orrery console`: the server's console on one file, beside whoever else has it open.

use crate::db::from_database;
use crate::error::{Result, ShellError};
use orrery_server::FileConsole;
use orrerydb::{Database, Options};
use std::io::{self, IsTerminal, Write};
use std::process::{Command, Stdio};

/// Arguments of `console`.
#[derive(clap::Args, Clone, Debug, PartialEq, Eq)]
pub struct ConsoleArguments {
    /// The database file; other processes may have it open
    #[arg(value_name = "DB")]
    database: String,
    /// The port on 127.0.0.1 [default: any free one]
    #[arg(long)]
    port: Option<u16>,
    /// Only print the address
    #[arg(long)]
    no_browser: bool,
    /// Show the file as it is now, and change nothing
    #[arg(long)]
    read_only: bool,
}

/// Serves until it is interrupted.
pub fn run(arguments: &ConsoleArguments) -> Result<()> {
    let key = crate::keys::key_for(&arguments.database).map_err(from_database)?;
    let options = Options { create: false, read_only: arguments.read_only, ..Options::default() };
    let database = Database::open_with_key(&arguments.database, &options, key).map_err(from_database)?;
    let console = FileConsole::bind(database.clone(), arguments.port.unwrap_or(0)).map_err(from_database)?;
    writeln!(io::stdout(), "The console of {} is at {}\nCtrl-C ends it.", arguments.database, console.url())
        .map_err(ShellError::io("could not write the output"))?;
    if !arguments.no_browser && io::stdout().is_terminal() {
        let opener = if cfg!(target_os = "macos") { "open" } else { "xdg-open" };
        // Other users can read a program's arguments, so this address works only once. Without a browser, the printed one will do.
        drop(
            Command::new(opener)
                .arg(console.single_use_url())
                .stdin(Stdio::null())
                .stdout(Stdio::null())
                .stderr(Stdio::null())
                .spawn(),
        );
    }
    console.serve().and_then(|()| database.close()).map_err(from_database)
}
