//! One request, with all of its answer: status, headers, and the first message of a stream.

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::{Request, Response, Version};
use hyper_util::{client::legacy::Client, rt::TokioExecutor};

/// The answer; of a body without a length, no more than has come when its first line ends.
pub(super) fn exchange(request: Request<String>) -> Response<String> {
    let is_grpc = request.version() == Version::HTTP_2;
    let answer = async {
        let client = Client::builder(TokioExecutor::new()).http2_only(is_grpc).build_http();
        let answer = client.request(request.map(Full::<Bytes>::from)).await.unwrap();
        let ((head, mut body), mut bytes) = (answer.into_parts(), Vec::new());
        let is_stream = !head.headers.contains_key("content-length");
        // gRPC refuses a method in the head, and may leave the stream of another one open.
        while !(is_grpc || is_stream && bytes.contains(&b'\n'))
            && let Some(frame) = body.frame().await
        {
            bytes.extend(frame.unwrap().into_data().unwrap_or_default());
        }
        Response::from_parts(head, String::from_utf8_lossy(&bytes).into_owned())
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime
        .block_on(async { tokio::time::timeout(crate::cluster::DEADLINE, answer).await })
        .unwrap()
}
