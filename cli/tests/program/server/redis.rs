//! The Redis port, byte by byte. Real clients: `tests/clients/protocols/redis_port`.

use super::Server;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

struct Redis(BufReader<TcpStream>);

impl Redis {
    fn anonymous(server: &Server) -> Redis {
        let log = server.log();
        let address = log.rsplit("protocol=\"redis\" on=").next().and_then(|it| it.lines().next());
        let stream = TcpStream::connect(address.expect("the log has it")).expect("it listens");
        stream.set_read_timeout(Some(Duration::from_secs(60))).expect("a socket");
        Redis(BufReader::new(stream))
    }

    fn new(server: &Server) -> Redis {
        let mut client = Redis::anonymous(server);
        client.check("AUTH ann a", "+OK");
        client
    }

    /// Sends lines that `;` separates, and compares the first word of each line that comes back.
    #[track_caller]
    fn check(&mut self, lines: &str, expected: &str) {
        self.0.get_mut().write_all(format!("{lines};").replace(';', "\r\n").as_bytes()).expect("it reads");
        for word in expected.split_whitespace() {
            let mut line = String::new();
            self.0.read_line(&mut line).expect("a reply");
            assert_eq!(line.split_whitespace().next(), Some(word), "{line}");
        }
    }
}

fn start() -> Server {
    let server = Server::start("redis = '0'\nfailed_login_delay_ms = 0");
    server.connect().ok("create user ann password 'a'; grant create on database postgres to ann");
    server
}

#[test]
fn each_type_survives_a_kill_and_sql_reads_it() {
    let mut server = start();
    Redis::new(&server).check(
        "SET s 1;HSET h f v;RPUSH l a b;SADD t m;ZADD z 1.5 m;XADD x 1-1 f v;INCR l;EVAL 'return redis.call(ARGV[1], KEYS[1])' 1 s incr",
        "+OK :1 :2 :1 :1 $3 1-1 -WRONGTYPE :2",
    );
    server.restart();
    Redis::new(&server).check(
        "GET s;HGETALL h;LINDEX l -1;SISMEMBER t m;ZPOPMIN z;XDEL x 1-1;DBSIZE",
        "$1 2 *2 $1 f $1 v $1 b :1 *2 $1 m $3 1.5 :1 :5",
    );
    assert_eq!(
        server.connect().value("select encode(value, 'escape') from redis.hashes where key = 'h'"),
        "v"
    );
}

#[test]
fn clients_wake_each_other_and_bad_input_ends_only_its_connection() {
    let server = start();
    let [mut one, mut other] = [(); 2].map(|()| Redis::new(&server));
    for (bad, replies) in [
        ("GET k;AUTH ann b;*1;$20000", "-NOAUTH -WRONGPASS -ERR"),
        ("*1;:1", "-ERR"),
        ("POST /;AUTH ann a", ""),
    ] {
        let mut client = Redis::anonymous(&server);
        client.check(bad, replies);
        assert_eq!(client.0.read(&mut [0]).unwrap(), 0);
    }
    one.check("WATCH q;BLPOP q 0", "+OK");
    other.check("RPUSH q a", ":1");
    one.check("MULTI;SET k v;EXEC;SUBSCRIBE c", "*2 $1 q $1 a +OK +QUEUED *-1 *3 $9 subscribe $1 c :1");
    other.check("MULTI;GET k;PUBLISH c m;EXEC", "+OK +QUEUED +QUEUED *2 $-1 :1");
    one.check("", "*3 $7 message $1 c $1 m");
}
