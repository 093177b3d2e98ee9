"use strict";
/**
 * Submit and run background jobs on Fairlead.
 *
 * `operation` names a kind of job and its types. A `Client` submits jobs, and a `Worker` runs them.
 * `testing` runs a handler alone or starts a real server. Durations are milliseconds.
 *
 * @packageDocumentation
 */
var __createBinding = (this && this.__createBinding) || (Object.create ? (function(o, m, k, k2) {
    if (k2 === undefined) k2 = k;
    var desc = Object.getOwnPropertyDescriptor(m, k);
    if (!desc || ("get" in desc ? !m.__esModule : desc.writable || desc.configurable)) {
      desc = { enumerable: true, get: function() { return m[k]; } };
    }
    Object.defineProperty(o, k2, desc);
}) : (function(o, m, k, k2) {
    if (k2 === undefined) k2 = k;
    o[k2] = m[k];
}));
var __setModuleDefault = (this && this.__setModuleDefault) || (Object.create ? (function(o, v) {
    Object.defineProperty(o, "default", { enumerable: true, value: v });
}) : function(o, v) {
    o["default"] = v;
});
var __importStar = (this && this.__importStar) || function (mod) {
    if (mod && mod.__esModule) return mod;
    var result = {};
    if (mod != null) for (var k in mod) if (k !== "default" && Object.prototype.hasOwnProperty.call(mod, k)) __createBinding(result, mod, k);
    __setModuleDefault(result, mod);
    return result;
};
Object.defineProperty(exports, "__esModule", { value: true });
exports.Worker = exports.verifyWebhook = exports.InvalidWebhook = exports.testing = exports.Yield = exports.Waiting = exports.Stopped = exports.Snooze = exports.RetryAfter = exports.Fatal = exports.Schedule = exports.outboxStatement = exports.insertOutbox = exports.operation = exports.WorkerStuck = exports.FairleadError = exports.JobFailed = exports.Job = exports.Client = exports.BatchError = exports.Batch = void 0;
var batch_1 = require("./batch");
Object.defineProperty(exports, "Batch", { enumerable: true, get: function () { return batch_1.Batch; } });
var client_1 = require("./client");
Object.defineProperty(exports, "BatchError", { enumerable: true, get: function () { return client_1.BatchError; } });
Object.defineProperty(exports, "Client", { enumerable: true, get: function () { return client_1.Client; } });
Object.defineProperty(exports, "Job", { enumerable: true, get: function () { return client_1.Job; } });
Object.defineProperty(exports, "JobFailed", { enumerable: true, get: function () { return client_1.JobFailed; } });
var errors_1 = require("./errors");
Object.defineProperty(exports, "FairleadError", { enumerable: true, get: function () { return errors_1.FairleadError; } });
Object.defineProperty(exports, "WorkerStuck", { enumerable: true, get: function () { return errors_1.WorkerStuck; } });
var job_1 = require("./job");
Object.defineProperty(exports, "operation", { enumerable: true, get: function () { return job_1.operation; } });
var outbox_1 = require("./outbox");
Object.defineProperty(exports, "insertOutbox", { enumerable: true, get: function () { return outbox_1.insertOutbox; } });
Object.defineProperty(exports, "outboxStatement", { enumerable: true, get: function () { return outbox_1.outboxStatement; } });
var schedule_1 = require("./schedule");
Object.defineProperty(exports, "Schedule", { enumerable: true, get: function () { return schedule_1.Schedule; } });
var task_1 = require("./task");
Object.defineProperty(exports, "Fatal", { enumerable: true, get: function () { return task_1.Fatal; } });
Object.defineProperty(exports, "RetryAfter", { enumerable: true, get: function () { return task_1.RetryAfter; } });
Object.defineProperty(exports, "Snooze", { enumerable: true, get: function () { return task_1.Snooze; } });
Object.defineProperty(exports, "Stopped", { enumerable: true, get: function () { return task_1.Stopped; } });
Object.defineProperty(exports, "Waiting", { enumerable: true, get: function () { return task_1.Waiting; } });
Object.defineProperty(exports, "Yield", { enumerable: true, get: function () { return task_1.Yield; } });
exports.testing = __importStar(require("./testing"));
var webhook_1 = require("./webhook");
Object.defineProperty(exports, "InvalidWebhook", { enumerable: true, get: function () { return webhook_1.InvalidWebhook; } });
Object.defineProperty(exports, "verifyWebhook", { enumerable: true, get: function () { return webhook_1.verifyWebhook; } });
var worker_1 = require("./worker");
Object.defineProperty(exports, "Worker", { enumerable: true, get: function () { return worker_1.Worker; } });
