package forward

import (
	"context"
	"net/http"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/gateway"
	"github.com/fairlead/fairlead/proto/jobage"
)

// call is a request that is being forwarded.
type call struct {
	method
	caller  cell.Caller
	named   cell.ID // the cell that the caller asked for, if any
	verb    string  // the HTTP method
	query   string
	header  http.Header // the outgoing headers
	body    []byte      // nil for a client stream
	began   time.Time   // the first attempt at the current upstream
	arrived time.Time

	platformPoll bool // see mayBeShared; it belongs to no cell until its body has been decoded

	// How it arrived. Both are nil for a call that a merge handler makes.
	plain    *http.Request
	streamed *gateway.Call

	account    *upstream         // the upstream that body counts against, if any
	follows    bool              // buffer a response that has a redirect
	buffersAll bool              // buffer every response
	response   *bufferedResponse // the buffered response, if any
}

// setHeld tells the cell for how long a submission has waited here, such as for an election.
func (c *call) setHeld() {
	if !c.submits {
		return
	}
	if held := jobage.Encode(time.Since(c.arrived)); held != "" {
		c.header[jobage.HeaderHeld] = []string{held}
	}
}

// asRequest returns c as it arrived, for a merge handler.
func (c *call) asRequest(ctx context.Context) *http.Request {
	if c.streamed != nil {
		return c.streamed.Request(ctx)
	}
	return c.plain.WithContext(ctx)
}
