// Decrypt an encrypted reply with the Web Crypto API. Browsers have the same API, so a portal can decrypt replies in the
// browser, without its server ever seeing patient data.
import { webcrypto } from "node:crypto";

const { subtle } = webcrypto;
const CURVE = { name: "ECDH", namedCurve: "P-256" };
const bytes = (text) => Buffer.from(text, "base64url");

/** Generate a key pair for one request. Return the private key, and the public key to send in the field `answer_key`. */
export async function newKey() {
  const pair = await subtle.generateKey(CURVE, false, ["deriveBits"]);
  const { kty, crv, x, y } = await subtle.exportKey("jwk", pair.publicKey);
  return { privateKey: pair.privateKey, answer_key: { kty, crv, x, y } };
}

/** Decrypt a compact JSON Web Encryption value (ECDH-ES, A256GCM) with the request's private key. */
export async function openAnswer(sealed, privateKey) {
  const [header, , iv, ciphertext, tag] = sealed.split(".");
  const { alg, enc, epk } = JSON.parse(bytes(header));
  if (alg !== "ECDH-ES" || enc !== "A256GCM") throw new Error("The reply uses an unsupported encryption algorithm.");
  const theirs = await subtle.importKey("jwk", epk, CURVE, false, []);
  const shared = Buffer.from(await subtle.deriveBits({ name: "ECDH", public: theirs }, privateKey, 256));
  const number = (value) => Buffer.from([0, 0, value >> 8, value & 255]);
  // Derive the AES key as in RFC 7518, section 4.6.2. The hash covers the round number (1), the shared secret, the algorithm's
  // name, the empty PartyUInfo and PartyVInfo fields, and the key length in bits.
  const parts = [number(1), shared, number(enc.length), Buffer.from(enc), number(0), number(0), number(256)];
  const secret = await subtle.digest("SHA-256", Buffer.concat(parts));
  const key = await subtle.importKey("raw", secret, "AES-GCM", false, ["decrypt"]);
  const options = { name: "AES-GCM", iv: bytes(iv), additionalData: Buffer.from(header) };
  return JSON.parse(Buffer.from(await subtle.decrypt(options, key, Buffer.concat([bytes(ciphertext), bytes(tag)]))));
}
