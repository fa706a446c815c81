//! MySQL's protocol, packet by packet. Real clients: `tests/clients/protocols/mysql_flight`.

use super::Server;
use std::io::{Read, Write};
use std::net::TcpStream;

struct Client(TcpStream);

impl Client {
    /// With the answer to the password.
    fn log_in(server: &Server, password: &str) -> (Client, Vec<u8>) {
        let log = server.log();
        let address = log
            .lines()
            .filter(|it| it.contains("mysql"))
            .find_map(|it| it.split_once(" on="))
            .expect("it listens")
            .1;
        let mut client = Client(TcpStream::connect(address).expect("it accepts"));
        assert!(client.receive().starts_with(b"\x0a8.0."));
        let hello =
            [&b"\0\x82\x08\0\0\0\0\x01\x2d"[..], &[0; 23], b"ann\0\x02pwcaching_sha2_password\0"].concat();
        assert!(client.send(1, &hello).receive().starts_with(b"\xfemysql_clear_password"));
        let answer = client.send(3, password.as_bytes()).receive();
        (client, answer)
    }

    fn send(&mut self, sequence: u32, packet: &[u8]) -> &mut Self {
        self.0
            .write_all(&[&(packet.len() as u32 | sequence << 24).to_le_bytes(), packet].concat())
            .expect("it reads");
        self
    }

    fn receive(&mut self) -> Vec<u8> {
        let mut header = [0; 4];
        self.0.read_exact(&mut header).expect("a header");
        let mut packet = vec![0; u32::from_le_bytes(header) as usize & 0xff_ffff];
        self.0.read_exact(&mut packet).expect("a packet");
        packet
    }
}

fn error_number(packet: &[u8]) -> Option<u16> {
    (packet[0] == 0xff).then(|| u16::from_le_bytes([packet[1], packet[2]]))
}

#[test]
fn a_transaction_outlasts_an_error_but_not_a_malformed_packet() {
    let server = Server::start("mysql = '0'\nfailed_login_delay_ms = 0");
    let mut owner = server.connect();
    owner.ok("create user ann superuser password 'secret'; create table t (id serial, a text unique)");
    assert_eq!(error_number(&Client::log_in(&server, "wrong").1), Some(1045));
    let (mut client, _) = Client::log_in(&server, "secret");
    // An OK packet has the rows, the id, the status and the warnings.
    assert_eq!(client.send(0, b"\x03set autocommit = 0").receive(), [0; 7]);
    assert_eq!(
        client.send(0, b"\x16insert into `t` (a) values (?), (\"c\")").receive()[..9],
        [0, 1, 0, 0, 0, 0, 0, 1, 0]
    );
    assert_eq!([client.receive()[0], client.receive()[0]], [3, 0xfe]);
    client.send(0, b"\x18\x01\0\0\0\0\0a").send(0, b"\x18\x01\0\0\0\0\0b");
    assert_eq!(client.send(0, b"\x17\x01\0\0\0\0\x01\0\0\0\0\x01\xfc\0").receive(), [0, 2, 1, 1, 0, 0, 0]);
    assert_eq!(error_number(&client.send(0, b"\x17\x01\0\0\0\0\x01\0\0\0\0\0\x01d").receive()), Some(1062));
    assert_eq!(client.send(0, b"\x03commit").receive(), [0; 7]);
    assert_eq!(client.send(0, b"\x03delete from t").receive(), [0, 2, 0, 1, 0, 0, 0]);
    assert_eq!(error_number(&client.send(0, b"\x17\x01").receive()), Some(1835));
    assert_eq!(client.0.read(&mut [0]).ok(), Some(0));
    assert_eq!(owner.value("select string_agg(a, ',' order by id) from t"), "ab,c");
}
