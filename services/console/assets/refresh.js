// Keeps live pages current, and searches their tables while the visitor types. Only what differs is replaced, so the
// focus, the selection and the scroll position stay.

import { around, load, part, pause } from "./page.js";

const TYPING_MS = 150;

let latest = new AbortController();

/**
 * Makes a node like its counterpart in a fresh page.
 * @param {ChildNode} old
 * @param {ChildNode} fresh
 */
function morph(old, fresh) {
  if (old.isEqualNode(fresh)) return;
  if (!(old instanceof Element && fresh instanceof Element) || old.tagName !== fresh.tagName) {
    old.replaceWith(fresh);
    return;
  }
  for (const name of new Set([...old.getAttributeNames(), ...fresh.getAttributeNames()])) {
    const value = fresh.getAttribute(name);
    if (name === "open" || value === old.getAttribute(name)) continue;
    if (value === null) old.removeAttribute(name);
    else old.setAttribute(name, value);
  }
  const olds = [...old.childNodes];
  for (const child of [...fresh.childNodes]) {
    const counterpart = olds.shift();
    if (counterpart) morph(counterpart, child);
    else old.append(child);
  }
  for (const child of olds) child.remove();
}

async function refresh() {
  latest.abort();
  latest = new AbortController();
  try {
    const { page } = await load(location.href, { signal: latest.signal });
    const focused = document.activeElement;
    morph(part(document, "#content"), part(page, "#content"));
    // A notice that comes or goes shifts the blocks below it.
    const field = focused?.id ? document.getElementById(focused.id) : null;
    if (field instanceof HTMLInputElement && field !== focused) {
      field.focus();
      field.setSelectionRange(field.value.length, field.value.length);
    }
  } catch {
    // `load` has shown the failure, and the next refresh tries again.
  }
}

export async function keepCurrent() {
  let timer = 0;
  document.addEventListener("input", (event) => {
    const form = around(event, "form.find");
    if (!(form instanceof HTMLFormElement)) return;
    const address = new URL(location.pathname, location.href);
    for (const [name, value] of new FormData(form)) if (value) address.searchParams.append(name, String(value));
    history.replaceState(null, "", address);
    clearTimeout(timer);
    timer = setTimeout(refresh, TYPING_MS);
  });
  const interval = () => Number(part(document, "#content").dataset.refresh);
  while (interval()) {
    await pause(interval());
    if (getSelection()?.isCollapsed !== false) await refresh();
  }
}
