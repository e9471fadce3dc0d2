//! The stylesheet, the scripts and the icons. Their address changes with their content, so browsers keep them.

use std::sync::LazyLock;

use bytes::Bytes;
use hyper::header::CACHE_CONTROL;
use ring::digest::{Context, SHA256};
use thalweg_text::encoding::{from_hex, hex};

use super::Reply;

macro_rules! assets {
    ($($name:literal),*) => { [$(($name, include_str!(concat!("../../assets/", $name)))),*] };
}

const ASSETS: [(&str, &str); 11] = assets![
    "console.css",
    "icon.svg",
    "icons.svg",
    "main.js",
    "chart.js",
    "controls.js",
    "page.js",
    "forms.js",
    "records.js",
    "refresh.js",
    "upload.js"
];

/// Their folder, relative to the base.
pub(crate) static FOLDER: LazyLock<String> = LazyLock::new(|| {
    let mut digest = Context::new(&SHA256);
    ASSETS.iter().for_each(|(_, content)| digest.update(content.as_bytes()));
    format!("assets/{:.12}", hex(digest.finish().as_ref()))
});

/// During an upgrade, a page of another node can name another folder. That response must not be kept.
pub(super) fn find(path: &str) -> Option<Reply> {
    let (folder, name) = path.rsplit_once('/').filter(|_| path.starts_with("assets/"))?;
    let content = match ASSETS.iter().find(|(known, _)| *known == name) {
        Some((_, content)) => Bytes::from(*content),
        None => colors(name.strip_suffix(".css")?)?.into(),
    };
    let media_type = match name.rsplit_once('.')?.1 {
        "css" => "text/css; charset=utf-8",
        "js" => "text/javascript; charset=utf-8",
        _ => "image/svg+xml",
    };
    let reply = Reply::whole(media_type, content);
    Some(if folder == *FOLDER { reply.header(CACHE_CONTROL, "max-age=31536000, immutable") } else { reply })
}

/// The stylesheet for a cluster's colour. The content security policy allows none within a page.
fn colors(digits: &str) -> Option<String> {
    /// Above this relative luminance, black has more contrast than white (WCAG 2).
    const DARK_MAX: f64 = 0.179;

    let channels = <[u8; 3]>::try_from(from_hex(digits.as_bytes())?).ok()?;
    let [red, green, blue] = channels.map(|channel| ((f64::from(channel) / 255.0 + 0.055) / 1.055).powf(2.4));
    let text = if 0.2126 * red + 0.7152 * green + 0.0722 * blue > DARK_MAX { "#000" } else { "#fff" };
    Some(format!(":root {{ --cluster: #{}; --on-cluster: {text}; }}\n", hex(&channels)))
}
