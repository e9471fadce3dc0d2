//! The stylesheet, the scripts and the icons. Their address changes with their content, so browsers keep them.

use std::sync::LazyLock;

use hyper::header::CACHE_CONTROL;
use ring::digest::{Context, SHA256};
use thalweg_text::encoding::hex;

use super::Reply;

macro_rules! assets {
    ($($name:literal),*) => { [$(($name, include_str!(concat!("../../assets/", $name)))),*] };
}

const ASSETS: [(&str, &str); 10] = assets![
    "console.css",
    "icon.svg",
    "icons.svg",
    "main.js",
    "chart.js",
    "controls.js",
    "page.js",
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
    let (_, content) = ASSETS.iter().find(|(known, _)| *known == name)?;
    let media_type = match name.rsplit_once('.')?.1 {
        "css" => "text/css; charset=utf-8",
        "js" => "text/javascript; charset=utf-8",
        _ => "image/svg+xml",
    };
    let reply = Reply::whole(media_type, *content);
    Some(if folder == *FOLDER { reply.header(CACHE_CONTROL, "max-age=31536000, immutable") } else { reply })
}
