package console

import (
	"testing"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/jobtable"
)

// Filters and pauses take one operation, so a link with any other name leads to an error.
func TestOnlyRowsOfOneOperationHaveLinks(t *testing.T) {
	linked := map[string]bool{"mail.send": true, "mail.*": false, jobtable.Other: false}
	for name, want := range linked {
		r := operationRows([]*pb.OperationStatus{{Operation: name, Ready: 1}})[0]
		for _, to := range []string{r.JobsURL, r.FailuresURL, r.Action.URL, r.States[0].URL} {
			if (to != "") != want {
				t.Errorf("the row of %s links to %q", name, to)
			}
		}
	}
}
