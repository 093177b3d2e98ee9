// Package deploy checks the Helm chart and the files that fairlead cluster prepare writes, and
// starts real clusters from them. It is a separate module, so that the product does not depend on
// Kubernetes.
package deploy

import (
	"encoding/json"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/testenv"
)

const patience = 3 * time.Minute

func TestMain(m *testing.M) {
	// The harness builds the module that it is started in, and an image needs a static binary.
	if os.Chdir("../..") != nil || os.Setenv("CGO_ENABLED", "0") != nil {
		panic("cannot set up the build")
	}
	os.Exit(harness.Main(m, nil))
}

func try(t *testing.T, program string, args ...string) (string, error) {
	return launch.Output(exec.CommandContext(t.Context(), program, args...))
}

func run(t *testing.T, program string, args ...string) string {
	t.Helper()
	out, err := try(t, program, args...)
	if err != nil {
		t.Fatalf("%s %q: %v", program, args, err)
	}
	return strings.TrimSpace(out)
}

func need(t *testing.T, program string) {
	t.Helper()
	if _, err := exec.LookPath(program); err != nil {
		t.Skipf("%s is not installed", program)
	}
}

// needFull skips a scenario that is too long for .ci/run.
func needFull(t *testing.T) {
	if !testenv.Full() {
		t.Skip("it is long: run make kubernetes")
	}
}

// prepareArgs returns the arguments of cluster prepare. Words that are not flags are agents.
func prepareArgs(dir, format, words string) []string {
	args := []string{"cluster", "prepare", "--dir", dir, "-o", format}
	for word := range strings.FieldsSeq(words) {
		if !strings.HasPrefix(word, "--") {
			word = "--agent=" + word
		}
		args = append(args, word)
	}
	return args
}

// secretOf extracts the secret from the output of key create.
func secretOf(t *testing.T, answer string) string {
	var key struct{ Secret string }
	must(t, json.Unmarshal([]byte(answer), &key))
	return key.Secret
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
