//! Enums that appear in requests and responses, but not in the replicated state.

use model_types::words;

words! {
    /// The kind of credential that a login presents.
    #[derive(Default)]
    LoginMethod {
        /// A JWT in the `jwt` field.
        #[default]
        Jwt = "jwt",
        /// A Kubernetes service account token in the `jwt` field.
        Kubernetes = "kubernetes",
        /// A machine secret in the `secret` field.
        Machine = "machine",
        /// The client certificate of the connection.
        Certificate = "certificate",
        /// A token or session in the `secret` field. The new session acts as it, and ends with it.
        Token = "token",
        /// The code of a sign-in link in the `secret` field.
        Link = "link",
    }
}

words! {
    /// The parent of a new child token.
    TokenParent {
        /// The token that authenticates this request. The child never has more permissions than its
        /// parent, and becomes invalid when the parent does.
        Caller = "self",
    }
}

words! {
    /// How a bearer token was created.
    TokenKind {
        Token = "token",
        /// The token was created by a login.
        Session = "session",
    }
}

words! {
    /// Whether a namespace is in service.
    NamespaceState {
        Active = "active",
        /// Cryptographic operations and changes are rejected. Reads and revocations still work.
        Frozen = "frozen",
        ..Unknown
    }
}

words! {
    /// How audit records are delivered to a sink.
    #[derive(Default)]
    SinkKind {
        /// JSON lines, written by every node.
        #[default]
        File = "file",
        /// RFC 5424 over TCP or TLS.
        Syslog = "syslog",
        /// JSON lines in a signed POST.
        Webhook = "webhook",
        /// OpenTelemetry logs, as JSON over HTTP.
        Otlp = "otlp",
    }
}

words! {
    /// How syslog messages are separated (RFC 6587, section 3.4).
    SyslogFraming {
        /// Each message is prefixed with its length.
        OctetCounting = "octet-counting",
        /// Each message ends with a line feed.
        Newline = "newline",
    }
}
