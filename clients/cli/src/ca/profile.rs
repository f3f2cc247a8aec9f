//! The `ca profile` commands.

use clap::{Args, Subcommand};
use client::Client;
use wire::{CertificateUsage, Profile, ProfileSubject, Profiles, PutProfile, Span};

use crate::choice::one_of;
use crate::display::output::{facts, list, notice, rows};
use crate::display::page::Page;
use crate::{CliError, GlobalOptions};

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Create a profile, or replace all of it
    ///
    /// Requires the role `admin`. In a pattern, `*` matches one label or path segment, and `**` one
    /// or more. Repeat an option, or separate its values with commas.
    Put {
        /// The name of the CA
        #[arg(id = "ca_name", value_name = "CA")]
        ca: String,
        /// The name of the profile
        profile: String,
        /// A principal or group that may request certificates, such as `machine:shop`; `whoami` shows yours
        #[arg(long, value_name = "PRINCIPAL")]
        requester: Vec<String>,
        /// A pattern of host names, such as '*.shop.example'
        #[arg(long, value_name = "PATTERN", value_delimiter = ',')]
        dns_name: Vec<String>,
        /// A network whose addresses a certificate may have, such as 10.0.0.0/8
        #[arg(long, value_name = "NETWORK", value_delimiter = ',')]
        ip_range: Vec<String>,
        /// A pattern of URIs, such as `spiffe://prod/ns/shop/**`
        #[arg(long, value_name = "PATTERN", value_delimiter = ',')]
        uri: Vec<String>,
        /// Allow certificates with a wildcard name
        #[arg(long)]
        wildcards: bool,
        /// What every certificate is for
        #[arg(long, value_delimiter = ',', default_value = "server", value_parser = one_of!(CertificateUsage))]
        usage: Vec<CertificateUsage>,
        /// The longest lifetime of a certificate, and the default
        #[arg(long, value_name = "DURATION")]
        max_ttl: Span,
        #[command(flatten)]
        subject: Box<SubjectOptions>,
    },
    /// List a CA's profiles
    List {
        /// The name of the CA
        #[arg(id = "ca_name", value_name = "CA")]
        ca: String,
    },
    /// Show a profile
    Show {
        /// The name of the CA
        #[arg(id = "ca_name", value_name = "CA")]
        ca: String,
        /// The name of the profile
        profile: String,
    },
    /// Delete a profile and its ACME bindings; its certificates stay valid
    Delete {
        /// The name of the CA
        #[arg(id = "ca_name", value_name = "CA")]
        ca: String,
        /// The name of the profile
        profile: String,
    },
}

#[derive(Args, Debug)]
pub struct SubjectOptions {
    /// A pattern of common names for client certificates, in which `*` matches any text
    #[arg(long, value_name = "PATTERN", value_delimiter = ',')]
    common_name: Vec<String>,
    /// A pattern of email addresses, such as '*@shop.example'
    #[arg(long, value_name = "PATTERN", value_delimiter = ',')]
    email: Vec<String>,
    /// An `O` that every certificate gets, which Kubernetes reads as a group
    #[arg(long, value_name = "NAME")]
    organization: Vec<String>,
    /// An `OU` that every certificate gets
    #[arg(long, value_name = "NAME")]
    organizational_unit: Vec<String>,
}

impl Command {
    pub(super) async fn run(self, client: &Client, global: &GlobalOptions) -> Result<(), CliError> {
        match self {
            Self::Put {
                ca,
                profile,
                requester,
                dns_name,
                ip_range,
                uri,
                wildcards,
                usage,
                max_ttl,
                subject,
            } => {
                let body = PutProfile {
                    requesters: requester,
                    dns_names: dns_name,
                    ip_ranges: ip_range,
                    uris: uri,
                    wildcards,
                    usages: usage,
                    max_ttl,
                    subject: ProfileSubject {
                        common_names: subject.common_name,
                        emails: subject.email,
                        organizations: subject.organization,
                        organizational_units: subject.organizational_unit,
                    },
                };
                global.show(&client.put_profile(&ca, &profile, &body).await?, page)
            }
            Self::List { ca } => {
                let all = Profiles { profiles: client.profiles(&ca).await?, next_page_token: None };
                global.show(&all, |all| table(&all.profiles))
            }
            Self::Show { ca, profile } => global.show(&client.profile(&ca, &profile).await?, page),
            Self::Delete { ca, profile } => {
                client.delete_profile(&ca, &profile).await?;
                notice(format!("deleted {profile}"));
                Ok(())
            }
        }
    }
}

fn page(profile: &Profile) -> Page {
    facts([
        ("name", profile.name.clone()),
        ("requesters", list(&profile.requesters)),
        ("host names", list(&profile.dns_names)),
        ("addresses", list(&profile.ip_ranges)),
        ("URIs", list(&profile.uris)),
        ("subject", list(profile.subject.entries())),
        ("wildcards", if profile.wildcards { "allowed" } else { "not allowed" }.into()),
        ("usages", list(&profile.usages)),
        ("max ttl", profile.max_ttl.to_string()),
    ])
}

fn table(profiles: &[Profile]) -> Page {
    let row = |profile: &Profile| {
        let subject = profile.subject.entries();
        let names = list(
            profile.dns_names.iter().chain(&profile.ip_ranges).chain(&profile.uris).chain(&subject),
        );
        [profile.name.clone(), profile.max_ttl.to_string(), list(&profile.usages), names]
    };
    rows(["NAME", "MAX TTL", "USAGES", "NAMES"], profiles.iter().map(row)).into()
}
