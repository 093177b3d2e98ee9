// The TypeScript SDK's producer and worker of the soak test. e2e/cluster/soak_sdk_test.go describes
// them.
import { createHash } from "node:crypto";
import { createInterface } from "node:readline";
import { Client, operation, Worker } from "../../../dataplane/typescript/dist/index.js";

const digest = operation("digest");

async function work() {
  await new Worker({ slots: 8 })
    .on(digest, async (task) => createHash("sha256").update(task.payload).digest("hex"))
    .run();
}

async function produce() {
  const client = new Client();
  for await (const line of createInterface({ input: process.stdin })) {
    const { tenant, key, payload } = JSON.parse(line);
    try {
      const job = await client.forTenant(tenant).submit(digest(payload, { key }));
      console.log(JSON.stringify({ id: job.id }));
    } catch (error) {
      console.log(JSON.stringify({ error: String(error) }));
    }
  }
}

await { worker: work, producer: produce }[process.env.SOAK_ROLE]();
