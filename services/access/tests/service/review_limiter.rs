//! The limit on concurrent Kubernetes token reviews.

use std::net::IpAddr;

use access_service::ReviewLimiter;
use tokio::time::Instant;

#[tokio::test]
async fn one_address_cannot_take_all_permits() {
    let reviews = ReviewLimiter::default();
    let now = Instant::now();
    let address = |number: u8| Some(IpAddr::from([10, 0, 0, number]));
    let mut permits = Vec::new();
    while let Some(permit) = reviews.acquire_for(address(0), now).await {
        permits.push(permit);
    }
    assert_eq!(permits.len(), 4);
    // One address in 256 shares the full queue, so try several.
    for number in 1..=8 {
        permits.extend(reviews.acquire_for(address(number), now).await);
    }
    assert!(permits.len() > 4, "another address must get a permit");
}
