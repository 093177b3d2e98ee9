package main

// helpGroup is a section of a command's help.
type helpGroup struct {
	title string
	names string // commands or flags, separated by spaces, in the order shown
}

// commandGroups returns the sections of the root's help, with the most used commands first.
func commandGroups() []helpGroup {
	return []helpGroup{
		{"Everyday commands", "dev job worker tenant key status"},
		{"Run jobs", "schedule batch bulk operation outbox"},
		{"Manage tenants", "plan organization budget quota usage cost apply"},
		{"Monitor and troubleshoot", "top problem incident slo console audit health debug"},
		{"Operate a cluster", "server agent cluster cell placement migrate backup tls config"},
		{"Explore and simulate", "demo sim"},
	}
}

// commonFlags returns the flags that --help describes for a command that has too many to read. It
// only names the others, and the help command describes all. For other commands it returns "".
func commonFlags(command string) string {
	switch command {
	case "tenant create", "tenant update", "plan create", "plan update":
		return "plan default weight reservation running-max submit-rate quota slo"
	case "job submit":
		return "tenant payload wait class delay max-attempts idempotency-key batch-file"
	case "schedule create", "schedule update":
		return "tenant plan cron every at timezone payload overlap"
	case "worker":
		return "operation exec http echo slots drain-timeout"
	default:
		return ""
	}
}

// flagGroups returns the sections of a long flag list, or nil if the command's flags form one list.
// The manual page generator recognizes these sections by the word "flags" that ends their titles.
func flagGroups(command string) []helpGroup {
	switch command {
	case "tenant create", "tenant update", "plan create", "plan update":
		return tenantFlagGroups()
	case "job submit", "schedule create", "schedule update":
		return jobFlagGroups()
	case "job list", "job count", "job failures", "job cancel", "job retry", "job delete",
		"job prioritize", "job run-now":
		return []helpGroup{
			{"Filter flags", "state operation class label error error-group id idempotency-key all-tenants"},
			{"Time filter flags", "submitted-after submitted-before ended-after ended-before " +
				"newer-than older-than"},
			{"Bulk operation flags", "all dry-run yes detach rate"},
		}
	case "worker":
		return []helpGroup{
			{"Handler flags", "operation exec http allow-plain-http allow-private-address echo " +
				"echo-delay"},
			{"Capacity flags", "slots prefetch prefetch-time class cell group"},
			{"Lease and shutdown flags", "lease stop-at-lease-end drain-timeout"},
			observabilityFlags(),
		}
	case "server":
		return []helpGroup{
			{"Network flags", "listen hosts tls-cert-file tls-key-file plain-http trusted-proxies"},
			observabilityFlags(),
		}
	case "agent":
		return []helpGroup{
			{"Identity flags", "name role cell dir tls-dir join-token-file hosts"},
			{"Network flags", "control listen advertise raft-listen raft-advertise gossip-listen " +
				"gossip-advertise gossip-seeds"},
			{"Backup flags", "backup-target backup-interval backup-retention"},
			observabilityFlags(),
		}
	default:
		return nil
	}
}

func observabilityFlags() helpGroup {
	return helpGroup{
		"Observability flags", "log-level log-format metrics-listen profile-listen tracing-endpoint",
	}
}

func tenantFlagGroups() []helpGroup {
	return []helpGroup{
		{"General flags", "display-name plan default inherit organization time-zone"},
		{"Fair share flags", "weight reservation compute-limit credit running-max starts slo"},
		{"Rate limit and quota flags", "submit-rate submit-burst quota billing-day " +
			"submit-cost-rate submit-cost-burst critical-rate overflow observe deadline-policy budgets"},
		{"API request limit flags", "request-rate request-burst calls-in-flight-max " +
			"decoding-bytes-max"},
		{"Storage limit flags", "backlog-jobs-max backlog-bytes-max sideline-jobs-max " +
			"payload-bytes-max result-bytes-max retention ended-jobs-max ended-bytes-max keys-max " +
			"schedules-max operations-max"},
		{"Placement flags", "cell require apart compute-min anywhere"},
	}
}

func jobFlagGroups() []helpGroup {
	return []helpGroup{
		{"Schedule flags", "plan cron every at on timezone start end spread overlap catch-up " +
			"catch-up-window paused update"},
		{"Job flags", "operation payload payload-file data-file content-type batch-file " +
			"idempotency-key label retention keep-log"},
		{"Timing and retry flags", "delay not-before deadline attempt-timeout max-attempts"},
		{"Scheduling flags", "class priority rank concurrency-key budget preemptible cost resource"},
		{"Ordering flags", "sequence unique-key unique-policy delay-max"},
		{"Dependency and webhook flags", "batch batch-parent after after-batch run-on-failure " +
			"callback callback-secret-file callback-second-secret-file callback-authorization-file"},
		{"Waiting flags", "wait wait-timeout"},
	}
}
