package trace_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cell/sim/trace"
)

func TestErrorValueIsNotAComment(t *testing.T) {
	head := "arrival_ms,tenant,service_ms\n0,acme,1\n# " + strings.Repeat("long ", 30_000) + "\n"
	for _, value := range []string{"#N/A", "#DIV/0!", "#REF!"} {
		_, err := trace.Read(strings.NewReader(head+value+",acme,1"), trace.Options{})
		if e, ok := errors.AsType[*trace.SyntaxError](err); !ok || e.Line != 4 {
			t.Errorf("%s: %v, want an error in line 4", value, err)
		}
	}
}
