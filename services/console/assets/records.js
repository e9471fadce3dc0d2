// Follows the steps of a search or a live view, and unfolds records in their list.

import { around, load, part, pause } from "./page.js";

const PAGE_ROWS = 50;
const LIVE_ROWS_MAX = 500;
const LIVE_SECONDS = 1;

let running = new AbortController();
let skipped = 0;

const list = () => part(document, "#records");
const rows = () => list().querySelectorAll(".card > .scroll > table > tbody > tr:not(.unfolded):not(.unfolded tr)");

/**
 * Takes a step's rows, and everything that describes the search.
 * @param {Document} page
 */
function takeStep(page) {
  const step = page.querySelector("#records");
  if (!(step instanceof HTMLElement)) {
    part(document, "#notices").replaceChildren(...page.querySelectorAll("#content > .notice"));
    throw new Error("the step has failed");
  }
  const [body, found] = [part(list(), "tbody"), [...part(step, "tbody").children]];
  if (step.dataset.state === "live") {
    for (const row of found) row.classList.add("arrived");
    body.prepend(...found);
    while (body.children.length > LIVE_ROWS_MAX) body.lastElementChild?.remove();
    skipped += Number(step.dataset.skipped);
  } else {
    body.append(...found);
  }
  list().dataset.state = step.dataset.state;
  for (const selector of ["#notices", "#status", "progress"]) part(list(), selector).replaceWith(part(step, selector));
  const [next, link] = [step.querySelector("#next"), part(document, "#next")];
  if (next) link.setAttribute("href", next.getAttribute("href") ?? "");
  if (next) link.textContent = next.textContent;
  else link.remove();
  const count = rows().length;
  part(document, "#count").textContent = `${count.toLocaleString("en")} record${count === 1 ? "" : "s"}`;
  if (skipped) part(document, "#status").append(`, ${skipped.toLocaleString("en")} offsets skipped to keep up`);
}

/**
 * Takes steps until the list has this many rows, or until the visitor stops it. A live view never has enough.
 * @param {number} wanted
 */
async function follow(wanted) {
  running.abort();
  running = new AbortController();
  const [{ signal }, stop, isLive] = [running, part(document, "#stop"), list().dataset.state === "live"];
  stop.hidden = false;
  list().classList.add("running");
  while (!signal.aborted && document.querySelector("#next") && (isLive || rows().length < wanted)) {
    try {
      if (isLive) await pause(LIVE_SECONDS);
      const address = new URL(part(document, "#next").getAttribute("href") ?? "", document.baseURI);
      address.searchParams.set("step", String(isLive ? PAGE_ROWS : wanted - rows().length));
      takeStep((await load(address, { signal })).page);
    } catch {
      // The page shows the failure. A live view outlasts it.
      if (!isLive) break;
    }
  }
  if (!signal.aborted) halt();
}

function halt() {
  running.abort();
  const stop = part(document, "#stop");
  const hadFocus = document.activeElement === stop;
  stop.hidden = true;
  list().classList.remove("running");
  if (hadFocus) document.getElementById("next")?.focus({ preventScroll: true });
}

/** @param {HTMLElement} row */
async function unfold(row) {
  const [link, below] = [part(row, "a"), row.nextElementSibling];
  link.ariaExpanded = String(link.ariaExpanded !== "true");
  if (below?.classList.contains("unfolded")) return below.remove();
  const cell = Object.assign(document.createElement("td"), { colSpan: row.children.length });
  const unfolded = Object.assign(document.createElement("tr"), { className: "unfolded" });
  unfolded.append(cell);
  row.after(unfolded);
  const { page } = await load(link.getAttribute("href") ?? "");
  const own = Object.assign(document.createElement("a"), {
    href: link.getAttribute("href"),
    textContent: "This record's own page",
  });
  cell.append(page.querySelector(".record") ?? part(page, ".notice"), own);
}

export function followRecords() {
  if (!document.querySelector("#records")) return;
  list().addEventListener("click", (event) => {
    if (event.ctrlKey || event.metaKey || event.shiftKey) return;
    if (around(event, "#stop")) halt();
    const [next, row] = [around(event, "#next"), around(event, "tbody tr")];
    if (next) follow((Math.floor(rows().length / PAGE_ROWS) + 1) * PAGE_ROWS);
    else if (row && !around(event, ".unfolded") && getSelection()?.isCollapsed !== false) unfold(row);
    else return;
    event.preventDefault();
  });
  if (["searching", "live"].includes(list().dataset.state ?? "")) follow(PAGE_ROWS);
}
