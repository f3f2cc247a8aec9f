//! A leader whose program is older than format 4 is asked in the form that it knows.

use super::*;
use crate::OlderForm;
use crate::older::{Failed, Whole};

#[derive(Debug)]
struct InWords;

impl OlderForm for InWords {
    fn encode(&self, request: &Request, remaining: Duration) -> Bytes {
        assert_eq!(request.id, "r-1");
        assert!(remaining > Duration::from_secs(4) && remaining < Duration::from_secs(5));
        Bytes::from_static(b"please")
    }

    fn read(&self, answer: Bytes) -> Result<Whole, Failed> {
        Ok(Whole { refuses: false, answer })
    }
}

#[tokio::test]
async fn an_older_leader_is_asked_in_its_own_words_until_it_is_upgraded() {
    let cluster = Cluster::new(Some(2));
    cluster.strike(2, Fault::Older);
    cluster.answer_older(|_, request| {
        assert_eq!(request, "please");
        Box::pin(async { Ok(Bytes::from_static(b"done")) })
    });
    let request = Request { older: Some(Arc::new(InWords)), ..request() };
    for _ in 0..2 {
        let told = cluster.edge(1).ask(&request, &Change {}).await;
        let whole = Whole { refuses: false, answer: Bytes::from_static(b"done") };
        assert_eq!(told, Err(Refusal::Whole(whole)));
    }
    assert_eq!(ask(&cluster, 3, &Change {}).await, Err(Refusal::NotServed), "no older words");

    // Upgraded, with the last member, it refuses the older form.
    cluster.heal();
    assert_eq!(cluster.edge(1).ask(&request, &Change {}).await, Ok(NodeId(2)));
    assert_eq!(cluster.done().len(), 1);
}
