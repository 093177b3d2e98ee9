package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cell/policy"
	"github.com/fairlead/fairlead/cmd/fairlead/output"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestPrintedSchedulesKeepTheirPayloads(t *testing.T) {
	for _, document := range []string{
		`{"z":1,"a":{"<<":"no","null":"","1":[]}}`, `[1e999,-0,12345678901234567890123,0.10]`, `"123"`,
		`"a\nb"`, `null`, `true`, `"2030-01-31"`, `{"payload":{"json":"x"}}`,
	} {
		spec := &fairleadv1.ScheduleSpec{Cron: "@daily", Job: &fairleadv1.JobSpec{
			Operation: "op", Payload: &fairleadv1.Payload{Body: &fairleadv1.Payload_Json{Json: document}},
		}}
		var text strings.Builder
		p := &output.Printer{Out: &text, Format: output.FormatYAML}
		if err := p.Object("", &fairleadv1.Schedule{Kind: "Schedule", Tenant: "t", Id: "s", Spec: spec}); err != nil {
			t.Fatal(err)
		}
		m, err := policy.ParseManifest("printed", []byte(text.String()))
		if err != nil {
			t.Fatal(err)
		}
		read, err := manifestSchedule(m.Schedules[0])
		if err != nil || !slices.Equal(scheduleFields(read), scheduleFields(spec)) {
			t.Errorf("%s was read as %v: %v", document, read, err)
		}
	}
}

func FuzzManifestSchedule(f *testing.F) {
	f.Add("at: 2030-01-31, job: {operation: op, payload: {json: {a: [1, ~]}}, retry: {delay_min: 1m}}")
	f.Add("job: &a {<<: [*a, *a], labels: {*a : *a}}")
	f.Fuzz(func(t *testing.T, text string) {
		m, _ := policy.ParseManifest("fuzzed", []byte("schedules: [{tenant: t, id: s, "+text+"}]"))
		for _, s := range m.Schedules {
			if spec, err := manifestSchedule(s); err == nil && spec.GetJob().GetOperation() == "" {
				t.Errorf("a job without an operation was taken: %v", spec)
			}
		}
	})
}
