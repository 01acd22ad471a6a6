// Every page works without this script. It saves pasting a link, shows passwords, and warns before the session ends.
"use strict";

// The secret of a link follows "#", which no server receives.
const link = document.querySelector("[data-link]");
if (link) {
  const input = link.querySelector("input");
  if (/^#[\w-]{20,}$/.test(location.hash)) {
    input.value = location.hash.slice(1);
    history.replaceState(null, "", location.pathname + location.search);
  }
  const hideIfFilled = () => (link.hidden = input.value !== "" && !link.classList.contains("wrong"));
  hideIfFilled();
  input.form.addEventListener("restored", hideIfFilled);
}

for (const input of document.querySelectorAll("input[type=password]")) {
  const button = Object.assign(document.createElement("button"), { type: "button", className: "link reveal" });
  const show = (isShown) => {
    input.type = isShown ? "text" : "password";
    button.textContent = isShown ? "Hide password" : "Show password";
  };
  show(false);
  input.spellcheck = false;
  input.autocapitalize = "none";
  button.setAttribute("aria-controls", input.id);
  button.addEventListener("click", () => show(input.type === "password"));
  input.form.addEventListener("submit", () => show(false)); // or the browser would save it as ordinary text
  input.after(button);
}

// The second click of a double click can arrive after the next page has, and would press a button that nobody has seen.
document.addEventListener("click", (event) => {
  if (event.detail > 1 && event.target.closest("button")?.type === "submit") event.preventDefault();
});

const session = document.currentScript.dataset.session;
localStorage.setItem("pmp-session", session);

const warning = document.getElementById("time-out");
if (warning) {
  const WARNING_MS = 120_000;
  const isCurrent = () => localStorage.getItem("pmp-session") === session;
  // The tabs of a session share its end. Otherwise each would reload at its own time, and so keep it alive for the others.
  let endsAt;
  const lastsFor = (seconds) => {
    endsAt = Date.now() + seconds * 1000;
    if (isCurrent()) localStorage.setItem("pmp-ends-at", endsAt);
  };
  let warnedOf = 0;
  // The page must leave the screen, also when another tab signs out. typed.js has its text.
  const leave = () => {
    clearInterval(timer);
    location.reload();
  };
  addEventListener("storage", () => isCurrent() || leave());
  lastsFor(warning.dataset.seconds);
  // The end is compared with the clock, because timers stand still while a computer sleeps.
  const timer = setInterval(() => {
    if (isCurrent()) endsAt = Number(localStorage.getItem("pmp-ends-at"));
    if (Date.now() > endsAt + 2000) {
      leave();
    } else if (Date.now() > endsAt - WARNING_MS && Math.abs(endsAt - warnedOf) > 5000) {
      warnedOf = endsAt;
      warning.showModal();
    }
  }, 1000);
  const stay = async () => lastsFor(isCurrent() ? await (await fetch("/stay")).json() : warning.dataset.seconds);
  warning.addEventListener("close", stay);
  // Typing is activity, so a long text does not outlast the session.
  let toldAt = Date.now();
  document.addEventListener("input", () => {
    if (Date.now() > toldAt + 60_000) {
      toldAt = Date.now();
      stay();
    }
  });
}
