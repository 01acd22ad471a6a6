// Every page works without this script. It saves pasting a link, and warns before the session ends.
"use strict";

// The secret of a link follows "#", which no server receives.
const link = document.querySelector("[data-link]");
if (link) {
  const input = link.querySelector("input");
  if (/^#[\w-]{20,}$/.test(location.hash)) {
    input.value = location.hash.slice(1);
    history.replaceState(null, "", location.pathname + location.search);
  }
  link.hidden = input.value !== "" && !link.classList.contains("wrong");
}

for (const button of document.querySelectorAll("[data-print]")) {
  button.hidden = false;
  button.addEventListener("click", () => print());
}

const warning = document.getElementById("time-out");
if (warning) {
  const WARNING_MS = 120_000;
  // The time is compared with the clock, because timers stand still while a computer sleeps.
  let endsAt = Date.now() + warning.dataset.seconds * 1000;
  let isWarned = false;
  const timer = setInterval(() => {
    if (Date.now() > endsAt + 2000) {
      clearInterval(timer);
      location.replace(location.pathname + location.search);
    } else if (Date.now() > endsAt - WARNING_MS && !isWarned) {
      isWarned = true;
      warning.showModal();
    }
  }, 1000);
  warning.addEventListener("close", async () => {
    const leftMs = (await (await fetch("/stay")).json()) * 1000;
    endsAt = Date.now() + leftMs;
    isWarned = leftMs <= WARNING_MS;
  });
}
