//! Tests the client against a server on loopback that sends prepared responses.

use std::collections::VecDeque;
use std::fs;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;
use tokio::sync::Notify;
use tokio::time;

use super::environment::Variables;
use super::*;
use crate::{CredentialsSource, Proxy};

const KEYS: &str = "AWS_ACCESS_KEY_ID=id AWS_SECRET_ACCESS_KEY=hunter2";

#[derive(Default)]
struct Server {
    address: String,
    /// A request for which no response is left is never answered.
    responses: Mutex<VecDeque<Response<String>>>,
    requests: Mutex<Vec<Request<Bytes>>>,
    connections: AtomicUsize,
    unanswered: Notify,
}

impl Server {
    async fn start(responses: Vec<Response<String>>) -> Arc<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let server =
            Arc::new(Self { address, responses: Mutex::new(responses.into()), ..Self::default() });
        tokio::spawn(server.clone().accept(listener));
        server
    }

    async fn accept(self: Arc<Self>, listener: TcpListener) {
        while let Ok((stream, _)) = listener.accept().await {
            self.connections.fetch_add(1, Ordering::Relaxed);
            let server = self.clone();
            let service = service_fn(move |request| server.clone().respond(request));
            tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
        }
    }

    async fn respond(
        self: Arc<Self>,
        request: Request<Incoming>,
    ) -> hyper::Result<Response<Full<Bytes>>> {
        let (head, body) = request.into_parts();
        let body = body.collect().await?.to_bytes();
        self.requests.lock().unwrap().push(Request::from_parts(head, body));
        let response = self.responses.lock().unwrap().pop_front();
        let Some(response) = response else {
            self.unanswered.notify_one();
            return std::future::pending().await;
        };
        Ok(response.map(Full::from))
    }

    fn config(&self, variables: &str) -> BucketConfig {
        config("s3://b/k m+s", &format!("{variables} AWS_ENDPOINT_URL=http://{}/", self.address))
            .unwrap()
    }

    fn bucket(&self, variables: &str) -> Bucket {
        Bucket::new(self.config(variables))
    }

    fn requests(&self) -> Vec<Request<Bytes>> {
        self.requests.lock().unwrap().clone()
    }

    /// The access key ID of each request, or `-` if it is unsigned.
    fn key_ids(&self) -> String {
        let key_id = |request: &Request<Bytes>| {
            let header = request.headers().get("authorization")?.to_str().ok()?;
            header.split(['=', '/']).nth(1).map(str::to_owned)
        };
        self.requests().iter().map(|request| key_id(request).unwrap_or("-".into())).collect()
    }
}

fn config(url: &str, variables: &str) -> Result<BucketConfig, BucketError> {
    let lookup = |name: &str| {
        let mut pairs = variables.split(' ').filter_map(|pair| pair.split_once('='));
        pairs.find(|pair| pair.0 == name).map(|pair| pair.1.to_owned())
    };
    Variables(&lookup).config(url)
}

fn response(status: u16, header: &str, value: &str, body: &str) -> Response<String> {
    Response::builder().status(status).header(header, value).body(body.to_owned()).unwrap()
}

fn ok(body: &str) -> Response<String> {
    response(200, "etag", "\"a&b\"", body)
}

fn error(status: u16, code: &str) -> Response<String> {
    let body = format!(
        " \n<?xml version='1.0'?><Error><Code>{code}</Code><Message>bad\nhunter2.</Message></Error>"
    );
    response(status, "x-amz-bucket-region", "eu-west-1", &body)
}

fn page(next: &str, entries: &str) -> Response<String> {
    ok(&format!(
        "<ListBucketResult xmlns='urn:s3'><IsTruncated>{}</IsTruncated>\
         <NextContinuationToken>{next}</NextContinuationToken>{entries}</ListBucketResult>",
        !next.is_empty()
    ))
}

fn object(key: &str) -> String {
    format!("<Contents><Key>{key}</Key><Size>3</Size></Contents>")
}

async fn put(bucket: &Bucket) -> Result<(), BucketError> {
    bucket.put("d/ä", "abc".into()).await
}

#[track_caller]
fn assert_fails<T: fmt::Debug>(result: Result<T, BucketError>, expected: &str) {
    let error = result.unwrap_err();
    assert!(error.to_string().contains(expected), "{error}");
}

#[tokio::test]
async fn writes_have_a_checksum_and_share_a_connection_until_it_closes() {
    let mut closing = ok("");
    closing.headers_mut().insert("connection", "close".parse().unwrap());
    let server = Server::start(vec![ok(""), closing, ok("")]).await;
    let bucket = server.bucket(KEYS);
    for connections in [1, 1, 2] {
        let bucket = bucket.clone();
        tokio::spawn(async move { put(&bucket).await }).await.unwrap().unwrap();
        assert_eq!(server.connections.load(Ordering::Relaxed), connections);
    }
    let request = &server.requests()[0];
    assert_eq!(request.uri(), "/b/k%20m%2Bs/d/%C3%A4");
    assert_eq!(request.headers()["content-md5"], "kAFQmDzST7DWlj99KOF/cg==");
    assert!(!format!("{bucket:?}").contains("hunter2"));
}

#[tokio::test]
async fn only_transient_errors_are_retried_and_messages_name_the_cause() {
    for (responses, expected) in [
        (
            vec![error(503, "SlowDown"), error(403, "AccessDenied")],
            "403: AccessDenied: bad [token]",
        ),
        (vec![error(403, "AccessDenied")], "set `server_side_encryption` and `kms_key_id`"),
        (vec![error(403, "InvalidObjectState")], "thaw it first"),
        (vec![error(409, "ConditionalRequestConflict"), error(412, "Exists")], "412"),
        (vec![error(301, "PermanentRedirect")], "set the region to eu-west-1"),
        (vec![error(403, "RequestTimeTooSkewed")], "clock"),
        (vec![response(307, "location", "/other", "")], "redirects are not followed"),
        (vec![response(200, "server", "web", "<html/>")], "no valid ETag"),
    ] {
        let attempts = responses.len();
        let server = Server::start(responses).await;
        assert_fails(
            put(&server.bucket(&format!("{KEYS} AWS_SESSION_TOKEN=hunter2"))).await,
            expected,
        );
        assert_eq!(server.requests().len(), attempts);
    }
}

#[tokio::test]
async fn an_unanswered_write_times_out_according_to_its_size() {
    for (bytes, expected) in [(1, "within 10s"), (96 << 10, "within 13s")] {
        let server = Server::start(Vec::new()).await;
        let bucket = server.bucket(KEYS);
        let write = tokio::spawn(async move { bucket.put("a", vec![0; bytes].into()).await });
        server.unanswered.notified().await;
        time::pause();
        assert_fails(write.await.unwrap(), expected);
        time::resume();
        assert_eq!(server.connections.load(Ordering::Relaxed), 1);
    }
}

#[tokio::test]
async fn a_read_returns_exactly_the_requested_range() {
    let part = |range, body| response(206, "content-range", range, body);
    let short = part("bytes 2-4/9", "cd");
    let server = Server::start(vec![
        short,
        part("bytes 2-4/9", "cde"),
        part("bytes 0-2/9", "abc"),
        ok("abc"),
        ok("abcd"),
        ok("<Error/>"),
    ])
    .await;
    let bucket = server.bucket(KEYS);
    let range = bucket.get("a", 2..5).await.unwrap();
    assert_eq!((range.bytes, range.object_bytes), ("cde".into(), Some(9)));
    assert_eq!(server.requests()[0].headers()["range"], "bytes=2-4");
    for range in [2..5, 2..5, 0..3] {
        assert_fails(bucket.get("a", range).await, "no valid byte range");
    }
    assert_eq!(bucket.get("a", 0..8).await.unwrap().bytes, "<Error/>");
    for range in [0..0, 0..(16 << 20) + 1] {
        assert_fails(bucket.get("a", range).await, "1 byte to 16 MiB");
    }
}

#[tokio::test]
async fn a_listing_is_complete_or_fails() {
    let folder = "<CommonPrefixes><Prefix>k m+s/d/sub/</Prefix></CommonPrefixes>";
    let plain = ["k m+s/d/", "k m+s/d/a", "k m+s/d/z&amp;%20"].map(object).concat() + folder;
    let encoded = object("k+m%2Bs/d/b%20%01") + "<EncodingType>url</EncodingType>";
    let server = Server::start(vec![page("1+=", &plain), page("2", ""), page("", &encoded)]).await;
    let listing = server.bucket(KEYS).list("d", Some("a")).await.unwrap();
    assert_eq!(listing.files, [("b \u{1}".into(), 3), ("z&%20".into(), 3)]);
    assert_eq!(listing.folders, ["sub"]);
    let query = "delimiter=%2F&encoding-type=url&list-type=2&prefix=k%20m%2Bs%2Fd%2F";
    let requests = server.requests();
    assert_eq!(requests[0].uri(), &*format!("/b?{query}&start-after=k%20m%2Bs%2Fd%2Fa"));
    assert_eq!(requests[1].uri(), &*format!("/b?continuation-token=1%2B%3D&{query}"));

    for responses in [
        vec![page("1", ""), page("2", ""), page("1", "")],
        vec![ok("<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>")],
        vec![ok("<ListBucketResult><IsTruncated>false</IsTruncated>")],
        vec![ok("<html/>")],
        vec![page("", &object("elsewhere"))],
    ] {
        assert_fails(Server::start(responses).await.bucket(KEYS).list("", None).await, "no valid");
    }
}

#[tokio::test]
async fn an_upload_is_complete_only_if_the_body_of_the_response_says_so() {
    let server = Server::start(vec![
        ok("<InitiateMultipartUploadResult><UploadId>u/1</UploadId></InitiateMultipartUploadResult>"),
        ok(""),
        error(200, "InvalidPart"),
        ok("  "),
        error(200, "InternalError"),
        ok(" <CompleteMultipartUploadResult/>"),
        ok(""),
    ])
    .await;
    let bucket = server.bucket(KEYS);
    let upload = bucket.begin_upload("a").await.unwrap();
    let etags = [bucket.upload_part("a", &upload, 1, "abc".into()).await.unwrap()];
    assert_fails(bucket.complete_upload("a", &upload, &etags).await, "InvalidPart");
    assert_fails(bucket.complete_upload("a", &upload, &etags).await, "no valid result");
    bucket.complete_upload("a", &upload, &etags).await.unwrap();
    bucket.abort_upload("a", &upload).await.unwrap();
    let requests = server.requests();
    assert_eq!(requests[0].headers()["content-length"], "0");
    assert_eq!(requests[1].uri().query(), Some("partNumber=1&uploadId=u%2F1"));
    assert!(requests[1].headers().contains_key("content-md5"));
    let parts = String::from_utf8_lossy(requests[2].body());
    assert!(parts.contains("<PartNumber>1</PartNumber><ETag>\"a&amp;b\"</ETag>"), "{parts}");
    assert_eq!(requests[6].uri().query(), Some("uploadId=u%2F1"));
}

#[tokio::test]
async fn a_credentials_file_may_appear_and_change_later() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("keys");
    let server = Server::start(vec![ok(""), ok("")]).await;
    let bucket = server.bucket(&format!("AWS_SHARED_CREDENTIALS_FILE={}", file.display()));
    assert_fails(put(&bucket).await, file.to_str().unwrap());
    for id in ["a", "b"] {
        fs::write(&file, format!("[default]\naws_access_key_id={id}\naws_secret_access_key=s"))
            .unwrap();
        put(&bucket).await.unwrap();
    }
    assert_eq!(server.key_ids(), "ab");
}

#[tokio::test]
async fn a_role_is_renewed_early_and_outlasts_a_failed_renewal() {
    let session = |id| {
        ok(&format!(
            "<Response><Credentials><AccessKeyId>{id}</AccessKeyId><SecretAccessKey>s</SecretAccessKey>\
             <SessionToken>t</SessionToken><Expiration>2999-01-01T00:00:00Z</Expiration></Credentials></Response>"
        ))
    };
    let denied = || error(400, "InvalidIdentityToken");
    let token = tempfile::NamedTempFile::new().unwrap();
    let server = Server::start(Vec::new()).await;
    let bucket = server.bucket(&format!(
        "AWS_ROLE_ARN=arn:r AWS_WEB_IDENTITY_TOKEN_FILE={}",
        token.path().display()
    ));
    for (minutes, responses, key_ids) in [
        (0, vec![session("a"), ok("")], "-a"),
        (20, vec![ok("")], "a"),
        (11, vec![denied(), ok("")], "-a"),
        (0, vec![ok("")], "a"),
        (2, vec![session("b"), ok("")], "-b"),
        (1, vec![error(400, "ExpiredToken"), session("c"), ok("")], "b-c"),
    ] {
        fs::write(&token, format!("jwt{minutes}\r\n")).unwrap();
        skip_minutes(minutes).await;
        server.requests.lock().unwrap().clear();
        server.responses.lock().unwrap().extend(responses);
        put(&bucket).await.unwrap();
        assert_eq!(server.key_ids(), key_ids);
    }
    assert!(server.requests()[1].body().ends_with(b"&RoleArn=arn%3Ar&WebIdentityToken=jwt1"));
    assert_eq!(server.requests()[2].headers()["x-amz-security-token"], "t");

    skip_minutes(61).await;
    fs::write(&token, "hunter2").unwrap();
    server.responses.lock().unwrap().push_back(denied());
    assert_fails(put(&bucket).await, "InvalidIdentityToken: bad [token]");
}

async fn skip_minutes(minutes: u64) {
    time::pause();
    time::advance(Duration::from_mins(minutes)).await;
    time::resume();
}

#[tokio::test]
async fn requests_go_through_the_proxy_and_retries_are_limited() {
    let server = Server::start(Vec::new()).await;
    let proxy_server = Server::start(vec![error(407, ""); 5]).await;
    let proxy = Some(Proxy { address: proxy_server.address.clone(), ..Proxy::default() });
    let bucket = Bucket::new(BucketConfig { proxy, ..server.config(KEYS) });
    assert_fails(bucket.get("a", 0..1).await, "status 407");
    let targets: Vec<_> =
        proxy_server.requests().iter().map(|request| request.uri().to_string()).collect();
    assert_eq!(targets, [&*server.address; 4]);
}

#[test]
fn variables_choose_the_address_the_credentials_and_the_proxy() {
    let with_keys = |url, variables: &str| config(url, &format!("{variables} {KEYS}"));
    for (url, variables, expected) in [
        ("s3://b", "", "https://b.s3.us-east-1.amazonaws.com"),
        ("s3://a.b/", "AWS_REGION=r AWS_DEFAULT_REGION=s", "https://s3.r.amazonaws.com/a.b"),
        ("s3://b", "AWS_REGION= AWS_DEFAULT_REGION=cn-n", "https://b.s3.cn-n.amazonaws.com.cn"),
        (
            "s3://b",
            "AWS_ENDPOINT_URL=x AWS_ENDPOINT_URL_S3=http://[::1]:9/s3/",
            "http://[::1]:9/s3/b",
        ),
        ("s3://b", "AWS_USE_FIPS_ENDPOINT=True", "https://b.s3-fips.us-east-1.amazonaws.com"),
        (
            "s3://b",
            "AWS_USE_DUALSTACK_ENDPOINT=true AWS_USE_FIPS_ENDPOINT=false",
            "https://b.s3.dualstack.us-east-1.amazonaws.com",
        ),
        ("s3://b", "AWS_USE_FIPS_ENDPOINT=true AWS_ENDPOINT_URL=https://h", "https://h/b"),
    ] {
        let (endpoint, path) = with_keys(url, variables).unwrap().address();
        assert_eq!(format!("{endpoint}{path}"), expected);
    }
    for (variables, is_used) in [
        ("", true),
        ("no_proxy=a,.amazonaws.com", false),
        ("NO_PROXY=*", false),
        ("AWS_ENDPOINT_URL=https://localhost", false),
    ] {
        let config = with_keys("s3://b", &format!("HTTPS_PROXY=http://p:1/ {variables}")).unwrap();
        assert_eq!(config.proxy.is_some(), is_used, "{variables}");
    }
    let file =
        CredentialsSource::File { path: "/h/.aws/credentials".into(), profile: Some("p".into()) };
    assert_eq!(config("s3://b", "HOME=/h AWS_PROFILE=p").unwrap().credentials, file);
    assert_fails(config("s3://b", "HOME=/h"), "needs credentials");
    assert_fails(config("s3://b", "AWS_ACCESS_KEY_ID=a"), "set AWS_SECRET_ACCESS_KEY");
    assert_fails(with_keys("s3://b", "AWS_USE_FIPS_ENDPOINT=yes"), "must be `true` or `false`");
    assert_fails(with_keys("s3://b", "AWS_USE_FIPS_ENDPOINT=true AWS_REGION=cn-n"), "China");
    assert_fails(with_keys("s3:///a", ""), "the bucket in");
    assert_fails(with_keys("s3://b/a//b", ""), "the prefix in");
    assert_fails(with_keys("s3://b", "AWS_REGION=a/b"), "AWS_REGION must");
    assert_fails(with_keys("s3://b", "AWS_ENDPOINT_URL=https://u:p@h"), "without a user");
    assert_fails(with_keys("s3://b", "HTTPS_PROXY=http://u:p@h:1"), "HTTPS_PROXY must");
}

#[test]
fn a_configured_host_changes_only_if_it_requires_the_bucket_in_it() {
    for (host, expected) in [
        ("s3-fips.us-east-2.amazonaws.com", "b.HOST"),
        ("s3-fips.dualstack.us-gov-west-1.amazonaws.com:443", "b.HOST"),
        ("s3-fips.us-iso-east-1.c2s.ic.gov", "b.HOST"),
        ("s3-accelerate.amazonaws.com", "b.HOST"),
        ("s3.dualstack.cn-north-1.amazonaws.com.cn", "HOST/b"),
        ("bucket.vpce-1a2b.s3.us-east-1.vpce.amazonaws.com", "HOST/b"),
        ("s3-fips.notamazonaws.com", "HOST/b"),
    ] {
        let config = config("s3://b", &format!("{KEYS} AWS_ENDPOINT_URL_S3=https://{host}"));
        let (endpoint, path) = config.unwrap().address();
        assert_eq!(endpoint.authority + &path, expected.replace("HOST", host));
    }
}

#[test]
fn the_token_exchange_has_its_own_endpoint_and_proxy() {
    let role = "AWS_ROLE_ARN=arn:r AWS_WEB_IDENTITY_TOKEN_FILE=t HTTPS_PROXY=http://p:1";
    for (variables, expected) in [
        ("NO_PROXY=s3.us-east-1.amazonaws.com", (false, true)),
        ("AWS_ENDPOINT_URL_S3=http://s3.example", (false, true)),
        ("NO_PROXY=sts.us-east-1.amazonaws.com", (true, false)),
        ("NO_PROXY=sts-fips.us-east-1.amazonaws.com AWS_USE_FIPS_ENDPOINT=true", (true, false)),
    ] {
        let config = config("s3://b", &format!("{role} {variables}")).unwrap();
        assert_eq!((config.proxy.is_some(), config.auth_proxy.is_some()), expected, "{variables}");
    }
}

#[tokio::test]
async fn conditions_and_encryption_headers_go_with_the_calls_that_take_them() {
    let started = ok("<Result><UploadId>u</UploadId></Result>");
    let completed = ok("<CompleteMultipartUploadResult/>");
    let server = Server::start(vec![ok(""), started, ok(""), completed]).await;
    let encryption = Some(ServerSideEncryption {
        algorithm: "aws:kms".parse().unwrap(),
        kms_key: Some("alias/k".parse().unwrap()),
    });
    let bucket = Bucket::new(BucketConfig { encryption, ..server.config(KEYS) });
    put(&bucket).await.unwrap();
    let upload = bucket.begin_upload("a").await.unwrap();
    let etag = bucket.upload_part("a", &upload, 1, "abc".into()).await.unwrap();
    bucket.complete_upload("a", &upload, &[etag]).await.unwrap();
    let names = [
        "if-none-match",
        "x-amz-server-side-encryption",
        "x-amz-server-side-encryption-aws-kms-key-id",
    ];
    let values = |request: &Request<Bytes>| {
        let value = |name| request.headers().get(name).map_or("-", |value| value.to_str().unwrap());
        names.map(value).join(" ")
    };
    let sent: Vec<_> = server.requests().iter().map(values).collect();
    assert_eq!(sent, ["* aws:kms alias/k", "- aws:kms alias/k", "- - -", "* - -"]);
}

#[tokio::test]
async fn the_condition_is_left_out_only_while_the_server_rejects_it() {
    let server = Server::start(Vec::new()).await;
    let bucket = server.bucket(KEYS);
    for (responses, expected, is_stored) in [
        (vec![error(400, "InvalidBucket"), error(400, "InvalidBucket")], &[true, false][..], false),
        (vec![error(501, "NotImplemented"), ok("")], &[true, false], true),
        (vec![ok("")], &[false], true),
        (vec![error(403, "AccessDenied")], &[false], false),
        (vec![error(403, "AccessDenied")], &[true], false),
        (vec![error(412, "PreconditionFailed")], &[true], false),
    ] {
        server.requests.lock().unwrap().clear();
        server.responses.lock().unwrap().extend(responses);
        assert_eq!(put(&bucket).await.is_ok(), is_stored);
        let is_conditional =
            |request: &Request<Bytes>| request.headers().contains_key("if-none-match");
        assert_eq!(server.requests().iter().map(is_conditional).collect::<Vec<_>>(), expected);
    }
}

#[tokio::test]
async fn completing_an_upload_is_repeated_after_a_timeout() {
    let server = Server::start(Vec::new()).await;
    let bucket = server.bucket(KEYS);
    let completion = tokio::spawn(async move { bucket.complete_upload("a", "u", &[]).await });
    server.unanswered.notified().await;
    server.responses.lock().unwrap().push_back(error(404, "NoSuchUpload"));
    skip_minutes(6).await;
    assert!(completion.await.unwrap().unwrap_err().may_be_duplicate());
}

#[tokio::test]
async fn an_endless_listing_fails() {
    let pages = (0..=LIST_PAGES_MAX).map(|number| page(&number.to_string(), ""));
    let server = Server::start(pages.collect()).await;
    assert_fails(server.bucket(KEYS).list("", None).await, "the limit of 2000 pages");

    let entries = object(&format!("k m+s/{}", "n".repeat(1 << 20))).repeat(3);
    let pages = (0..90).map(|number| page(&number.to_string(), &entries));
    let server = Server::start(pages.collect()).await;
    assert_fails(server.bucket(KEYS).list("", None).await, "the limit of 256 MiB");
}
