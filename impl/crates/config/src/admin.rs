//! `[admin]`: the token that grants operator access.

use roadstead_base::{
    input,
    settings::{ConfigError, Problem, Token, section::Section},
};

/// Errors do not show the value: a secret that is one character short is still half a secret.
pub(super) fn read_token(admin: &Section<'_>) -> Result<Option<Token>, ConfigError> {
    let file = admin.path("token_file", "the path of a file with the token")?;
    let (key, text) = match (admin.string("token", Token::ALLOWED)?, file) {
        (None, None) => return Ok(None),
        (Some(text), None) => ("token", text.to_owned()),
        (None, Some(file)) => {
            let text = input::read_text(&file).map_err(|error| {
                let why = format!("{} cannot be read: {error}", file.display());
                admin.refuse("token_file", Problem::Key { why })
            });
            ("token_file", text?)
        }
        (Some(_), Some(_)) => {
            let why = "`token` and `token_file` are both set; remove one of them".to_owned();
            return Err(admin.refuse("token_file", Problem::Key { why }));
        }
    };
    let allowed = || Problem::OutOfRange {
        value: "this token".to_owned(),
        allowed: Token::ALLOWED.to_owned(),
    };
    Token::parse(text.trim()).map(Some).ok_or_else(|| admin.refuse(key, allowed()))
}
