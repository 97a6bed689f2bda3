//! `[admin]`: the token that grants operator access.

use crate::{
    schema::Admin,
    values::{not_allowed, path, secret, unusable},
};
use roadstead_base::settings::{Invalid, Token};
use std::path::Path;

/// Errors do not show the value: a secret that is one character short is still half a secret.
pub(super) fn read_token(admin: &Admin, folder: &Path) -> Result<Option<Token>, Invalid> {
    const FILE: &str = "admin.token_file";
    let (key, text) = match (&admin.token, path(FILE, &admin.token_file, folder)?) {
        (text, None) => ("admin.token", text.clone()),
        (None, Some(_)) => (FILE, secret(FILE, &admin.token_file, folder)?),
        (Some(_), Some(_)) => {
            return Err(unusable(
                FILE,
                "`token` and `token_file` are both set; remove one of them",
            ));
        }
    };
    let refusal = || not_allowed(key, "this token", Token::ALLOWED);
    text.map(|it| Token::parse(it.trim()).ok_or_else(refusal)).transpose()
}
