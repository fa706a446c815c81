//! Prints the work of a transaction in simulated clusters of growing size.

use orrery_sim::shards::scaling::{Shape, measure};

fn main() {
    println!("rows nodes messages syncs busiest");
    for row_count in [1, 20] {
        for node_count in [3, 6, 12, 24] {
            let work = measure(node_count, Shape { row_count, update_percent: 50, remote_percent: 1 })
                .expect("the cluster runs");
            println!(
                "{row_count:4} {node_count:5} {:8.1} {:5.2} {:7.2}",
                work.messages_per_txn, work.syncs_per_txn, work.busiest
            );
        }
    }
}
