//! Trains the cost model on measured plans, writes its file, and says how well it predicts statements that it has not seen.
//!
//! Exit status: 0 done, 1 an error (shown on standard error), 2 a command line that makes no sense.

mod arguments;
mod fit;
mod float;
mod quantise;
mod report;
mod samples;

use std::io::Write;
use std::process::ExitCode;

use arguments::{Arguments, USAGE};

fn main() -> ExitCode {
    let outcome = match arguments::parse(std::env::args_os().skip(1)) {
        Ok(Some(arguments)) => run(&arguments),
        Ok(None) => Ok(format!("{USAGE}\n")),
        Err(message) => {
            eprintln!("error: {message}\n{USAGE}");
            return ExitCode::from(2);
        }
    };
    match outcome {
        Ok(text) => {
            // The model is written: that nobody reads the report is no failure.
            let _ = std::io::stdout().write_all(text.as_bytes());
            ExitCode::SUCCESS
        }
        Err(message) => {
            eprintln!("error: {message}");
            ExitCode::FAILURE
        }
    }
}

/// Writes the model and gives the report.
fn run(arguments: &Arguments) -> Result<String, String> {
    let mut all = Vec::new();
    for path in &arguments.samples {
        all.extend(samples::read(path)?);
    }
    let split = samples::split(all)?;
    let float = fit::fit(&split.training, arguments.seed, arguments.steps)?;
    let network = quantise::quantise(&float, &split.training)?;
    let out = &arguments.out;
    std::fs::write(out, network.to_bytes()).map_err(|error| format!("{}: {error}", out.display()))?;
    Ok(report::report(&split, &float, &network))
}
