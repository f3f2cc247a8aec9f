//! Tests the content and the security headers of the HTML pages.

use axum::body::Body;
use axum::http::{Request, StatusCode};
use axum::response::Response;
use gateway::testing::MockCluster;
use http_body_util::BodyExt;
use tower::ServiceExt;
use wire::Code;

use super::*;
use crate::frontend::RestFrontend;
use crate::routes::table::RouteTable;

async fn get_page(path: &str) -> (Response, String) {
    let document = || crate::openapi::document(crate::routes::table().routes.iter());
    let table = all(document).fold(RouteTable::default(), RouteTable::page);
    let router = table.router(RestFrontend::new(MockCluster::new(Some(1)).gateway(1)));
    let request = Request::get(path).body(Body::empty()).unwrap();
    let mut response = router.oneshot(request).await.unwrap();
    let body = response.body_mut().collect().await.unwrap().to_bytes();
    let text = String::from_utf8(body.to_vec()).unwrap();
    (response, text)
}

#[tokio::test]
async fn every_problem_leads_to_its_page() {
    for &code in Code::ALL {
        let problem = wire::Problem::new(code);
        let (response, page) = get_page(&problem.r#type).await;
        assert_eq!(response.status(), StatusCode::OK, "{code}");
        assert!(page.contains(&format!("<code>{code}</code>, HTTP status {}", code.status())));
        assert!(page.contains(&html::text(code.title())), "{code}");
    }
    let rows: Vec<_> = problems::rows().map(|row| row.code).collect();
    let codes: Vec<_> = Code::ALL.iter().map(|code| code.as_str()).collect();
    assert_eq!(rows, codes, "docs/reference/problems.md has one row for each code, in their order");
}

#[tokio::test]
async fn pages_load_nothing_and_run_nothing() {
    for path in ["/", "/docs", "/problems", "/problems/forbidden"] {
        let (response, page) = get_page(path).await;
        let policy = response.headers()[CONTENT_SECURITY_POLICY].to_str().unwrap();
        let (_, style) = page.split_once("<style>").unwrap();
        let (style, _) = style.split_once("</style>").unwrap();
        let style = STANDARD.encode(sha256(style.as_bytes()));
        let allowed = format!("default-src 'none'; style-src 'sha256-{style}';");
        assert!(policy.starts_with(&allowed), "{policy} does not allow the style of {path}");
        assert_eq!(response.headers()[X_CONTENT_TYPE_OPTIONS], "nosniff");
        assert_eq!(response.headers()[CONTENT_TYPE], "text/html; charset=utf-8");
        assert_eq!(response.headers()[wire::header::NODE], "1");
        assert!(response.headers().contains_key(wire::header::REQUEST_ID));
        for loaded in ["<script", "<link", "<img", "src=", "@import", "url(", " style=", " on"] {
            let in_tags = page.split('<').skip(1).filter_map(|tag| tag.split_once('>'));
            let offending_tag =
                in_tags.map(|(tag, _)| format!("<{tag}")).find(|tag| tag.contains(loaded));
            assert_eq!(offending_tag, None, "{path} has {loaded}");
        }
    }
}

#[tokio::test]
async fn the_reference_has_every_operation_and_every_schema() {
    let (_, page) = get_page("/docs").await;
    for route in crate::routes::table().routes {
        let heading = format!(
            "<details id=\"{}\"><summary><code>{} {}</code>",
            route.name, route.method, route.path
        );
        assert!(page.contains(&heading), "{heading}");
    }
    let links = page.split("href=\"#").skip(1).filter_map(|rest| rest.split('"').next());
    for target in links {
        assert!(page.contains(&format!("id=\"{target}\"")), "#{target} is a broken link");
    }
}

#[tokio::test]
async fn the_reference_starts_with_links_to_common_calls() {
    let (_, page) = get_page("/docs").await;
    let position = |text| page.find(text).unwrap();
    assert!(position("href=\"#encrypt\"") < position("href=\"#section-keys\""));
    assert!(position("href=\"#section-schemas\"") < position("<details"));
}
