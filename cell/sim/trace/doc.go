// Package trace reads and writes workload traces: each job's arrival, tenant and run time. Start
// with [Read].
//
// It owns the file formats and the simulated [Job]. It does not deal with policies, workers or
// clocks, because a trace records demand and not scheduling. It accepts files as people and
// programs commonly save them, but never guesses. An ambiguous value is rejected with its line and
// both interpretations, and [Trace.Notes] lists all assumptions and omissions.
//
// # Fairlead's formats
//
// CSV has a header that names the columns, in any order. The first three are required; an empty
// field is the same as a column that is absent.
//
//	arrival_ms    arrival time: milliseconds since the trace's start, with any decimals, or a timestamp
//	tenant        the job's tenant
//	service_ms    how long it ran, in milliseconds; without it the job did not run to its end and is left out
//	job           its unique number, which breaks ties; default its position, from 0
//	organization  the tenant's parent; default none
//	class         interactive or batch; default batch
//	operation     the job's operation; default work
//	cohort        the name under which reports count it; default its tenant
//	cost          declared cost, in micro-units of the cost unit; default 0, unknown
//	actual        actual cost, in micro-units; default its service in microseconds: slot time
//	priority      seconds of head start within its lane, default 0
//	preemptible   true or false, default false
//	sidelined     true when it runs only in slots that no other job wants, default false
//	deadline_ms   when it expires if it has not started, as arrival_ms; default never
//	keys          its concurrency keys as key=max, with ; between them; in a key, ; is %3B and % is %25
//	used          its usage of its budgets' resource, such as tokens; default unknown
//	cell_slots    how many slots the cell had when it ran; their average is the default for a replay
//
// JSONL has one object per line with the same names as members, and keys as a list of
// {"key":...,"max":...}.
//
// # Accepted variations
//
// Fields may be separated by commas, semicolons, tabs or bars. Titles, comments (#) and blank lines
// are skipped. Case, spaces and underscores in column names are ignored, as are unknown columns.
// Times may be ISO 8601 or its database variants, dates with a month name, Unix times in seconds to
// nanoseconds, or offsets from the start. A duration is a number whose unit ends its column's name,
// or 1.5s, 00:31:31, 1-02:03:04 or PT1M30S. The decimal separator is a point or a comma, and 1.234
// is rejected if the file does not show which. Timestamps are made relative to the first job.
//
// # Other formats
//
// Any other CSV or JSONL is read once [Options.Columns] maps its columns to arrival, tenant,
// and run or both start and end. Where these are missing the error suggests columns. A trace with a
// mapping, or one that is recognized by its header, has only the optional columns that are mapped.
//
// The export of Slurm's accounting, sacct -P, is recognized by its header: the tenant is the user, the
// organization the account. Steps of jobs, and jobs that did not run to an end, are left out.
//
// Standard Workload Format has 18 numbers per line or more, and comments after a semicolon. The
// tenant is the user, the organization the group.
//
// In both, jobs of one processor are interactive, others batch; the service is the run time, and
// the cost run time x processors, in processor-hours. A job takes one slot here, however many
// processors it had.
//
// A token trace is CSV with the columns TIMESTAMP, ContextTokens and GeneratedTokens. It has no
// tenants: they are drawn from a Zipf distribution from a seed. The cost is the tokens. A job runs
// for 100 us per context token and 20 ms per generated token.
//
// All of them may be compressed with gzip, which is detected by content, like the format.
package trace
