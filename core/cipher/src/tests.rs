//! Tests of the keyring and of sealed bytes.

use crate::*;
use orrery_base::Result;
use orrery_base::rng::Rng;
use std::sync::{Arc, Mutex};

struct Seeded(Mutex<Rng>);

impl Entropy for Seeded {
    fn fill(&self, bytes: &mut [u8]) {
        self.0.lock().unwrap().fill(bytes);
    }
}

fn secret(number: u8) -> Secret {
    Secret::new(vec![number; 32], false)
}

fn holder(number: u8) -> Credentials {
    Credentials::new(secret(number), Arc::new(Seeded(Mutex::new(Rng::new(number.into())))))
}

fn add(number: u8) -> KeyChange {
    KeyChange::Add { name: format!("{number:032}"), secret: secret(number), salt: [number; 16] }
}

fn code<T: std::fmt::Debug>(result: Result<T>) -> String {
    result.unwrap_err().code().to_string()
}

#[test]
fn every_changed_byte_of_an_envelope_is_refused() {
    let holder = holder(1);
    let envelope = Keyring::create(&holder).envelope("a", b"marker");
    assert_eq!(open_envelope(Some(&holder), "a", envelope.clone()).unwrap(), b"marker");
    assert_eq!(code(open_envelope(Some(&holder), "b", envelope.clone())), "XX001");
    assert_eq!(code(open_envelope(None, "a", envelope.clone())), "28K01");
    for at in 0..envelope.len() {
        let mut changed = envelope.clone();
        changed[at] ^= 1;
        assert!(open_envelope(Some(&holder), "a", changed).is_err(), "byte {at}");
        assert!(open_envelope(Some(&holder), "a", envelope[..at].to_vec()).is_err(), "{at} bytes");
    }
}

#[test]
fn a_rotation_serves_absent_holders_and_excludes_removed_ones() {
    let old = Keyring::create(&holder(1)).changed(&add(2)).unwrap().changed(&add(3)).unwrap();
    let remove = KeyChange::Remove { name: "default".into() };
    assert_eq!(code(Keyring::unlock(old.bytes(), &holder(1)).unwrap().changed(&remove)), "55006");
    let new = Keyring::unlock(old.bytes(), &holder(2))
        .unwrap()
        .changed(&remove)
        .unwrap()
        .changed(&KeyChange::Rotate)
        .unwrap();
    assert_eq!(code(Keyring::unlock(new.bytes(), &holder(1))), "28K02");
    let mut sealed = [7; 1 + TRAILER_BYTES];
    new.sealer(2).seal(b"", &mut sealed);
    assert_eq!(old.sealer(1).open(b"", &mut sealed.clone()), None);
    let opener = Opener::default();
    opener.add(&Keyring::unlock(new.bytes(), &holder(3)).unwrap());
    assert_eq!(opener.open(b"", &mut sealed), Some(&[7][..]));
}

#[test]
fn the_fullest_keyring_fits() {
    let changes = (2..=8).map(add).chain(std::iter::repeat_n(KeyChange::Rotate, 15));
    let full = changes.fold(Keyring::create(&holder(1)), |keyring, it| keyring.changed(&it).unwrap());
    assert_eq!([code(full.changed(&add(9))), code(full.changed(&KeyChange::Rotate))], ["54000"; 2]);
    assert_eq!(Keyring::unlock(full.changed(&add(8)).unwrap().bytes(), &holder(8)).unwrap().epoch(), 16);
}
