// Gives a form its texts back when the visitor returns from its review.

/**
 * The browser restores none of them, because autocompletion would keep users' keys and values for good.
 * @param {HTMLFormElement} form
 */
function fieldsOf(form) {
  return [...form.querySelectorAll("input, textarea, select")].flatMap((field) => {
    const isInput = field instanceof HTMLInputElement && !["hidden", "file", "password"].includes(field.type);
    return isInput || field instanceof HTMLTextAreaElement || field instanceof HTMLSelectElement ? [field] : [];
  });
}

export function keepForms() {
  const form = document.querySelector("form.form");
  if (!(form instanceof HTMLFormElement)) return;
  form.addEventListener("submit", () => history.replaceState({ sent: [...new FormData(form)].filter(isText) }, ""));
  const [arrival] = performance.getEntriesByType("navigation");
  const isBack = arrival instanceof PerformanceNavigationTiming && arrival.type === "back_forward";
  if (!isBack || !history.state?.sent) return;

  const sent = new Map(history.state.sent);
  for (const field of fieldsOf(form)) {
    if (field instanceof HTMLInputElement && field.type === "checkbox") field.checked = sent.has(field.name);
    else field.value = sent.get(field.name) ?? "";
  }
}

/** @param {[string, FormDataEntryValue]} entry */
function isText([name, value]) {
  return name !== "token" && typeof value === "string";
}
