// The TypeScript worker that e2e/peers measures. Its arguments are the numbers of slots and
// jobs. It prints a line when it runs the last job.
import { operation, Worker } from "../../../dataplane/typescript/dist/index.js";

const [slots, jobs] = process.argv.slice(2).map(Number);
let handled = 0;

await new Worker({ slots })
  .on(operation("bench"), async () => {
    if (++handled === jobs) console.log("drained");
  })
  .run();
