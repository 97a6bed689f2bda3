//! Chooses the credentials for an object store. No error quotes them.

use super::{client::Environment, error::invalid};
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as Key};
use roadstead_base::{input, settings::S3Credentials};
use std::{io, path::Path};

/// The variables by which EKS and ECS assign a role. Without them, the instance's role is used.
const ROLE_VARIABLES: [(&str, Key); 6] = [
    ("AWS_WEB_IDENTITY_TOKEN_FILE", Key::WebIdentityTokenFile),
    ("AWS_ROLE_ARN", Key::RoleArn),
    ("AWS_ROLE_SESSION_NAME", Key::RoleSessionName),
    ("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", Key::ContainerCredentialsRelativeUri),
    ("AWS_CONTAINER_CREDENTIALS_FULL_URI", Key::ContainerCredentialsFullUri),
    ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", Key::ContainerAuthorizationTokenFile),
];

/// A builder without keys falls back to the metadata service, so this function returns one only if
/// the operator has asked for the role.
pub(super) fn builder(
    configured: Option<&S3Credentials>,
    variable: Environment<'_>,
) -> io::Result<AmazonS3Builder> {
    match configured {
        Some(S3Credentials::File(file)) => return from_file(file, variable),
        Some(S3Credentials::Role) => return Ok(from_role(variable)),
        _ => {}
    }
    match variable("ROADSTEAD_S3_CREDENTIALS").as_deref() {
        Some("role") => return Ok(from_role(variable)),
        Some(_) => return Err(invalid("ROADSTEAD_S3_CREDENTIALS must be `role`, or unset")),
        None => {}
    }
    if variable("AWS_ACCESS_KEY_ID").or_else(|| variable("AWS_SECRET_ACCESS_KEY")).is_some() {
        return from_keys(variable).map_err(invalid);
    }
    let file = variable("AWS_SHARED_CREDENTIALS_FILE").ok_or_else(|| {
        invalid(
            "no S3 credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or name a file in \
             AWS_SHARED_CREDENTIALS_FILE or `[backup] s3_credentials_file`. To use the IAM role of \
             this instance or pod, set ROADSTEAD_S3_CREDENTIALS=role",
        )
    })?;
    from_file(Path::new(&file), variable)
}

fn from_role(variable: Environment<'_>) -> AmazonS3Builder {
    let set = ROLE_VARIABLES.into_iter().filter_map(|(name, key)| Some((key, variable(name)?)));
    set.fold(AmazonS3Builder::new(), |builder, (key, value)| builder.with_config(key, value))
}

/// The keys of a credentials file have the same names as the variables.
fn from_keys(lookup: Environment<'_>) -> Result<AmazonS3Builder, String> {
    let optional = |name: &str| match lookup(name) {
        Some(value) if value.contains(char::is_control) => {
            Err(format!("{name} contains a line break or another control character"))
        }
        value => Ok(value),
    };
    let required = |name: &str| optional(name)?.ok_or_else(|| format!("{name} is not set"));
    let builder = AmazonS3Builder::new()
        .with_access_key_id(required("AWS_ACCESS_KEY_ID")?)
        .with_secret_access_key(required("AWS_SECRET_ACCESS_KEY")?);
    Ok(match optional("AWS_SESSION_TOKEN")? {
        Some(token) => builder.with_token(token),
        None => builder,
    })
}

fn from_file(file: &Path, variable: Environment<'_>) -> io::Result<AmazonS3Builder> {
    let text = input::read_text(file)
        .map_err(|error| invalid(format!("cannot read {}: {error}", file.display())))?;
    let profile = variable("AWS_PROFILE").unwrap_or_else(|| "default".to_owned());
    from_keys(&|name| ini_value(&text, &profile, name).map(str::to_owned))
        .map_err(|why| invalid(format!("{}, profile [{profile}]: {why}", file.display())))
}

/// Lines before the first section apply to every profile, so a file of variables works too. As in
/// AWS's SDKs, a comment after a value needs a space before it.
fn ini_value<'a>(text: &'a str, profile: &str, name: &str) -> Option<&'a str> {
    let (mut applies, mut found) = (true, None);
    for line in text.lines().map(str::trim) {
        if let Some((section, _)) = line.strip_prefix('[').and_then(|it| it.split_once(']')) {
            applies = section.trim() == profile;
        } else if let Some((key, value)) = line.split_once('=')
            && applies
            && key.trim_start_matches("export ").trim().eq_ignore_ascii_case(name)
        {
            let value = [" #", " ;", "\t#", "\t;"]
                .iter()
                .fold(value, |it, comment| it.split(comment).next().unwrap_or(it));
            found = Some(value.trim().trim_matches(['"', '\'']));
        }
    }
    found.filter(|it| !it.is_empty())
}
