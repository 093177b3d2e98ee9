// The TypeScript application of balancers_test.go. It submits jobs until it is killed.
import { setTimeout as sleep } from "node:timers/promises";
import { Client, operation } from "../../../dataplane/typescript/dist/index.js";

const job = operation(process.argv[2]);
const client = new Client({ retryFor: 1000 * Number(process.argv[3]) });

for (;;) {
  try {
    console.log(JSON.stringify({ id: (await client.submit(job(null))).id }));
  } catch (error) {
    console.log(JSON.stringify({ message: String(error) }));
  }
  await sleep(200);
}
