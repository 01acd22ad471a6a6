// Keep what was typed into a form until the server names that form as saved. drafts.py has the rules.
// A browser's storage reaches the disk, so it gets only ciphertext. The key needs both the page's secret and the author's salt.
"use strict";

(async ({ secret, author, session, path, hasSubject, answer }) => {
  const HOUR_MS = 3_600_000;
  const load = (storage, name) => JSON.parse(storage.getItem(name) ?? "[]");
  const formName = (form) => form.elements._form?.value ?? "";

  // All tabs share the salts. Removing one ends its author's drafts.
  const loadAuthors = () => load(localStorage, "pmp-authors").filter(({ seenAt }) => Date.now() < seenAt + HOUR_MS);
  const storeAuthors = (authors) => localStorage.setItem("pmp-authors", JSON.stringify(authors));
  const { salt, since } = loadAuthors().find((one) => one.author === author) ?? { salt: crypto.randomUUID(), since: Date.now() };
  const noteAuthor = () => storeAuthors([...loadAuthors().filter((one) => one.author !== author), { author, session, salt, since, seenAt: Date.now() }]);
  noteAuthor();
  for (const type of ["click", "input"]) document.addEventListener(type, noteAuthor);
  document.addEventListener("submit", ({ target }) => {
    if ((target.getAttribute("action") ?? path) === "/sign-out") storeAuthors(loadAuthors().filter((one) => one.session !== session));
  });

  // A visit is a stay on one page, together with the answers to its forms. It has the drafts, by the name of their form.
  // A redirect after Back or a reload clears the state of the history's entry, but keeps its key.
  const isNewEntry = performance.getEntriesByType("navigation")[0]?.type === "navigate";
  if (!history.state?.typed) history.replaceState({ typed: window.navigation?.currentEntry?.key ?? crypto.randomUUID() }, "");
  const entry = history.state.typed;
  const answered = JSON.parse(answer || "{}");
  const authors = loadAuthors();
  const visits = load(sessionStorage, "pmp-drafts").filter((one) => authors.some((other) => other.since === one.since && other.author === one.author));
  for (const one of visits) {
    if (one.author === author && one.path === answered.path) for (const name of answered.saved) delete one.drafts[name];
    if (isNewEntry) one.entries = one.entries.filter((other) => other !== entry);
    if (one.author !== author && one.entries.includes(entry)) one.isInterrupted = true; // Its session has ended.
  }
  const own = visits.filter((one) => one.author === author);
  const earlier = own.findLast((one) => one.entries.includes(entry));
  const isContinued = (one) =>
    hasSubject || (answered.path === path && one === own.at(-1)) || (one.isInterrupted && one.query === location.search);
  const query = location.search.replace(/[?&]_page=[\w.]+/, "");
  const visit = [earlier, ...own.toReversed().filter(isContinued)].find((one) => one?.path === path) ?? { author, since, path, entries: [], drafts: {} };
  Object.assign(visit, { query, isInterrupted: false, entries: [...new Set([...visit.entries, entry])] });
  // Of the visits without drafts, only each author's last one can still be continued.
  const isNeeded = (one) => Object.keys(one.drafts).length || (one.author !== author && one === visits.findLast((other) => other.author === one.author));
  const store = () => {
    try {
      sessionStorage.setItem("pmp-drafts", JSON.stringify([...visits.filter((one) => one !== visit && isNeeded(one)), visit]));
    } catch {
      sessionStorage.setItem("pmp-drafts", JSON.stringify([visit])); // It is full of older drafts.
    }
  };
  store();

  // Otherwise the browser itself would bring back names and choices after Back, even those of a saved form.
  addEventListener("pagehide", () => document.querySelectorAll("main form").forEach((form) => form.reset()));

  const fields = [...document.querySelectorAll("main form :is(input, textarea, select)[id]")].filter(
    (field) => !["hidden", "file"].includes(field.type) && !field.name.startsWith("secret-") && field.autocomplete !== "one-time-code",
  );
  const encode = (text) => new TextEncoder().encode(text);
  const digest = await crypto.subtle.digest("SHA-256", encode(secret + salt));
  const key = await crypto.subtle.importKey("raw", digest, "AES-GCM", false, ["encrypt", "decrypt"]);
  const isBox = (field) => ["checkbox", "radio"].includes(field.type);
  // A list may have changed meanwhile, so a box is known by its value, not by its place.
  const nameOf = (field) => JSON.stringify([field.name, isBox(field) && field.value]);
  const property = (field) => (isBox(field) ? "checked" : "value");
  const toText = (buffer) => btoa(Array.from(new Uint8Array(buffer), (byte) => String.fromCharCode(byte)).join(""));
  const toBytes = (text) => Uint8Array.from(atob(text), (character) => character.charCodeAt(0));
  // Only what the user changed: other fields show what the server knows now.
  const typed = {};

  const save = async (field) => {
    const { form } = field;
    const values = (typed[formName(form)] ??= {});
    for (const other of fields.filter((other) => other.name === field.name && other.form === form)) values[nameOf(other)] = other[property(other)];
    const inputs = new FormData(form);
    const draft = { values, shown: inputs.get("_shown"), entries: inputs.getAll("_text").map((name) => inputs.get(name)) };
    const iv = crypto.getRandomValues(new Uint8Array(12));
    const locked = await crypto.subtle.encrypt({ name: "AES-GCM", iv }, key, encode(JSON.stringify(draft)));
    visit.drafts[formName(form)] = { iv: toText(iv), locked: toText(locked) };
    store();
  };

  const showNotice = () => document.querySelector("main h1").after(document.getElementById("restored").content);
  const restore = (field, { values, shown }) => {
    if (field[property(field)] !== values[nameOf(field)]) showNotice();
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
    if (!box.value.includes(text.trim())) box.value = `${box.value}\n\n${text}`.trim();
    showNotice();
  };

  // If a reload has led to another page, that page shows the text.
  const shownVisits = new Set([visit, earlier ?? visit]);
  document.getElementById("restored").content.querySelector("button").addEventListener("click", () => {
    for (const one of shownVisits) one.drafts = {};
    store();
    location.replace(location.pathname + query);
  });
  // A report or a later step has taken the place of its form on purpose.
  const isResult = !hasSubject && query !== location.search;
  for (const one of shownVisits) {
    for (const [name, { iv, locked }] of Object.entries(one.drafts)) {
      const opened = await crypto.subtle.decrypt({ name: "AES-GCM", iv: toBytes(iv) }, key, toBytes(locked));
      const draft = JSON.parse(new TextDecoder().decode(opened));
      const edited = fields.filter((field) => one === visit && formName(field.form) === name && nameOf(field) in draft.values);
      if (one === visit) typed[name] = draft.values;
      // A refusal shows the user's text itself, with a colleague's changes, which the draft must not undo.
      const isRefusal = answered.path === path && answered.shown.includes(name);
      for (const field of edited) await (isRefusal ? save(field) : restore(field, draft));
      if (edited.length === 0 && !isResult) draft.entries.filter((text) => text.trim()).forEach(showEntry);
    }
  }
  document.addEventListener("input", ({ target }) => fields.includes(target) && save(target));
  // What scripts and autofill have entered, such as the secret of a link, which has left the address.
  const isUnsaved = (field) => "defaultValue" in field && !isBox(field) && field.value !== field.defaultValue;
  for (const field of fields.filter(isUnsaved)) await save(field);
})(document.currentScript.dataset);
