package external

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/fairlead/fairlead/e2e/manual"
)

// examplePages are the pages with examples that need a cluster. Each continues from the state that
// the previous one left.
var examplePages = []string{
	"README.md", "docs/operate/compose.md", "docs/operate/moving-a-tenant.md",
	"docs/operate/cluster.md",
}

// examplePrelude directs both ways to call the command line to the test's Compose project.
const examplePrelude = `exec 2>&1
docker() { shift; command %s "$@"; }
fairlead() { docker compose run --rm -T cli "$@"; }
`

// runExamples runs the manual's examples that are marked "compose", and checks their output.
func (c *cluster) runExamples() {
	for _, page := range examplePages {
		text, err := os.ReadFile(filepath.Join(c.root, page))
		if err != nil {
			c.t.Fatal(err)
		}
		examples, _ := manual.Examples(page, string(text))
		for _, e := range examples {
			if e.Mark == "compose" {
				c.runExample(e)
			}
		}
	}
}

func (c *cluster) runExample(e manual.Example) {
	prelude := fmt.Sprintf(examplePrelude, "'"+strings.Join(c.composed(), "' '")+"'")
	printed, err := c.output(c.ctx, "bash", "-ec", prelude+e.Text)
	c.needTime()
	c.t.Logf("%s printed:\n%s", e.At, printed)
	if err != nil || !e.Matches(printed) {
		c.t.Fatalf("%s failed or printed something else: %v", e.At, err)
	}
}
