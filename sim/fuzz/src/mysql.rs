//! A client's side of a conversation in MySQL's protocol, with packets changed and words exchanged, arriving in pieces of any size. Whatever came,
//! the answers are whole packets.

use crate::mock::Pipe;
use crate::served::Fixture;
use crate::{Tally, mutate};
use orrery_base::Error;
use orrery_base::rng::Rng;
use orrery_mysql::{Dialect, Lockers};

const QUERIES: &[&str] = &[
    "begin ; savepoint s ; insert into `t` ( a ) values ( \"b\\\"\" ) , ( N'c' 'd' ) ; rollback to s",
    "set autocommit = 0 , @@session.time_zone := '+01:00' , names utf8 , wait_timeout = ( 1 + 2 )",
    "commit ; set transaction isolation level serializable , read only ; use other",
    "select @@version , last_insert_id ( ) , x'00' , _binary '\\0' , now ( ) /*!40101 , b'1' */ from t limit 1 , 2 # end",
    "show full columns from t where `Key` like '%' ; show warnings ; kill query 7",
    "create table u ( id int auto_increment , a text default $a$ ; $a$ ) engine = innodb -- end",
];
const COMMANDS: &[&[u8]] = &[
    b"\x17\x01\0\0\0\0\x01\0\0\0\0\x01\xfd\0\x03\0\x01x\x01\0\0\0",
    b"\x17\x01\0\0\0\0\x01\0\0\0\0\x01\x0c\0\x05\0\x07\xe8\x07\x02\x1d\x01\x02\x03\0\0\0\0\0\0\0\x40",
    b"\x17\x01\0\0\0\0\x01\0\0\0\0\x01\x0b\0\xf6\0\x08\x01\x02\0\0\0\x01\x02\x03\x031.0",
    b"\x18\x01\0\0\0\0\0long",
    b"\x19\x01\0\0\0",
    b"\x1a\x01\0\0\0",
    b"\x04t\0",
    b"\x11v\0\0d\0\x2d\0",
    b"\x1f",
];

/// One iteration.
///
/// # Errors
/// A finding.
pub fn iteration(rng: &mut Rng, tally: &mut Tally) -> Result<(), String> {
    let input = conversation(rng);
    let dialect = if input.len().is_multiple_of(2) { Dialect::Mysql } else { Dialect::Postgres };
    Fixture::judge(tally, async |fixture| {
        let mut output = Vec::new();
        let ended = orrery_mysql::serve(
            fixture.connection(Pipe { input: &input, output: &mut output, rng }),
            dialect,
            &Lockers::default(),
        )
        .await;
        let (mut rest, mut codes) =
            (&output[..], Vec::from_iter(ended.err().map(|it| it.code().to_string())));
        while !rest.is_empty() {
            let length = rest.first_chunk().map_or(0, |it| u32::from_le_bytes(*it) as usize & 0xff_ffff);
            let packet = rest
                .split_off(..4 + length)
                .ok_or_else(|| Error::internal("an answer is no whole packet"))?;
            if let [0xff, _, _, b'#', state @ ..] = &packet[4..] {
                codes.push(String::from_utf8_lossy(&state[..5]).into_owned());
            }
        }
        Ok(codes)
    })
}

fn conversation(rng: &mut Rng) -> Vec<u8> {
    let hello =
        [&b"\x08\x82\x0b\0\0\0\0\x01\x2d"[..], &[0; 23], b"u\0\x02pwd\0caching_sha2_password\0"].concat();
    let mut packets = vec![
        (1, hello),
        (3, b"secret\0".to_vec()),
        (0, b"\x16update t set a = ? where id = ? returning *".to_vec()),
    ];
    let all_words: Vec<&str> = QUERIES.iter().flat_map(|it| it.split(' ')).collect();
    for _ in 0..8 {
        let words =
            rng.pick(QUERIES).split(' ').map(|it| if rng.chance(1, 20) { *rng.pick(&all_words) } else { it });
        packets.push((0, format!("\x03{}", words.collect::<Vec<_>>().join(" ")).into()));
        packets.push((0, rng.pick(COMMANDS).to_vec()));
    }
    let mut bytes = Vec::new();
    for (sequence, mut packet) in packets {
        if rng.chance(1, 8) {
            mutate::bytes(&mut packet, 32, rng);
        }
        bytes.extend((packet.len() as u32 | sequence << 24).to_le_bytes());
        bytes.extend(packet);
    }
    if rng.chance(1, 8) {
        mutate::bytes(&mut bytes, usize::MAX, rng);
    }
    bytes
}
