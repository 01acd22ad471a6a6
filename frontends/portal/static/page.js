// For all pages, also those of a launch. So it uses no storage: a frame may have none, and a window shares the portal's.
"use strict";

// Some browsers keep a page in memory for Back despite no-store. Only the server knows whether it may still be seen.
addEventListener("pagehide", (event) => event.persisted && document.body.replaceChildren());
addEventListener("pageshow", (event) => event.persisted && location.reload());

for (const button of document.querySelectorAll("[data-print]")) {
  button.hidden = false;
  button.addEventListener("click", () => print());
}

// A launch's report leaves the screen when its session ends. Timers stand still while a computer sleeps, so the clock decides.
const { seconds, page } = document.currentScript.dataset;
if (seconds) {
  const endsAt = Date.now() + seconds * 1000;
  const timer = setInterval(() => {
    if (Date.now() < endsAt + 2000) return;
    clearInterval(timer);
    location.replace(page);
  }, 1000);
}
