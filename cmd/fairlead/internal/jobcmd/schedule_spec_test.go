package jobcmd

import (
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell/policy"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestPrintedSchedulesKeepTheirPayloads(t *testing.T) {
	for _, document := range []string{
		`{"z":1,"a":{"<<":"no","null":"","1":[]}}`,
		`[1e999,-0,12345678901234567890123,0.10]`, `"123"`,
		`"a\nb"`, `null`, `true`, `"2030-01-31"`, `{"payload":{"json":"x"}}`,
		`"[1]"`, `" {\"a\": 1}"`, `"[urgent] call"`, `"\"quoted\""`, `"null"`, `""`, `"1e999"`,
		`"\u00e9\/\u003c"`, `["\ud83d\ude00"]`, `"\ud83d"`, `{"a":1,"a":2}`, "{\n\t\"a\": 1\n}",
		`["\n a\n", "\t", "\u0085\u2028\u007f"]`, "[\"\u0085\u2028\u007f\"]",
		`18446744073709551616`, strings.Repeat("[", 300) + strings.Repeat("]", 300),
	} {
		wantPayloadKept(t, &fairleadv1.Payload{Body: &fairleadv1.Payload_Json{Json: document}})
	}

	// The last two are 1234 and null in base64.
	for _, data := range []string{"", "[1]", "\xd7\x6d\xf8", "\x9e\xe9\x65"} {
		wantPayloadKept(t, &fairleadv1.Payload{Body: &fairleadv1.Payload_Data{Data: []byte(data)}})
	}
}

func wantPayloadKept(t *testing.T, payload *fairleadv1.Payload) {
	t.Helper()
	spec := &fairleadv1.ScheduleSpec{Cron: "@daily", Job: &fairleadv1.JobSpec{
		Operation: "op", Payload: payload, Retention: durationpb.New(0),
	}}
	spec.CatchUpWindow = durationpb.New(0)

	for _, format := range []output.Format{output.FormatYAML, output.FormatJSON} {
		var text strings.Builder
		p := &output.Printer{Out: &text, Format: format}
		x := &fairleadv1.Schedule{Kind: "Schedule", Tenant: "t", Id: "s", Spec: spec}
		if err := p.Object("", exported(p, x)); err != nil {
			t.Fatal(err)
		}

		m, err := policy.ParseManifest("printed", []byte(text.String()))
		if err != nil {
			t.Fatalf("%v as %s: %v", payload, format, err)
		}

		read, err := ManifestSchedule(m.Schedules[0])
		if err != nil || !slices.Equal(ScheduleFields(read), ScheduleFields(spec)) {
			t.Errorf("%v as %s was read as %v: %v", payload, format, read, err)
		}
	}
}

func FuzzManifestSchedule(f *testing.F) {
	f.Add("at: 2030-01-31, job: {operation: op, payload: {json: {a: [1, ~]}}, retry: {delay_min: " +
		"1m}}")
	f.Add("job: &a {<<: [*a, *a], labels: {*a : *a}}")
	f.Fuzz(func(t *testing.T, text string) {
		m, _ := policy.ParseManifest("fuzzed", []byte("schedules: [{tenant: t, id: s, "+text+"}]"))
		for _, s := range m.Schedules {
			if spec, err := ManifestSchedule(s); err == nil && spec.GetJob().GetOperation() == "" {
				t.Errorf("a job without an operation was accepted: %v", spec)
			}
		}
	})
}

// scheduleJob reads a manifest whose only schedule has the given job.
func scheduleJob(t *testing.T, job string) (*fairleadv1.JobSpec, error) {
	t.Helper()
	text := "schedules:\n- tenant: t\n  id: s\n  job:\n    operation: x\n    " + job + "\n"
	m, err := policy.ParseManifest("f", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	spec, err := ManifestSchedule(m.Schedules[0])
	return spec.GetJob(), err
}

func TestSchedulePayloadsFollowYAML(t *testing.T) {
	for payload, want := range map[string]string{
		"{json: {rows: 50_000, rate: .5, offset: +2, mask: " +
			"0xFF}}": `{"rows":50000,"rate":0.5,"offset":2,"mask":255}`,
		`{json: {zip: 01234, quoted: "0xFF", tagged: !!str 7}}`: `{"zip":"01234","quoted":"0xFF","tagged":"7"}`,
		"\n      json: |\n\n        {\"a\": 1}":                 `{"a": 1}`,
	} {
		job, err := scheduleJob(t, "payload: "+payload)
		if got := strings.TrimSpace(job.GetPayload().GetJson()); err != nil || got != want {
			t.Errorf("%s is read as %s (%v), want %s", payload, got, err, want)
		}
	}
	if job, err := scheduleJob(t, "payload: {json: {a: .inf}}"); err == nil {
		t.Errorf("infinity, which JSON lacks, is read as %v", job)
	}
}

func TestScheduleJobFieldsFollowTheirTypes(t *testing.T) {
	job, err := scheduleJob(t, "<<: {priority: 1_000, concurrency_keys: [{key: 017, max: 010}], "+
		"budgets: {db: +2}, resources: {tokens: .5}, labels: {a: true}, retry: {delay_min: 1m}}")
	if err != nil {
		t.Fatal(err)
	}
	key := job.GetConcurrencyKeys()[0]
	if job.GetPriority() != 1000 || key.GetKey() != "017" || key.GetMax() != 10 ||
		job.GetBudgets()["db"] != 2 || job.GetResources()["tokens"] != 0.5 ||
		job.GetLabels()["a"] != "true" || job.GetRetry().GetDelayMin().GetSeconds() != 60 {
		t.Errorf("the job is read as %v", job)
	}
}
