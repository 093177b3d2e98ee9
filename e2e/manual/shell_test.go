package manual_test

import (
	"slices"
	"testing"

	"github.com/fairlead/fairlead/e2e/manual"
)

func TestComments(t *testing.T) {
	for text, want := range map[string][]string{
		"demo   # it's short\nnext # too\n":            {"# it's short", "# too"},
		"# alone\n":                                    {"# alone"},
		"demo;#tight\n":                                {"#tight"},
		"demo \\\n\t# continued\n":                     {"# continued"},
		"cat <<'END' # first\n# it's data\nEND\n# end": {"# first", "# end"},
		"cat <<< word\n# after\n":                      {"# after"},
		`echo 'a # b' "c \" # d" \# fri#L $# ${#x}`:    nil,
		"python3 -c '\n# Python\n'\n":                  nil,
	} {
		if got := manual.Comments(text); !slices.Equal(got, want) {
			t.Errorf("%q has the comments %q, want %q", text, got, want)
		}
	}
}
