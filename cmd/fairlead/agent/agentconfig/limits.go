package agentconfig

import (
	"reflect"
	"slices"
	"strings"

	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
)

// Limits holds the limits that an operator may set in agent.limits and dev.limits. Each group has
// its own file.
//
// A field's role tag lists the roles that use it, and agents of other roles reject the setting.
// fairlead dev has every role.
type Limits struct {
	Jobs     JobLimits      `mapstructure:",squash"`
	Links    LinkLimits     `mapstructure:",squash"`
	Capacity CapacityLimits `mapstructure:",squash"`
	Gateway  GatewayLimits  `mapstructure:",squash"`
	Bulk     BulkLimits     `mapstructure:",squash"`
	Disk     DiskLimits     `mapstructure:",squash"`
	Measure  MeasureLimits  `mapstructure:",squash"`
	Overload OverloadLimits `mapstructure:",squash"`
	Recorder RecorderLimits `mapstructure:",squash"`
	Schedule ScheduleLimits `mapstructure:",squash"`
}

// limitsBelow is the prefix of the limits within the agent or dev section.
const limitsBelow = "limits."

// DefaultLimits returns the defaults.
func DefaultLimits() Limits {
	return Limits{
		Jobs: DefaultJobLimits(), Links: DefaultLinkLimits(),
		Capacity: DefaultCapacityLimits(), Schedule: DefaultScheduleLimits(),
		Gateway: DefaultGatewayLimits(),
		Bulk:    DefaultBulkLimits(),
		Disk:    DefaultDiskLimits(), Measure: DefaultMeasureLimits(),
		Recorder: DefaultRecorderLimits(), Overload: DefaultOverloadLimits(),
	}
}

// validate returns every fault of the limits in a section such as agent.
func (l Limits) validate(section string) []setting.Fault {
	c := &setting.Checker{Section: section + limitsBelow}
	l.Jobs.check(c)
	l.Links.check(c)
	l.Capacity.check(c)
	l.Gateway.check(c)
	l.Bulk.check(c)
	l.Measure.check(c)
	l.Overload.check(c)
	return c.Faults
}

// checkLimitRoles rejects each limit that is set but unused by the agent's role.
func (a Agent) checkLimitRoles(c *setting.Checker) {
	if !slices.Contains(AgentRoles(), a.Role) {
		return
	}
	was, is := reflect.ValueOf(DefaultAgent()), reflect.ValueOf(a)
	for _, k := range setting.KeysOf[Agent](agentSection) {
		at := k.Index
		if !strings.HasPrefix(k.Path, agentSection+limitsBelow) || slices.Contains(k.Roles, a.Role) ||
			same(was.FieldByIndex(at), is.FieldByIndex(at)) {
			continue
		}
		c.Add(setting.Faultf(k.Path, "leave it out, or use the role "+strings.Join(k.Roles, " or "),
			"is %.100s, but the role %s does not use it",
			setting.Text(is.FieldByIndex(at)), a.Role))
	}
}
