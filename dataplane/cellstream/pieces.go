package cellstream

import (
	"bytes"
	"sync"
)

// encoded is an outgoing message. Its two parts are joined only in the write buffer.
type encoded struct{ head, body []byte }

func (e encoded) len() int { return len(e.head) + len(e.body) }

// take moves the first n bytes to the end of b.
func (e *encoded) take(b []byte, n int) []byte {
	fromHead := min(n, len(e.head))
	b = append(b, e.head[:fromHead]...)
	b = append(b, e.body[:n-fromHead]...)
	e.head, e.body = e.head[fromHead:], e.body[n-fromHead:]
	return b
}

// assembly collects an incoming message. Its length is unknown until the last piece, so the earlier
// ones wait in pooled buffers, and the message is allocated once.
type assembly struct {
	pieces [][]byte
	bytes  int
}

type pieceBuffer = [pieceBytes]byte

var pieceBuffers sync.Pool

// add keeps a copy of a piece.
func (a *assembly) add(piece []byte) {
	var buffer []byte
	if len(piece) == pieceBytes { // a shorter one would hold more memory than it counts for
		if pooled, ok := pieceBuffers.Get().(*pieceBuffer); ok {
			buffer = pooled[:0]
		}
	}
	if len(piece) > 0 {
		a.pieces = append(a.pieces, append(buffer, piece...))
		a.bytes += len(piece)
	}
}

// finish returns the whole message, given its last piece, and empties a.
func (a *assembly) finish(last []byte) []byte {
	if a.bytes == 0 {
		return bytes.Clone(last)
	}
	whole := bytes.Join(append(a.pieces, last), nil)
	for _, piece := range a.pieces {
		if len(piece) == pieceBytes {
			pieceBuffers.Put((*pieceBuffer)(piece))
		}
	}
	*a = assembly{}
	return whole
}
