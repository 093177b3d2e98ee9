package problem

import "time"

// ChangeWindow is how long a change counts as recent.
const ChangeWindow = 15 * time.Minute

// The kinds of a RecentChange.
const (
	BudgetChange  = "budget"
	SettingChange = "setting"
	PauseChange   = "pause"
	KeyChange     = "key"
	MoveChange    = "move"
	LeaderChange  = "leader"
	WorkerChange  = "worker"
)

// OrganizationSetting begins the name of a change to an organization's setting.
const OrganizationSetting = "organization."
