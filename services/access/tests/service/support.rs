//! Shorthands for the requests of the access service.

use access_service::messages;
use gateway::requests;
use model_types::{BindingId, Export, TokenId, TokenRole};
use pipeline::{Error, RequestTarget};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use service_fixture::{Caller, key_name, name, new_key};

pub(crate) trait AccessRequests: Sized {
    /// Creates a namespace with the exportable key `k`, and returns a caller that sends requests to
    /// that namespace.
    fn namespace_with_key(&self, namespace: &str) -> Self;
    fn create_child(&self, roles: &[TokenRole]) -> Result<Self, Error>;
    /// Creates a token with cluster-wide roles.
    fn cluster_token(&self, roles: &[TokenRole]) -> Self;
    fn revoke_token(&self, holder: &Self) -> Result<(), Error>;
    fn show_self(&self) -> Result<messages::Caller, Error>;
    fn bind(
        &self,
        target: RequestTarget,
        subject: &str,
        role: TokenRole,
    ) -> Result<messages::Binding, Error>;
    fn unbind(&self, target: RequestTarget, binding: &messages::Binding) -> Result<(), Error>;
    fn delete_policy(&self, target: RequestTarget, id: &str) -> Result<(), Error>;
    fn create_machine(&self, machine: &str) -> Result<messages::Machine, Error>;
    fn revoke_machine(&self, machine: &str) -> Result<(), Error>;
    /// Creates a login secret for `machine`, and returns the secret's id and text.
    fn create_secret(&self, machine: &str, options: Value) -> Result<(TokenId, String), Error>;
}

impl AccessRequests for Caller<'_> {
    fn namespace_with_key(&self, namespace: &str) -> Self {
        let caller =
            if namespace == "default" { self.clone() } else { self.create_namespace(namespace) };
        let mut key = new_key("k");
        key.traits.export = Export::Plaintext;
        caller.create_key(key).unwrap();
        caller
    }

    fn create_child(&self, roles: &[TokenRole]) -> Result<Self, Error> {
        self.create_token_with(roles, |request| request.new.parent = parse(json!("self")))
    }

    fn cluster_token(&self, roles: &[TokenRole]) -> Self {
        let holder = self.in_namespace("default").create_token(&[]).unwrap();
        for role in roles {
            self.bind(RequestTarget::Cluster, &holder.principal, *role).unwrap();
        }
        holder
    }

    fn revoke_token(&self, holder: &Self) -> Result<(), Error> {
        self.send(&requests::RevokeToken { id: token_id(holder) }).map(drop)
    }

    fn show_self(&self) -> Result<messages::Caller, Error> {
        self.send(&requests::ShowSelf {}).map(|response| response.value)
    }

    fn bind(
        &self,
        target: RequestTarget,
        subject: &str,
        role: TokenRole,
    ) -> Result<messages::Binding, Error> {
        let new = messages::CreateBinding { subject: subject.into(), role };
        self.send(&requests::CreateBinding { place: target, new }).map(|created| created.value)
    }

    fn unbind(&self, target: RequestTarget, binding: &messages::Binding) -> Result<(), Error> {
        let id = BindingId::parse(&binding.id).unwrap();
        self.send(&requests::DeleteBinding { place: target, id }).map(drop)
    }

    fn delete_policy(&self, target: RequestTarget, id: &str) -> Result<(), Error> {
        self.send(&requests::DeletePolicy { place: target, id: name(id) }).map(drop)
    }

    fn create_machine(&self, machine: &str) -> Result<messages::Machine, Error> {
        let new = parse(json!({"name": machine}));
        self.send(&requests::CreateMachine { new }).map(|created| created.value)
    }

    fn revoke_machine(&self, machine: &str) -> Result<(), Error> {
        self.send(&requests::RevokeMachine { name: name(machine) }).map(drop)
    }

    fn create_secret(&self, machine: &str, options: Value) -> Result<(TokenId, String), Error> {
        let request = requests::CreateMachineSecret {
            name: name(machine),
            new: parse(options),
            recipient: None,
        };
        let (id, secret) = self.send(&request)?.value;
        Ok((id, text_of(&secret)))
    }
}

/// Builds a request body from JSON, so that tests can leave out optional fields.
#[track_caller]
pub(crate) fn parse<T: DeserializeOwned>(body: Value) -> T {
    serde_json::from_value(body).unwrap()
}

pub(crate) fn text_of(secret: &gateway::SecretOutput) -> String {
    let gateway::SecretOutput::Plain(secret) = secret else {
        panic!("the secret must be plaintext, because the request has no recipient")
    };
    String::from_utf8(secret.expose(<[u8]>::to_vec)).unwrap()
}

pub(crate) fn token_id(holder: &Caller<'_>) -> TokenId {
    TokenId::parse(holder.id()).unwrap()
}

pub(crate) fn on_key(key: &str) -> RequestTarget {
    RequestTarget::Key(key_name(key))
}

pub(crate) fn permit(subject: &str, action: &str) -> String {
    statement("permit", subject, action, "")
}

pub(crate) fn permit_when(subject: &str, action: &str, condition: &str) -> String {
    statement("permit", subject, action, &format!("when {{ {condition} }}"))
}

pub(crate) fn forbid(subject: &str, action: &str) -> String {
    statement("forbid", subject, action, "")
}

pub(crate) fn statement(effect: &str, subject: &str, action: &str, condition: &str) -> String {
    let entity = match subject.split_once(':').unwrap() {
        ("token", id) => format!(r#"Token::"{id}""#),
        ("user", name) => format!(r#"User::"{name}""#),
        ("machine", id) => format!(r#"Service::"machine/{id}""#),
        ("group", name) => format!(r#"Group::"{name}""#),
        (kind, _) => panic!("unknown kind of subject: {kind}"),
    };
    format!(
        r#"{effect}(principal in {entity}, action in Action::"{action}", resource) {condition};"#
    )
}
