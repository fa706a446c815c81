//! `orrery model`. What a merge learns is tested in `core/learn`, on times that follow a known law.

use std::fs;

use crate::common::run;

/// Runs some dozens of different plans, each twice.
fn work(order: &str) -> String {
    let query = |step: usize| {
        let list = ["id", "secret", "id, secret"][step % 3];
        format!(
            "select {list} from patients p{step} where id < {} order by {order} limit 1;\n",
            20 + step * step
        )
        .repeat(2)
    };
    "create table patients (id int primary key, secret text);
     insert into patients select g, 'secret' || g from generate_series(1, 1500) g; analyze;\n"
        .to_owned()
        + &(0..36).map(query).collect::<String>()
}

#[test]
fn models_are_exported_merged_and_imported() {
    let home = tempfile::tempdir().unwrap();
    let model =
        |line: &str| run(home.path(), &Vec::from_iter(["model"].into_iter().chain(line.split(' '))), "");
    let refused = |line: &str, message: &str| {
        let ran = model(line);
        assert!(ran.status == 1 && ran.err.contains(message), "{ran:?}");
    };
    let query = |sql: &str| run(home.path(), &["c.orrery", "-tAc", sql], "").ok();
    for (name, order) in [("a", "secret"), ("b", "md5(secret)")] {
        run(home.path(), &[&format!("{name}.orrery")], &work(order)).ok();
        model(&format!("export {name}.orrery {name}.model")).ok();
    }
    assert!(model("merge a.model b.model --to all.model").ok().ends_with("plans of 2 exports\n"));
    let bytes = fs::read(home.path().join("all.model")).unwrap();
    assert!(!["secret", "patients", "select"].iter().any(|it| String::from_utf8_lossy(&bytes).contains(it)));

    let explain = "explain (summary) select g from generate_series(1, 100000) g order by -g";
    let before = query(explain);
    fs::write(home.path().join("cut.model"), &bytes[..2000]).unwrap();
    refused("import c.orrery cut.model", "cut.model: invalid cost model: its checksum");
    refused("import c.orrery a.orrery", "does not begin as a model");
    refused("import missing.orrery all.model", "missing.orrery");
    refused("merge all.model b.model --to twice.model", "b.model: cannot merge");
    refused("export c.orrery c.model", "there are 0");
    refused("export a.orrery c.orrery", "not replaced");
    assert_eq!(query(explain), before);

    assert_eq!(model("import c.orrery all.model").ok(), "c.orrery: the model is in shadow\n");
    assert_eq!(query("show orrery.tuning_model"), "own\n");
    // What a database has imported is no part of its next export.
    model("import a.orrery all.model").ok();
    model("export a.orrery a.model").ok();
    refused("merge all.model a.model --to twice.model", "would count twice");
}
