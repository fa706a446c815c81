//! Prints the work of a transaction in simulated clusters of growing size.

use orrery_sim::shards::scaling::{Mix, measure};

fn main() {
    println!("mix  by   nodes messages syncs busiest");
    for (by, node_counts) in [("keys", &[3, 6, 12, 24][..]), ("SQL", &[3, 6, 12])] {
        for (mix, &node_count) in
            [Mix::Ycsb, Mix::TpcC].into_iter().flat_map(|mix| node_counts.iter().map(move |it| (mix, it)))
        {
            let work = measure(node_count, mix, by == "SQL").expect("the cluster runs");
            println!(
                "{mix:?} {by:4} {node_count:5} {:8.1} {:5.2} {:7.2}",
                work.messages_per_txn, work.syncs_per_txn, work.busiest
            );
        }
    }
}
