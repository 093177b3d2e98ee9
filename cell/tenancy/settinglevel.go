package tenancy

import "github.com/fairlead/fairlead/cell"

// Level returns the feature level from which the setting may be stored.
func (s Setting) Level() int {
	switch s {
	case SettingWeight, SettingReservationInteractive, SettingReservationBatch, SettingLimit,
		SettingCredit, SettingRunningMax, SettingStarts, SettingBacklogJobsMax,
		SettingBacklogBytesMax:
		return cell.Level1
	case SettingObjectiveInteractive, SettingObjectiveBatch, SettingQuotas:
		return cell.Level4
	case SettingBudgets, SettingTimeZone:
		return cell.Level6
	}
	t, _ := s.Term()
	return AllTerms()[t-1].Level
}

// SettingsAt returns the settings that a feature level allows.
func SettingsAt(level int) Settings {
	var allowed Settings
	for s := range AllSettings.Each() {
		if s.Level() <= level {
			allowed = allowed.With(s)
		}
	}
	return allowed
}
