package worker

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"google.golang.org/protobuf/encoding/protojson"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// The variables and headers through which programs and HTTP services wait.
const (
	envWaitFile    = "FAIRLEAD_WAIT_FILE"
	envLastWait    = "FAIRLEAD_LAST_WAIT"
	headerWait     = "Fairlead-Wait"
	headerLastWait = "Fairlead-Last-Wait"
)

// waitJSONBytesMax is enough for the most jobs that a wait can name.
const waitJSONBytesMax = 64 << 10

// waitFromJSON returns the error that ends a run with the wait in text, which source names. If the
// wait is invalid, the error is fatal, because a retry would write the same.
func waitFromJSON(source string, text []byte) error {
	wait, err := parseWait(text)
	if err != nil {
		return Fatal(fmt.Errorf("%s has no valid wait: %w", source, err))
	}
	return waitError(wait)
}

func parseWait(text []byte) (*pb.Wait, error) {
	if len(text) > waitJSONBytesMax {
		return nil, fmt.Errorf("it has more than %d bytes", waitJSONBytesMax)
	}

	wait := &pb.Wait{}
	if err := protojson.Unmarshal(text, wait); err != nil {
		return nil, fmt.Errorf(`%w: write JSON such as {"name":"approval","timeout":"3600s"}`, err)
	}

	// The message cannot tell an empty list from none, which would wait for a wake-up.
	if len(wait.GetJobIds())+len(wait.GetBatchIds()) == 0 && hasList(text) {
		return nil, errors.New("its lists of jobs and batches are empty: continue without a " +
			"wait, or leave the lists out to wait for a wake-up")
	}
	return wait, checkWait(wait)
}

// hasList reports whether the JSON form of a wait has any field but its name and timeout.
func hasList(text []byte) bool {
	var fields map[string]json.RawMessage
	_ = json.Unmarshal(text, &fields) // protojson has accepted it
	delete(fields, "name")
	delete(fields, "timeout")
	return len(fields) > 0
}

// lastWaitJSON returns the record of the task's last wait on one line, or "" if it has none.
func lastWaitJSON(task *Task) string {
	if len(task.Waits) == 0 {
		return ""
	}

	// A script should not need a default for a count of zero. The record came from the wire, so it
	// can be encoded.
	options := protojson.MarshalOptions{EmitDefaultValues: true}
	text, _ := options.Marshal(task.Waits[len(task.Waits)-1])

	var line bytes.Buffer
	_ = json.Compact(&line, text) // protojson varies its spaces on purpose
	return line.String()
}
