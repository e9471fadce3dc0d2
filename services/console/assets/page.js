// Loads pages of the console, and finds their parts.

/**
 * An element that the server's template always has.
 * @param {ParentNode} parent
 * @param {string} selector
 * @returns {HTMLElement}
 */
export function part(parent, selector) {
  const found = parent.querySelector(selector);
  if (!(found instanceof HTMLElement)) throw new Error(`the page has no ${selector}`);
  return found;
}

/**
 * The nearest element around an event's target.
 * @param {Event} event
 * @param {string} selector
 * @returns {HTMLElement | null}
 */
export function around(event, selector) {
  const found = event.target instanceof Element ? event.target.closest(selector) : null;
  return found instanceof HTMLElement ? found : null;
}

/**
 * A page, also one that explains an error. After the session's end, the browser goes to the login instead.
 * @param {string | URL} address
 * @param {RequestInit} [options]
 * @returns {Promise<{ page: Document, response: Response }>}
 */
export async function load(address, options = {}) {
  const offline = part(document, "#offline");
  try {
    const response = await fetch(address, { ...options, headers: { ...options.headers, "X-Thalweg-Script": "1" } });
    if (response.status === 401) location.reload();
    const page = new DOMParser().parseFromString(await response.text(), "text/html");
    part(page, "#content");
    offline.hidden = true;
    return { page, response };
  } catch (error) {
    offline.hidden = options.signal?.aborted ?? false;
    throw error;
  }
}

/**
 * Resolves after a time, and not while the page is hidden.
 * @param {number} seconds
 * @returns {Promise<void>}
 */
export async function pause(seconds) {
  await new Promise((resolve) => setTimeout(resolve, seconds * 1000));
  if (document.hidden)
    await new Promise((resolve) => document.addEventListener("visibilitychange", resolve, { once: true }));
}
