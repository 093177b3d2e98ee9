package jobcmd

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// payloadShown is how many runes of a payload job get shows. Wide and machine-readable formats show
// all of it.
const payloadShown = 2000

// stateRunning is the manual's name for the state that the API calls leased.
const stateRunning = "running"

func stateText(s fairleadv1.JobState) string {
	if s == fairleadv1.JobState_JOB_STATE_LEASED {
		return stateRunning
	}
	return output.Enum(s, "JOB_STATE_")
}

// stateNames lists the job states in lifecycle order.
func stateNames() []string {
	var names []string
	for n := range int32(len(fairleadv1.JobState_name)) {
		if n != 0 {
			names = append(names, stateText(fairleadv1.JobState(n)))
		}
	}
	return names
}

func jobView(a *cli.App) output.View[*fairleadv1.Job] {
	return output.View[*fairleadv1.Job]{
		Columns: output.Columns(
			"JOB", "OPERATION", "CLASS", "STATE", "ATTEMPT", "AGE", "FINISHED", "ERROR",
			"[PRIORITY]", "[COST]", "[NOT BEFORE]", "[WORKER]", "[KEY]", "[LABELS]",
		),
		Row: func(j *fairleadv1.Job) []string {
			now := a.Now()
			return []string{
				output.Safe(j.GetId()), output.Safe(j.GetOperation()), cli.ClassText(j.GetClass()),
				stateText(j.GetState()), cli.Decimal(int64(j.GetAttempt())),
				output.Age(now, j.GetCreateTime()), output.Age(now, j.GetFinishTime()),
				output.Cut(output.Message(lastError(j)), 60), cli.Decimal(int64(j.GetPriority())),
				cli.Decimal(j.GetCost()),
				output.Age(now, j.GetNotBefore()), output.Safe(j.GetWorker()),
				output.Safe(j.GetIdempotencyKey()), cli.LabelsText(j.GetLabels()),
			}
		},
		Name: (*fairleadv1.Job).GetId,
	}
}

// lastError returns the error of a job's last failed attempt, unless the job has since succeeded.
func lastError(j *fairleadv1.Job) string {
	if j.GetState() == fairleadv1.JobState_JOB_STATE_SUCCEEDED {
		return ""
	}
	return j.GetError()
}

func amountsText(amounts map[string]float64) string {
	return output.Safe((&cli.AmountsValue{Amounts: amounts}).String())
}

// printJob prints one job in the requested format.
func printJob(a *cli.App, p *output.Printer, j *fairleadv1.Job) error {
	if !p.Human() {
		return p.Object(j.GetId(), j)
	}
	attempts := cli.Decimal(int64(j.GetAttempt()))
	if j.GetFailedAttempts() > 0 || j.GetLostAttempts() > 0 {
		attempts += fmt.Sprintf(" (%d failed, %d lost)", j.GetFailedAttempts(), j.GetLostAttempts())
	}
	keys := cli.ConcurrencyValue{Keys: j.GetConcurrencyKeys()}
	pairs := []output.Pair{
		{Key: "Job", Value: output.Safe(j.GetId())},
		{Key: "Operation", Value: output.Safe(j.GetOperation())},
		{Key: "Class", Value: cli.ClassText(j.GetClass())},
		{Key: "State", Value: stateText(j.GetState())},
		{Key: "Overflow queue", Value: overflowText(j)},
		{Key: "Attempts", Value: attempts},
		{Key: "Created", Value: a.TimeWithAge(j.GetCreateTime())},
		{Key: "Not before", Value: a.TimeWithAge(j.GetNotBefore())},
		{Key: "Deadline", Value: a.TimeWithAge(j.GetDeadline())},
		{Key: "Started", Value: a.TimeWithAge(j.GetLeaseTime())},
		{Key: "Waited", Value: jobWaitText(j.GetWait())},
		{Key: "Finished", Value: a.TimeWithAge(j.GetFinishTime())},
		{Key: "Worker", Value: output.Safe(j.GetWorker())},
		{Key: "Progress", Value: progressText(j.GetProgress())},
		{Key: "Labels", Value: cli.LabelsText(j.GetLabels())},
		{Key: "Concurrency", Value: output.Safe(keys.String())},
		{Key: "Error", Value: strings.TrimSpace(j.GetError())},
	}
	pairs = append(pairs, linkPairs(j)...)
	pairs = append(pairs, orderingPairs(j)...)
	if p.Wide() {
		pairs = append(pairs, jobDetails(j)...)
	}
	payload := payloadText(j.GetPayload(), p.Wide())
	if j.GetPayloadExpired() {
		payload = "(dropped after the job succeeded)"
	}
	pairs = append(pairs, output.Pair{Key: "Payload", Value: payload})
	if c := j.GetCheckpoint(); c != nil {
		pairs = append(pairs, output.Pair{Key: "Checkpoint", Value: payloadText(c, p.Wide())})
	}
	result := payloadText(j.GetResult(), p.Wide())
	if j.GetResultExpired() {
		result = "(dropped: the tenant's results exceeded their size limit)"
	}
	if err := p.Describe(append(pairs, output.Pair{Key: "Result", Value: result})); err != nil {
		return err
	}
	return printAttempts(a, p, j)
}

func jobDetails(j *fairleadv1.Job) []output.Pair {
	retry := output.None
	if r := j.GetRetry(); r != nil {
		retry = fmt.Sprintf("%d attempts, %s to %s apart", r.GetAttemptsMax(),
			output.ProtoDuration(r.GetDelayMin()), output.ProtoDuration(r.GetDelayMax()))
	}
	return append(schedulingDetails(j), []output.Pair{
		{Key: "Idempotency key", Value: output.Safe(j.GetIdempotencyKey())},
		{Key: "Cost", Value: cli.Decimal(j.GetCost())},
		{Key: "Charged", Value: cli.Decimal(j.GetChargedCost())},
		{Key: "Resources", Value: amountsText(j.GetResources())},
		{Key: "Used", Value: amountsText(j.GetUsedResources())},
		{Key: "Time-out", Value: output.ProtoDuration(j.GetExecutionTimeout())},
		{Key: "Retry", Value: retry},
		{Key: "Retention", Value: output.ProtoDuration(j.GetRetention())},
		{Key: "Trace", Value: output.Safe(j.GetTraceparent())},
	}...)
}

// payloadText formats a payload: text as it is, and binary data by its size and type.
func payloadText(p *fairleadv1.Payload, all bool) string {
	if p.GetBody() == nil {
		return output.None
	}
	text := p.GetJson()
	if body, ok := p.GetBody().(*fairleadv1.Payload_Data); ok {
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
