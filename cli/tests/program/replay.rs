//! `orrery replay`.

use crate::common::run;
use orrerydb_testing::Test;

#[test]
fn a_file_is_shown_walked_and_queried() {
    let home = tempfile::tempdir().unwrap();
    let test = Test::new(|con| con.run("CREATE TABLE t (n int)"));
    let failure = test
        .client("a", |con| con.run("BEGIN; INSERT INTO t VALUES (7); COMMIT; SELECT 1 / 0"))
        .run()
        .unwrap_err();
    std::fs::write(home.path().join("f"), &failure.file).unwrap();
    let replay =
        |more: &[&str], input| run(home.path(), &[&["replay", "f", "--format", "csv"], more].concat(), input);
    assert!(replay(&[], "").ok().ends_with(&format!("trace hash {}, as recorded\n", failure.trace_hash)));
    assert_eq!(replay(&["--step", "2", "-c", "TABLE t"], "").ok(), "n\n");
    assert_eq!(replay(&["--step", "2", "-c", "TABLE t", "--client", "a"], "").ok(), "n\n7\n");
    let walked = replay(&["-i"], "\n9\n3\nTABLE t\nq\n");
    assert_eq!(walked.out, "  1  a  BEGIN\n  3  a  COMMIT\nn\n7\n");
    assert!(walked.err.contains("there is no step 9"));
    std::fs::write(home.path().join("f"), failure.file.replace("(7)", "(8)")).unwrap();
    let refused = replay(&[], "");
    assert!(refused.status == 1 && refused.err.contains("the replay file is damaged"), "{refused:?}");
}

#[test]
fn a_file_of_release_0_1_0_is_replayed() {
    let home = tempfile::tempdir().unwrap();
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/lost-update-0.1.0.replay");
    let arguments = ["replay", file, "--format", "csv", "--step", "8", "-c", "TABLE a"];
    assert_eq!(run(home.path(), &arguments, "").ok(), "b\n90\n");
}
