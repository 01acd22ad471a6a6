// Register a user over HTTP. Requires Node.js 26, and no packages.
// node --env-file=.local/env examples/register.mjs
const { ENTRANCE_URL, RABBITMQ_USER, RABBITMQ_PASSWORD } = process.env
const id = `REG-${Date.now()}`
const response = await fetch(`${ENTRANCE_URL}/messages/registration.submitted`, {
  method: "POST",
  headers: {
    "Authorization": "Basic " + Buffer.from(`${RABBITMQ_USER}:${RABBITMQ_PASSWORD}`).toString("base64"),
    "Content-Type": "application/json",
    "Idempotency-Key": id, // If you get no response, it is safe to resend the same body with the same key.
  },
  body: JSON.stringify({
    registration_id: id,
    email: `${id.toLowerCase()}@example.org`,
    password: "a Long-enough secret!", // The HTTP API encrypts the password before it reaches RabbitMQ.
    role: "Pharmacist",
    applicant: {
      first_name: "Robin", last_name: "Example", date_of_birth: "1980-01-31", phone: "860-555-0123",
      employer_name: "Elm Street Pharmacy", employer_address: "12 Elm Street, Hartford", license_number: "PCT.0012345",
    },
    consent: { terms_version: "2026-01", agreed_at: new Date().toISOString() },
  }),
})
const answer = await response.json()
console.log(response.ok ? answer.status : answer.title)
for (const fault of answer.faults ?? []) console.log(`- ${fault.field} ${fault.text}`)
