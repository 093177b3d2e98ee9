package agentconfig

// ScheduleLimits bound what a tenant's schedules ask of its cell.
type ScheduleLimits struct {
	// SchedulesMax bounds the schedules of a tenant that has no schedules_max of its own; one more is
	// refused. Default 10,000: one for each of a large customer's users.
	SchedulesMax int64 `mapstructure:"schedules-max" role:"cell"`
	// FireRate is how many schedules of one lane fire in a second; the others are late. Default 500:
	// a small part of what a cell accepts.
	FireRate int64 `mapstructure:"schedule-fire-rate" role:"cell"`
	// BackfillMax bounds the fire times of one backfill; a longer one is refused. Default 10,000: a
	// year of hours.
	BackfillMax int64 `mapstructure:"schedule-backfill-max" role:"cell"`
}

// DefaultScheduleLimits returns the defaults.
func DefaultScheduleLimits() ScheduleLimits {
	return ScheduleLimits{SchedulesMax: 10_000, FireRate: 500, BackfillMax: 10_000}
}

func (s ScheduleLimits) check(c *limitCheck) {
	within(c, "schedules-max", s.SchedulesMax, 1, 10_000_000, "give a number such as 10000")
	within(c, "schedule-fire-rate", s.FireRate, 1, 1_000_000, "give a number such as 500")
	within(c, "schedule-backfill-max", s.BackfillMax, 1, 1_000_000, "give a number such as 10000")
}
