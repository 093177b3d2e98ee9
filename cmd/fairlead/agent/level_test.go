package agent

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/fairlead/fairlead/control/command"
)

// A cell agent resumes at its stored feature level, and does not start if it lacks that level.
func TestLevelOfADirectory(t *testing.T) {
	for name, c := range map[string]struct {
		text string // empty for no file
		want int    // 0 for an error
	}{
		"new":           {"", 1},
		"stored":        {"2\n", 2},
		"stored, CRLF":  {"2\r\n", 2},
		"later release": {strconv.Itoa(command.FeatureLevelMax()+1) + "\n", 0},
		"damaged":       {"x", 0},
		"zero":          {"0", 0},
	} {
		dir := t.TempDir()
		if c.text != "" {
			err := os.WriteFile(filepath.Join(dir, levelFile), []byte(c.text), 0o600)
			check(t, err)
		}
		got, err := readLevel(dir)
		if (err != nil) != (c.want == 0) || err == nil && got != c.want {
			t.Errorf("%s: %d, %v; want %d", name, got, err, c.want)
		}
	}
}
