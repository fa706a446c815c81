//! The trainer, run as its users run it, on samples from a known law.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use orrery_base::rng::Rng;
use orrery_learn::{FEATURE_COUNT, Network};

#[test]
fn it_learns_the_law_and_quantising_loses_little() {
    let folder = folder("law", &samples(5_000));
    let output = train(&folder, "samples.jsonl --out model.bin");
    assert!(output.status.success(), "{output:?}");
    let report = String::from_utf8(output.stdout).unwrap();
    println!("{report}");
    assert!(report.starts_with("trained on 4000 samples of 800 statements; held out 1000 samples of 200"));
    let errors = |name: &str| -> Vec<f64> {
        let line = report.lines().find_map(|line| line.strip_prefix(name)).unwrap();
        line.split_whitespace().map(|number| number.parse().unwrap()).collect()
    };
    let [float, integer, baseline] = ["float network", "integer network", "cost x constant"].map(errors);
    assert!(integer[0] < 1.15 && integer[1] < 1.5);
    assert!(integer[0] < float[0] * 1.02 && integer[1] < float[1] * 1.04);
    assert!(baseline[0] > 1.5 && baseline[1] > 4.0);
    assert!(
        integer[2] > 0.97 && integer[2] > baseline[2],
        "the network ranks rivals better than their costs do"
    );

    // A feature that no sample had changes nothing.
    let network = Network::from_bytes(&fs::read(folder.join("model.bin")).unwrap()).unwrap();
    let mut node = features(3, 10_000.0, 100.0, 50.0).map(u8::cast_signed);
    let log = network.node(&node);
    assert!((f64::from(log) / 256.0 - nanos(3, 10_000.0, 100.0, 50.0).log2()).abs() < 0.7, "{log}");
    node[FEATURE_COUNT - 1] = 127;
    assert_eq!(network.node(&node), log);
}

#[test]
fn the_same_samples_and_seed_give_the_same_file() {
    let folder = folder("seeds", &samples(100));
    let model = |seed: u64| {
        let output = train(&folder, &format!("samples.jsonl --out model.bin --steps 20 --seed {seed}"));
        assert!(output.status.success(), "{output:?}");
        fs::read(folder.join("model.bin")).unwrap()
    };
    assert_eq!(model(1), model(1));
    assert_ne!(model(1), model(2));
}

#[test]
fn samples_that_are_all_alike_give_their_time() {
    let line = |id| format!(r#"{{"statement":{id},"nodes":"\\x{}","nanos":4096,"cost":0}}"#, "07".repeat(32));
    let folder = folder("alike", &[0, 1, 2, 3, 4].map(line).join("\n\n"));
    assert!(train(&folder, "samples.jsonl --out model.bin --steps 5").status.success());
    let network = Network::from_bytes(&fs::read(folder.join("model.bin")).unwrap()).unwrap();
    assert_eq!(network.node(&[7; FEATURE_COUNT]), 12 * 256);
}

#[test]
fn a_bad_line_is_named() {
    let good = format!(r#"{{"statement":1,"nodes":"{}","nanos":5,"cost":2.5}}"#, "00".repeat(32));
    let check = |from: &str, to: &str, message: &str| {
        let folder = folder("bad", &format!("{good}\n{}\n", good.replacen(from, to, 1)));
        refused(&folder, "samples.jsonl --out model.bin", 1, message);
        assert!(!folder.join("model.bin").exists());
    };
    check("}", "", "samples.jsonl:2: not JSON");
    check("cost", "price", "samples.jsonl:2: \"cost\" is missing");
    check(":1,", ":1.5,", "samples.jsonl:2: \"statement\" is not an integer");
    check("00", "", "samples.jsonl:2: \"nodes\" has 62 digits");
    check("00", "é0", "samples.jsonl:2: \"nodes\" is not hexadecimal");
    check("00", "80", "samples.jsonl:2: \"nodes\" has a feature above 127");
    check(":5,", ":0,", "samples.jsonl:2: \"nanos\" is not a number above 0");
    let held_out = folder("held", &good.replace(":1,", ":5,"));
    refused(&held_out, "samples.jsonl --out model.bin", 1, "too few statements");
    assert!(train(&folder("single", &good), "samples.jsonl --out model.bin --steps 5").status.success());
}

#[test]
fn wrong_arguments_are_named() {
    let folder = folder("arguments", "");
    refused(&folder, "samples.jsonl", 2, "--out is missing");
    refused(&folder, "--out model.bin", 2, "no file of samples");
    refused(&folder, "samples.jsonl --out model.bin --seed x", 2, "--seed needs");
    refused(&folder, "samples.jsonl --epochs 3", 2, "no option --epochs");
    refused(&folder, "missing.jsonl --out model.bin", 1, "missing.jsonl: ");
}

/// The law: each of eight operators has a price to start, one for a row in, and one for a byte out; one sorts.
fn nanos(operator: usize, rows_in: f64, rows_out: f64, width: f64) -> f64 {
    let per_row = [3.0, 400.0, 25.0, 60.0, 8.0, 1200.0, 150.0, 12.0 * (1.0 + rows_in).log2()][operator];
    300.0 * (1 + operator) as f64 + per_row * rows_in + 0.5 * width * rows_out
}

fn features(operator: usize, rows_in: f64, rows_out: f64, width: f64) -> [u8; FEATURE_COUNT] {
    let mut features = [0; FEATURE_COUNT];
    features[operator] = 64;
    features[16..19]
        .copy_from_slice(&[rows_out, rows_in, width].map(|n| (4.0 * (1.0 + n).log2()).round() as u8));
    features
}

/// Five samples a statement, of 1 to 11 nodes, measured to within a tenth. The cost knows rows, but no prices.
fn samples(count: u64) -> String {
    let mut rng = Rng::new(1);
    let mut line = |number: u64| {
        let mut plan = Rng::new(number / 5);
        let (size, mut hex, mut time, mut cost) = (plan.below(20) as f64, String::new(), 0.0, 0.0);
        for _ in 0..plan.range(1..12) {
            let (operator, width) = (plan.below(8) as usize, plan.range(8..200) as f64);
            let rows_in = (size * rng.range(300..1000) as f64 / 1000.0).exp2();
            let rows_out = rows_in / (rng.below(600) as f64 / 100.0).exp2();
            hex.extend(features(operator, rows_in, rows_out, width).map(|byte| format!("{byte:02x}")));
            time += nanos(operator, rows_in, rows_out, width);
            cost += 10.0 + rows_in;
        }
        let (statement, time) = (number / 5, (time * rng.range(900..1100) as f64 / 1000.0) as u64);
        format!(
            "{{\"statement\":{statement},\"nodes\":\"{hex}\",\"nanos\":{time},\"cost\":{cost},\"text\":\"\"}}\n"
        )
    };
    (0..count).map(&mut line).collect()
}

fn folder(name: &str, samples: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    fs::create_dir_all(&folder).expect("a folder");
    fs::write(folder.join("samples.jsonl"), samples).expect("a file");
    folder
}

fn train(folder: &Path, arguments: &str) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_orrery-train"));
    command.current_dir(folder).args(arguments.split(' ')).output().expect("it starts")
}

fn refused(folder: &Path, arguments: &str, status: i32, message: &str) {
    let output = train(folder, arguments);
    let is_named = String::from_utf8_lossy(&output.stderr).contains(message);
    assert!(output.status.code() == Some(status) && is_named, "{output:?}");
}
