package console

import (
	"cmp"
	"context"
	"encoding/hex"
	"unicode/utf8"

	"github.com/fairlead/fairlead/cell"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// dumpBytesMax is how much of a binary payload is shown. Nobody reads more in hexadecimal.
const dumpBytesMax = 4096

const noPayload = "None."

type payloadView struct{ Name, About, Text string }

func payloadPage(ctx context.Context, v *visit, tenant string) (*page, error) {
	j, err := getJob(ctx, v, false)
	if err != nil {
		return nil, err
	}
	if err := v.RecordView(ctx, cell.TenantID(tenant), "Payload", j.GetId()); err != nil {
		return nil, err
	}

	p := &page{
		template: "payload", Title: "Payload and result of job " + shortID(j.GetId()),
		Command: command("job get", "", j.GetId(), "tenant", v.get("tenant")),
		Data:    payloadViews(j),
	}
	p.Mark = "This view is recorded in the audit log"
	p.offer("Back to the job", jobURL(tenant, j.GetId()))
	return p, nil
}

func payloadViews(j *pb.Job) []payloadView {
	payload := showPayload("Payload", j.GetPayload())
	if j.GetPayloadExpired() {
		payload.About = "The payload was dropped after the job finished."
	}
	if j.GetPayloadDamaged() {
		payload.About = "The payload was damaged on the server's disk and cannot be recovered."
	}

	result := showPayload("Result", j.GetResult())
	if j.GetResultExpired() {
		result.About = "The result was dropped because the tenant's results exceeded their size " +
			"limit."
	}
	if why := j.GetResultError(); why != "" {
		result.About, result.Text = "The job succeeded, but its result was not stored.", why
	}
	return []payloadView{payload, result}
}

func content(p *pb.Payload) string { return cmp.Or(p.GetJson(), string(p.GetData())) }

func showPayload(name string, p *pb.Payload) payloadView {
	text := content(p)
	about := size(int64(len(text))) + " of " + p.GetContentType()
	switch {
	case text == "":
		return payloadView{name, noPayload, ""}
	case utf8.ValidString(text):
		return payloadView{name, about, text}
	case len(text) > dumpBytesMax:
		about, text = "The first "+size(dumpBytesMax)+" of "+about, text[:dumpBytesMax]
	}
	return payloadView{name, about, hex.Dump([]byte(text))}
}
