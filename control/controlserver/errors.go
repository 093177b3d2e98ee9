package controlserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/document"
	"github.com/fairlead/fairlead/control/consensus"
	"github.com/fairlead/fairlead/control/state"
	"github.com/fairlead/fairlead/migrate"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
	"github.com/fairlead/fairlead/proto/wire"
)

const (
	// retryAfter is the delay suggested to a caller when the log did not accept a change. It is
	// long enough for an election.
	retryAfter = time.Second

	reasonLastAdmin  = "LAST_ADMIN"
	reasonCellBehind = "CELL_BEHIND"
	reasonRecords    = "RECORDS_NOT_COPIED"
	reasonStale      = "STALE"
	reasonPhase      = "CELL_PHASE"
	reasonInUse      = "IN_USE"
	reasonQuorum     = "QUORUM"
	reasonSuccessor  = "SUCCESSOR"
	reasonNoGroup    = "NO_GROUP"
	reasonOneCell    = "ONE_CELL"
	reasonMoving     = "TENANT_MOVES"
	reasonMigration  = "MIGRATION_STATE"
	reasonNoReturn   = "PAST_NO_RETURN"
	reasonHistory    = "HISTORY_UNREADABLE"
	reasonNoTarget   = "NO_TARGET"
	reasonLevel      = "FEATURE_LEVEL"
)

// requestError is an error that the caller is shown as it is.
type requestError struct {
	code                   connect.Code
	reason, field, message string
}

func (e *requestError) Error() string { return e.message }

// rejectf returns a *requestError. field is empty if no single field is at fault.
func rejectf(code connect.Code, reason, field, format string, args ...any) error {
	return &requestError{code, reason, field, fmt.Sprintf(format, args...)}
}

// preconditionf is rejectf for a request that the cluster's state or setup rules out.
func preconditionf(reason, field, format string, args ...any) error {
	return rejectf(connect.CodeFailedPrecondition, reason, field, format, args...)
}

// retryLater returns the API error for a request that may succeed in a moment.
func retryLater(reason, format string, args ...any) error {
	return rejection.New(connect.CodeUnavailable, &pb.Rejection{
		Reason: reason, RetryAfter: durationpb.New(retryAfter),
		Message: fmt.Sprintf(format, args...),
	})
}

// is reports whether err is or wraps an E.
func is[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}

// errCellBehind is returned when a change is committed but a cell has not confirmed it.
var errCellBehind = errors.New("the cell has not been told yet")

// behindError is errCellBehind with the cells that have not confirmed the change.
type behindError struct {
	cells []cell.ID
	cause error
}

func (e *behindError) Error() string {
	return fmt.Sprintf("not confirmed by %s: %v", e.names(), e.cause)
}

func (e *behindError) Unwrap() []error { return []error{errCellBehind, e.cause} }

func (e *behindError) names() string {
	return "cell " + strings.Join(wire.Strings(e.cells), " and cell ")
}

// fail converts err to an API error. Internal details are logged instead of returned.
func (s *Server) fail(ctx context.Context, err error) error {
	// This comes first, because it may wrap a cell's rejection of a saved change.
	if errors.Is(err, errCellBehind) {
		return s.behindRejection(ctx, err)
	}
	if ce, ok := errors.AsType[*connect.Error](err); ok && rejection.From(err) != nil {
		return ce // a cell's own rejection
	}
	if e, ok := errors.AsType[*requestError](err); ok {
		return reject(e.code, e.reason, e.field, e)
	}

	// rejection.Error would report only a manifest's first fault.
	if faults, ok := errors.AsType[*document.FaultsError](err); ok {
		return manifestRejection(faults)
	}
	if ce, ok := rejection.Error(err); ok {
		return ce
	}
	if ce := cmp.Or(stateRejection(err), groupRejection(err), migrationRejection(err)); ce != nil {
		return ce
	}

	if errors.Is(err, errHistory) {
		s.cfg.Log.ErrorContext(ctx, "cannot read the control plane's history", "error", err)
		return reject(connect.CodeUnavailable, reasonHistory, "", errHistory)
	}

	if errors.Is(err, consensus.ErrNotApplied) || errors.Is(err, consensus.ErrNotLeader) {
		s.cfg.Log.WarnContext(ctx, "change not applied; the caller may retry", "error", err)
		return retryLater(rejection.ReasonNotApplied, "the change was not applied, "+
			"because the control plane's log is not accepting entries: try again")
	}

	s.cfg.Log.Log(ctx, severity(err), "outcome of a change is unknown", "error", err)
	return reject(connect.CodeUnavailable, rejection.ReasonOutcomeUnknown, "", errors.New(
		"it is unknown whether the change was applied: "+
			"check the current state before you repeat it"))
}

// severity returns the level at which to log a failed change. A logged error raises an alert, which
// an election, a restarting agent or a caller that gives up must not do.
func severity(err error) slog.Level {
	gaveUp := errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)

	// An RPC error that no peer has sent comes from the connection, as when a download breaks off.
	call, isCall := errors.AsType[*connect.Error](err)
	disconnected := isCall && (!connect.IsWireError(call) || call.Code() == connect.CodeUnavailable)

	if gaveUp || disconnected || consensus.Interrupted(err) {
		return slog.LevelWarn
	}
	return slog.LevelError
}

// convertError converts a handler's error, if it has one, to an API error. Handlers defer it.
func (s *Server) convertError(ctx context.Context, err *error) {
	if *err != nil {
		*err = s.fail(ctx, s.withWipeTime(*err))
	}
}

// stateRejection converts the state's errors to API errors.
func stateRejection(err error) error {
	exists, isExists := errors.AsType[*state.ExistsError](err)
	missing, isMissing := errors.AsType[*state.NotFoundError](err)
	last, isLast := errors.AsType[*state.LastAdminError](err)
	stale, isStale := errors.AsType[*state.StaleError](err)
	phase, isPhase := errors.AsType[*state.PhaseError](err)
	used, isUsed := errors.AsType[*state.InUseError](err)
	switch {
	case errors.Is(err, state.ErrRecovering):
		return reject(connect.CodeFailedPrecondition, reasonRecovering, "", state.ErrRecovering)
	case is[*cell.LevelError](err):
		return reject(connect.CodeFailedPrecondition, reasonLevel, "", err)
	case isExists:
		return reject(connect.CodeAlreadyExists, rejection.ReasonAlreadyExists, "id", exists)
	case isMissing:
		return reject(connect.CodeNotFound, rejection.ReasonNotFound, string(missing.Kind), missing)
	case isLast:
		return reject(connect.CodeFailedPrecondition, reasonLastAdmin, "id", last)
	case isStale:
		return reject(connect.CodeAborted, reasonStale, string(stale.Kind), stale)
	case isPhase:
		return reject(connect.CodeFailedPrecondition, reasonPhase, "cell", phase)
	case isUsed:
		return reject(connect.CodeFailedPrecondition, reasonInUse, string(used.Kind), used)
	default:
		return nil
	}
}

// groupRejection converts errors about Raft groups, or a lack of cells, to API errors.
func groupRejection(err error) error {
	unplaced, isUnplaced := errors.AsType[*unplacedError](err)
	unreachable, isUnreachable := errors.AsType[*unreachableError](err)
	switch {
	case errors.Is(err, consensus.ErrCorrupt):
		return reject(connect.CodeInvalidArgument, reasonCorrupt, "data", errors.New(
			"the file is damaged or is not a control plane snapshot: "+
				"nothing was changed; use another file"))
	case isUnreachable:
		return reject(connect.CodeUnavailable, reasonCellUnreachable, "", fmt.Errorf(
			"no leader of cell %s responds: check that a majority of its agents is running, "+
				"and try again", unreachable.cell))
	case isUnplaced && unplaced.decision.TooLarge: // trying again does not help
		return reject(connect.CodeFailedPrecondition, rejection.ReasonUnplaced, "", unplaced)
	case isUnplaced:
		return reject(connect.CodeUnavailable, rejection.ReasonUnplaced, "", unplaced)
	case errors.Is(err, consensus.ErrQuorum):
		return reject(connect.CodeFailedPrecondition, reasonQuorum, "name",
			errors.New(
				"too few voters would remain: add the replacement first, or force the removal"))
	case errors.Is(err, consensus.ErrSuccessor):
		return reject(connect.CodeFailedPrecondition, reasonSuccessor, "name", err)
	case errors.Is(err, consensus.ErrAddressTaken):
		return reject(connect.CodeAlreadyExists, rejection.ReasonAlreadyExists, "raft_address",
			errors.New("another member of the group has that address: remove that member first"))
	default:
		return nil
	}
}

// migrationRejection converts the errors that block a migration or a restore to API errors.
func migrationRejection(err error) error {
	exists, isExists := errors.AsType[*state.MigrationExistsError](err)
	action, isAction := errors.AsType[*actionError](err)
	event, isEvent := errors.AsType[*migrate.TransitionError](err)
	restore, isRestore := errors.AsType[*migrate.RestoreError](err)
	switch {
	case isRestore:
		return reject(connect.CodeFailedPrecondition, reasonNotRestorable, "", restore)
	case isExists:
		return reject(connect.CodeFailedPrecondition, reasonMoving, "tenant", exists)
	case isAction && action.action == pb.MigrationAction_MIGRATION_ACTION_ABORT &&
		pastPointOfNoReturn(&action.record):
		return reject(connect.CodeFailedPrecondition, reasonNoReturn, "action", action)
	case isAction:
		return reject(connect.CodeFailedPrecondition, reasonMigration, "action", action)
	case isEvent:
		return reject(connect.CodeFailedPrecondition, reasonMigration, "action", event)
	case errors.Is(err, migrate.ErrAttempt):
		return reject(connect.CodeAborted, reasonStale, "attempt", migrate.ErrAttempt)
	default:
		return nil
	}
}

// reject returns the API error that shows err's text.
func reject(code connect.Code, reason, field string, err error) error {
	return rejection.New(code, &pb.Rejection{Reason: reason, Field: field, Message: err.Error()})
}

// behindRejection returns the API error for a change that is committed but has not reached its
// cell.
func (s *Server) behindRejection(ctx context.Context, err error) error {
	s.cfg.Log.WarnContext(ctx, "change saved, but its cell could not be notified; retrying",
		"error", err)
	cells := "the cell that serves it"
	if behind, ok := errors.AsType[*behindError](err); ok {
		cells = behind.names()
	}

	message := fmt.Sprintf("the change is saved but not confirmed by %s, where the old settings "+
		"may still apply: the control plane keeps retrying", cells)
	if rejected, ok := errors.AsType[*cell.FieldError](err); ok {
		message = fmt.Sprintf("the change is saved but rejected by %s, which cannot keep it (%v): "+
			"the control plane keeps retrying; change the settings or the cell", cells, rejected)
	}
	return reject(connect.CodeUnavailable, reasonCellBehind, "", errors.New(message))
}
