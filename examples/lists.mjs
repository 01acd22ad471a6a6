// Read a list over HTTP as a portal does, and print its items. Requires Node.js 26, and no packages.
// node --env-file=.local/env examples/lists.mjs reviews_due reader REG-1
// node --env-file=.local/env examples/lists.mjs open_tickets administrator jo@example.org
import { randomUUID } from "node:crypto"
import { newKey, openAnswer } from "./open_answer.mjs"

const { ENTRANCE_URL, RABBITMQ_USER, RABBITMQ_PASSWORD } = process.env
const [list, group, reader] = process.argv.slice(2)
let after
do {
  const id = randomUUID()
  const { privateKey, answer_key } = await newKey() // Use a new key pair for each page.
  const response = await fetch(`${ENTRANCE_URL}/messages/list.requested`, {
    method: "POST",
    headers: {
      "Authorization": "Basic " + Buffer.from(`${RABBITMQ_USER}:${RABBITMQ_PASSWORD}`).toString("base64"),
      "Content-Type": "application/json",
      "Idempotency-Key": id,
    },
    body: JSON.stringify({ list, [group]: reader, after, answer_key }),
  })
  const answer = await response.json()
  if (!answer.result) throw new Error(answer.title ?? answer.text)
  const page = await openAnswer(answer.result.sealed, privateKey)
  // Anyone can encrypt with a public key, so successful decryption does not prove that the response is ours.
  if (page.message_id !== id) throw new Error("The response belongs to a different request.")
  for (const item of page.items) console.log(item)
  after = page.next
} while (after)
