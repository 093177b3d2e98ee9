package client

import (
	"bytes"
	"encoding/binary"
	"testing"

	"google.golang.org/protobuf/proto"

	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// The stream is tested against the real gateway in dataplane/gateway.

func enveloped(tb testing.TB, messages ...*fairleadv1.CallResponse) (data []byte) {
	tb.Helper()
	for _, m := range messages {
		body, err := proto.Marshal(m)
		if err != nil {
			tb.Fatal(err)
		}
		data = append(binary.BigEndian.AppendUint32(append(data, 0), uint32(len(body))), body...)
	}
	return data
}

// streamWithCalls returns a stream on which calls 1 to 3 are open.
func streamWithCalls() (s *stream, answers [3]chan *fairleadv1.CallResponse) {
	s = newStream()
	s.deliver(&fairleadv1.CallResponse{Terms: &fairleadv1.StreamTerms{Credit: 3}})
	for i := range answers {
		answers[i] = make(chan *fairleadv1.CallResponse, 1)
		s.begin(&fairleadv1.CallRequest{}, answers[i])
	}
	return s, answers
}

// A call is known to be unapplied only if the server says that it did not accept it.
func TestClosingStreamReturnsUnacceptedCalls(t *testing.T) {
	s, answers := streamWithCalls()
	s.receive(bytes.NewReader(enveloped(t,
		&fairleadv1.CallResponse{Closing: &fairleadv1.StreamClosing{LastId: 2}},
		&fairleadv1.CallResponse{Terms: &fairleadv1.StreamTerms{Credit: 3}},
		&fairleadv1.CallResponse{Id: 1},
	)))
	if s.begin(&fairleadv1.CallRequest{}, nil) {
		t.Error("the stream accepted another call")
	}
	s.fail(true)
	answered := <-answers[0]
	_, notLost := <-answers[1]
	notTaken, handedBack := <-answers[2]
	if answered.GetId() != 1 || notLost || !handedBack || notTaken != nil {
		t.Errorf("answered %v, not lost %v, handed back %v with %v",
			answered, notLost, handedBack, notTaken)
	}
}

// FuzzStreamAnswers reads arbitrary bytes as a stream's responses. Every call must return, and none
// may get another call's response.
func FuzzStreamAnswers(f *testing.F) {
	f.Add(enveloped(f, &fairleadv1.CallResponse{Id: 2, Gzip: true, Body: []byte("x")},
		&fairleadv1.CallResponse{Id: 2}, &fairleadv1.CallResponse{Id: 9}))
	f.Add(enveloped(f, &fairleadv1.CallResponse{Id: 1, Rejection: &fairleadv1.Rejection{Code: "?"}},
		&fairleadv1.CallResponse{Closing: &fairleadv1.StreamClosing{}}))
	f.Add([]byte("\x00\x0f\xff\xff\xff"))
	f.Add([]byte("\x02\x00\x00\x00\x02{}"))
	f.Fuzz(func(t *testing.T, data []byte) {
		s, answers := streamWithCalls()
		s.receive(bytes.NewReader(data))
		s.fail(true)
		for i, answer := range answers {
			m := <-answer
			if m != nil && m.GetId() != uint64(i+1) {
				t.Errorf("call %d got %v", i+1, m)
			}
			_ = readAnswer(m, &fairleadv1.SubmitBatchResponse{})
		}
	})
}
