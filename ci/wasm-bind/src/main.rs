//! `orrery-wasm-bind MODULE FOLDER`: writes the JavaScript around a module that `wasm-bindgen` was compiled into, and the module
//! itself, as ES modules for browsers and Node alike. Apart from `xtask`, which is built for every check and must stay quick.

use std::error::Error;
use wasm_bindgen_cli_support::Bindgen;

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [module, folder] = arguments.as_slice() else {
        eprintln!("usage: orrery-wasm-bind MODULE FOLDER");
        std::process::exit(2);
    };
    if let Err(error) = bind(module, folder) {
        eprintln!("orrery-wasm-bind: {error}");
        std::process::exit(1);
    }
}

fn bind(module: &str, folder: &str) -> Result<(), Box<dyn Error>> {
    let bytes = std::fs::read(module)?;
    let mut bindgen = Bindgen::new();
    bindgen.input_bytes("orrerydb_wasm", bytes).web(true)?;
    bindgen.typescript(false).omit_default_module_path(false).out_name("orrerydb_wasm");
    bindgen.generate(folder).map_err(|error| format!("{error:?}").into())
}
