package lint

import "slices"

// Kind selects the rules that apply to a package.
type Kind string

const (
	// Pure packages hold the decisions: functions of their arguments, time included.
	Pure Kind = "pure"
	// Edge packages hold the I/O, the goroutines and the clock.
	Edge Kind = "edge"
	// Wire packages are generated from the schemas, or convert between them and the domain types.
	Wire Kind = "wire"
	// Wiring packages assemble edges: the command, and test helpers that start a real cell in
	// process.
	Wiring Kind = "wiring"
	// Proof packages are the end-to-end tests, which may import anything.
	Proof Kind = "proof"
	// Simulation is the simulator: it owns a random source and prints, but runs pure packages only.
	Simulation Kind = "simulation"
)

// A Layer is one package's row in the import table.
type Layer struct {
	// Path is the package's directory. A Path that ends in "/..." stands for every package below
	// that has no row of its own.
	Path string
	Kind Kind
	// May lists the project's packages that it may import. Wiring and Proof need no list.
	May []string
	// Also lists the imports that a pure package may use beyond pureStd. Why explains why they keep
	// it pure.
	Also []string
	Why  string
}

// pureStd lists the standard packages that every pure package may import. Only parts of time, fmt
// and math/rand/v2 are pure; see impure.
func pureStd() []string {
	return []string{
		"bytes", "cmp", "container/heap", "encoding/binary", "encoding/hex", "errors", "fmt",
		"hash/fnv", "iter", "maps",
		"math", "math/bits", "math/rand/v2", "slices", "sort", "strconv", "strings", "time", "unicode/utf8",
	}
}

// Paths that many rows name.
const (
	pb        = "proto/fairlead/v1"
	rpc       = "proto/fairlead/v1/fairleadv1connect"
	rejection = "proto/rejection"
	tracing   = "proto/tracing"
)

// Layers returns the table of allowed imports between the project's packages. Every new package
// needs a row.
func Layers() []Layer {
	return slices.Concat(
		[]Layer{
			{Path: pb, Kind: Wire},
			{Path: rpc, Kind: Wire, May: []string{pb}},
			{Path: tracing, Kind: Wire, May: []string{"cell", pb}},
			{Path: "proto/costline", Kind: Wire, May: []string{pb}},
			{Path: "proto/problem", Kind: Wire, May: []string{"cell/text/display", pb}},
			{Path: "proto/tenantpage", Kind: Wire, May: []string{"cell", "cell/admit", pb}},
			{Path: "proto/wire", Kind: Wire, May: []string{"cell", pb, rpc}},
			{Path: "proto/webhook", Kind: Wire},
			{Path: "proto/ordering", Kind: Wire, May: []string{pb}},
			{Path: "proto/timezone", Kind: Wire, May: []string{"cell"}},
			{
				Path: "proto/schedulespec", Kind: Wire,
				May: []string{"cell", "cell/schedule", pb, "proto/timezone", "proto/wire"},
			},
			{Path: rejection, Kind: Wire, May: []string{"cell", pb}},
		},
		cellLayers(), engineLayers(), serverLayers(), serviceLayers(), placementLayers(),
		controlStateLayers(), controlLayers(), dataplaneLayers(), sdkLayers(),
		[]Layer{
			{Path: "cmd/fairlead", Kind: Wiring},
			{Path: "cmd/fairlead/...", Kind: Wiring},
			{Path: "e2e/...", Kind: Proof},
		},
		simulatorLayers(),
	)
}

// codec lists the imports of a log's codec: the wire format and checksums, which are pure.
func codec() []string {
	return []string{"crypto/sha256", "hash/crc32", "google.golang.org/protobuf/encoding/protowire"}
}

func cellLayers() []Layer {
	return []Layer{
		{
			Path: "cell", Kind: Pure, Also: []string{"encoding/json", "golang.org/x/text/unicode/norm", "unicode"},
			Why: "ids and policies have a text form; tables of Unicode are functions of characters",
		},
		{
			Path: "cell/tenancy", Kind: Pure, May: []string{"cell"},
			Also: []string{"encoding/json", "unicode"}, Why: "policies have a text form",
		},
		{Path: "cell/arith", Kind: Pure},
		{Path: "cell/atomicfile", Kind: Edge},
		{Path: "cell/tlsbatch", Kind: Edge},
		{Path: "cell/clock", Kind: Pure, May: []string{"cell"}},
		{
			Path: "cell/text/textfile", Kind: Pure,
			Also: []string{
				"bufio", "encoding/binary", "io", "golang.org/x/text/encoding",
				"golang.org/x/text/encoding/unicode",
			},
			Why: "decoding is a function of bytes, which come from whatever reader the caller hands over",
		},
		{
			Path: "cell/text/display", Kind: Pure,
			Also: []string{"unicode", "unicode/utf16", "github.com/clipperhouse/displaywidth"},
			Why:  "tables of characters",
		},
		{Path: "cell/tally", Kind: Pure, May: []string{"cell"}},
		{Path: "cell/health", Kind: Pure, May: []string{"cell"}},
		{
			Path: "cell/text/document", Kind: Pure, May: []string{"cell", "cell/text/textfile"},
			Also: []string{"go.yaml.in/yaml/v3", "io"}, Why: "decoding is a function of bytes; io.EOF ends it",
		},
		{Path: "cell/sched/drr", Kind: Pure, May: []string{"cell/arith"}},
		{Path: "cell/sched/tree", Kind: Pure, May: []string{"cell", "cell/arith", "cell/sched/drr"}},
		{Path: "cell/budget", Kind: Pure, May: []string{"cell"}},
		{
			Path: "cell/internal/container", Kind: Pure, May: []string{"cell"},
			Also: []string{"unsafe"}, Why: "one sorted list serves all pointer types",
		},
		{
			Path: "cell/sched", Kind: Pure,
			May: []string{
				"cell", "cell/arith", "cell/budget", "cell/sched/drr",
				"cell/internal/container", "cell/sched/tree",
			},
		},
		{Path: "cell/shed", Kind: Pure, May: []string{"cell"}},
		{Path: "cell/allocate", Kind: Pure, May: []string{"cell/arith", "cell"}},
		{Path: "cell/cause", Kind: Pure, May: []string{"cell", "cell/allocate"}},
		{
			Path: "cell/policy", Kind: Pure, May: []string{
				"cell", "cell/sched/drr", "cell/sched", "cell/text/document",
			},
			Also: []string{"go.yaml.in/yaml/v3"}, Why: "a policy file has a text form, whose tree is a value",
		},
	}
}

func engineLayers() []Layer {
	return []Layer{
		// The engine applies its leader's decisions and knows nothing of scheduling or admission.
		{
			Path: "cell/engine", Kind: Pure, May: []string{
				"cell", "cell/arith", "cell/budget",
				"cell/internal/container",
			},
			Also: slices.Concat(codec(), []string{"encoding/json", "github.com/google/btree", "hash/maphash", "io"}),
			Why: "the codec of the cell's log; a snapshot is restored from whatever reader the caller hands over; " +
				"a random seed decides the layout of indexes and nothing else, as in a Go map",
		},
		{
			Path: "cell/schedule", Kind: Pure, May: []string{"cell", "cell/engine"},
			Also: []string{"github.com/netresearch/go-cron"},
			Why:  "only its parser is used, and never on text that names a time zone",
		},
		{Path: "cell/admit", Kind: Pure, May: []string{"cell", "cell/arith", "cell/engine"}},
		{
			Path: "cell/measure", Kind: Pure,
			May: []string{"cell", "cell/allocate", "cell/cause", "cell/tally"},
			Also: []string{
				"github.com/DataDog/sketches-go/ddsketch",
				"github.com/DataDog/sketches-go/ddsketch/mapping",
				"github.com/DataDog/sketches-go/ddsketch/store",
			},
			Why: "a sketch is a function of the values that it was given",
		},
		{
			Path: "cell/leader", Kind: Pure,
			May: []string{
				"cell", "cell/sched/tree", "cell/sched", "cell/admit", "cell/engine", "cell/tally",
				"cell/measure", "cell/shed", "cell/history/scene", "cell/budget",
			},
		},
		{
			Path: "cell/history/scene", Kind: Pure, May: []string{
				"cell", "cell/sched", "cell/budget",
			},
			Also: []string{"encoding/json"}, Why: "a scene has a text form",
		},
		{Path: "cell/callback", Kind: Edge, May: []string{"cell", "proto/webhook"}},
		{Path: "cell/history/flight", Kind: Pure, May: []string{"cell"}, Also: codec(), Why: "checksums"},
		{Path: "cell/history/hours", Kind: Pure, May: []string{"cell", "cell/cause", "cell/history/costing"}},
		{Path: "cell/history/costing", Kind: Pure, May: []string{"cell/arith", "cell"}},
		{
			Path: "cell/history/recorder", Kind: Edge,
			May: []string{
				"cell", "cell/atomicfile", "cell/engine", "cell/history/flight", "cell/history/costing",
				"cell/cause", "cell/history/hours", "cell/budget",
			},
		},
		{Path: "cell/crypt", Kind: Edge, May: []string{"cell"}},
	}
}

// serverLayers are the running cell and its server.
func serverLayers() []Layer {
	return []Layer{
		{
			Path: "cell/replica", Kind: Edge,
			May: []string{
				"cell", "cell/clock", "cell/engine", "cell/history/flight", "cell/history/recorder",
				"cell/leader", "cell/measure", "cell/shed",
			},
		},
		{
			Path: "cell/cellserver/internal/convert", Kind: Wire,
			May: []string{
				"cell", "cell/budget", "cell/engine", pb,
			},
		},
		{
			Path: "cell/cellserver/internal/fairqueue", Kind: Pure,
			May: []string{
				"cell", "cell/engine",
			},
		},
		{
			Path: "cell/cellserver/internal/keyring", Kind: Edge,
			May: []string{
				"cell", "cell/cellserver/internal/convert", "cell/crypt", "cell/engine", "cell/leader",
				"cell/replica", pb,
			},
		},
		{
			Path: "cell/cellserver/internal/dispatch", Kind: Edge,
			May: []string{
				"cell", "cell/budget", "cell/callback", "cell/cellserver/internal/fairqueue",
				"cell/engine", "cell/leader", "cell/replica",
			},
		},
		{
			Path: "cell/cellserver", Kind: Edge,
			May: []string{
				"cell", "cell/admit", "cell/callback", "cell/cellserver/internal/convert",
				"cell/cellserver/internal/dispatch", "cell/cellserver/internal/keyring", "cell/crypt",
				"cell/engine", "cell/leader", "cell/measure", "cell/replica", "cell/sched", "cell/shed",
				"cell/tally", "cell/text/textfile", pb, rpc, rejection, "proto/ordering",
				"proto/timezone", tracing, "proto/wire",
			},
		},
	}
}

// serviceLayers are the services on top of a cell's server, and their assembly.
func serviceLayers() []Layer {
	return []Layer{
		{
			Path: "cell/cellserver/bulkservice", Kind: Edge,
			May: []string{
				"cell", "cell/admit", "cell/cellserver", "cell/cellserver/internal/convert",
				"cell/engine", "cell/leader", "cell/replica", "cell/tally", pb, rejection, "proto/wire",
			},
		},
		{
			Path: "cell/cellserver/scheduleservice", Kind: Edge,
			May: []string{
				"cell", "cell/admit", "cell/cellserver", "cell/cellserver/internal/convert",
				"cell/cellserver/internal/fairqueue", "cell/engine", "cell/leader", "cell/replica",
				"cell/schedule", "cell/shed", pb, rpc, rejection, "proto/schedulespec", "proto/wire",
			},
		},
		{
			Path: "cell/cellserver/laneservice", Kind: Edge,
			May: []string{
				"cell", "cell/budget", "cell/cellserver", "cell/cellserver/internal/convert",
				"cell/engine", "cell/leader", "cell/measure", "cell/replica", pb, rpc, rejection,
				"proto/wire",
			},
		},
		{
			Path: "cell/cellserver/statusservice", Kind: Edge,
			May: []string{
				"cell", "cell/admit", "cell/cause", "cell/cellserver",
				"cell/cellserver/internal/convert", "cell/clock", "cell/engine",
				"cell/history/costing", "cell/history/hours", "cell/leader", "cell/measure",
				"cell/replica", "cell/sched", "cell/shed", "cell/tally", "proto/costline", pb, rpc,
				"proto/wire", "cell/health", "proto/problem", "proto/tenantpage",
			},
		},
		{
			Path: "cell/cellnode", Kind: Edge,
			May: []string{
				"cell/cellserver", "cell/cellserver/laneservice", "cell/cellserver/scheduleservice",
				"cell/cellserver/bulkservice", "cell/cellserver/statusservice", "cell/replica",
			},
		},
	}
}

func placementLayers() []Layer {
	return []Layer{
		{Path: "placement", Kind: Pure, May: []string{"cell/arith", "cell"}},
		{Path: "placement/fleet", Kind: Pure, May: []string{"cell"}},
		{
			Path: "migrate", Kind: Pure, May: []string{"cell"},
			Also: []string{"crypto/sha256"}, Why: "digests decide whether a move lost anything",
		},
		{Path: "migrate/mover", Kind: Edge, May: []string{"cell", "migrate", pb, rpc, rejection}},
	}
}

func controlStateLayers() []Layer {
	return []Layer{
		{
			Path: "control/internal/codec", Kind: Pure, May: []string{"cell", "placement", "migrate"},
			Also: codec(), Why: "the codec of control's log and snapshots",
		},
		{Path: "control/internal/orgshare", Kind: Pure, May: []string{"cell", "cell/arith", "cell/budget"}},
		{
			Path: "control/command", Kind: Pure,
			May: []string{
				"cell", "placement", "migrate", "control/internal/codec", "cell/budget", "control/internal/orgshare",
			},
			Also: codec(), Why: "commands carry hashes",
		},
		{Path: "control/internal/table", Kind: Pure},
		{
			Path: "control/state", Kind: Pure,
			May: []string{
				"cell", "cell/arith", "cell/budget", "placement", "migrate", "control/internal/codec",
				"control/command", "control/internal/orgshare", "control/internal/table",
			},
			Also: slices.Concat(codec(), []string{"github.com/google/btree", "io"}),
			Why: "a copy-on-write B-tree is a value with snapshots in constant time;" +
				" a snapshot is restored from whatever reader the caller hands over",
		},
	}
}

func controlLayers() []Layer {
	return []Layer{
		{
			Path: "control/reconcile", Kind: Pure,
			May: []string{"cell", "placement", "migrate", "control/command", "control/state"},
		},
		{
			Path: "control/internal/quote", Kind: Pure,
			May: []string{"cell", "cell/allocate", "placement", "control/state", "control/reconcile"},
		},
		{
			Path: "control/internal/contract", Kind: Wire,
			May: []string{
				"cell", "cell/cause", "cell/history/costing", "cell/text/display", "cell/history/hours", "placement",
				"control/state", pb,
			},
		},
		{
			Path: "control/internal/manifest", Kind: Pure,
			May: []string{
				"cell", "cell/text/document", "cell/policy", "placement",
				"control/command", "control/state", "control/reconcile",
			},
		},
		{
			Path: "control/identity", Kind: Edge,
			May: []string{"cell", "cell/atomicfile", "cell/text/textfile", "cell/tlsbatch", pb, rpc, rejection},
		},
		// It serves both the control plane's log and the cells', so it sees their states only
		// through an interface.
		{Path: "control/consensus", Kind: Edge, May: []string{"cell", "cell/atomicfile", "cell/clock"}},
		{Path: "control/internal/sleep", Kind: Edge},
		{
			Path: "control/backup", Kind: Edge,
			May: []string{
				"cell", "control/command", "control/consensus", "control/internal/sleep",
				"control/state", pb, "proto/wire",
			},
		},
		{
			Path: "control/restore", Kind: Edge,
			May: []string{
				"cell", "cell/engine", "control/consensus", "control/internal/sleep", pb, rpc, rejection,
			},
		},
		{
			Path: "control/backup/target", Kind: Edge,
			May: []string{"cell", "cell/atomicfile", "control/backup"},
		},
		{
			Path: "control/controlserver", Kind: Edge,
			May: []string{
				"control/backup", "control/internal/sleep", "cell", "placement", "placement/fleet", "migrate",
				"cell/budget", "cell/text/document", "cell/policy", "control/internal/manifest", "control/internal/orgshare",
				"control/command", "control/state", "control/reconcile", "control/consensus", pb, rpc, rejection,
				"cell/cause", "cell/history/costing", "cell/history/hours", "control/internal/contract", "control/internal/quote",
				"cell/schedule", "proto/schedulespec", "proto/timezone", "proto/wire", "proto/problem",
			},
		},
	}
}

func dataplaneLayers() []Layer {
	return []Layer{
		{Path: "dataplane/route", Kind: Pure, May: []string{"cell"}},
		{Path: "dataplane/gossip", Kind: Edge, May: []string{"cell"}},
		{
			Path: "dataplane/gateway", Kind: Edge,
			May: []string{
				"cell", "cell/admit", "cell/text/document", "cell/tally", "dataplane/internal/limit",
				"dataplane/cellstream", "proto/wire", pb, rpc, rejection, tracing,
				"dataplane/internal/compression",
			},
		},
		{
			Path: "dataplane/forward", Kind: Edge,
			May: []string{
				"cell", "cell/atomicfile", "cell/admit", "dataplane/gateway", "dataplane/internal/limit", "dataplane/route",
				"dataplane/cellstream", "placement/fleet", "proto/wire", pb, rpc, rejection,
			},
		},
		{
			Path: "dataplane/cellstream", Kind: Edge,
			May: []string{"cell/tlsbatch", "dataplane/internal/limit"},
		},
		{Path: "dataplane/internal/compression", Kind: Edge},
		{Path: "dataplane/internal/limit", Kind: Edge},
		{
			Path: "dataplane/signin", Kind: Edge,
			May: []string{"cell", "cell/atomicfile", "dataplane/console", "dataplane/gateway", pb, rpc},
		},
		{
			Path: "dataplane/console", Kind: Edge,
			May: []string{
				"cell", "cell/cause", "cell/text/display", "dataplane/client", pb, rpc, "proto/problem",
				"proto/tenantpage",
			},
		},
		{
			Path: "dataplane/incident", Kind: Edge,
			May: []string{
				"cell", "cell/cause", "cell/history/flight", "cell/history/scene", "cell/sim/remedy",
				"cell/sim/replay", "dataplane/client", "dataplane/incident/summary", "proto/wire", pb, rpc, rejection,
				"cell/admit", "cell/health", "cell/measure", "proto/problem", "proto/tenantpage",
			},
		},
		{
			Path: "dataplane/incident/summary", Kind: Edge,
			May: []string{
				"cell", "cell/measure", "cell/sim/remedy", "cell/sim/replay", pb, "proto/problem",
			},
		},
		{
			Path: "dataplane/search", Kind: Edge,
			May: []string{"cell", "dataplane/client", "proto/wire", pb, rpc, rejection},
		},
		{
			Path: "dataplane/outbox", Kind: Edge,
			May: []string{"cell", "dataplane/client", "proto/ordering", "proto/wire", pb},
		},
	}
}

// sdkLayers returns the Go SDK's rows.
func sdkLayers() []Layer {
	return []Layer{
		{
			Path: "dataplane/client", Kind: Edge,
			May: []string{
				"cell", "cell/text/textfile", "dataplane/internal/compression", pb, "proto/ordering",
				"dataplane/internal/limit",
				rpc, rejection, tracing,
			},
		},
		{
			Path: "dataplane/worker", Kind: Edge,
			May: []string{"cell", "dataplane/client", pb, rpc, rejection, tracing},
		},
		{Path: "dataplane/worker/workertest", Kind: Wiring},
	}
}

// simulatorLayers returns the simulator's rows. It imports pure packages and no edges, like the
// migration checker, which also imports the control plane's.
func simulatorLayers() []Layer {
	return []Layer{
		{
			Path: "cell/sim/trace", Kind: Simulation,
			May: []string{
				"cell", "cell/text/display", "cell/text/textfile",
			},
		},
		{Path: "cell/sim/driver", Kind: Simulation, May: []string{"cell", "cell/sched"}},
		{
			Path: "cell/sim", Kind: Simulation,
			May: []string{
				"cell", "cell/arith", "cell/policy", "cell/sched", "cell/sched/drr", "cell/sim/trace",
				"cell/text/document", "cell/budget", "cell/sim/driver",
			},
		},
		{
			Path: "cell/sim/report", Kind: Simulation,
			May: []string{
				"cell", "cell/arith", "cell/sim", "cell/text/display",
			},
		},
		{
			Path: "cell/sim/replay", Kind: Simulation,
			May: []string{"cell", "cell/engine", "cell/history/flight", "cell/history/scene", "cell/sim/trace"},
		},
		{
			Path: "cell/sim/remedy", Kind: Simulation,
			May: []string{
				"cell", "cell/cause", "cell/history/scene", "cell/sched", "cell/sim/replay",
				"cell/budget", "cell/sim/driver",
			},
		},
		{
			Path: "cell/sim/trial", Kind: Simulation,
			May: []string{
				"cell", "cell/admit", "cell/engine", "cell/history/flight", "cell/budget",
				"cell/policy", "cell/sim", "cell/sim/trace",
			},
		},
		{
			Path: "cell/sim/rehearsal", Kind: Simulation,
			May: []string{
				"cell", "cell/policy", "cell/history/scene", "cell/sim", "cell/sim/replay", "cell/sim/trace",
			},
		},
		{Path: "e2e/migration", Kind: Simulation},
	}
}

// owners maps a library to the only package that talks to it. A prefix covers the library's
// companions: raft's covers raft-boltdb and raft-wal.
func owners() map[string]string {
	return map[string]string{
		"github.com/hashicorp/raft":          "control/consensus",
		"go.opentelemetry.io/otel/sdk":       "cmd/fairlead/otlp",
		"go.opentelemetry.io/otel/exporters": "cmd/fairlead/otlp",
		"github.com/minio/":                  "control/backup/target",
		"github.com/prometheus/":             "cmd/fairlead/agent/metrics",
		"github.com/hashicorp/memberlist":    "dataplane/gossip",
	}
}

// topLevel lists the folders that may hold packages.
func topLevel() []string {
	return []string{"cell", "cmd", "control", "dataplane", "e2e", "migrate", "placement", "proto"}
}
