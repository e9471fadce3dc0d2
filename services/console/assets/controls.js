// The theme, the copy button, menus, and `/` for the search.

import { around, part } from "./page.js";

function switchTheme() {
  const root = document.documentElement;
  const isDark = root.dataset.theme
    ? root.dataset.theme === "dark"
    : matchMedia("(prefers-color-scheme: dark)").matches;
  root.dataset.theme = isDark ? "light" : "dark";
  // biome-ignore lint/suspicious/noDocumentCookie: the Cookie Store API needs HTTPS.
  document.cookie = `thalweg_theme=${root.dataset.theme}; Path=${new URL(document.baseURI).pathname}; Max-Age=31536000; SameSite=Lax`;
}

/** @param {HTMLElement} button */
async function copy(button) {
  const command = part(document, ".command code");
  getSelection()?.selectAllChildren(command);
  await navigator.clipboard.writeText(command.textContent ?? "");
  button.textContent = "Copied";
}

/** @param {Element | null} except */
function closeMenus(except) {
  for (const menu of document.querySelectorAll(".menu[open]")) if (menu !== except) menu.removeAttribute("open");
}

export function addControls() {
  document.addEventListener("click", (event) => {
    closeMenus(around(event, ".menu"));
    if (around(event, "#theme")) switchTheme();
    const button = around(event, "[data-copy]");
    if (button) copy(button);
  });
  document.addEventListener("keydown", (event) => {
    if (event.key === "Escape") closeMenus(null);
    const search = document.querySelector("input[type=search]");
    if (event.key === "/" && search instanceof HTMLElement && !around(event, "input, textarea, select")) {
      event.preventDefault();
      search.focus();
    }
  });
  // A second click would repeat a change.
  document.addEventListener("submit", (event) => {
    const form = around(event, "form.review");
    if (form?.ariaBusy) event.preventDefault();
    else if (form) form.ariaBusy = "true";
  });
  addEventListener("pageshow", () => document.querySelector("form.review")?.removeAttribute("aria-busy"));
}
