//! Keeps what users and nodes have written from steering a terminal. Pipes and files get the same
//! bytes unchanged.

use std::{borrow::Cow, fmt::Write, io::IsTerminal};

/// Text for a stream. On a terminal only the ends of lines and tabs are carried out.
pub fn text<'a>(to: &impl IsTerminal, bytes: &'a [u8]) -> Cow<'a, [u8]> {
    if to.is_terminal() { escaped(bytes, &['\n', '\t']).into_bytes().into() } else { bytes.into() }
}

/// The same for a part of a line, which must not forge further lines.
pub fn field<'a>(to: &impl IsTerminal, bytes: &'a [u8]) -> Cow<'a, [u8]> {
    if to.is_terminal() { escaped(bytes, &[]).into_bytes().into() } else { bytes.into() }
}

/// Prints a line on stderr.
pub fn report(line: &str) {
    eprintln!("{}", String::from_utf8_lossy(&text(&std::io::stderr(), line.as_bytes())));
}

/// What JSON leaves unescaped becomes `\u` and four digits, so that JSON stays valid.
fn escaped(bytes: &[u8], kept: &[char]) -> String {
    let mut shown = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        for it in chunk.valid().chars() {
            match it {
                _ if kept.contains(&it) => shown.push(it),
                '\0'..' ' => shown.extend((it as u8).escape_ascii().map(char::from)),
                // The last two ranges turn the direction of writing round.
                '\x7f'..='\u{9f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => {
                    let _ = write!(shown, "\\u{:04x}", u32::from(it));
                }
                _ => shown.push(it),
            }
        }
        shown.extend(chunk.invalid().escape_ascii().map(char::from));
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn controls_are_shown_and_all_else_stays() {
        let bytes = ["ü\x1b[2J\r\u{9b}\u{202e}\n".as_bytes(), b"\x9b"].concat();
        assert_eq!(escaped(&bytes, &[]), r"ü\x1b[2J\r\u009b\u202e\n\x9b");
        assert_eq!(escaped(b"a\tb\n\x07", &['\n', '\t']), "a\tb\n\\x07");
        let file = std::fs::File::open("Cargo.toml").unwrap();
        assert_eq!((&*text(&file, &bytes), &*field(&file, &bytes)), (&bytes[..], &bytes[..]));
    }
}
