package jobcmd

import (
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/jobtable"
)

// payloadShown is how many runes of a payload job get shows. Wide and machine-readable formats show
// all of it.
const payloadShown = 2000

// stateRunning is the manual's name for the state that the API calls leased.
const stateRunning = "running"

func stateText(s pb.JobState) string {
	if s == pb.JobState_JOB_STATE_LEASED {
		return stateRunning
	}
	return output.Enum(s, "JOB_STATE_")
}

// stateNames lists the job states in lifecycle order.
func stateNames() []string {
	var names []string
	for n := range int32(len(pb.JobState_name)) {
		if n != 0 {
			names = append(names, stateText(pb.JobState(n)))
		}
	}
	return names
}

func jobView(a *cli.App) output.View[*pb.Job] {
	return output.NewView((*pb.Job).GetId, func(j *pb.Job, f *output.Fields) {
		f.Column("JOB", j.GetId())
		f.Column("OPERATION", j.GetOperation())
		f.Column("CLASS", cli.ClassText(j.GetClass()))
		f.Column("STATE", stateText(j.GetState()))
		f.Column("ATTEMPT", j.GetAttempt())
		f.Column("AGE", a.Age(j.GetCreateTime()))
		f.Column("FINISHED", a.Age(j.GetFinishTime()))
		f.Column("ERROR", output.Cut(output.Message(lastError(j)), 60))
		f.Column("[PRIORITY]", j.GetPriority())
		f.Column("[COST]", j.GetCost())
		f.Column("[NOT BEFORE]", a.Age(j.GetNotBefore()))
		f.Column("[WORKER]", j.GetWorker())
		f.Column("[KEY]", j.GetIdempotencyKey())
		f.Column("[LABELS]", cli.LabelsText(j.GetLabels()))
	})
}

// lastError returns the error of a job's last failed attempt, unless the job has since succeeded.
func lastError(j *pb.Job) string {
	if j.GetState() == pb.JobState_JOB_STATE_SUCCEEDED && !cell.IsRetriedError(j.GetError()) {
		return ""
	}
	return j.GetError()
}

// totalWaitText describes the waits before all attempts of a job that has had several.
func totalWaitText(j *pb.Job, now time.Time) string {
	if j.GetAttempt() < 2 {
		return ""
	}

	total, exact := jobtable.TotalWait(j, now)
	text := output.Duration(total) + " over all attempts, including backoff"
	if len(j.GetWaits()) > 0 {
		text += " and its handler's waits"
	}
	if !exact {
		return "at most " + text
	}
	return text
}

func amountsText(amounts map[string]float64) string {
	return output.Safe((&cli.AmountsValue{Amounts: amounts}).String())
}

// printJob prints one job in the requested format.
func printJob(s *cli.Session, j *pb.Job) error {
	attempts := cli.Decimal(int64(j.GetAttempt()))
	if j.GetFailedAttempts() > 0 || j.GetLostAttempts() > 0 {
		attempts += fmt.Sprintf(" (%d failed, %d lost)", j.GetFailedAttempts(), j.GetLostAttempts())
	}

	keys := cli.ConcurrencyValue{Keys: j.GetConcurrencyKeys()}
	var desc output.Fields
	desc.Line("Job", j.GetId())
	desc.Line("Operation", j.GetOperation())
	desc.Line("Class", cli.ClassText(j.GetClass()))
	desc.Line("State", stateText(j.GetState()))
	desc.Line("Overflow queue", overflowText(j))
	desc.Line("Attempts", attempts)
	desc.Line("Timeout changed", jobtable.TimeoutChange(j))
	desc.Line("Created", s.TimeWithAge(j.GetCreateTime()))
	desc.Line("Not before", s.TimeWithAge(j.GetNotBefore()))
	desc.Line("Deadline", s.TimeWithAge(j.GetDeadline()))
	desc.Line("Started", s.TimeWithAge(j.GetLeaseTime()))
	desc.Line("Waited", output.Text(jobWaitText(j.GetWait())))
	desc.Line("Total wait", totalWaitText(j, s.Now()))
	desc.Line("Finished", s.TimeWithAge(j.GetFinishTime()))
	desc.Line("Worker", j.GetWorker())
	desc.Line("Progress", progressText(j.GetProgress()))
	desc.Line("Labels", cli.LabelsText(j.GetLabels()))
	desc.Line("Concurrency", keys.String())
	desc.Line("Error", output.Text(strings.TrimSpace(j.GetError())))
	addLinks(&desc, j)
	addOrdering(&desc, j)
	if s.Out.Wide() {
		addJobDetails(&desc, j)
	}

	payload := payloadText(j.GetPayload(), s.Out.Wide())
	if j.GetPayloadExpired() {
		payload = "(dropped after the job finished)"
	}
	if j.GetPayloadDamaged() {
		payload = "(lost: it was damaged on the server's disk)"
	}

	desc.Line("Payload", output.Text(payload))
	desc.Line("Checkpoint", output.Text(payloadText(j.GetCheckpoint(), s.Out.Wide())))
	result := payloadText(j.GetResult(), s.Out.Wide())
	if j.GetResultExpired() {
		result = "(dropped: the tenant's results exceeded their size limit)"
	}
	if why := j.GetResultError(); why != "" {
		result = "(not stored: " + why + ")"
	}

	desc.Line("Result", output.Text(result))
	addAttempts(s, &desc, j)
	return s.Out.Result(j.GetId(), j, desc)
}

func addJobDetails(desc *output.Fields, j *pb.Job) {
	retry := output.None
	if r := j.GetRetry(); r.GetAtMostOnce() {
		retry = "none: it runs at most once"
	} else if r != nil {
		retry = fmt.Sprintf("%d attempts, %s to %s apart", r.GetAttemptsMax(),
			output.ProtoDuration(r.GetDelayMin()), output.ProtoDuration(r.GetDelayMax()))
	}

	addScheduling(desc, j)
	desc.Line("Idempotency key", j.GetIdempotencyKey())
	desc.Line("Cost", j.GetCost())
	desc.Line("Charged", j.GetChargedCost())
	desc.Line("Resources", amountsText(j.GetResources()))
	desc.Line("Used", amountsText(j.GetUsedResources()))
	desc.Line("Time-out", output.ProtoDuration(j.GetExecutionTimeout()))
	desc.Line("Retry", retry)
	desc.Line("Retention", output.ProtoDuration(j.GetRetention()))
	desc.Line("Trace", j.GetTraceparent())
}

// payloadText formats a payload: text as it is, and binary data by its size and type.
func payloadText(p *pb.Payload, all bool) string {
	if p.GetBody() == nil {
		return output.None
	}

	text := p.GetJson()
	if body, ok := p.GetBody().(*pb.Payload_Data); ok {
		text = string(body.Data)
		if !utf8.Valid(body.Data) {
			return fmt.Sprintf("%s of %s", output.Bytes(int64(len(body.Data))), output.Safe(p.GetContentType()))
		}
	}

	text = strings.TrimRight(text, "\n")
	if !all {
		text = output.Cut(text, payloadShown)
	}
	return text
}

func overflowText(j *pb.Job) string {
	if !j.GetSidelined() {
		return ""
	}
	return "yes: " + cli.OverflowExplanation
}
