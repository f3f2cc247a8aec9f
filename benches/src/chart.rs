//! Draws latency against offered load as an SVG image.

use maud::{Markup, html};

const WIDTH: f64 = 760.0;
const HEIGHT: f64 = 400.0;
const LEFT: f64 = 70.0;
const RIGHT: f64 = WIDTH - 30.0;
const TOP: f64 = 70.0;
const BOTTOM: f64 = HEIGHT - 55.0;
/// Blue and orange, which readers with color blindness can tell apart.
const COLORS: [&str; 2] = ["#0072b2", "#d55e00"];
const P99_DASHES: &str = "5 4";

/// The latencies of one server at increasing loads.
#[derive(Debug)]
pub struct LatencySeries {
    pub name: String,
    pub points: Vec<LatencyPoint>,
}

#[derive(Clone, Copy, Debug)]
pub struct LatencyPoint {
    pub requests_per_second: u32,
    pub median_ms: f64,
    pub p99_ms: f64,
}

/// A linear axis for the load, and a logarithmic one for the latency.
struct Axes {
    load_max: u32,
    /// The lowest and highest latency, as powers of ten.
    exponents: (i32, i32),
}

impl Axes {
    #[expect(clippy::cast_possible_truncation, reason = "the exponent of a latency is small")]
    fn fitting(points: &[LatencyPoint]) -> Self {
        let load_max = points.iter().map(|it| it.requests_per_second).max().unwrap_or(1);
        let lowest = points.iter().map(|it| it.median_ms.log10().floor() as i32).min().unwrap_or(0);
        let highest = points.iter().map(|it| it.p99_ms.log10().ceil() as i32).max().unwrap_or(0);
        Self {
            load_max: load_max.next_multiple_of(2_000),
            exponents: (lowest, highest.max(lowest + 1)),
        }
    }

    fn x(&self, load: u32) -> f64 {
        (LEFT + (RIGHT - LEFT) * f64::from(load) / f64::from(self.load_max)).round()
    }

    fn y(&self, ms: f64) -> f64 {
        let lowest = f64::from(self.exponents.0);
        let highest = f64::from(self.exponents.1);
        (BOTTOM - (BOTTOM - TOP) * (ms.log10() - lowest) / (highest - lowest)).round()
    }

    fn draw(&self) -> Markup {
        let latencies = (self.exponents.0..=self.exponents.1).map(|exponent| 10_f64.powi(exponent));
        html! {
            @for ms in latencies {
                line x1=(LEFT) x2=(RIGHT) y1=(self.y(ms)) y2=(self.y(ms)) stroke="#ddd" {}
                text x=(LEFT - 8.0) y=(self.y(ms) + 4.0) text-anchor="end" { (ms) " ms" }
            }
            @for load in (0..=self.load_max).step_by(2_000) {
                line x1=(self.x(load)) x2=(self.x(load)) y1=(TOP) y2=(BOTTOM) stroke="#eee" {}
                text x=(self.x(load)) y=(BOTTOM + 20.0) text-anchor="middle" { (load) }
            }
            text x=(f64::midpoint(LEFT, RIGHT)) y=(HEIGHT - 12.0) text-anchor="middle" {
                "offered load, requests per second"
            }
        }
    }

    fn draw_line(&self, points: impl Iterator<Item = (u32, f64)>, dashes: Option<&str>) -> Markup {
        let points: Vec<_> = points.map(|(load, ms)| (self.x(load), self.y(ms))).collect();
        let path: Vec<_> = points.iter().map(|(x, y)| format!("{x},{y}")).collect();
        html! {
            polyline points=(path.join(" ")) fill="none" stroke-dasharray=[dashes] {}
            @for (x, y) in points { circle cx=(x) cy=(y) r="2" {} }
        }
    }
}

/// Returns an image with the median and the 99th percentile of two servers.
pub fn latency_chart(title: &str, servers: &[LatencySeries; 2]) -> String {
    let all: Vec<_> = servers.iter().flat_map(|series| series.points.clone()).collect();
    let axes = Axes::fitting(&all);
    let legend_offsets = [LEFT, LEFT + 350.0];
    let image = html! {
        svg xmlns="http://www.w3.org/2000/svg" viewBox={ "0 0 " (WIDTH) " " (HEIGHT) } role="img"
            font-family="sans-serif" font-size="13" fill="#222" {
            title { (title) }
            rect width=(WIDTH) height=(HEIGHT) fill="#fff" {}
            text x=(LEFT) y="24" font-size="15" font-weight="bold" { (title) }
            (axes.draw())
            @for ((series, color), x) in servers.iter().zip(COLORS).zip(legend_offsets) {
                @let points = || series.points.iter();
                g stroke=(color) fill=(color) stroke-width="2" {
                    (axes.draw_line(points().map(|it| (it.requests_per_second, it.median_ms)), None))
                    (axes.draw_line(
                        points().map(|it| (it.requests_per_second, it.p99_ms)),
                        Some(P99_DASHES),
                    ))
                    line x1=(x + 100.0) x2=(x + 124.0) y1="46" y2="46" {}
                    line x1=(x + 190.0) x2=(x + 214.0) y1="46" y2="46" stroke-dasharray=(P99_DASHES) {}
                }
                text x=(x) y="50" fill=(color) font-weight="bold" { (series.name) }
                text x=(x + 130.0) y="50" { "median" }
                text x=(x + 220.0) y="50" { "p99" }
            }
        }
    };
    image.into_string() + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    fn point(requests_per_second: u32, median_ms: f64, p99_ms: f64) -> LatencyPoint {
        LatencyPoint { requests_per_second, median_ms, p99_ms }
    }

    #[test]
    fn axes_cover_all_points_with_whole_powers_of_ten() {
        let axes = Axes::fitting(&[point(200, 0.4, 2.0), point(9_000, 3.0, 45.0)]);
        assert_eq!((axes.load_max, axes.exponents), (10_000, (-1, 2)));
        let corners = [axes.x(0), axes.x(10_000), axes.y(0.1), axes.y(100.0)];
        assert_eq!(corners.map(f64::to_bits), [LEFT, RIGHT, BOTTOM, TOP].map(f64::to_bits));
    }

    #[test]
    fn chart_has_two_lines_for_each_server_and_escapes_names() {
        let series = |name: &str| LatencySeries {
            name: name.to_owned(),
            points: vec![point(1_000, 1.0, 10.0), point(2_000, 1.0, 10.0)],
        };
        let chart = latency_chart("title", &[series("a<b"), series("c")]);
        assert_eq!(chart.matches(r#"<polyline points="400,345 730,345""#).count(), 2);
        assert_eq!(chart.matches(r#"<polyline points="400,70 730,70""#).count(), 2);
        assert!(chart.contains("a&lt;b"));
    }
}
