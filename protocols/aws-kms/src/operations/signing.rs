//! Makes and verifies signatures and MACs.

use gateway::requests::{Mac, Sign, Verify, VerifyMac};
use gateway::{MacItem, SignItem, Signable, VerifyItem, VerifyMacItem};
use model_types::SaltLength;
use serde::Deserialize;
use serde_json::json;
use values::Bytes64;

use crate::call::{Call, HandlerResult, Target};
use crate::error::{AwsError, Code};
use crate::input::{check_length, missing, one_of};
use crate::reply::blob;
use crate::specs::{MACS, SIGNING, signs_with};

const WRONG_ALGORITHM: &str = "The key's KeySpec does not allow this algorithm.";

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct SignInput {
    key_id: String,
    message: Bytes64,
    message_type: Option<String>,
    signing_algorithm: String,
    signature: Option<Bytes64>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct MacInput {
    key_id: String,
    message: Bytes64,
    mac_algorithm: String,
    mac: Option<Bytes64>,
}

pub(super) async fn sign(call: &mut Call<'_>) -> HandlerResult {
    let input: SignInput = call.input_with_options()?;
    let (target, item, problem) = input.prepare(call).await?;
    let result =
        call.perform(problem, &Sign { name: target.name.clone(), items: vec![item] }).await?;
    Ok(json!({"KeyId": call.key_arn(&target)?, "Signature": blob(&result.bytes), "SigningAlgorithm": input.signing_algorithm}).into())
}

pub(super) async fn verify(call: &mut Call<'_>) -> HandlerResult {
    let mut input: SignInput = call.input_with_options()?;
    let signature = required("Signature", input.signature.take())?;
    let (target, signed, problem) = input.prepare(call).await?;
    let items = vec![VerifyItem { signed, signature, version: None, accept_compromised: false }];
    if call.perform(problem, &Verify { name: target.name.clone(), items }).await?.is_invalid {
        return Err(
            Code::WrongSignature.with("The signature is not valid for this message and key.")
        );
    }
    Ok(json!({"KeyId": call.key_arn(&target)?, "SignatureValid": true, "SigningAlgorithm": input.signing_algorithm}).into())
}

pub(super) async fn mac(call: &mut Call<'_>) -> HandlerResult {
    let input: MacInput = call.input_with_options()?;
    let (target, problem) = input.prepare(call).await?;
    let items = vec![MacItem {
        message: input.message.0,
        version: None,
        algorithm: None,
        transit_hash: None,
    }];
    let result = call.perform(problem, &Mac { name: target.name.clone(), items }).await?;
    Ok(json!({"KeyId": call.key_arn(&target)?, "Mac": blob(&result.bytes), "MacAlgorithm": input.mac_algorithm}).into())
}

pub(super) async fn verify_mac(call: &mut Call<'_>) -> HandlerResult {
    let mut input: MacInput = call.input_with_options()?;
    let mac = required("Mac", input.mac.take())?;
    let (target, problem) = input.prepare(call).await?;
    let items = vec![VerifyMacItem {
        message: input.message.0,
        mac,
        version: None,
        accept_compromised: false,
        algorithm: None,
        transit_hash: None,
    }];
    if call.perform(problem, &VerifyMac { name: target.name.clone(), items }).await?.is_invalid {
        return Err(Code::InvalidMac.with("The MAC is not valid for this message and key."));
    }
    Ok(json!({"KeyId": call.key_arn(&target)?, "MacValid": true, "MacAlgorithm": input.mac_algorithm}).into())
}

fn required(member: &str, value: Option<Bytes64>) -> Result<Vec<u8>, AwsError> {
    let bytes = value.ok_or_else(|| missing(member))?.0;
    check_length(member, bytes.len(), 1..=6_144).map(|()| bytes)
}

impl SignInput {
    async fn prepare(
        &self,
        call: &mut Call<'_>,
    ) -> Result<(Target, SignItem, Option<AwsError>), AwsError> {
        check_length("Message", self.message.0.len(), 1..=4_096)?;
        let scheme = one_of("SigningAlgorithm", &self.signing_algorithm, &SIGNING)?;
        let is_digest = one_of(
            "MessageType",
            self.message_type.as_deref().unwrap_or("RAW"),
            &[("RAW", false), ("DIGEST", true)],
        )?;
        if is_digest && scheme.digest().is_none() {
            return Err(Code::Validation
                .invalid(format!("{} needs the MessageType RAW.", self.signing_algorithm)));
        }
        let what =
            if is_digest { Signable::Digest } else { Signable::Message }(self.message.0.clone());
        let item = SignItem {
            what,
            scheme: Some(scheme),
            encoding: None,
            context: Vec::new(),
            salt_length: SaltLength::Hash,
            hash: None,
            version: None,
        };
        let target = call.target(&self.key_id).await?;
        let problem = target.require(
            |key| key.is_in_aws() && signs_with(key.algorithm, scheme),
            Code::InvalidKeyUsage,
            WRONG_ALGORITHM,
        );
        Ok((target, item, problem))
    }
}

impl MacInput {
    async fn prepare(&self, call: &mut Call<'_>) -> Result<(Target, Option<AwsError>), AwsError> {
        check_length("Message", self.message.0.len(), 1..=4_096)?;
        let algorithm = one_of("MacAlgorithm", &self.mac_algorithm, &MACS)?;
        let target = call.target(&self.key_id).await?;
        let problem = target.require(
            |key| key.algorithm == algorithm,
            Code::InvalidKeyUsage,
            WRONG_ALGORITHM,
        );
        Ok((target, problem))
    }
}
