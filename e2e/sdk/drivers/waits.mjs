// The driver's handlers that wait. gowaits_test.go is their model.

import { existsSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { Fatal, operation } from "../../../dataplane/typescript/dist/index.js";

const CRASH_CODE = 7;

const absent = (path) => path !== undefined && !existsSync(path);

function createOnce(path) {
  if (!absent(path)) return false;
  writeFileSync(path, "");
  return true;
}

function double({ payload }) {
  if (payload < 0) throw new Fatal("out of paper");
  return 2 * payload;
}

function* children(task, step, emit) {
  emit({ id: task.id, state: `listing ${step.name}` });
  const make = operation(step.operation ?? "double");
  const options = {
    labels: { run: `${task.attempt}` },
    sequence: step.sequence,
    concurrency: step.concurrency && { [step.concurrency]: 1 },
  };

  const payloads = [...(step.children ?? [])];
  if (task.attempt % 2 === 0) payloads.reverse();
  for (const [i, payload] of payloads.entries()) {
    const last = i === payloads.length - 1;
    if (last && createOnce(step.failOnce)) throw new Error("the list broke off");
    if (last && createOnce(step.crashOnce)) process.exit(CRASH_CODE);
    yield make(payload, options);
  }
}

async function wait(task, step, emit) {
  const { name, jobs, batches } = step;
  const timeout = step.timeout && 1000 * step.timeout;
  switch (step.for) {
    case "children":
      return task.waitFor(name, () => children(task, step, emit), { timeout });
    case "jobs":
      return task.wait(name, { jobs: jobs ?? [], batches: batches ?? [], timeout });
    case "itself":
      return task.wait(name, { jobs: [task.id], timeout });
    default:
      return task.wait(name, { timeout });
  }
}

async function runStep(task, step, emit) {
  emit({ id: task.id, state: `at ${step.name}` });
  task.progress(0.5, step.name);
  while (absent(step.hold)) await sleep(20, undefined, { signal: task.signal });

  let waited = step.until ? undefined : await wait(task, step, emit);
  while (absent(step.until) && !waited?.timedOut) waited = await wait(task, step, emit);

  const report = { ...waited, jobs: undefined, payloads: 0, results: 0 };
  for await (const job of waited?.jobs() ?? []) {
    report.payloads += job.payload;
    report.results += job.result ?? 0;
  }
  return report;
}

async function waiter(task, emit) {
  const { steps, iterate, failUntil } = task.payload;
  let reports = [];
  const next = async (before) => {
    const step = steps[before.length];
    const running = runStep(task, step, emit);
    reports = [...before, await (step.swallow ? running.catch(() => ({})) : running)];
    return reports.length < steps.length ? reports : undefined;
  };

  if (iterate) await task.iterate([], next);
  while (reports.length < steps.length) await next(reports);
  if (absent(failUntil)) throw new Fatal("not yet");
  return reports;
}

export function addWaitHandlers(worker, emit) {
  worker.on("double", double).on("waiter", (task) => waiter(task, emit));
}
