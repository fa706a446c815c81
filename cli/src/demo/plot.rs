//! Times over steps as an SVG picture: lines on a logarithmic scale, and marks where something happened.

use std::fmt::Write;

const WIDTH: f64 = 900.0;
const HEIGHT: f64 = 460.0;
/// The edges of the area of the lines.
const LEFT: f64 = 80.0;
const RIGHT: f64 = WIDTH - 30.0;
const TOP: f64 = 80.0;
const BOTTOM: f64 = HEIGHT - 50.0;
const COLOURS: [&str; 2] = ["#1f6fb2", "#c8501e"];

/// What is drawn. All texts are the program's own: none is escaped.
pub struct Plot<'a> {
    pub title: &'a str,
    /// What a step is.
    pub steps: &'a str,
    /// A name, and milliseconds at steps.
    pub lines: [(&'a str, &'a [(f64, f64)]); 2],
    /// A step, and what happened then.
    pub marks: &'a [(f64, String)],
}

impl Plot<'_> {
    /// The text of the file.
    pub fn to_svg(&self) -> String {
        let mut svg = String::new();
        self.write(&mut svg).expect("a string takes everything");
        svg
    }

    fn write(&self, svg: &mut String) -> std::fmt::Result {
        let points = || self.lines.iter().flat_map(|line| line.1);
        let decades = || points().map(|it| it.1.max(0.001).log10());
        let low = decades().fold(f64::MAX, f64::min).floor();
        let high = decades().fold(low + 1.0, f64::max).ceil();
        let last = points().map(|it| it.0).fold(1.0, f64::max);
        let x = |step: f64| LEFT + (RIGHT - LEFT) * step / last;
        let y = |millis: f64| BOTTOM - (BOTTOM - TOP) * (millis.max(0.001).log10() - low) / (high - low);
        writeln!(
            svg,
            r#"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {HEIGHT}" font-family="sans-serif" font-size="13">
<rect width="{WIDTH}" height="{HEIGHT}" fill="white"/>
<text x="{LEFT}" y="30" font-size="18">{}</text>
<text x="{}" y="{}" text-anchor="middle">{}</text>"#,
            self.title,
            (LEFT + RIGHT) / 2.0,
            HEIGHT - 10.0,
            self.steps
        )?;
        for millis in (low as i32..=high as i32).map(|decade| 10_f64.powi(decade)) {
            let at = y(millis);
            writeln!(svg, r##"<path d="M{LEFT} {at:.1}H{RIGHT}" stroke="#ddd"/>"##)?;
            writeln!(
                svg,
                r#"<text x="{}" y="{:.1}" text-anchor="end">{millis} ms</text>"#,
                LEFT - 8.0,
                at + 4.0
            )?;
        }
        for step in (0..=4).map(|quarter| last * f64::from(quarter) / 4.0) {
            writeln!(
                svg,
                r#"<text x="{:.1}" y="{}" text-anchor="middle">{step:.0}</text>"#,
                x(step),
                BOTTOM + 18.0
            )?;
        }
        for (step, text) in self.marks {
            let at = x(*step);
            writeln!(svg, r##"<path d="M{at:.1} {TOP}V{BOTTOM}" stroke="#999" stroke-dasharray="3 3"/>"##)?;
            let place = format!("translate({:.1} {}) rotate(-90)", at - 4.0, TOP + 4.0);
            writeln!(
                svg,
                r##"<text transform="{place}" text-anchor="end" font-size="11" fill="#555">{text}</text>"##
            )?;
        }
        for (((name, points), colour), left) in self.lines.iter().zip(COLOURS).zip([LEFT, LEFT + 360.0]) {
            let points: Vec<String> =
                points.iter().map(|it| format!("{:.1},{:.1}", x(it.0), y(it.1))).collect();
            writeln!(
                svg,
                r#"<polyline points="{}" fill="none" stroke="{colour}" stroke-width="2"/>"#,
                points.join(" ")
            )?;
            writeln!(svg, r#"<path d="M{left} 54h24" stroke="{colour}" stroke-width="2"/>"#)?;
            writeln!(svg, r#"<text x="{}" y="58">{name}</text>"#, left + 30.0)?;
        }
        writeln!(svg, "</svg>")
    }
}
