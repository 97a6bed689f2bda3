//! Auth tokens: a user's name and password revision, signed with an HMAC.
//!
//! A node adds the time of the login, and signs again with the first signature as the key. The
//! client gets only the second signature, so it can neither change the time nor remove it.

use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;

/// What a token says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Token {
    pub(super) user: String,
    /// The revision of [`super::Users`] at which the user got its password.
    pub(super) password: u64,
}

impl Token {
    /// The token as text: three parts that HTTP headers take.
    pub(super) fn sign(&self, secret: &[u8; 32]) -> String {
        let says = format!("{}.{}", hex::encode(self.user.as_bytes()), self.password);
        let signature = hex::encode(signer(secret, &says).finalize().into_bytes());
        format!("{says}.{signature}")
    }

    /// What a text says, if it was signed with this secret.
    pub(super) fn read(text: &str, secret: &[u8; 32]) -> Option<Self> {
        let (says, signature) = text.rsplit_once('.')?;
        let (user, rest) = says.split_once('.')?;
        let password = rest.split_once('.').map_or(rest, |it| it.0);
        let mut expected = signer(secret, &says[..user.len() + 1 + password.len()]);
        if password != rest {
            expected = signer(&expected.finalize().into_bytes().into(), says);
        }
        expected.verify_slice(&hex::decode(signature).ok()?).ok()?;
        Some(Self { user: claimed_user(says)?, password: password.parse().ok()? })
    }
}

/// Adds the time, in seconds since 1970, to a text of [`Token::sign`].
pub(crate) fn with_time(text: &str, issued: u64) -> Option<String> {
    let (says, signature) = text.rsplit_once('.')?;
    let (says, key) = (format!("{says}.{issued}"), hex::decode(signature).ok()?);
    let signature = signer(key[..].try_into().ok()?, &says).finalize().into_bytes();
    Some(format!("{says}.{}", hex::encode(signature)))
}

pub(crate) fn claimed_time(text: &str) -> Option<u64> {
    text.rsplit_once('.')?.0.split('.').nth(2)?.parse().ok()
}

pub(super) fn claimed_user(text: &str) -> Option<String> {
    String::from_utf8(hex::decode(text.split_once('.')?.0).ok()?).ok()
}

fn signer(secret: &[u8; 32], says: &str) -> Hmac<Sha256> {
    // A short key is one with zeros behind it. Source: RFC 2104 §2.
    let mut key = [0; 64];
    key[..secret.len()].copy_from_slice(secret);
    Hmac::new(&key.into()).chain_update(says)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_was_signed_is_a_token() {
        let (token, secret) = (Token { user: "ännchen.1".to_owned(), password: 7 }, [3; 32]);
        let untimed = token.sign(&secret);
        let text = with_time(&untimed, 1234).unwrap();
        assert_eq!([&untimed, &text].map(|it| claimed_time(it)), [None, Some(1234)]);
        assert_eq!(Token::read(&untimed, &secret).as_ref(), Some(&token));
        assert_eq!(Token::read(&text, &secret), Some(token));
        assert_eq!(Token::read(&text.replace(".1234.", "."), &secret), None);
        assert_eq!(Token::read(&with_time(&text, 5678).unwrap(), &secret), None);
        assert_eq!(Token::read(&text, &[4; 32]), None);
        for at in 0..text.len() {
            let mut other = text.clone().into_bytes();
            other[at] = if other[at] == b'7' { b'8' } else { b'7' };
            let other = String::from_utf8(other).unwrap();
            assert_eq!(Token::read(&other, &secret), None, "{other}");
            assert_eq!(Token::read(&text[..at], &secret), None);
        }
    }
}
