// Check a message, or send it with the user's own login.
const form = document.querySelector(".try")
const shown = form.querySelector(".answer")
let sent = {}

form.addEventListener("submit", async event => {
  event.preventDefault()
  const { body, user, password } = form.elements
  const isCheck = event.submitter.name === "check"
  const headers = { "Content-Type": form.dataset.type }
  if (!isCheck) {
    // The same text again is the same message.
    if (sent.body !== body.value) sent = { body: body.value, key: crypto.randomUUID() }
    headers["Idempotency-Key"] = sent.key
    headers.Authorization = "Basic " + btoa(String.fromCharCode(...new TextEncoder().encode(`${user.value}:${password.value}`)))
  }
  let text, isGood = false
  try {
    const answer = await fetch(`/messages/${form.dataset.kind}${isCheck ? "?check" : ""}`, { method: "POST", headers, body: body.value })
    const found = await answer.json()
    text = `${answer.status} ${answer.statusText}\n${JSON.stringify(found, null, 2)}`
    isGood = answer.ok && ["accepted", "waiting"].includes(found.status)
  } catch {
    text = "The system is not responding. Please try again."
  }
  shown.textContent = text
  shown.dataset.good = isGood
  shown.hidden = false
  shown.focus()
})
