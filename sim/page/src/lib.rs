//! The simulator's cluster for the page `wasm/cluster`: numbers go in, and a picture comes out as JSON. It imports nothing.
#![allow(unsafe_code, reason = "an exported symbol needs `#[unsafe(no_mangle)]`")]

mod shards;

use orrery_base::SimHooks;
use orrery_sim::cluster::{Cluster, Setup};
use orrery_sim::network::Weather;
use std::cell::RefCell;

/// Entries of each log that are shown.
const ENTRY_COUNT: u64 = 40;

struct Page {
    cluster: Cluster,
    /// What the checkers said last.
    verdict: String,
    /// The last picture, with a zero byte after it.
    picture: String,
}

thread_local! {
    static PAGE: RefCell<Option<Page>> = const { RefCell::new(None) };
}

/// Begins a run.
// SAFETY: no other symbol of this name is linked into the module.
#[unsafe(no_mangle)]
pub extern "C" fn cluster_begin(seed: u64, node_count: u32) {
    // Slow enough to be watched.
    let weather = Weather { delay_micros: 12_000..20_000, ..Weather::FAIR };
    let setup = Setup {
        node_count: node_count.clamp(1, 7) as usize,
        weather,
        client_micros_max: 400_000,
        ..Setup::default()
    };
    let cluster = Cluster::new(seed, setup, SimHooks::simulated(seed, 0, None), false);
    PAGE.set(Some(Page { cluster, verdict: String::new(), picture: String::new() }));
}

/// Lets time pass until a millisecond of the run.
// SAFETY: as above.
#[unsafe(no_mangle)]
pub extern "C" fn cluster_advance_to(millis: u32) {
    with(|page| {
        if let Err(finding) =
            page.cluster.advance((u64::from(millis) * 1000).saturating_sub(page.cluster.now()))
        {
            page.verdict = format!("WRONG: {finding}");
        }
    });
}

/// Does something by its letter: to the node at a place, **k**ill, **p**ull the plug, **w**ipe, **s**tart, **c**ut off; or **h**eal all
/// links; or **j**udge.
// SAFETY: as above.
#[unsafe(no_mangle)]
pub extern "C" fn cluster_act(letter: u32, place: u32) {
    with(|Page { cluster, verdict, .. }| {
        let count = cluster.statuses().len();
        let place = place as usize % count;
        verdict.clear();
        match char::from_u32(letter) {
            Some('k') => cluster.kill(place),
            Some('p') => cluster.crash(place),
            Some('w') => cluster.replace_disk(place),
            Some('s') => cluster.start(place),
            Some('c') => cluster.network.isolate(place, count),
            Some('h') => cluster.network.cuts.clear(),
            Some('j') => {
                let weather = cluster.network.weather.clone();
                *verdict = cluster
                    .heal_and_judge()
                    .map_or_else(|finding| finding.to_string(), |()| "pass".to_owned());
                cluster.network.weather = weather;
            }
            _ => {}
        }
    });
}

/// Where the picture is in the module's memory, until the next call.
// SAFETY: as above.
#[unsafe(no_mangle)]
pub extern "C" fn cluster_picture() -> *const u8 {
    let picture = |page: &mut Page| {
        page.picture = picture(&page.cluster, &page.verdict) + "\0";
        page.picture.as_ptr()
    };
    with(picture).unwrap_or(c"null".as_ptr().cast())
}

fn with<T>(work: impl FnOnce(&mut Page) -> T) -> Option<T> {
    PAGE.with_borrow_mut(|page| page.as_mut().map(work))
}

fn picture(cluster: &Cluster, verdict: &str) -> String {
    let node = |(place, status): (usize, Option<orrery_store::ClusterStatus>)| match status {
        Some(it) => format!(
            r#"{{"role":"{}","term":{},"last":{},"commit":{},"applied":{},"terms":{:?}}}"#,
            it.role,
            it.term,
            it.last_index,
            it.commit_index,
            it.applied_index,
            cluster.last_terms(place, ENTRY_COUNT)
        ),
        None => format!(r#"{{"role":"{}"}}"#, if cluster.is_up(place) { "starting" } else { "down" }),
    };
    let nodes: Vec<String> = cluster.statuses().into_iter().enumerate().map(node).collect();
    let packets = cluster
        .packets()
        .map(|(at, it)| format!(r#"[{},{},{},{at},"{}"]"#, it.from, it.to, it.sent, it.kind));
    let cuts: Vec<[usize; 2]> = cluster.network.cuts.iter().map(|it| [it.0, it.1]).collect();
    let (committed, unknown) = cluster.commit_counts();
    // Findings are ASCII, whose escapes are JSON's.
    format!(
        r#"{{"micros":{},"nodes":[{}],"packets":[{}],"cuts":{cuts:?},"committed":{committed},"unknown":{unknown},"verdict":{verdict:?}}}"#,
        cluster.now(),
        nodes.join(","),
        packets.collect::<Vec<_>>().join(",")
    )
}
