//! Soundex, and the variant of it by Randy Daitch and Gary Mokotoff.

use orrery_base::{Governor, Result};

const DIGIT_COUNT: usize = 6;

/// The digits of a sound at the start of a word, before a vowel, and elsewhere.
type Sound = [&'static str; 3];

/// The Daitch-Mokotoff chart: spellings, and the sounds that they may have.
const CHART: &[(&str, &[Sound])] = &[
    ("A E I O U", &[["0", "", ""]]),
    ("AI AJ AY EI EJ EY OI OJ OY UE UI UJ UY", &[["0", "1", ""]]),
    ("AU", &[["0", "7", ""]]),
    ("EU", &[["1", "1", ""]]),
    ("IA IE IO IU Y", &[["1", "", ""]]),
    ("J", &[["1", "", ""], ["4"; 3]]),
    ("Ą Ę", &[["", "", "6"], [""; 3]]),
    ("SC SCHTCH SCHTSCH SCHTSH SHCH SHTCH SHTSH STCH STRS STRZ STSCH STSH", &[["2", "4", "4"]]),
    ("SZCS SZCZ ZDZ ZDZH ZHDZH", &[["2", "4", "4"]]),
    ("SCHD SCHT SD SHD SHT ST SZD SZT ZD ZHD", &[["2", "43", "43"]]),
    ("D DT T TH", &[["3"; 3]]),
    ("Ţ Ț", &[["3"; 3], ["4"; 3]]),
    ("CS CSZ CZ CZS DRS DRZ DS DSH DSZ DZ DZH DZS S SCH SH SZ Z ZH ZS ZSCH ZSH", &[["4"; 3]]),
    ("TC TCH TRS TRZ TS TSCH TSH TSZ TTCH TTS TTSCH TTSZ TTZ TZ TZS", &[["4"; 3]]),
    ("G K KH Q", &[["5"; 3]]),
    ("C CH", &[["5"; 3], ["4"; 3]]),
    ("CK", &[["5"; 3], ["45"; 3]]),
    ("CHS KS X", &[["5", "54", "54"]]),
    ("H", &[["5", "5", ""]]),
    ("M N", &[["6"; 3]]),
    ("MN NM", &[["66"; 3]]),
    ("B F FB P PF PH V W", &[["7"; 3]]),
    ("L", &[["8"; 3]]),
    ("R", &[["9"; 3]]),
    ("RS RZ", &[["94"; 3], ["4"; 3]]),
];

pub(super) fn soundex(word: &str) -> String {
    let digit = |byte: u8| match byte.to_ascii_uppercase() {
        letter @ b'A'..=b'Z' => b"01230120022455012623010202"[usize::from(letter - b'A')],
        other => other,
    };
    let word = word.trim_start_matches(|c: char| !c.is_ascii_alphabetic()).as_bytes();
    let Some(initial) = word.first() else { return String::new() };
    let changes =
        word.windows(2).filter(|pair| pair[1].is_ascii_alphabetic() && digit(pair[0]) != digit(pair[1]));
    let digits = changes.map(|pair| digit(pair[1])).filter(|digit| *digit != b'0');
    [initial.to_ascii_uppercase()].into_iter().chain(digits).chain(*b"000").take(4).map(char::from).collect()
}

/// One way to pronounce the letters so far.
#[derive(Default, PartialEq)]
struct Reading {
    digits: String,
    /// The last digit of the last sound, with which an equal one merges.
    last: Option<char>,
    /// Whether it has assumed that a vowel follows.
    expects_vowel: Option<bool>,
}

/// The codes of all ways to pronounce a word. A word without letters has none.
pub(super) fn daitch_mokotoff(word: &str, governor: &Governor) -> Result<Option<Vec<String>>> {
    let is_vowel = |[at_start, ..]: &Sound| matches!(*at_start, "0" | "1");
    let letters = String::from_iter(word.chars().filter_map(chart_letter));
    let mut rest = letters.as_str();
    let mut sounds = std::iter::from_fn(|| take_sounds(&mut rest)).peekable();
    let mut readings = vec![Reading::default()];
    let mut codes = Vec::new();
    while let Some(choices) = sounds.next()
        && !readings.is_empty()
    {
        governor.spend(size_of_val(CHART) * readings.len())?;
        let following = sounds.peek().copied().unwrap_or(&[[""; 3]]);
        for reading in std::mem::take(&mut readings) {
            let possible = choices.iter().filter(|sound| reading.expects_vowel != Some(!is_vowel(sound)));
            for (sound, next) in possible.flat_map(|sound| following.iter().map(move |next| (sound, next))) {
                let [at_start, before_vowel, elsewhere] = *sound;
                let own = match reading.expects_vowel {
                    None => at_start,
                    Some(_) if is_vowel(next) => before_vowel,
                    Some(_) => elsewhere,
                };
                let digits = reading.digits.clone()
                    + reading.last.and_then(|last| own.strip_prefix(last)).unwrap_or(own);
                match digits.get(..DIGIT_COUNT) {
                    Some(code) => push_new(&mut codes, code.to_owned()),
                    None => push_new(
                        &mut readings,
                        Reading {
                            digits,
                            last: own.chars().next_back(),
                            expects_vowel: Some(is_vowel(next)),
                        },
                    ),
                }
            }
        }
    }
    for reading in readings {
        push_new(&mut codes, format!("{:0<DIGIT_COUNT$}", reading.digits));
    }
    Ok((!letters.is_empty()).then_some(codes))
}

/// In upper case, and without the accents of Latin-1.
fn chart_letter(c: char) -> Option<char> {
    const LATIN_1: &[u8; 64] = b"AAAAAAACEEEEIIIIDNOOOOO OUUUUYDSAAAAAAACEEEEIIIIDNOOOOO OUUUUYDY";
    let plain = match c {
        'ą' | 'Ą' | 'ę' | 'Ę' | 'ţ' | 'Ţ' | 'ț' | 'Ț' => return c.to_uppercase().next(),
        'À'..='ÿ' => char::from(LATIN_1[c as usize - 'À' as usize]),
        _ => c.to_ascii_uppercase(),
    };
    plain.is_ascii_uppercase().then_some(plain)
}

/// Takes the longest spelling of the chart.
fn take_sounds(rest: &mut &str) -> Option<&'static [Sound]> {
    let entries = CHART
        .iter()
        .flat_map(|&(spellings, sounds)| spellings.split(' ').map(move |spelling| (spelling, sounds)));
    let (spelling, sounds) = entries
        .filter(|(spelling, _)| rest.starts_with(spelling))
        .max_by_key(|(spelling, _)| spelling.len())?;
    *rest = &rest[spelling.len()..];
    Some(sounds)
}

fn push_new<T: PartialEq>(all: &mut Vec<T>, item: T) {
    if !all.contains(&item) {
        all.push(item);
    }
}
