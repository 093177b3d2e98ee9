package jobcmd

import (
	"bytes"
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell/policy"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// exported returns a schedule in a form that p prints so that apply reads the same schedule. A
// payload is normally printed as the document itself. One that apply would read differently, such
// as the string "[1]", is printed as the document's text, as in the API.
func exported(p *output.Printer, x *pb.Schedule) *pb.Schedule {
	if p.Human() || p.Format == output.FormatName || x.GetSpec().GetJob() == nil {
		return x
	}

	x = proto.CloneOf(x)
	spec := x.GetSpec()

	// The API accepts a zero for a default, but apply does not.
	cli.ClearZeros(spec.GetJob())
	if spec.GetCatchUpWindow().AsDuration() == 0 {
		spec.CatchUpWindow = nil
	}
	if spec.GetSpread().AsDuration() == 0 {
		spec.Spread = nil
	}

	payload := spec.GetJob().GetPayload()
	if json.Valid([]byte(payload.GetJson())) && !readsBack(p.Format, payload) {
		var w jobWriter
		w.text(payload.GetJson())
		payload.Body = &pb.Payload_Json{Json: w.String()}
	}
	return x
}

// readsBack asks the reader of manifests whether it finds a JSON payload again in the output.
func readsBack(format output.Format, payload *pb.Payload) bool {
	var text bytes.Buffer
	p := output.Printer{Out: &text, Format: format}
	printErr := p.Object("", &pb.Schedule{
		Kind: "Schedule", Tenant: "t", Id: "s",
		Spec: &pb.ScheduleSpec{Job: &pb.JobSpec{Operation: "op", Payload: payload}},
	})
	m, err := policy.ParseManifest("", text.Bytes())
	if cmp.Or(printErr, err) != nil {
		return false
	}

	read, err := ManifestSchedule(m.Schedules[0])
	return err == nil &&
		plainJSON(read.GetJob().GetPayload().GetJson()) == plainJSON(payload.GetJson())
}

// plainJSON returns a document without white space and needless escapes, which YAML does not keep.
// Numbers keep their digits.
func plainJSON(document string) string {
	value := jsontext.Value(document)
	if value.Format() != nil {
		return document
	}
	return string(value)
}
