package agentconfig

import (
	"net"

	"github.com/fairlead/fairlead/cell/sim/replay"
	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
)

const (
	// Off disables a listener, as an empty address does.
	Off = "off"
	// MetricsPort is the conventional port of an agent's metrics. It is not a default, because an
	// agent configured without it may share a machine with another agent that uses the port.
	MetricsPort = 7703
)

// Monitoring holds settings for operators. Neither port has TLS or authentication.
type Monitoring struct {
	// MetricsListen is the listen address for Prometheus metrics, or off.
	MetricsListen string `mapstructure:"metrics-listen"`
	// ProfileListen is the loopback listen address for /debug/pprof/, or off.
	ProfileListen string `mapstructure:"profile-listen"`
	// WorkerCommand is your command for adding workers, with the placeholders {cell}, {workers},
	// {more}, {slots} and {operation}. Gateways suggest it in incidents but never run it.
	WorkerCommand string `mapstructure:"worker-command"`
	Replay        Replay `mapstructure:"replay"`
}

// Replay has the settings for [replay.Bounds] of incidents.
type Replay struct {
	// BatchesMax limits the groups of similar jobs in an incident replay. Beyond it, arrival times
	// become coarser.
	BatchesMax int `mapstructure:"batches-max"`
	// StreamsMax limits the pairs of lane and operation in an incident replay. Further ones are
	// omitted, and the result says so.
	StreamsMax int `mapstructure:"operations-max"`
	// LaneStreamsMax limits the operations of one lane in an incident replay. Further ones are
	// omitted.
	LaneStreamsMax int `mapstructure:"lane-operations-max"`
	// StartsMax limits the job starts in one simulated mitigation. Beyond it, short jobs are
	// grouped and the simulation covers less time.
	StartsMax int `mapstructure:"starts-max"`
}

func defaultMonitoring(metricsListen string) Monitoring {
	return Monitoring{
		MetricsListen: metricsListen, ProfileListen: Off, Replay: Replay(replay.DefaultBounds()),
	}
}

func (r Replay) validate(section string) []setting.Fault {
	if r == (Replay{}) { // the zero value means the defaults
		return nil
	}
	check := &setting.Checker{Section: section + "replay."}
	const number = "give a number in that range"
	setting.Within(check, "batches-max", r.BatchesMax, 1000, 10_000_000, number)
	setting.Within(check, "operations-max", r.StreamsMax, 1, max(1, r.BatchesMax/3),
		"give at most a third of batches-max")
	setting.Within(check, "lane-operations-max", r.LaneStreamsMax, 1, 10_000, number)
	setting.Within(check, "starts-max", r.StartsMax, 1000, 10_000_000, number)
	return check.Faults
}

// Listens reports whether an address in Monitoring enables its listener.
func Listens(address string) bool { return address != "" && address != Off }

func (m Monitoring) check(c *setting.Checker) {
	c.Add(m.Replay.validate(c.Section)...)
	_, problem := checkListen(m.MetricsListen)
	c.RejectIf(Listens(m.MetricsListen) && problem != "", "metrics-listen",
		"give an address that tenants cannot reach, such as 127.0.0.1:7703, or off",
		"%.100q %s", m.MetricsListen, problem)
	_, problem = checkListen(m.ProfileListen)
	if host, _, err := net.SplitHostPort(m.ProfileListen); err == nil && !setting.Loopback(host) {
		problem = "is not a loopback address, and profiles are served without authentication"
	}
	c.RejectIf(Listens(m.ProfileListen) && problem != "", "profile-listen",
		"give a loopback address such as 127.0.0.1:6060, or off",
		"%.100q %s", m.ProfileListen, problem)
}
