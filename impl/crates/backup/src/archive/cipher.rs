//! Encrypts objects with [age](https://age-encryption.org). Nodes have only public keys.

pub use implementation::check_recipient;
pub(super) use implementation::{decrypt, encrypt};

#[cfg(feature = "age")]
mod implementation {
    use crate::Error;
    use age::{DecryptError, Decryptor, Encryptor, x25519};
    use roadstead_base::input;
    use std::io::{self, BufRead, Read, Write};

    /// Names the file with the private keys.
    const IDENTITY: &str = "ROADSTEAD_AGE_IDENTITY";

    /// The error does not quote the text, which may be the private key.
    fn recipient(text: &str) -> io::Result<x25519::Recipient> {
        text.parse().map_err(|_| {
            io::Error::other(
                "a recipient must be an age public key, which begins with `age1`; `age-keygen -y \
                 KEY_FILE` prints it",
            )
        })
    }

    /// Checks a public key.
    pub fn check_recipient(text: &str) -> io::Result<()> {
        recipient(text).map(drop)
    }

    pub(crate) fn encrypt<T>(
        recipients: &[String],
        to: &mut dyn Write,
        write: impl FnOnce(&mut dyn Write) -> io::Result<T>,
    ) -> io::Result<T> {
        let recipients =
            recipients.iter().map(|it| recipient(it)).collect::<io::Result<Vec<_>>>()?;
        let encryptor = Encryptor::with_recipients(recipients.iter().map(|it| it as _));
        let mut stream = encryptor.map_err(io::Error::other)?.wrap_output(to)?;
        let written = write(&mut stream)?;
        stream.finish().map(|_| written)
    }

    fn identities() -> Result<Vec<x25519::Identity>, Error> {
        let advice = format!("set {IDENTITY} to the file from `age-keygen` with its private key");
        let unfit = |why: &dyn std::fmt::Display| Error::Unfit(format!("{why}; {advice}"));
        let file = std::env::var_os(IDENTITY).filter(|it| !it.is_empty());
        let file = file.ok_or_else(|| unfit(&"it is encrypted"))?;
        if file.to_string_lossy().contains("AGE-SECRET-KEY") {
            return Err(unfit(&format_args!("{IDENTITY} has a key in place of a file's name")));
        }
        let text = input::read_text(file.as_ref());
        let text = text.map_err(|error| unfit(&format_args!("{}: {error}", file.display())))?;
        let keys = Vec::from_iter(text.lines().filter_map(|line| line.trim().parse().ok()));
        if keys.is_empty() {
            return Err(unfit(&format_args!("{} has no line AGE-SECRET-KEY-1...", file.display())));
        }
        Ok(keys)
    }

    pub(crate) fn decrypt(from: impl BufRead + 'static) -> Result<Box<dyn Read>, Error> {
        let keys = identities()?;
        let decryptor = Decryptor::new_buffered(from);
        match decryptor.and_then(|it| it.decrypt(keys.iter().map(|it| it as _))) {
            Ok(stream) => Ok(Box::new(stream)),
            Err(DecryptError::NoMatchingKeys) => Err(Error::Unfit(format!(
                "it is encrypted to another key than those in {IDENTITY}; add that key to the file"
            ))),
            Err(DecryptError::Io(error)) => Err(error.into()),
            Err(_) => Err(crate::damaged("its encryption header is invalid")),
        }
    }
}

#[cfg(not(feature = "age"))]
mod implementation {
    use crate::Error;
    use std::io::{self, Read, Write};

    const ABSENT: &str = "this build has no encryption; rebuild with the feature `age`";

    /// Refuses every public key.
    pub fn check_recipient(_: &str) -> io::Result<()> {
        Err(io::Error::other(ABSENT))
    }

    pub(crate) fn encrypt<T>(
        _: &[String],
        _: &mut dyn Write,
        _: impl FnOnce(&mut dyn Write) -> io::Result<T>,
    ) -> io::Result<T> {
        Err(io::Error::other(ABSENT))
    }

    pub(crate) fn decrypt(_: impl Read) -> Result<Box<dyn Read>, Error> {
        Err(Error::Unfit(ABSENT.to_owned()))
    }
}
