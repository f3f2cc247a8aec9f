//! Golden tests that detect any change to the transport's wire format: ALPN names, frames and
//! control payloads.

use std::time::Duration;

use golden::{Codec, Decoded, Suite};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::channel::Channel;
use crate::error::PeerRejection;
use crate::frame::{Frame, FrameKind, FrameReader, FrameWriter, Welcome};

const CHANNELS: [(&str, Channel); Channel::ALL.len()] = [
    ("raft", Channel::Raft),
    ("snapshot", Channel::Snapshot),
    ("forward", Channel::Forward),
    ("join", Channel::Join),
];

const FRAME_KINDS: [(&str, FrameKind); 11] = [
    ("welcome", FrameKind::Welcome),
    ("request", FrameKind::Request),
    ("response", FrameKind::Response),
    ("rejection", FrameKind::Rejection),
    ("failure", FrameKind::Failure),
    ("ping", FrameKind::Ping),
    ("pong", FrameKind::Pong),
    ("goodbye", FrameKind::Goodbye),
    ("header", FrameKind::Header),
    ("chunk", FrameKind::Chunk),
    ("end", FrameKind::End),
];

struct Postcard;

impl Codec for Postcard {
    fn encode<T: Serialize>(value: &T) -> Vec<u8> {
        postcard::to_vec(value).unwrap()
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
        let id = 0x0102_0304_0506_0708;
        let payload = b"payload".as_slice();
        let mut bytes = Vec::new();
        let mut writer = FrameWriter::new(&mut bytes);
        writer.write_frame(id, kind, payload).await.unwrap();
        writer.flush().await.unwrap();
        let frame = read_frame(&bytes).await.unwrap();
        assert_eq!((frame.id, frame.kind, &frame.payload[..]), (id, kind, payload), "{name}");
        suite.bytes(&format!("frame.{name}"), &bytes);
    }
    suite.message::<Welcome>("payload.welcome");
    suite.message::<PeerRejection>("payload.rejection");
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
