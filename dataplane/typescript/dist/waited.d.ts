import { type Family } from "./fan-out";
import { type JobInfo, type WaitInfo } from "./job";
export declare function readJobs<R>(tenant: string, record: WaitInfo, { connect, supplied }: Family): AsyncGenerator<JobInfo<R>>;
