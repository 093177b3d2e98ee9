// The worker's account of its leases.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Ledger } from "../dist/ledger.js";
import { Visit } from "../dist/visit.js";

for (const capacity of [40, 35, 25, 8]) {
  test(`a shared worker with 40 jobs gives up its excess over ${capacity} once`, () => {
    const ledger = new Ledger(capacity, new Visit("session", { mayShare: true }));
    const routes = [..."abcd"].map((cell) => ledger.visit.route(cell));

    // The second round shows that answered Reports do not affect later ones.
    for (const token of ["1", "2"]) {
      for (let job = 0; job < 40; job++) {
        const ref = { jobId: `job-${job}`, token };
        ledger.grant(ref, routes[job % routes.length], 60_000);
        ledger.end({ ...ref, success: {} });
      }

      const reports = routes.map((route) => ledger.openReport(route));
      assert.equal(reports.reduce((sum, { maxJobs }) => sum + maxJobs, 0), capacity);
      reports[0].maxJobs = 0; // as in a retry
      reports.forEach((report, i) => ledger.closeReport(routes[i], report, 0));
    }
  });
}
