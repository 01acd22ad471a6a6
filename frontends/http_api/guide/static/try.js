// Check a message, or send it with the user's own login.
const panel = document.querySelector(".try")
const shown = panel.querySelector(".answer")
let sent = {}

panel.addEventListener("submit", async event => {
  event.preventDefault()
  const { body } = document.forms.check.elements
  const { user, password } = document.forms.send.elements
  const isCheck = event.target === document.forms.check
  const headers = { "Content-Type": panel.dataset.type }
  if (!isCheck) {
    // The same text again is the same message.
    if (sent.body !== body.value) sent = { body: body.value, key: crypto.randomUUID() }
    headers["Idempotency-Key"] = sent.key
    headers.Authorization = "Basic " + btoa(String.fromCharCode(...new TextEncoder().encode(`${user.value}:${password.value}`)))
  }
  let text, isGood = false
  try {
    // Unless credentials are omitted, a 401 opens the browser's own login prompt.
    const request = { method: "POST", headers, body: body.value, credentials: "omit" }
    const answer = await fetch(`/messages/${panel.dataset.kind}${isCheck ? "?check" : ""}`, request)
    const poll = answer.status === 202 ? `Location: ${answer.headers.get("Location")}\n` : ""
    const found = await answer.json()
    text = `${answer.status} ${answer.statusText}\n${poll}${JSON.stringify(found, null, 2)}`
    isGood = found.status === "accepted"
  } catch {
    text = "The system is not responding. Please try again."
  }
  shown.textContent = text
  shown.dataset.good = isGood
  shown.hidden = false
  shown.focus()
})
