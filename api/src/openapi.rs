//! The `OpenAPI` 3.1 document, made of the table of routes and of the types in `wire`.
//!
//! It is built and not declared beside the handlers, so that a route can not be served without
//! standing in it. Generators of clients read it, so every body has a name, and what a JSON schema can say
//! of a value is said there and not in a text.

mod bodies;
mod examples;
mod json;
mod limits;
mod links;
mod operation;
mod schemas;

use serde_json::{Map, Value, json};

use self::schemas::Schemas;
use crate::routes::route::Route;

const ABOUT: &str = "\
Strongroom keeps keys, and encrypts and decrypts with them. Any node of the cluster serves every request.

- Bytes are standard base64, times are RFC 3339 in UTC, durations are texts such as `24h`.
- Send a token, a session or a JWT as `Authorization: Bearer <token>`, or show a client certificate. Each request
  names the roles that allow it, and the action by which policies permit or forbid it.
- A path without a namespace is about the namespace `default`, or about the cluster.
- A request that fails is answered with a `Problem`. Unless its code is `outcome_unknown`, `internal`
  or `already_done`, nothing has changed.";

/// The document of these routes.
pub(crate) fn document<'a>(routes: impl Iterator<Item = &'a Route>) -> Value {
    let routes: Vec<&Route> = routes.collect();
    let schemas = Schemas::of(&routes);
    let mut paths = Map::new();
    for route in &routes {
        let method = route.method.as_str().to_ascii_lowercase();
        let mut add = |path: String, operation: Value| {
            let methods = paths.entry(path).or_insert_with(|| json!({}));
            methods[&method] = operation;
        };
        add(route.path.to_owned(), operation::of(route, &schemas, None));
        if let Some(path) = route.namespaced() {
            add(path, operation::of(route, &schemas, Some("ns")));
        }
    }
    let mut document = json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Strongroom",
            "version": env!("CARGO_PKG_VERSION"),
            "description": ABOUT,
            "license": {"name": "Apache-2.0", "identifier": "Apache-2.0"},
        },
        "servers": [{"url": "/", "description": "The node that serves this document"}],
        "tags": [
            {"name": "keys", "description": "Keys, their versions, and what is done with them"},
            {"name": "access", "description": "Who may do what: sessions, issuers, machines, bindings, policies and namespaces"},
            {"name": "cluster", "description": "Members, tokens, the KEK, backups and settings"},
            {"name": "system", "description": "What a node says of itself to anyone"},
        ],
        "paths": paths,
        "components": {
            "schemas": schemas.into_json(),
            "securitySchemes": {
                "bearer": {"type": "http", "scheme": "bearer", "description": "A token from `create_token`, a session from `login`, or a JWT of an issuer"},
            },
        },
    });
    // Whether objects keep their order depends on what else is in the program.
    document.sort_all_objects();
    document
}

#[cfg(test)]
mod tests;
