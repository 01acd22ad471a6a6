// Bring back what was typed, after Back or a reload. Browsers do not, because autocomplete is off for what may name a patient.
// Their storage reaches the disk, so it gets only ciphertext. The key is in the page, and ends with the session.
"use strict";

(async (hexKey) => {
  // Each entry of the history has its own drafts, by the name of their form. A new visit to the same address starts empty.
  const load = (entry) => JSON.parse(sessionStorage.getItem(entry) ?? "{}");
  const store = (entry, drafts) => {
    try {
      sessionStorage.setItem(entry, JSON.stringify(drafts));
    } catch {
      sessionStorage.clear(); // it is full of older entries
      sessionStorage.setItem(entry, JSON.stringify(drafts));
    }
  };
  // A redirect after Back or a reload clears the entry's state, but keeps its key.
  const isNewVisit = !history.state?.typed && performance.getEntriesByType("navigation")[0]?.type === "navigate";
  if (!history.state?.typed) history.replaceState({ typed: window.navigation?.currentEntry?.key ?? crypto.randomUUID() }, "");
  const entry = `pmp-typed-${history.state.typed}`;

  // The answer to a form inherits the drafts of the page's other forms. A confirmation ends the draft of the form itself.
  const submitted = load("pmp-submitted");
  sessionStorage.removeItem("pmp-submitted");
  if (isNewVisit) {
    const { [submitted.name]: own, ...others } = load(submitted.entry);
    const isConfirmed = document.querySelector("#notice") && !document.querySelector("[role=alert], #unsaved-text");
    if (own) store(submitted.entry, isConfirmed ? others : { ...others, [submitted.name]: { ...own, wasSubmitted: true } });
    sessionStorage.removeItem(entry);
    if (submitted.path === location.pathname && Object.keys(others).length) store(entry, others);
  }
  const formName = (form) => form.elements._form?.value ?? "";
  document.addEventListener("submit", ({ target }) => store("pmp-submitted", { entry, name: formName(target), path: location.pathname }));

  const fields = [...document.querySelectorAll("main form :is(input, textarea, select)[id]")].filter(
    (field) => !["hidden", "file"].includes(field.type) && !field.name.startsWith("secret-") && field.autocomplete !== "one-time-code",
  );
  const bytes = Uint8Array.from(hexKey.match(/../g), (pair) => parseInt(pair, 16));
  const key = await crypto.subtle.importKey("raw", bytes, "AES-GCM", false, ["encrypt", "decrypt"]);
  const isBox = (field) => ["checkbox", "radio"].includes(field.type);
  // A list may have changed meanwhile, so a box is known by its value, not by its place.
  const nameOf = (field) => JSON.stringify([field.name, isBox(field) && field.value]);
  const property = (field) => (isBox(field) ? "checked" : "value");
  const toText = (buffer) => btoa(Array.from(new Uint8Array(buffer), (byte) => String.fromCharCode(byte)).join(""));
  const toBytes = (text) => Uint8Array.from(atob(text), (character) => character.charCodeAt(0));
  // Only what the user changed: other fields show what the server knows now.
  const typed = {};

  const save = async (field) => {
    if (!fields.includes(field)) return;
    const { form } = field;
    const values = (typed[formName(form)] ??= {});
    for (const other of fields.filter((other) => other.name === field.name && other.form === form)) values[nameOf(other)] = other[property(other)];
    const inputs = new FormData(form);
    const draft = { values, shown: inputs.get("_shown"), entries: inputs.getAll("_text").map((name) => inputs.get(name)) };
    const iv = crypto.getRandomValues(new Uint8Array(12));
    const locked = await crypto.subtle.encrypt({ name: "AES-GCM", iv }, key, new TextEncoder().encode(JSON.stringify(draft)));
    store(entry, { ...load(entry), [formName(form)]: { iv: toText(iv), locked: toText(locked) } });
  };

  const restore = (field, { values, shown }) => {
    field[property(field)] = values[nameOf(field)];
    // The user now sees the current records, unless the draft covers a changed value or confirms the earlier ones.
    const input = field.form.elements._shown;
    const [before, now] = [shown, input?.value].map((query) => new URLSearchParams(query ?? "").get(field.name.split("-")[0]));
    if (input && shown && (before !== now || (field.checked && field.required))) input.value = shown;
    if (field[property(field)]) field.closest("details")?.setAttribute("open", "");
    field.form.dispatchEvent(new Event("restored", { bubbles: true }));
  };

  const showEntry = (text) => {
    if (!document.getElementById("unsaved-text")) document.querySelector("main h1").after(document.getElementById("unsaved").content);
    const box = document.getElementById("unsaved-text");
    box.value = `${box.value}\n\n${text}`.trim();
  };

  for (const [name, { iv, locked, wasSubmitted }] of Object.entries(load(entry))) {
    const opened = await crypto.subtle.decrypt({ name: "AES-GCM", iv: toBytes(iv) }, key, toBytes(locked)).catch(() => null);
    if (!opened) continue; // it is another session's
    const draft = JSON.parse(new TextDecoder().decode(opened));
    typed[name] = draft.values;
    const edited = fields.filter((field) => formName(field.form) === name && nameOf(field) in draft.values);
    for (const field of edited) restore(field, draft);
    if (edited.length === 0 && !wasSubmitted) draft.entries.filter((text) => text.trim()).forEach(showEntry);
  }
  document.addEventListener("input", ({ target }) => save(target));
  // What scripts and autofill have entered, such as the secret of a link, which has left the address.
  const isUnsaved = (field) => "defaultValue" in field && !isBox(field) && field.value !== field.defaultValue;
  for (const field of fields.filter(isUnsaved)) await save(field);
})(document.currentScript.dataset.key);
