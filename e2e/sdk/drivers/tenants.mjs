// Submits for each tenant in every way: tenants.mjs TENANT... See tenants_test.go.

import * as fairlead from "../../../dataplane/typescript/dist/index.js";

const job = (way) => fairlead.operation(way)(null);
const query = async (_, row) => console.log(JSON.stringify(row.slice(1, 3)));
const shared = new fairlead.Client();

for (const tenant of process.argv.slice(2)) {
  const client = shared.forTenant(tenant);
  await client.submit(job("one"));
  await client.submitBatch([job("many")]);
  await (await client.createBatch("import")).close({ then: job("follow-up") });
  await client.setSchedule("yearly", job("schedule"), { cron: "@yearly" });

  await new fairlead.Client({ tenant }).submit(job("option"));
  process.env.FAIRLEAD_TENANT = tenant;
  await new fairlead.Client().submit(job("variable"));

  await fairlead.insertOutbox({ query }, tenant, job("outbox"));
  const { text, values } = await fairlead.outboxStatement(tenant, job("statement"));
  await query(text, values);
}
