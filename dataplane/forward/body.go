package forward

import (
	"errors"
	"io"
	"net/http"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/gateway"
)

// bodyChunk is the initial size of a body's buffer.
const bodyChunk = 4 << 10

// holdBody keeps c's body in memory, so that the call can be retried, and counts it against u's
// limits. A client stream is passed on as it arrives instead.
func (c *call) holdBody(w http.ResponseWriter, u *upstream) (err error) {
	switch {
	case c.streamed != nil, c.account != nil: // the body has been read already
		return c.moveBody(u)
	case c.clientStream:
		return nil
	default:
		c.body, err = u.readBody(w, c.plain, c.caller.Bounded())
		c.account = u
		return err
	}
}

// releaseBody releases the body's reservation.
func (c *call) releaseBody() {
	if c.account != nil {
		c.account.release(c.caller.Bounded(), int64(cap(c.body)))
		c.account = nil
	}
}

// moveBody moves the body's reservation to u. If u rejects it, the old reservation stays.
func (c *call) moveBody(u *upstream) error {
	if c.account == u {
		return nil
	}
	if err := u.reserve(c.caller.Bounded(), int64(cap(c.body))); err != nil {
		return err
	}
	c.releaseBody()
	c.account = u
	return nil
}

// readBody buffers r's body without decoding it, within the cell's and the tenant's limits. The
// reservation equals the capacity of the result, even after an error.
func (u *upstream) readBody(
	w http.ResponseWriter, r *http.Request, tenant cell.TenantID,
) ([]byte, error) {
	if r.Body == nil || r.Body == http.NoBody {
		return nil, nil
	}

	lift := gateway.BodyDeadline(w)
	data, err := u.fill(r, tenant)
	lift(err)
	return data, err
}

// fill grows its buffer as bytes arrive, and reserves the memory before allocating it.
func (u *upstream) fill(r *http.Request, tenant cell.TenantID) ([]byte, error) {
	var data []byte
	for {
		if len(data) == cap(data) {
			size := nextBufferSize(len(data), r.ContentLength)
			if err := u.reserve(tenant, size-int64(cap(data))); err != nil {
				return data, err
			}
			data = append(make([]byte, 0, size), data...)
		}

		n, err := r.Body.Read(data[len(data):cap(data)])
		data = data[:len(data)+n]
		switch {
		case errors.Is(err, io.EOF):
			return data, nil
		case err != nil:
			return data, gateway.RejectBody(err)
		}
	}
}

// nextBufferSize returns the new size of a buffer that is full after read bytes. A declared length
// makes it grow faster, but a caller that sends little still holds little.
func nextBufferSize(read int, declared int64) int64 {
	if declared < int64(max(1, read)) { // the length is unknown or wrong
		return int64(max(bodyChunk, 2*read))
	}
	// The last read, which finds the end, needs space too.
	return min(int64(max(bodyChunk, 16*read)), declared+1)
}
