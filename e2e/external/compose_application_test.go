package external

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/e2e/manual"
)

// TestComposeOfAnApplication runs the manual's Compose file, and the commands that follow it.
func TestComposeOfAnApplication(t *testing.T) {
	if _, err := exec.LookPath("openssl"); err != nil {
		t.Skip("openssl is not installed")
	}

	const page = "docs/develop/testing.md"
	c := newCluster(t)
	text, err := os.ReadFile(filepath.Join(c.root, page))
	if err != nil {
		t.Fatal(err)
	}
	examples, _ := manual.Examples(page, string(text))
	i := slices.IndexFunc(examples, func(e manual.Example) bool { return e.Mark == "compose" })
	if i < 1 {
		t.Fatalf("%s has no example for Compose", page)
	}

	c.root = t.TempDir()
	file := strings.ReplaceAll(examples[i-1].Text, "fairlead:dev", c.image)
	err = os.WriteFile(filepath.Join(c.root, "docker-compose.yml"), []byte(file), 0o644)
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(c.down)
	c.runExample(examples[i])
	if logs := c.do("logs", "--no-color"); strings.Contains(logs, "flk_") {
		t.Errorf("the logs show an API key:\n%s", logs)
	}
}
