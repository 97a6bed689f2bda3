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
