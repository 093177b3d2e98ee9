package policy

import (
	"fmt"
	"os"
	"regexp"
	"testing"
)

// Each number of the documentation's example is spoiled, and then replaced as the error suggests.
func TestSuggestedValuesAreValid(t *testing.T) {
	text, err := os.ReadFile("../../docs/policy.yaml")
	if err != nil {
		t.Fatal(err)
	}
	numbers := regexp.MustCompile(`(\w+): \[?(\d[\w.]*)`)
	suggestion := regexp.MustCompile(`(?:such as|write it as) (\d[\w.]*)`)
	conflict := regexp.MustCompile(`below the|but the batch class`)

	checked := 0
	for _, at := range numbers.FindAllSubmatchIndex(text, -1) {
		parseWith := func(value string) error {
			_, err := Parse("policy.yaml", fmt.Appendf(nil, "%s%s%s", text[:at[4]], value, text[at[5]:]))
			return err
		}
		match := suggestion.FindStringSubmatch(fmt.Sprint(parseWith("many")))
		if match == nil {
			continue
		}

		checked++
		// A valid value may still conflict with the example's other settings.
		if err := parseWith(match[1]); err != nil && !conflict.MatchString(err.Error()) {
			t.Errorf("%s suggests %s: %v", text[at[2]:at[3]], match[1], err)
		}
	}
	if checked == 0 {
		t.Error("no error suggests a value")
	}
}
