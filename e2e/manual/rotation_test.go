package manual

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// A reader who replaces the file and revokes the old API key would lock out every running client.
func TestRotationSaysToRestartReadersOfTheTokenFile(t *testing.T) {
	page, err := os.ReadFile("../../docs/tenants/tenants-and-keys.md")
	if err != nil {
		t.Fatal(err)
	}

	section := regexp.MustCompile(`(?s)\n#+ Rotate .*?key revoke`).Find(page)
	for _, want := range []string{"FAIRLEAD_TOKEN_FILE", "restart it"} {
		if !strings.Contains(squeeze(string(section)), want) {
			t.Errorf("the steps before the revocation do not say %q", want)
		}
	}
}
