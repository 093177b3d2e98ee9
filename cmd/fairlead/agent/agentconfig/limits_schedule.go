package agentconfig

// ScheduleLimits limit a tenant's schedules.
type ScheduleLimits struct {
	// SchedulesMax limits a tenant's schedules, unless it has its own limit. Further ones get 429.
	SchedulesMax int64 `mapstructure:"schedules-max" role:"cell" range:"1..10000000" cell:"Schedules.SchedulesMax"`
	// FireRate limits the schedules that fire per second in one lane. Further ones run late. Each 4
	// KiB of a schedule counts as one more, and a rejected job as ten.
	FireRate int64 `mapstructure:"schedule-fire-rate" role:"cell" range:"1..1000000" cell:"Schedules.FireRate"`
	// BackfillMax limits the fire times in one backfill. A longer one is rejected.
	BackfillMax int64 `mapstructure:"schedule-backfill-max" role:"cell" range:"1..1000000" cell:"Schedules.BackfillMax"`
}
