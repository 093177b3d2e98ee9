// Compiled against the installed package, and never run. Each marked line must be an error.

import { Client, operation, Worker } from "fairlead";

const count = operation<{ text: string }, number>("count");
const job = await new Client().submit(count({ text: "" }));
export const result: number = await job.result();

// @ts-expect-error
export const wrongResult: string = await job.result();
// @ts-expect-error
count({ text: 1 });
// @ts-expect-error
count({ text: "" }, { class: "urgent" });

new Worker()
  .on(count, (task) => task.payload.text.length)
  .on(count, async (task) => task.payload.text.length)
  .on(operation<void, void>("ping"), async () => {})
  .on("untyped", (task) => task.payload.anything)
  // @ts-expect-error
  .on(count, async (task) => task.payload.text)
  // @ts-expect-error
  .on(count, () => {})
  // @ts-expect-error
  .on(count, (task) => task.payload.missing);
