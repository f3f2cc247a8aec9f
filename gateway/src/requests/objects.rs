//! Requests about the attributes of keys, and about the objects of KMIP clients.

use access_service::ListPage;
use key_service::{
    AttributeUpdate, CompromiseReport, Derivation, FetchOptions, FetchedObject, KeyObject,
    MaterialSource, ObjectTemplate,
};
use model::{Attribute, LifecycleStep};
use model_types::{Export, KeyId, KeyName};
use pipeline::{ChangeResponse, Page, ReadResponse, RequestAttributes, RequestTarget};

use super::declare::requests;
use super::sealing::SecretOutput;

requests! {
    |request, services, context|

    /// Reads a key with its attributes.
    ShowAttributes { name: KeyName } -> ReadResponse<KeyObject>,
        on &request.name, services.keys.show_attributes(context, &request.name);

    /// Replaces the attributes of a key.
    SetAttributes { name: KeyName, update: AttributeUpdate } -> ChangeResponse<KeyObject>,
        on &request.name, services.keys.set_attributes(context, &request.name, &request.update);

    /// Lists the keys that have all of these attributes. Put the rarest attribute first.
    FindObjects { attributes: Vec<Attribute>, page: Page } -> ListPage<KeyObject>,
        on RequestTarget::Namespace,
        services.keys.find_objects(context, &request.attributes, &request.page);

    /// Returns the SHA-256 of a key's material.
    ShowDigest {
        name: KeyName,
        /// Whether to hash a private key as PKCS#1 or SEC 1 instead of PKCS#8.
        is_traditional: bool,
    } -> [u8; 32],
        on &request.name, services.keys.object_digest(context, &request.name, request.is_traditional);

    /// Exports the material of a key in the forms that KMIP uses.
    FetchObject { name: KeyName, options: FetchOptions } -> FetchedObject,
        on RequestAttributes::from(&request.name).sealed(request.options.wrapping.is_some()),
        services.keys.fetch_object(context, &request.name, &request.options);

    /// Deactivates a key, even a pre-active one, and stores `reason` with it.
    DeactivateObject { name: KeyName, reason: Attribute } -> ChangeResponse<()>,
        on &request.name,
        services.keys.revoke_object(context, &request.name, &LifecycleStep::Deactivate,
            &request.reason);

    /// Marks a key as compromised, and stores `reason` with it.
    CompromiseObject {
        name: KeyName,
        report: CompromiseReport,
        reason: Attribute,
    } -> ChangeResponse<()>,
        on &request.name,
        services.keys.revoke_object(context, &request.name, &request.report.step(),
            &request.reason);

    /// Creates a KMIP object or, with `public`, a key pair. The response has their ids.
    CreateObject {
        object: ObjectTemplate,
        public: Option<ObjectTemplate>,
        material: MaterialSource,
    } -> ChangeResponse<(KeyId, Option<KeyId>)>,
        on RequestAttributes {
            making: Some(
                (request.object.algorithm, request.object.purpose, request.object.export())),
            ..RequestTarget::Namespace.into()
        },
        services.keys.create_object(context, (&request.object, request.public.as_ref()),
            &request.material);

    /// Derives the material for a new KMIP object. The protocol must pass it to [`CreateObject`] with
    /// the same `export` setting, and never to its client.
    DeriveObject { name: KeyName, derivation: Derivation } -> SecretOutput,
        on RequestAttributes::from(&request.name)
            .sealed(request.derivation.export != Export::Plaintext),
        async {
            let material = services.keys.derive_object(context, &request.name, &request.derivation);
            material.await.map(SecretOutput::Plain)
        };
}
