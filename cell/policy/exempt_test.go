package policy

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cell/sched"
)

func TestExemptOperations(t *testing.T) {
	for value, want := range map[string]string{
		``: "[]", `[]`: "[]", `"*"`: "[*]", `["*"]`: "[*]", `report`: "[report]",
		`[sms, export.*]`: "[sms export.*]", `"true"`: "[true]",
	} {
		f, err := Parse("p", []byte("exempt_operations: "+value))
		if got := fmt.Sprint(f.Sched.Exempt); err != nil || got != want {
			t.Errorf("%s is read as %s, %v; want %s", value, got, err, want)
		}
	}
}

func TestInvalidExemptOperations(t *testing.T) {
	tooMany := "[" + strings.Repeat("a,", sched.OperationsMax) + "a]"
	for value, want := range map[string]string{
		`[a, "*.send"]`: "exempt_operations[1]",
		`["!a"]`:        "exempt_operations[0]",
		`[""]`:          "exempt_operations[0]",
		`a, b`:          "exempt_operations",
		`{a: true}`:     "is not a list",
		`true`:          "is not a list",
		`False`:         "is not a list",
		`[*]`:           "quote",
		`*`:             "quote",
		"\n- *":         "quote",
		tooMany:         "the limit is 2000",
	} {
		_, err := Parse("p", []byte("exempt_operations: "+value))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.20s: got the error %v, want one with %q", value, err, want)
		}
	}
}
