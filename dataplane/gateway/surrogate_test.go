package gateway

import (
	"fmt"
	"strings"
	"testing"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestHalfSurrogatePairIsNamed(t *testing.T) {
	for job, want := range map[string]string{
		`{"labels": {"a": "x\ud83d"}}`:               `jobs[1].labels has \ud83d, half`,
		`{"labels": {"\uDE00": "x"}}`:                `jobs[1].labels has \uDE00, half`,
		`{"operation": "\ud83d\ude00\ud83e\u0041"}`:  `jobs[1].operation has \ud83e, half`,
		`{"labels": {"\\ud83d \ud83d\ude00": true}}`: `jobs[1].labels is`,
		`{"labels": {"a": "\ud83d\ude00"}}`:          `<nil>`,
	} {
		err := jsonCodec{}.Unmarshal([]byte(`{"jobs": [{}, `+job+`]}`), &pb.SubmitBatchRequest{})
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %s", job, err, want)
		}
	}
}
