//! Access to S3-compatible object stores (`docs/operate/s3.md`).

#[cfg(feature = "s3")]
mod client;
#[cfg(feature = "s3")]
mod credentials;
#[cfg(not(feature = "s3"))]
mod disabled;
#[cfg(feature = "s3")]
mod error;
#[cfg(all(test, feature = "s3"))]
mod mock;
#[cfg(feature = "s3")]
mod object;
#[cfg(all(test, feature = "s3"))]
mod tests;
#[cfg(feature = "s3")]
mod transport;
#[cfg(feature = "s3")]
mod trust;

#[cfg(not(feature = "s3"))]
pub(crate) use disabled::Object;
#[cfg(feature = "s3")]
pub(crate) use object::Object;

/// The settings of a store, and its client from the first request on.
#[derive(Debug, Default)]
pub(crate) struct Session {
    pub(crate) options: roadstead_base::settings::S3Options,
    #[cfg(feature = "s3")]
    client: std::sync::OnceLock<object::Client>,
}

impl Session {
    pub(crate) fn new(options: roadstead_base::settings::S3Options) -> Self {
        Self {
            options,
            #[cfg(feature = "s3")]
            client: std::sync::OnceLock::new(),
        }
    }
}
