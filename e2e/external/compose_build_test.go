package external

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// The documented command sets no variable. Compose 1.29 passes a build argument without a value as
// an empty string, which overrides the default in the Dockerfile.
func TestComposeBuildsWithTheDockerfilesGoImage(t *testing.T) {
	testenv.NeedFull(t, "it runs each installed Compose several times")
	t.Setenv("GO_IMAGE", "") // restores the caller's value afterward
	if err := os.Unsetenv("GO_IMAGE"); err != nil {
		t.Fatal(err)
	}

	root := filepath.Join("..", "..")
	dockerfile, err := os.ReadFile(filepath.Join(root, "Dockerfile"))
	if err != nil {
		t.Fatal(err)
	}
	declared := regexp.MustCompile(`(?m)^ARG GO_IMAGE=(\S+)$`).FindSubmatch(dockerfile)
	if declared == nil {
		t.Fatal("the Dockerfile has no default for GO_IMAGE")
	}

	for name, compose := range map[string][]string{
		"docker-compose": {"docker-compose"}, "docker compose": {"docker", "compose"},
	} {
		t.Run(name, func(t *testing.T) {
			run := func(env []string, verb string) (string, error) {
				args := append(slices.Clone(compose[1:]), verb)
				cmd := exec.CommandContext(t.Context(), compose[0], args...)
				cmd.Dir, cmd.Env = root, env
				return launch.Output(cmd)
			}
			if _, err := run(nil, "version"); err != nil {
				t.Skipf("%s is not installed: %v", name, err)
			}

			for _, tc := range []struct {
				env  []string
				want string
			}{
				{nil, string(declared[1])},
				{[]string{"GO_IMAGE="}, string(declared[1])},
				{[]string{"GO_IMAGE=my-go:1"}, "my-go:1"},
			} {
				config, err := run(tc.env, "config")
				got := regexp.MustCompile(`GO_IMAGE: (\S+)`).FindStringSubmatch(config)
				if err != nil || got == nil || got[1] != tc.want {
					t.Errorf("with %q: got %q, %v, want the image %s", tc.env, got, err, tc.want)
				}
			}
		})
	}
}
