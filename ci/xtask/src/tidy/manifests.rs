//! Manifests that repeat a fact agree on it: the number of the release, and what the npm package exports.

use super::tree::Tree;
use serde_json::Value;

/// This program is a member of the workspace, and so has its version.
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The files that cannot inherit the version, each with the text that stands before it.
const VERSIONED: &[(&str, &str)] = &[
    ("operator/Cargo.toml", "\nversion = \""),
    ("operator/Dockerfile", "SERVER_IMAGE=orrery:"),
    ("operator/deploy/operator.yaml", "image: orrery-operator:"),
    ("package.json", "\"version\": \""),
    ("server/deploy/helm/orrery/Chart.yaml", "appVersion: "),
    ("wasm/package.json", "\"version\": \""),
];

pub fn findings(tree: &Tree) -> Vec<String> {
    let text = |path: &str| tree.files.iter().find(|file| file.path == path).map_or("", |file| &file.text);
    let outdated =
        VERSIONED.iter().filter(|(path, before)| !text(path).contains(&format!("{before}{VERSION}")));
    let mut findings: Vec<String> =
        outdated.map(|(path, _)| format!("{path}: its version is not the workspace's, {VERSION}")).collect();
    if !have_same_exports(text("package.json"), text("wasm/package.json")) {
        findings.push("package.json: it must export from dist what wasm/package.json exports".into());
    }
    findings
}

/// An install from git reads the root's manifest, which finds the package's files in `dist`.
fn have_same_exports(root: &str, package: &str) -> bool {
    let exports = |manifest: &str| serde_json::from_str::<Value>(manifest).ok()?.get("exports").cloned();
    exports(package).is_some_and(|wanted| exports(&root.replace("./dist/", "./")) == Some(wanted))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_export_is_found() {
        let package = r#"{"exports": {".": "./index.js", "./more": "./more.js"}}"#;
        assert!(have_same_exports(
            r#"{"exports": {".": "./dist/index.js", "./more": "./dist/more.js"}}"#,
            package
        ));
        assert!(!have_same_exports(r#"{"exports": {".": "./dist/index.js"}}"#, package));
        assert!(!have_same_exports("", ""));
    }
}
