// Request a patient's prescription history over AMQP, decrypt the reply, and print it.
// This example does not encrypt the request. A production client should: see docs/publishing/secrets.md#patient-queries.
//
//   npm install
//   AMQP_URL=amqps://portal:PASSWORD@broker.example.org/pmp node history.mjs REG-2 Example Robin 1980-01-31
import { randomUUID } from "node:crypto";
import amqp from "amqplib";
import { newKey, openAnswer } from "./open_answer.mjs";

/** Publish a message, and return its ID and the workers' reply. */
async function ask(kind, body) {
  const connection = await amqp.connect(process.env.AMQP_URL);
  try {
    const channel = await connection.createConfirmChannel();
    const messageId = randomUUID();
    const answered = new Promise((resolve, reject) => {
      channel.on("return", () => reject(new Error("RabbitMQ could not route the message to a queue.")));
      channel.consume("amq.rabbitmq.reply-to", (one) => resolve(JSON.parse(one.content)), { noAck: true });
      setTimeout(() => reject(new Error("No reply arrived within 30 seconds.")), 30_000).unref();
    });
    channel.publish("pmp.inbound", kind, Buffer.from(JSON.stringify(body)), {
      messageId, type: kind, contentType: "application/json", persistent: true, mandatory: true,
      timestamp: Math.floor(Date.now() / 1000), userId: decodeURIComponent(new URL(process.env.AMQP_URL).username),
      replyTo: "amq.rabbitmq.reply-to",
    });
    return { messageId, answer: await answered };
  } finally {
    await connection.close();
  }
}

async function main(requester, last_name, first_name, date_of_birth) {
  const { privateKey, answer_key } = await newKey(); // Use a new key pair for each request.
  const question = {
    request_id: `node-${randomUUID()}`, requester, is_current_patient: true,
    patient: { last_name, first_name, date_of_birth }, answer_key,
  };
  const { messageId, answer } = await ask("history.requested", question);
  if (!answer.result?.sealed) throw new Error(`${answer.status}: ${answer.text}`);
  const opened = await openAnswer(answer.result.sealed, privateKey);
  if (opened.message_id !== messageId || opened.request_id !== question.request_id) {
    // Anyone can encrypt with a public key, so successful decryption does not prove that the reply is ours.
    throw new Error("The reply belongs to a different request.");
  }
  if (!opened.report) {
    console.log(opened.outcome, opened.persons ?? "");
    return;
  }
  const { patient, fills, prescribers, cautions = [] } = opened.report;
  console.log(`${patient?.first_name ?? first_name} ${patient?.last_name ?? last_name}, born ${date_of_birth}`);
  for (const caution of cautions) console.log(`Caution: ${caution.text}`); // Always show warnings about incomplete data.
  for (const fill of fills) {
    const prescriber = prescribers.find((one) => one.no === fill.prescriber);
    const supply = fill.days_supply ? `${fill.days_supply} days` : "days' supply unknown"; // 0 means unknown.
    console.log(`${fill.filled_on}  ${fill.drug} ${fill.strength}, ${supply}, ${prescriber.name}`);
  }
}

await main(...process.argv.slice(2));
