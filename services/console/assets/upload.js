// Sends a form's file as the request's body, for its review and again for the change.

import { around, part } from "./page.js";

/** @type {File | undefined} */
let file;

/**
 * @param {HTMLFormElement} form
 * @param {HTMLElement | null} submitter
 */
async function send(form, submitter) {
  const [fields, address] = [new FormData(form, submitter), new URL(form.action)];
  const token = String(fields.get("token"));
  fields.delete("token");
  for (const [name, value] of fields) {
    if (value instanceof File) file = value;
    address.searchParams.set(name, value instanceof File ? value.name : value);
  }
  form.ariaBusy = "true";
  // Following the redirect here would use up the message of the outcome.
  const response = await fetch(address, {
    method: "POST",
    body: file,
    headers: { "X-Thalweg-Token": token },
    redirect: "manual",
  });
  if (response.type === "opaqueredirect") return location.assign(part(form, "a.button").getAttribute("href") ?? "");
  const page = new DOMParser().parseFromString(await response.text(), "text/html");
  part(document, "#content").replaceWith(part(page, "#content"));
  part(document, "main").focus();
}

/** @param {string} message */
function complain(message) {
  const input = part(document, "input[type=file]");
  if (input instanceof HTMLInputElement) {
    input.setCustomValidity(message);
    input.reportValidity();
  }
}

export function sendUploads() {
  document.addEventListener("change", (event) => {
    const input = around(event, "input[type=file]");
    const chosen = input instanceof HTMLInputElement ? input.files?.[0] : undefined;
    if (!chosen) return;
    complain(chosen.size > 16 * 2 ** 20 ? "The file is larger than 16 MiB. `thalweg produce` reads any size." : "");
    const kind = part(document, "select[name=kind]");
    if (kind instanceof HTMLSelectElement && /\.[ct]sv$/i.test(chosen.name)) kind.value = "csv";
  });
  document.addEventListener("submit", (event) => {
    const form = around(event, "form[data-upload]");
    if (!(form instanceof HTMLFormElement) || event.defaultPrevented) return;
    event.preventDefault();
    send(form, event.submitter).catch(() => {
      part(document, "#offline").hidden = false;
      form.ariaBusy = null;
    });
  });
}
