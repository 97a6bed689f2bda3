//! Quoting for POSIX shells.

use std::ffi::OsStr;

/// Text that a shell reads as one literal word.
pub(crate) fn quoted(text: &(impl AsRef<OsStr> + ?Sized)) -> String {
    let text = text.as_ref().to_string_lossy();
    if !text.is_empty() && text.chars().all(|it| it.is_alphanumeric() || "/._-+@:,".contains(it)) {
        return text.into_owned();
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::quoted;

    #[test]
    fn paths_can_be_pasted_into_a_shell() {
        assert_eq!(quoted("a/b-1.toml"), "a/b-1.toml");
        assert_eq!(quoted("my dir/it's"), r"'my dir/it'\''s'");
        assert_eq!(quoted(""), "''");
    }
}
