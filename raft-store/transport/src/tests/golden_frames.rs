//! Pins the bytes of the transport: protocol names, frames, and the payloads that it encodes itself.

use std::time::Duration;

use golden::{Codec, Decoded, Suite};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::channel::Lane;
use crate::error::Refusal;
use crate::frame::{Frame, FrameReader, FrameWriter, Kind, Welcome};

const CHANNELS: [(&str, Lane); Lane::ALL.len()] = [
    ("raft", Lane::Raft),
    ("snapshot", Lane::Snapshot),
    ("forward", Lane::Forward),
    ("join", Lane::Join),
];

const FRAME_KINDS: [(&str, Kind); 11] = [
    ("welcome", Kind::Welcome),
    ("request", Kind::Request),
    ("response", Kind::Answer),
    ("rejection", Kind::Refusal),
    ("failure", Kind::Failure),
    ("ping", Kind::Ping),
    ("pong", Kind::Pong),
    ("goodbye", Kind::Goodbye),
    ("header", Kind::Header),
    ("chunk", Kind::Chunk),
    ("end", Kind::End),
];

struct Postcard;

impl Codec for Postcard {
    fn encode<T: Serialize>(value: &T) -> Vec<u8> {
        postcard::to_stdvec(value).unwrap()
    }

    fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Decoded<T> {
        Ok(postcard::from_bytes(bytes)?)
    }
}

async fn read_frame(bytes: &[u8]) -> Option<Frame> {
    FrameReader::new(bytes, 100, Duration::from_secs(5)).next().await.ok().flatten()
}

#[tokio::test]
async fn frames_match_the_golden_file() {
    let mut suite = Suite::<Postcard>::default();
    for (name, channel) in CHANNELS {
        suite.bytes(&format!("alpn.{name}"), channel.protocol().as_bytes());
    }
    for (name, kind) in FRAME_KINDS {
        let (id, payload) = (0x0102_0304_0506_0708, b"payload".as_slice());
        let mut bytes = Vec::new();
        let mut writer = FrameWriter::new(&mut bytes);
        writer.put(id, kind, payload).await.unwrap();
        writer.flush().await.unwrap();
        let frame = read_frame(&bytes).await.unwrap();
        assert_eq!((frame.id, frame.kind, &frame.payload[..]), (id, kind, payload), "{name}");
        suite.bytes(&format!("frame.{name}"), &bytes);
    }
    suite.message::<Welcome>("payload.welcome");
    suite.message::<Refusal>("payload.rejection");
    suite.check(env!("CARGO_MANIFEST_DIR"), "frames.txt");
}

#[tokio::test]
async fn every_frame_kind_is_in_the_golden_test() {
    for number in 0..=u8::MAX {
        if let Some(frame) = read_frame(&[0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0, 0, number]).await {
            let is_listed = FRAME_KINDS.iter().any(|(_, kind)| *kind == frame.kind);
            assert!(is_listed, "add {:?} to FRAME_KINDS", frame.kind);
        }
    }
}
