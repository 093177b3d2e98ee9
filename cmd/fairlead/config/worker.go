package config

import (
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
	"github.com/fairlead/fairlead/dataplane/worker"
)

// Worker configures fairlead worker.
type Worker struct {
	// Operations lists the operations to run, 1 to 2,000.
	Operations []string `mapstructure:"operation"`
	// Exec is a shell command to run for each job. Set only one of exec, http and echo.
	Exec string `mapstructure:"exec"`
	// HTTP is a URL to post each job to.
	HTTP string `mapstructure:"http"`
	// Echo returns each job's payload as its result, without running a program.
	Echo bool `mapstructure:"echo"`
	// EchoDelay is how long each echo job takes, up to an hour.
	EchoDelay time.Duration `mapstructure:"echo-delay" range:"0s..1h"`
	// Slots is the number of jobs to run at once. The default is the number of CPU cores, but at
	// least 4.
	Slots int `mapstructure:"slots"`
	// Prefetch is the number of jobs to lease beyond the slots.
	Prefetch int `mapstructure:"prefetch"`
	// PrefetchTime lets the prefetch grow to this much work. Setting only prefetch disables the
	// growth.
	PrefetchTime time.Duration `mapstructure:"prefetch-time"`
	// PlainCalls sends each call as its own request instead of using a stream.
	PlainCalls bool `mapstructure:"plain-calls"`
	// Classes lists the classes to serve. If unset, the worker serves both.
	Classes []string `mapstructure:"class"`
	// Cell pins the worker to one cell. If unset, the control plane assigns a cell.
	Cell string `mapstructure:"cell"`
	// Labels lists a floating worker's labels, each as key=value. The worker serves only cells
	// whose labels it has.
	Labels []string `mapstructure:"label"`
	// Group is the worker group, 1 to 64, in a cell that uses shuffle sharding. 0 means no group.
	Group int `mapstructure:"group"`
	// Name is the worker's display name. If unset, it is the host name.
	Name string `mapstructure:"name"`
	// Lease is how long a lease lasts without an extension.
	Lease time.Duration `mapstructure:"lease"`
	// StopAtLeaseEnd stops a job whose lease could not be extended in time. Otherwise the job runs
	// until the server reports that another worker has it.
	StopAtLeaseEnd bool `mapstructure:"stop-at-lease-end"`
	// DrainTimeout is how long running jobs may take to finish after SIGTERM before they are
	// requeued.
	DrainTimeout time.Duration `mapstructure:"drain-timeout" range:"0s..1d"`
	// AllowPlainHTTP allows posting jobs to a URL without TLS.
	AllowPlainHTTP bool `mapstructure:"allow-plain-http"`
	// AllowPrivateAddress allows posting jobs to loopback, private and link-local addresses.
	AllowPrivateAddress bool `mapstructure:"allow-private-address"`
	// LogLevel is the minimum log level: debug, info, warn or error.
	LogLevel string `mapstructure:"log-level"`
	// LogFormat is the log format: text or json.
	LogFormat string `mapstructure:"log-format"`
}

// DefaultWorker returns the defaults.
func DefaultWorker() Worker {
	return Worker{
		Slots: worker.SlotsDefault(), Prefetch: worker.PrefetchDefault,
		Lease: worker.LeaseDurationDefault, DrainTimeout: worker.DrainTimeoutDefault,
		PrefetchTime: worker.PrefetchTimeDefault,
		LogLevel:     setting.DefaultLogLevel, LogFormat: setting.DefaultLogFormat,
	}
}

// ClassNames lists the classes of jobs.
func ClassNames() []string {
	var names []string
	for _, c := range cell.Classes() {
		names = append(names, c.String())
	}
	return names
}

// Validate returns all errors in the values that are set. [Worker.Missing] reports required values
// that are not set.
func (w Worker) Validate() []setting.Fault {
	var faults []setting.Fault
	add := func(f setting.Fault) { faults = append(faults, f) }
	for _, op := range w.Operations {
		if _, err := cell.ParseOperation("worker.operation", op); err != nil {
			add(setting.FieldFault(err))
		}
	}
	if len(w.Operations) > worker.OperationsMax {
		add(setting.Faultf("worker.operation", "start another worker",
			"has %d operations, but the limit is %d", len(w.Operations), worker.OperationsMax))
	}
	for _, c := range w.Classes {
		if !slices.Contains(ClassNames(), c) {
			add(setting.EnumFault("worker.class", c, ClassNames()))
		}
	}
	if w.Exec != "" && w.HTTP != "" {
		add(setting.Faultf("worker.exec", "give one of them", "and worker.http are both set"))
	}
	faults = append(faults, w.validateHTTP()...)
	faults = append(faults, w.validateEcho()...)
	faults = append(faults, w.validateLabels()...)
	for _, r := range []struct {
		key           string
		value, lo, hi int
	}{
		{
			"worker.slots", w.Slots, 1, worker.SlotsMax,
		}, {"worker.prefetch", w.Prefetch, 0, worker.SlotsMax}, {"worker.group", w.Group, 0, cell.WorkerGroupsMax},
	} {
		if r.value < r.lo || r.value > r.hi {
			add(setting.Faultf(r.key, "give a number in that range", "is %d, outside %d to %d", r.value, r.lo, r.hi))
		}
	}
	if t := w.PrefetchTime; t != 0 && (t < worker.PrefetchTimeMin || t > worker.PrefetchTimeMax) {
		add(setting.Faultf("worker.prefetch-time", "give a duration such as 2ms",
			"is %v, outside %v to %v", w.PrefetchTime, worker.PrefetchTimeMin, worker.PrefetchTimeMax))
	}
	if w.Lease < worker.LeaseDurationMin || w.Lease > worker.LeaseDurationMax {
		add(setting.Faultf("worker.lease", "give a duration such as 30s", "is %v, outside %v to %v",
			w.Lease, worker.LeaseDurationMin, worker.LeaseDurationMax))
	}
	faults = append(faults, setting.CheckRanges("worker.", w, DefaultWorker())...)
	if w.Cell != "" {
		if _, err := cell.ParseCellID("worker.cell", w.Cell); err != nil {
			add(setting.FieldFault(err))
		}
	}
	if len(w.Name) > cell.IDBytesMax || !utf8.ValidString(w.Name) {
		add(setting.Faultf("worker.name", "use a short name",
			"%.40q is longer than %d bytes or not UTF-8", w.Name, cell.IDBytesMax))
	}
	return append(faults, setting.ValidateLog("worker", w.LogLevel, w.LogFormat)...)
}

// validateLabels rejects several labels written as one, which would match no cell.
func (w Worker) validateLabels() (faults []setting.Fault) {
	for _, label := range w.Labels {
		if _, rest, _ := strings.Cut(label, ","); strings.Contains(rest, "=") {
			faults = append(faults, setting.Faultf("worker.label",
				"give each label separately, as in --label zone=a --label residency=eu",
				"%.80q holds several labels", label))
		}
	}
	return faults
}

func (w Worker) validateHTTP() []setting.Fault {
	if w.HTTP == "" {
		return nil
	}
	u, problem := parseTarget(w.HTTP)
	if problem != "" {
		return []setting.Fault{
			setting.Faultf("worker.http", "give a URL such as https://example.com/jobs", "%.200q %s",
				w.HTTP, problem),
		}
	}
	if u.Scheme == "http" && !w.AllowPlainHTTP {
		return []setting.Fault{setting.Faultf("worker.http", "use https, or allow it with --allow-plain-http",
			"%.200q is not encrypted, so payloads and results could be read or changed in transit",
			w.HTTP)}
	}
	return nil
}

func (w Worker) validateEcho() []setting.Fault {
	var faults []setting.Fault
	if w.Echo && (w.Exec != "" || w.HTTP != "") {
		faults = append(faults, setting.Faultf("worker.echo", "give one of them",
			"and worker.exec or worker.http are both set"))
	}
	if w.EchoDelay > 0 && !w.Echo {
		faults = append(faults, setting.Faultf("worker.echo-delay", "add --echo", "is set without worker.echo"))
	}
	return faults
}

// Missing returns the required settings that are not set: the operations and, unless argv holds a
// command, a handler.
func (w Worker) Missing(argv []string) []setting.Fault {
	var faults []setting.Fault
	if len(w.Operations) == 0 {
		faults = append(faults, setting.Faultf("worker.operation",
			"name the operations to run, such as --operation invoice.export", "is empty"))
	}
	switch {
	case len(argv) > 0 && (w.Exec != "" || w.HTTP != "" || w.Echo):
		faults = append(faults, setting.Faultf("worker.exec", "give one of --exec, --http, --echo and -- COMMAND",
			"or worker.http or worker.echo is set, and a command follows --"))
	case len(argv) == 0 && w.Exec == "" && w.HTTP == "" && !w.Echo:
		faults = append(faults, setting.Faultf("worker.exec",
			"choose how to run jobs: --exec CMD, --http URL, --echo, or -- COMMAND ARGS",
			"and worker.http are empty"))
	}
	return faults
}
