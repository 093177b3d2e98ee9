package jobcmd

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/document"
	"github.com/fairlead/fairlead/cell/policy"
	"github.com/fairlead/fairlead/cell/schedule"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/timezone"
)

// This file converts a schedule's spec to and from text, for both flags and manifests.

func overlapNames() []string { return []string{"skip", "queue", "allow", "cancel"} }
func catchUpNames() []string { return []string{"none", "one", "all"} }

// setScheduleFields parses the scalar fields of a spec from texts, which is keyed by their API
// names. A time may be relative, unless now is zero.
func setScheduleFields(spec *pb.ScheduleSpec, texts map[string]string, now time.Time) error {
	if zone, ok := texts["time_zone"]; ok {
		spec.TimeZone = zone
	}
	if timezone.Find(spec.GetTimeZone()) == nil {
		return cell.Invalidf("time_zone",
			"use a name of the IANA database, such as Europe/Berlin or UTC",
			"is %.60q, which is no time zone", spec.GetTimeZone())
	}

	for _, name := range slices.Sorted(maps.Keys(texts)) {
		var n int
		var err error
		switch text := texts[name]; name {
		case "cron":
			spec.Cron = text
		case "at":
			spec.At, err = parseScheduleTime(name, text, zoneOf(spec), now)
		case "start_time":
			spec.StartTime, err = parseScheduleTime(name, text, zoneOf(spec), now)
		case "end_time":
			spec.EndTime, err = parseScheduleEnd(name, text, zoneOf(spec), now)
		case "catch_up_window":
			spec.CatchUpWindow, err = parseScheduleDuration(name, text)
			err = cmp.Or(err, cli.InvalidIf(spec.GetCatchUpWindow() == nil, name,
				"use 1m to 365d, 24h for the default, or the catch-up policy none", "is %.40q", text))
		case "spread":
			spec.Spread, err = parseScheduleDuration(name, text)
		case "overlap":
			n, err = parsePolicyName(name, text, overlapNames())
			spec.Overlap = pb.Overlap(n)
		case "catch_up":
			n, err = parsePolicyName(name, text, catchUpNames())
			spec.CatchUp = pb.CatchUp(n)
		}

		if err != nil {
			return err
		}
	}
	return nil
}

// checkPlanSpread rejects a spread of zero in a plan's schedule, where it would mean the default.
func checkPlanSpread(plan string, spec *pb.ScheduleSpec, texts map[string]string) error {
	_, given := texts["spread"]
	return cli.InvalidIf(plan != "" && given && spec.GetSpread() == nil, "spread",
		"use 1s for the least spread, or 5m for the default", "cannot be turned off for a plan")
}

func zoneOf(spec *pb.ScheduleSpec) *time.Location {
	return cmp.Or(timezone.FindStored(spec.GetTimeZone()), time.UTC)
}

// parsePolicyName returns the enum number of a policy, given its short name or its API name.
func parsePolicyName(field, text string, names []string) (int, error) {
	i := slices.Index(names, strings.TrimPrefix(strings.ToLower(text), field+"_"))
	if i < 0 {
		return 0, cell.Invalidf(field, "use "+strings.Join(names, ", "), "is %.40q", text)
	}
	return i + 1, nil
}

func parseScheduleDuration(field, text string) (*durationpb.Duration, error) {
	d, err := cell.ParseDuration(text)
	switch {
	case text == tenancy.None || (err == nil && d == 0):
		return nil, nil
	case err != nil || d < 0:
		return nil, cell.Invalidf(field, "write it as 90s, 10m or 7d", "is %.40q", text)
	}
	return durationpb.New(d), nil
}

// parseScheduleTime parses a time. A time without an offset is in the schedule's zone.
func parseScheduleTime(
	field, text string, zone *time.Location, now time.Time,
) (*timestamppb.Timestamp, error) {
	if text == tenancy.None {
		return nil, nil
	}
	if date, err := time.Parse(time.DateOnly, text); err == nil {
		return timestamppb.New(schedule.DayStart(date, zone)), nil
	}
	if t, ok := cli.ParseTimestamp(text); ok {
		return timestamppb.New(t), nil
	}

	dateTime := strings.Replace(text, " ", "T", 1)
	for _, layout := range []string{"2006-01-02T15:04:05", "2006-01-02T15:04"} {
		if t, err := time.Parse(layout, dateTime); err == nil {
			return timestamppb.New(schedule.LocalTime(t, zone)), nil
		}
	}

	remedy := `write it as "2030-01-31 08:00", 2030-01-31 or 2030-01-31T08:00:00Z`
	if !now.IsZero() {
		if d, err := cell.ParseDuration(text); err == nil {
			return timestamppb.New(now.Add(d).Round(time.Second)), nil
		}
		remedy += ", or as a duration from now, such as 2h or -7d"
	}
	return nil, cell.Invalidf(field, remedy, "is %.40q", text)
}

// parseScheduleEnd is parseScheduleTime for the end of a range. A date includes its whole day.
func parseScheduleEnd(
	field, text string, zone *time.Location, now time.Time,
) (*timestamppb.Timestamp, error) {
	if date, err := time.Parse(time.DateOnly, text); err == nil {
		return timestamppb.New(schedule.DayEnd(date, zone)), nil
	}
	return parseScheduleTime(field, text, zone, now)
}

// ScheduleFields returns the fields of a spec as text, in a fixed order. Equivalent specs have
// equal texts.
func ScheduleFields(spec *pb.ScheduleSpec) []output.Pair {
	at := func(t *timestamppb.Timestamp) string {
		if t == nil {
			return ""
		}
		return t.AsTime().In(zoneOf(spec)).Format(time.RFC3339Nano)
	}
	spread := ""
	if d := spec.GetSpread().AsDuration(); d != 0 {
		spread = cell.FormatDuration(d)
	}

	window := cmp.Or(spec.GetCatchUpWindow().AsDuration(), schedule.WindowDefault)
	pairs := []output.Pair{
		{Key: "cron", Value: spec.GetCron()},
		{Key: "at", Value: at(spec.GetAt())},
		{Key: "time_zone", Value: cmp.Or(spec.GetTimeZone(), "UTC")},
		{Key: "start_time", Value: at(spec.GetStartTime())},
		{Key: "end_time", Value: at(spec.GetEndTime())},
		{Key: "overlap", Value: overlapText(spec)},
		{Key: "catch_up", Value: catchUpText(spec)},
		{Key: "catch_up_window", Value: cell.FormatDuration(window)},
		{Key: "spread", Value: spread},
	}
	return append(pairs, jobFields(spec.GetJob())...)
}

func overlapText(spec *pb.ScheduleSpec) string {
	return output.Enum(cmp.Or(spec.GetOverlap(), pb.Overlap_OVERLAP_SKIP), "OVERLAP_")
}

func catchUpText(spec *pb.ScheduleSpec) string {
	return output.Enum(cmp.Or(spec.GetCatchUp(), pb.CatchUp_CATCH_UP_ONE), "CATCH_UP_")
}

func scheduleClass(job *pb.JobSpec) string {
	return cli.ClassText(cmp.Or(job.GetClass(), pb.Class_CLASS_INTERACTIVE))
}

// jobFields returns every field of a job as compact JSON, so that a new field needs no change here.
func jobFields(job *pb.JobSpec) (pairs []output.Pair) {
	job = proto.CloneOf(cmp.Or(job, &pb.JobSpec{}))
	cli.ClearZeros(job)
	cli.NormalizeAttempts(job)
	if text := job.GetPayload().GetJson(); text != "" {
		job.Payload = &pb.Payload{Body: &pb.Payload_Json{Json: plainJSON(text)}}
	}

	var texts map[string]json.RawMessage
	if whole, err := output.AppendMessage(nil, job, "", true); err == nil {
		texts, _ = cli.ParseObject(whole) // whole was just encoded, so it is valid
	}

	fields := job.ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		var text bytes.Buffer
		_ = json.Compact(&text, texts[f.JSONName()]) // an unset field leaves text empty
		value := strings.Trim(text.String(), `"`)
		if f.Name() == "class" {
			value = scheduleClass(job)
		}
		pairs = append(pairs, output.Pair{Key: "job." + string(f.Name()), Value: value})
	}
	return pairs
}

// ManifestSchedule returns the spec of a schedule in a manifest.
func ManifestSchedule(s policy.Schedule) (*pb.ScheduleSpec, error) {
	spec := &pb.ScheduleSpec{}
	if err := setScheduleFields(spec, s.Fields, time.Time{}); err != nil {
		return spec, err
	}
	if err := checkPlanSpread(string(s.Plan), spec, s.Fields); err != nil {
		return spec, err
	}
	if document.Resolved(s.Job).Kind != yaml.MappingNode {
		return spec, errors.New("job is not a mapping: write job: {operation: NAME}")
	}

	var w jobWriter
	err := w.node(s.Job, jobPlace{message: spec.GetJob().ProtoReflect().Descriptor()}, 0)
	if err == nil {
		spec.Job, err = cli.ParseSpec(w.Bytes())
	}
	if err == nil {
		err = cmp.Or(cli.CheckZeros(spec.GetJob(), w.Bytes()), checkSpec(spec.GetJob(), lineFields))
	}
	if err != nil {
		return spec, fmt.Errorf("in its job, %w", err)
	}
	return spec, nil
}
