// Update the changing parts of a page every 5 seconds. What a person reads by keyboard or types is left alone.
// A library such as htmx would need a looser Content Security Policy.
const pause = document.getElementById("pause");
const updates = document.getElementById("updates");
const outdated = document.getElementById("outdated");
let isPaused = false;

function show() {
  pause.textContent = isPaused ? "Resume updates" : "Pause updates";
  updates.textContent = isPaused ? "Updates are paused." : "This page refreshes automatically.";
}

async function refresh() {
  if (isPaused || document.hidden) return;
  let page;
  try {
    const answer = await fetch(location.href, { headers: { "X-Refresh": "1" }, signal: AbortSignal.timeout(20000) });
    if (!answer.ok && answer.status !== 400) throw new Error(answer.status);
    page = new DOMParser().parseFromString(await answer.text(), "text/html");
  } catch {
    outdated.hidden = false;
    return;
  }
  outdated.hidden = true;
  document.title = page.title;
  for (const old of document.querySelectorAll("[data-live]")) {
    const fresh = page.getElementById(old.id);
    if (fresh && !old.contains(document.activeElement) && fresh.innerHTML !== old.innerHTML) {
      old.replaceChildren(...fresh.childNodes);
    }
  }
}

if (pause) {
  pause.hidden = updates.hidden = false;
  show();
  pause.addEventListener("click", () => { isPaused = !isPaused; show(); });
  setInterval(refresh, 5000);
}
