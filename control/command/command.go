// Package command defines the commands of the control plane's log. Start at [Command].
//
// It owns the command types, their validation ([Check]) and their encoding ([Encode], [Decode]).
// The state that a command is applied to decides whether it takes effect. The proposer puts times
// and ids into the command, because replicas must not read a clock or a random source while
// applying it.
//
// A command is encoded as an envelope with a type, a version, an ignorable bit and a body. The
// encoding is stable across releases: numbers are never reused, and golden files hold an example of
// every form ever written. A reader that meets an unknown type, version or field returns an
// [UnknownError] instead of applying part of the command. The state machine may skip such a command
// only if the proposer marked it ignorable.
package command

import (
	"fmt"

	"github.com/fairlead/fairlead/cell"
)

// Type numbers a command in the log. Numbers are never reused.
type Type uint16

// The types of commands.
const (
	TypeCreateTenant Type = 1
	TypeUpdateTenant Type = 2
	TypeCreateKey    Type = 3
	TypeRevokeKey    Type = 4

	TypeCreateOrganization Type = 5
	TypeUpdateOrganization Type = 6

	TypeCreateCluster   Type = 7
	TypeSetFeatureLevel Type = 8
	TypeCreateCell      Type = 9
	TypeUpdateCell      Type = 10
	TypeSetCellPhase    Type = 11
	TypeSetCellVoters   Type = 12
	TypeDeleteCell      Type = 13
	TypeAssign          Type = 14
	TypeCreateJoinToken Type = 15
	TypeUseJoinToken    Type = 16
	TypeRegisterAgent   Type = 17
	TypeForgetAgent     Type = 18
	TypeRecordDemand    Type = 19
	TypeRestored        Type = 20

	TypeStartMigration   Type = 21
	TypeAdvanceMigration Type = 22
	TypeForgetMigration  Type = 23

	TypePauseTenant  Type = 24
	TypeResumeTenant Type = 25
	TypeRecordAccess Type = 26

	TypePauseOperation  Type = 80
	TypeResumeOperation Type = 81

	TypeDeclare Type = 27

	TypeDeleteTenant    Type = 32
	TypeAdvanceDeletion Type = 33
	TypeSetDataKeys     Type = 34
	TypeDivideBudgets   Type = 28

	TypeDeleteOrganization Type = 45

	TypeAbandonCell Type = 40
	TypeRecover     Type = 41
	TypeResolveHold Type = 42
	TypeRebuildCell Type = 43

	TypeResetQuota Type = 29

	TypeAssignStandbys Type = 50
	TypeRecoverCell    Type = 51

	TypeSetAutopilot        Type = 60
	TypeReleaseSpare        Type = 61
	TypeDivideOrganizations Type = 62
)

// kind returns the type's row in the table of commands, and false for an unknown type. The names
// are part of the audit's chain and never change.
func (t Type) kind() (kind, bool) {
	kinds := [...]kind{
		TypeCreateTenant:       kindOf[CreateTenant]("create-tenant"),
		TypeUpdateTenant:       kindOf[UpdateTenant]("update-tenant"),
		TypeCreateKey:          kindOf[CreateKey]("create-key"),
		TypeRevokeKey:          kindOf[RevokeKey]("revoke-key"),
		TypeCreateOrganization: kindOf[CreateOrganization]("create-organization"),
		TypeUpdateOrganization: kindOf[UpdateOrganization]("update-organization"),
		TypeDeleteOrganization: kindOf[DeleteOrganization]("delete-organization"),
		TypeCreateCluster:      kindOf[CreateCluster]("create-cluster"),
		TypeSetFeatureLevel:    kindOf[SetFeatureLevel]("set-feature-level"),
		TypeCreateCell:         kindOf[CreateCell]("create-cell"),
		TypeUpdateCell:         kindOf[UpdateCell]("update-cell"),
		TypeSetCellPhase:       kindOf[SetCellPhase]("set-cell-phase"),
		TypeSetCellVoters:      kindOf[SetCellVoters]("set-cell-voters"),
		TypeDeleteCell:         kindOf[DeleteCell]("delete-cell"),
		TypeAbandonCell:        kindOf[AbandonCell]("abandon-cell"),
		TypeRebuildCell:        kindOf[RebuildCell]("rebuild-cell"),
		TypeAssign:             kindOf[Assign]("assign"),
		TypeCreateJoinToken:    kindOf[CreateJoinToken]("create-join-token"),
		TypeUseJoinToken:       kindOf[UseJoinToken]("use-join-token"),
		TypeRegisterAgent:      kindOf[RegisterAgent]("register-agent"),
		TypeAssignStandbys:     kindOf[AssignStandbys]("assign-standbys"),
		TypeRecoverCell:        kindOf[RecoverCell]("recover-cell"),
		TypeForgetAgent:        kindOf[ForgetAgent]("forget-agent"),
		TypeRecordDemand:       kindOf[RecordDemand]("record-demand"),
		TypeRestored:           kindOf[Restored]("restored"),
		TypeRecover:            kindOf[Recover]("recover"),
		TypeResolveHold:        kindOf[ResolveHold]("resolve-hold"),
		TypeStartMigration:     kindOf[StartMigration]("start-migration"),
		TypeAdvanceMigration:   kindOf[AdvanceMigration]("advance-migration"),
		TypeForgetMigration:    kindOf[ForgetMigration]("forget-migration"),
		TypePauseTenant:        kindOf[PauseTenant]("pause-tenant"),
		TypeResumeTenant:       kindOf[ResumeTenant]("resume-tenant"),
		TypePauseOperation:     kindOf[PauseOperation]("pause-operation"),
		TypeResumeOperation:    kindOf[ResumeOperation]("resume-operation"),
		TypeRecordAccess:       kindOf[RecordAccess]("access-jobs"),
		TypeDeclare:            kindOf[Declare]("apply"),
		TypeDeleteTenant:       kindOf[DeleteTenant]("delete-tenant"),
		TypeAdvanceDeletion:    kindOf[AdvanceDeletion]("advance-deletion"),
		TypeSetDataKeys:        kindOf[SetDataKeys]("set-data-keys"),
		TypeResetQuota:         kindOf[ResetQuota]("reset-quota"),
		TypeDivideBudgets:      kindOf[DivideBudgets]("divide-budgets"),

		TypeSetAutopilot:        kindOf[SetAutopilot]("set-autopilot"),
		TypeReleaseSpare:        kindOf[ReleaseSpare]("release-spare"),
		TypeDivideOrganizations: kindOf[DivideOrganizations]("divide-organizations"),
	}
	if int(t) >= len(kinds) {
		return kind{}, false
	}
	return kinds[t], kinds[t].name != ""
}

func (t Type) String() string {
	if k, ok := t.kind(); ok {
		return k.name
	}
	return fmt.Sprintf("type(%d)", uint16(t))
}

// Command is one of this package's commands.
type Command interface {
	// Type returns the command's number.
	Type() Type
	// At returns when it was proposed, by the proposer's clock.
	At() cell.Instant
}

// description holds the validation and audit methods that every command implements.
type description interface {
	Command
	// check returns a *[cell.FieldError] if a field is invalid regardless of the state.
	check() error
	// audit returns the values for [Subject] and [Detail]. Empty elements of detail are omitted.
	audit() (subject string, detail []string)
}

// Level returns the feature level that a cluster needs before c may be proposed, and the field of
// the API that needs it. It returns 0 for a command without a level method.
func Level(c Command) (level int, field string) {
	if c, ok := c.(interface{ level() (int, string) }); ok {
		return c.level()
	}
	return 0, ""
}
