//! Rewrites the modules of the npm package. Apart from `xtask`, which is built for every check and must stay quick.

mod profile;
mod split;

use std::error::Error;
use std::fs;
use wasm_bindgen_cli_support::Bindgen;

const USAGE: &str = "usage: orrery-wasm-bind COMMAND
  MODULE FOLDER                     write wasm-bindgen's JavaScript and the module, for browsers and Node alike
  instrument MODULE OUTPUT          write a module that records which functions run
  split MODULE PROFILE FIRST REST   write a part with the functions whose numbers PROFILE lists, and one with the others";

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if let Err(error) = run(&Vec::from_iter(arguments.iter().map(String::as_str))) {
        eprintln!("orrery-wasm-bind: {error:#}");
        std::process::exit(1);
    }
}

fn run(arguments: &[&str]) -> Result<(), Box<dyn Error>> {
    match *arguments {
        [module, folder] => bind(module, folder),
        ["instrument", module, output] => {
            let mut module = walrus::Module::from_file(module)?;
            profile::instrument(&mut module);
            Ok(module.emit_wasm_file(output)?)
        }
        ["split", module, profile, first, rest] => {
            let profile = fs::read_to_string(profile)?.lines().map(str::parse).collect::<Result<_, _>>()?;
            let parts = split::split(&fs::read(module)?, &profile)?;
            fs::write(first, parts.first)?;
            Ok(fs::write(rest, parts.rest)?)
        }
        _ => Err(USAGE.into()),
    }
}

fn bind(module: &str, folder: &str) -> Result<(), Box<dyn Error>> {
    let bytes = fs::read(module)?;
    let mut bindgen = Bindgen::new();
    bindgen.input_bytes("orrerydb_wasm", bytes).web(true)?;
    bindgen.typescript(false).omit_default_module_path(false).out_name("orrerydb_wasm");
    bindgen.generate(folder).map_err(|error| format!("{error:?}").into())
}
