package compare

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/fairlead/fairlead/e2e/users"
)

// planNamed returns a new copy of the plan with a name such as seed-3 or steady-1.
func planNamed(name string) (*users.Plan, error) {
	generators := map[string]func(uint64) *users.Plan{
		"seed":    users.Generate,
		"steady":  users.SteadyDay,
		"outage":  users.OutageDay,
		"hang":    users.HangDay,
		"crowded": users.CrowdedDay,
	}

	kind, number, _ := strings.Cut(name, "-")
	seed, err := strconv.ParseUint(number, 10, 32)
	if err != nil || generators[kind] == nil {
		return nil, fmt.Errorf(
			"%q is not a plan: write seed-N, steady-N, outage-N, hang-N or crowded-N", name)
	}
	return generators[kind](seed), nil
}
