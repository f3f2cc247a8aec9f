//! Errors for invalid destinations and failed outbound requests.

use std::io;
use std::ops::Range;
use std::time::Duration;

/// Why a destination URL, address or path is invalid. Each message completes a sentence that starts
/// with the name of the invalid option, and never repeats the option's value.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub enum DestinationError {
    #[error("must be `https://host[:port][/path]` or the same with `http`, without a user")]
    Url,
    #[error("must be `host:port`")]
    Address,
    #[error("must begin with `https://`: plain HTTP goes to loopback only")]
    InsecureHttp,
    #[error(
        "names a host that `hosts` in the node's configuration does not list: that of [audit] for sinks and witnesses, that of [access] for issuers"
    )]
    HostNotAllowed,
    #[error("leads to a link-local address, where clouds keep credentials")]
    LinkLocal,
    #[error(
        "needs authorities to trust: certificates in PEM as `ca` (of an issuer: `ca_pem`; of a bucket: `ca_file` or AWS_CA_BUNDLE; of a seal: `ca_file`), or a list of the node's system"
    )]
    NoTrustedCa,
    #[error(
        "must name a file inside the directory set as `files` in the node's [audit] section, \
         without `..`"
    )]
    OutsideDirectory,
    #[error("must name a regular file, and must not go through a link")]
    NotRegularFile,
    #[error("must be the name of a region, such as eu-west-1")]
    Region,
    #[error(
        "must be a name of 1 to 255 letters, digits, `-`, `_` or `.`, starting with a letter or digit"
    )]
    BucketName,
    #[error(
        "must be a path of at most 512 bytes, without `//`, backslashes, control characters, or a folder called `.` or `..`"
    )]
    Prefix,
    #[error(r#"must be "AES256", "aws:kms" or "aws:kms:dsse""#)]
    EncryptionAlgorithm,
    #[error("must be the ARN, ID or alias of a key in AWS KMS, without spaces")]
    KmsKeyId,
}

/// Why an outbound request or a write to a file sink failed.
#[derive(Debug, thiserror::Error)]
pub enum SendError {
    #[error("it {0}")]
    DestinationError(#[from] DestinationError),
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("no answer within {0:?}")]
    Timeout(Duration),
    #[error("it answers with status {status}")]
    Refused { status: u16, retry_after: Option<Duration> },
    /// The receiver objects to the records themselves, so sending them again is unlikely to help.
    #[error(
        "it rejects leaves {} to {} with status {status}; fix the receiver, or skip them with \
         `audit sinks update --position {}`. It says: {message}",
        leaves.start, leaves.end - 1, leaves.end
    )]
    BatchRejected { status: u16, leaves: Range<u64>, message: String },
    #[error(
        "it closed the connection first, so it may not have read the records: check the load balancer's \
         backends, the receiver's list of allowed senders, and whether it requires a client certificate"
    )]
    ClosedEarly,
    #[error("the proxy {address} cannot be used: {cause}")]
    Proxy { address: String, cause: io::Error },
    #[error("the node's client certificate cannot be used: {0}")]
    ClientCertificate(String),
    #[error("its answer is longer than {0} bytes")]
    TooLong(usize),
    #[error("its answer breaks off")]
    BrokenOff,
    #[error(
        "it does not know this log: give it the origin and the log key that `audit status` shows"
    )]
    UnknownLog,
    #[error("it has cosigned another history of this log")]
    Forked,
    #[error("the disk is almost full, and the remaining space is reserved for the node's own data")]
    DiskFull,
    #[error("the file has other content, which rotation would delete")]
    ForeignFile,
    #[error(
        "it sent a response, which no syslog receiver does: check the port and the `tls` option"
    )]
    NotSyslog,
}

impl From<rustix::io::Errno> for SendError {
    fn from(errno: rustix::io::Errno) -> Self {
        use rustix::io::Errno;
        match errno {
            Errno::LOOP | Errno::NOTDIR | Errno::ISDIR | Errno::NXIO => {
                DestinationError::NotRegularFile.into()
            }
            other => Self::Io(other.into()),
        }
    }
}
