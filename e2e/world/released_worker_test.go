package world

import (
	"bytes"
	"io"
	"net/http"

	"google.golang.org/protobuf/proto"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// unshared makes a worker serve one cell at a time, as one that is built on the HTTP API may.
type unshared struct{ http.RoundTripper }

func (u unshared) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.URL.Path != rpc.FleetServiceAssignProcedure {
		return u.RoundTripper.RoundTrip(req)
	}

	req = req.Clone(req.Context())
	req.Header.Del("Accept-Encoding")
	resp, err := u.RoundTripper.RoundTrip(req)
	if err != nil || resp.StatusCode != http.StatusOK {
		return resp, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return nil, err
	}

	var assigned pb.AssignResponse
	must(0, proto.Unmarshal(body, &assigned))
	assigned.MayShare, assigned.SharedGroup = false, 0
	body = must(proto.Marshal(&assigned))
	resp.Body, resp.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
	return resp, nil
}
