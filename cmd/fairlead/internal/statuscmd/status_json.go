package statuscmd

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// This file prints a status for programs. The health summary comes from another call than the
// cells' statuses, so no message of the API has both.

// printStatusObject prints one cell's status, on one line if more will follow.
func printStatusObject(
	p *output.Printer, st *pb.GetStatusResponse, o *pb.GetOverviewResponse, repeating bool,
) error {
	if p.Format == output.FormatName {
		return p.Object(st.GetCell(), st)
	}

	object, err := output.AppendMessage(nil, st, "", true)
	if err != nil {
		return err
	}
	return printWithSummary(p, object, o, repeating)
}

// printStatusList prints the cells' statuses as one list, or one by one if more will follow.
func printStatusList(
	p *output.Printer, all []*pb.GetStatusResponse, o *pb.GetOverviewResponse, repeating bool,
) (err error) {
	if repeating || p.Format == output.FormatName {
		for _, st := range all {
			if err := printStatusObject(p, st, o, repeating); err != nil {
				return err
			}
		}
		return nil
	}

	items := make([][]byte, len(all))
	for i, st := range all {
		if items[i], err = output.AppendMessage(nil, st, "", true); err != nil {
			return err
		}
	}
	list := slices.Concat([]byte(`{"items":[`), bytes.Join(items, []byte(",")), []byte("]}"))
	return printWithSummary(p, list, o, false)
}

// printWithSummary adds an overview's verdict and health to a JSON object, and prints the object.
func printWithSummary(
	p *output.Printer, object []byte, o *pb.GetOverviewResponse, repeating bool,
) error {
	verdict, verdictErr := output.AppendMessage(nil, cmp.Or(o.GetVerdict(), &pb.Verdict{}), "", true)
	health, healthErr := output.AppendMessage(nil, cmp.Or(o.GetHealth(), &pb.Health{}), "", true)
	if err := cmp.Or(verdictErr, healthErr); err != nil {
		return err
	}

	open := bytes.TrimSuffix(object, []byte("}"))
	if len(open) > len("{") {
		open = append(open, ',')
	}
	line := slices.Concat(open, []byte(`"verdict":`), verdict, []byte(`,"health":`), health, []byte("}"))
	if repeating {
		return p.DocumentLine(line)
	}

	var indented bytes.Buffer
	if err := json.Indent(&indented, line, "", "  "); err != nil {
		return err
	}
	return p.Document(indented.Bytes())
}
