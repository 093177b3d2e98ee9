package outbox

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/jobage"
	"github.com/fairlead/fairlead/proto/ordering"
)

// The values of the state column.
const (
	statePending   = "pending"
	stateSubmitted = "submitted"
	stateFailed    = "failed"  // no job exists, and a retry cannot help
	stateUnknown   = "unknown" // a job may exist, and a retry cannot find out
)

// Limits on the delay before a rejected row is retried.
const (
	retryDelayMin = 500 * time.Millisecond
	retryDelayMax = 30 * time.Second
	// retryAfterMax caps the delay that a server requests, which may be a month. Rows must be
	// retried soon after an operator raises the limit.
	retryAfterMax = 5 * time.Second
	// triesMin keeps a row that became old during an outage from failing at its first attempt.
	triesMin = 5
)

// row is a claimed row.
type row struct {
	ID        string
	Tries     int
	Bytes     int64
	Operation string
	Payload   string // empty if there is none
	Options   string
	// Sent reports that an earlier attempt may have created a job, SentSeconds ago.
	Sent        bool
	SentSeconds float64
	AgeSeconds  float64
}

// mark is the result of an attempt to submit a row.
type mark struct {
	ID          string  `json:"id"`
	Tries       int     `json:"tries"`
	State       string  `json:"state"`
	JobID       string  `json:"job_id,omitempty"`
	Error       string  `json:"error,omitempty"`
	WaitSeconds float64 `json:"wait_seconds"`
	Sent        bool    `json:"sent"`

	overQuota string // the row's operation, if a quota rejected it
	// missing reports that the row names something that does not exist yet, such as a batch.
	missing bool
	// behind reports that the row only waits for an earlier row of its sequence.
	behind bool
}

// ParseFunc parses the options column.
type ParseFunc func(options []byte) (*pb.JobSpec, error)

// job converts the row to a job.
func (r row) job(parse ParseFunc) (*pb.JobSpec, error) {
	if r.Bytes > rowBytesMax {
		return nil, fmt.Errorf(
			"the row has %d bytes, but the limit is %d: pass a reference to the data",
			r.Bytes, rowBytesMax)
	}
	if err := cell.CheckID("operation", r.Operation); err != nil {
		return nil, err
	}

	spec, err := parse([]byte(r.Options))
	if err != nil {
		return nil, fmt.Errorf("options: %w", err)
	}
	if spec.GetOperation() != "" || spec.GetIdempotencyKey() != "" || spec.GetRetryKey() ||
		(spec.GetPayload() != nil && r.Payload != "") {
		return nil, errors.New("options repeats the row's columns: remove operation, " +
			"idempotencyKey, retryKey and payload from it")
	}

	spec.Operation, spec.IdempotencyKey = r.Operation, r.ID
	if r.Payload != "" {
		spec.Payload = &pb.Payload{Body: &pb.Payload_Json{Json: r.Payload}}
	}
	return spec, nil
}

// keyMayBeGone reports whether sending the row again could create a second job. A tenth of the
// window is reserved for the call itself and for clock drift.
func (r row) keyMayBeGone(window time.Duration) bool {
	return r.Sent && r.SentSeconds >= 0.9*window.Seconds()
}

// age returns the time since the application asked for the job. The first try would not do, because
// a relay tries only one of a tenant's rows during an outage.
func (r row) age() time.Duration {
	return time.Duration(min(r.AgeSeconds, jobage.Max.Seconds()) * float64(time.Second))
}

func (r row) marked(state, why string) mark {
	why = strings.ReplaceAll(why, "\x00", "") // PostgreSQL text cannot contain NUL
	return mark{ID: r.ID, Tries: r.Tries, State: state, Error: why, Sent: r.Sent}
}

func (r row) submitted(jobID string) mark {
	return mark{ID: r.ID, Tries: r.Tries, State: stateSubmitted, JobID: jobID, Sent: true}
}

// batchIndexPrefix matches the start of the server's message about a field. The index is
// meaningless outside the batch.
var batchIndexPrefix = regexp.MustCompile(`^jobs\[\d+\]\.`)

// markForResult returns the mark for the server's result for this row.
func (r row) markForResult(result *pb.SubmitResult, giveUpAfter time.Duration) mark {
	if result.GetRejection() == nil {
		return r.submitted(result.GetJobId())
	}

	e := client.FromRejection(result.GetRejection())
	e.Message = batchIndexPrefix.ReplaceAllString(e.Message, "")
	missing := errors.Is(e, client.ErrNotFound) || e.Reason == "BATCH_OPEN"
	hopeless := errors.Is(e, client.ErrInvalid) || e.Reason == "BATCH_CLOSED" ||
		e.Reason == "BATCH_CLASS" || e.Reason == "BATCH_CANCELLED" || e.Reason == "BATCH_PARENT" ||
		(missing && r.Tries >= triesMin && giveUpAfter > 0 && r.AgeSeconds >= giveUpAfter.Seconds())
	switch {
	case e.ExistingJobID != "": // the row was edited after an earlier attempt created its job
		return r.submitted(e.ExistingJobID)
	case e.Reason == ordering.ReasonEarlierRejected:
		// The earlier row's delay holds this one back too, unless that row has failed for good.
		m := r.marked(statePending, e.Error())
		m.behind = true
		return m
	case !hopeless:
		m := r.postponed(e)
		m.missing = missing
		return m
	case r.Sent: // a deadline may have passed since then, or a limit was lowered
		return r.marked(stateUnknown, "an earlier attempt got no response, and now: "+e.Message)
	default:
		return r.marked(stateFailed, e.Message)
	}
}

// postponed returns the mark for an attempt that may succeed later.
func (r row) postponed(e *client.Error) mark {
	m := r.marked(statePending, e.Error())
	m.Sent = r.Sent || (e.Unknown && !neverConnected(e))
	if e.Reason == "QUOTA" {
		m.overQuota = r.Operation
	}
	backoff := client.Backoff{Min: retryDelayMin, Max: retryDelayMax}
	m.WaitSeconds = backoff.Next(r.Tries, min(e.RetryAfter, retryAfterMax)).Seconds()
	return m
}

// overQuota returns the operations that quotas rejected.
func overQuota(marks []mark) []string {
	var operations []string
	for _, m := range marks {
		if m.overQuota != "" && !slices.Contains(operations, m.overQuota) {
			operations = append(operations, m.overQuota)
		}
	}
	return operations
}

// neverConnected reports whether a request certainly never left this machine. Without this check, a
// long outage would make the outcome of unsent rows unknown.
func neverConnected(err error) bool {
	op, isNetwork := errors.AsType[*net.OpError](err)
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	return untrusted || (isNetwork && op.Op == "dial")
}
