package cli

import (
	"io"
	"slices"
	"testing"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestPagesFollowTokensUntilTheEndOrAnError(t *testing.T) {
	for failAt, want := range map[string][]string{"never": {"", "b", "c"}, "b": {"", "b"}} {
		req, next := &pb.ListJobsRequest{}, map[string]string{"": "b", "b": "c"}
		var sent []string
		fetch := func() (_ *pb.ListJobsResponse, err error) {
			sent = append(sent, req.GetPageToken())
			if req.GetPageToken() == failAt {
				err = io.ErrUnexpectedEOF
			}
			return &pb.ListJobsResponse{NextPageToken: next[req.GetPageToken()]}, err
		}
		var last error
		for _, err := range Pages(req, fetch) {
			last = err
		}
		if !slices.Equal(sent, want) || (last == nil) != (failAt == "never") {
			t.Errorf("failing at %s: sent %q and got %v, want %q", failAt, sent, last, want)
		}
	}
}
