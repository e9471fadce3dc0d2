// Shows a chart's values under the pointer, or at the point that the arrow keys choose.

import { around } from "./page.js";

/** @typedef {{ place: number, time: string, values: string[] }} Point */

const marker = Object.assign(document.createElement("div"), { className: "marker", hidden: true, role: "status" });
let shown = 0;

/**
 * @param {HTMLElement} plot
 * @returns {Point[]}
 */
function pointsOf(plot) {
  return (plot.dataset.points ?? "").split(";").map((point) => {
    const [place, time = "", ...values] = point.split("|");
    return { place: Number(place), time, values };
  });
}

/**
 * @param {string} tag
 * @param {string} className
 * @param {(string | Node)[]} children
 */
function element(tag, className, ...children) {
  const made = Object.assign(document.createElement(tag), { className });
  made.append(...children);
  return made;
}

/**
 * @param {HTMLElement} plot
 * @param {number} index
 */
function show(plot, index) {
  const points = pointsOf(plot);
  shown = Math.max(0, Math.min(index, points.length - 1));
  const point = points[shown];
  if (!point) return;
  const labels = plot.closest("figure")?.querySelectorAll(".legend span") ?? [];
  const lines = [...labels].map((label, line) =>
    element("li", `series-${line + 1}`, `${label.textContent} `, element("b", "", point.values[line] ?? "")),
  );
  marker.replaceChildren(
    element("div", point.place > 0.5 ? "left" : "right", `${point.time} UTC`, element("ul", "legend", ...lines)),
  );
  const box = plot.getBoundingClientRect();
  marker.style.left = `${scrollX + box.left + point.place * box.width}px`;
  marker.style.top = `${scrollY + box.top}px`;
  marker.style.height = `${box.height}px`;
  marker.hidden = false;
}

export function showChartValues() {
  document.body.append(marker);
  document.addEventListener("pointermove", (event) => {
    const plot = around(event, ".plot");
    marker.hidden = !plot;
    if (!plot) return;
    const box = plot.getBoundingClientRect();
    const distances = pointsOf(plot).map((point) => Math.abs(point.place - (event.clientX - box.left) / box.width));
    show(plot, distances.indexOf(Math.min(...distances)));
  });
  document.addEventListener("focusin", (event) => {
    const plot = around(event, ".plot:focus-visible");
    marker.hidden = true;
    if (plot) show(plot, Number.POSITIVE_INFINITY);
  });
  document.addEventListener("keydown", (event) => {
    const plot = around(event, ".plot");
    if (plot && event.key.startsWith("Arrow")) {
      event.preventDefault();
      show(plot, shown + (["ArrowLeft", "ArrowDown"].includes(event.key) ? -1 : 1));
    }
  });
}
