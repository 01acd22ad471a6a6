// Bring back what was typed, after Back or a reload. Browsers do not, because autocomplete is off for what may name a patient.
// Their storage reaches the disk, so it gets only ciphertext. The key is in the page, and ends with the session.
"use strict";

(async (hexKey) => {
  const fields = [...document.querySelectorAll("main form :is(input, textarea, select)[id]")].filter(
    (field) => !["hidden", "file"].includes(field.type) && !field.name.startsWith("secret-") && field.autocomplete !== "one-time-code",
  );
  if (fields.length === 0) return;
  // The text belongs to this entry of the history. A new visit to the same address starts empty.
  if (!history.state?.typed) history.replaceState({ typed: crypto.randomUUID() }, "");
  const entry = `pmp-typed-${history.state.typed}`;
  const bytes = Uint8Array.from(hexKey.match(/../g), (pair) => parseInt(pair, 16));
  const key = await crypto.subtle.importKey("raw", bytes, "AES-GCM", false, ["encrypt", "decrypt"]);
  const isBox = (field) => ["checkbox", "radio"].includes(field.type);
  // A list may have changed meanwhile, so a box is known by its value, not by its place.
  const nameOf = (field) => JSON.stringify([field.form.elements._form?.value, field.name, isBox(field) && field.value]);
  const property = (field) => (isBox(field) ? "checked" : "value");
  const toText = (buffer) => btoa(Array.from(new Uint8Array(buffer), (byte) => String.fromCharCode(byte)).join(""));
  const toBytes = (text) => Uint8Array.from(atob(text), (character) => character.charCodeAt(0));
  // Only what the user changed: other fields show what the server knows now.
  const typed = {};

  const save = async (field) => {
    if (!fields.includes(field)) return;
    for (const other of fields.filter(({ name, form }) => name === field.name && form === field.form)) {
      typed[nameOf(other)] = other[property(other)];
    }
    // What was typed rests on the records that the page showed then, so the portal must compare with those.
    const shown = field.form.elements._shown;
    if (shown) typed[nameOf(shown)] = shown.value;
    const iv = crypto.getRandomValues(new Uint8Array(12));
    const locked = await crypto.subtle.encrypt({ name: "AES-GCM", iv }, key, new TextEncoder().encode(JSON.stringify(typed)));
    const stored = `${toText(iv)} ${toText(locked)}`;
    try {
      sessionStorage.setItem(entry, stored);
    } catch {
      sessionStorage.clear(); // it is full of older entries
      sessionStorage.setItem(entry, stored);
    }
  };

  const restore = async (stored) => {
    const [iv, locked] = stored.split(" ").map(toBytes);
    Object.assign(typed, JSON.parse(new TextDecoder().decode(await crypto.subtle.decrypt({ name: "AES-GCM", iv }, key, locked))));
    for (const field of fields.filter((field) => nameOf(field) in typed)) {
      field[property(field)] = typed[nameOf(field)];
      const shown = field.form.elements._shown;
      if (shown) shown.value = typed[nameOf(shown)] ?? shown.value;
      if (field[property(field)]) field.closest("details")?.setAttribute("open", "");
      field.form.dispatchEvent(new Event("restored", { bubbles: true }));
    }
  };

  const stored = sessionStorage.getItem(entry);
  if (stored) await restore(stored).catch(() => sessionStorage.removeItem(entry)); // it is another session's
  document.addEventListener("input", ({ target }) => save(target));
  // What scripts and autofill have entered, such as the secret of a link, which has left the address.
  for (const field of fields.filter((field) => "defaultValue" in field && !isBox(field) && field.value !== field.defaultValue)) await save(field);
})(document.currentScript.dataset.key);
