//! Fine-tuning and merging, on workloads whose times follow a known law.

use super::*;
use crate::FEATURE_COUNT;
use crate::fixed::{ONE, exp2, log2};
use crate::network::Layer;
use orrery_base::rng::Rng;

/// Kinds of operators, each with the doublings by which it is slower than the base expects.
type Workload = [(usize, i32)];
const REPORTS: &Workload = &[(0, 0), (6, 2), (12, -2)];
const LOOKUPS: &Workload = &[(0, 0), (1, 3), (8, -1)];
const ROWS: usize = 16;

/// Every operator takes 2^`log` ns a row.
fn base(log: i32) -> Network {
    fn passing<const I: usize, const U: usize>(input: usize, weight: i8, bias: i32) -> Layer<I, U> {
        let mut layer = Layer { shift: 0, biases: [bias; U], weights: [[0; I]; U] };
        layer.weights[0][input] = weight;
        layer
    }
    Network::new(passing(ROWS, 1, 0), passing(0, 1, 0), passing(0, 64, log * ONE)).unwrap()
}

fn samples(workload: &Workload, seed: u64, count: usize) -> Vec<Sample> {
    let (mut rng, base) = (Rng::new(seed), base(6));
    let sample = |_| {
        let (mut nodes, mut nanos) = (Vec::new(), 0);
        for _ in 0..rng.range(2..5) {
            let ((kind, slower), mut node) =
                (workload[rng.below(workload.len() as u64) as usize], [0; FEATURE_COUNT]);
            (node[kind], node[ROWS]) = (64, rng.range(20..70) as i8);
            nanos += exp2(base.node(&node) + slower * ONE);
            nodes.push(node);
        }
        Sample { nodes, nanos: nanos * rng.range(90..110) / 100 }
    };
    (0..count).map(sample).collect()
}

fn export(samples: Vec<Sample>) -> SharedModel {
    SharedModel::fit(&base(6), samples).unwrap()
}

/// The mean error on unseen plans after calibration, in 1/256 of a doubling.
fn error(network: &Network, workload: &Workload) -> i32 {
    let errors: Vec<i32> =
        samples(workload, 99, 100).iter().map(|it| log2(it.nanos) - network.plan(&it.nodes)).collect();
    let mean = errors.iter().sum::<i32>() / 100;
    errors.iter().map(|it| (it - mean).abs()).sum::<i32>() / 100
}

#[test]
fn a_merge_predicts_both_workloads_better_than_the_base() {
    // The smaller export is not diluted where it alone has samples.
    let (reports, lookups) = (export(samples(REPORTS, 1, 400)), export(samples(LOOKUPS, 2, 60)));
    let merged = reports.merge(&lookups).unwrap().network().unwrap();
    for (workload, stranger) in [(REPORTS, &lookups), (LOOKUPS, &reports)] {
        let errors = [&merged, &base(6), &stranger.network().unwrap()].map(|it| error(it, workload));
        assert!(5 * errors[0] < errors[1].min(errors[2]), "{errors:?}");
    }
}

#[test]
fn where_exports_disagree_the_one_with_more_plans_counts_more() {
    let (slow, fast): (&Workload, &Workload) = (&[(0, 0), (6, 1)], &[(0, 0), (6, -1)]);
    for (many, few) in [(slow, fast), (fast, slow)] {
        let merged =
            export(samples(many, 1, 180)).merge(&export(samples(few, 2, 20))).unwrap().network().unwrap();
        assert!(3 * error(&merged, many) < error(&merged, few));
    }
}

#[test]
fn neither_a_slow_machine_nor_a_few_waits_are_learned() {
    let mut all = samples(REPORTS, 1, 100);
    let usual = export(all.clone());
    all.iter_mut().for_each(|it| it.nanos *= 8);
    assert_eq!(export(all.clone()), usual);
    all.iter_mut().step_by(20).for_each(|it| it.nanos *= 1000);
    assert!(error(&export(all).network().unwrap(), REPORTS) < ONE / 5);
}

#[test]
fn merges_commute_and_count_nothing_twice() {
    let [a, b, c] = [1, 2, 3].map(|seed| export(samples(REPORTS, seed, 20)));
    let all = a.merge(&b).unwrap().merge(&c).unwrap();
    assert_eq!(all.to_bytes(), b.merge(&c.merge(&a).unwrap()).unwrap().to_bytes());
    assert_eq!((all.export_count(), all.plan_count()), (3, 60));
    assert!(all.merge(&b).unwrap_err().message().contains("twice"));
    let unrelated = SharedModel::fit(&base(7), samples(REPORTS, 4, 20)).unwrap();
    assert!(a.merge(&unrelated).unwrap_err().message().contains("different base"));
}

#[test]
fn many_runs_of_few_plans_are_not_exported() {
    let runs = samples(REPORTS, 1, 15).into_iter().cycle().take(100).collect();
    assert!(SharedModel::fit(&base(6), runs).unwrap_err().message().ends_with("there are 15"));
}

#[test]
fn a_wrong_file_is_refused_with_its_cause() {
    let check = |bytes: &[u8], cause: &str| {
        let error = SharedModel::from_bytes(bytes).unwrap_err();
        assert!(error.message().contains(cause), "{}", error.message());
    };
    let mut model = export(samples(REPORTS, 1, 20));
    let good = model.to_bytes();
    assert_eq!(SharedModel::from_bytes(&good).unwrap(), model);
    for at in 0..good.len() {
        let (mut bytes, cause) = (good.clone(), if at < 8 { "does not begin" } else { "checksum" });
        bytes[at] ^= 1;
        check(&bytes, cause);
        check(&good[..at], cause);
    }
    check(&[&b"ORRYSHAR\x02"[..], &checksum(b"ORRYSHAR\x02").to_le_bytes()].concat(), "version 2");
    check(&base(6).to_bytes(), "not merged");
    model.equations.matrix[0] = i64::MIN;
    check(&model.to_bytes(), "cannot come from measurements");
    model.equations.matrix.pop();
    check(&model.to_bytes(), "damaged");
}
