// Creates an asset and transfers a part of it: node asset.mjs URL
import assert from "node:assert/strict";
import { createHash, generateKeyPairSync, sign } from "node:crypto";

async function ask(query, variables) {
  const answer = await fetch(process.argv[2], { method: "POST", body: JSON.stringify({ query, variables }) });
  const { data, errors, error } = await answer.json();
  if (error || errors) throw new Error(error ?? errors[0].message);
  return data;
}

function user() {
  const { publicKey, privateKey } = generateKeyPairSync("ed25519");
  const bytes = Buffer.from(publicKey.export({ format: "jwk" }).x, "base64url");
  return { owner: `ed25519:${bytes.toString("hex")}`, privateKey };
}

const sha256 = (text) => createHash("sha256").update(text).digest("hex");
const { group } = (await ask("{ about { group } }")).about;

async function submit(body, { owner, privateKey }) {
  const lines = [
    "roadstead transaction 1",
    `group ${group}`,
    body.issuer ? `create ${body.issuer} ${sha256(body.data)}` : `transfer ${body.asset}`,
    ...(body.inputs ?? []).map((input) => `input ${input}`),
    ...body.outputs.map((output) => `output ${output.owner} ${output.amount}`),
    `metadata ${sha256(body.metadata ?? "")}`,
  ];
  const id = sha256(lines.join("\n") + "\n");
  const signatures = [{ owner, signature: sign(null, Buffer.from(id, "hex"), privateKey).toString("hex") }];
  await ask("mutation($t: TransactionInput!) { submit(transaction: $t) { id } }", { t: { ...body, signatures } });
  return id;
}

const [alice, bob] = [user(), user()];
const to = ({ owner }, amount) => ({ owner, amount: String(amount) });
const asset = await submit({ issuer: alice.owner, data: "tickets", outputs: [to(alice, 10)] }, alice);
await submit({ asset, inputs: [`${asset}:0`], outputs: [to(bob, 3), to(alice, 7)], metadata: "a gift" }, alice);

const { outputs } = await ask("query($o: String!) { outputs(owner: $o) { asset amount } }", { o: bob.owner });
assert.deepEqual(outputs, [{ asset, amount: "3" }]);
await assert.rejects(submit({ asset, inputs: [`${asset}:0`], outputs: [to(alice, 10)] }, alice), /double spend/);
console.log(`${bob.owner} has 3 of ${asset}`);
