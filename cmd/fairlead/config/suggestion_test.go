package config_test

import (
	"reflect"
	"regexp"
	"slices"
	"testing"

	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
)

// faultWith returns the error about a key that has the given value, or "".
func faultWith(k setting.Key, text string) string {
	value, err := setting.Parse(k.Type, text)
	if err != nil {
		return err.Error()
	}

	c := config.Default()
	c.Agent = validAgent()
	if k.Roles[0] != "" {
		c.Agent.Role = k.Roles[0]
	}
	reflect.ValueOf(&c).Elem().FieldByIndex(k.Index).Set(reflect.ValueOf(value).Convert(k.Type))

	faults := slices.Concat(c.Client.Validate(), c.Worker.Validate(), c.Outbox.Validate(),
		c.Dev.Validate(), c.Server.Validate(), c.Agent.Validate(), c.Tracing.Validate())
	for _, f := range faults {
		if f.Key == k.Path {
			return f.String()
		}
	}
	return ""
}

func TestSuggestedValuesAreValid(t *testing.T) {
	isolate(t)
	suggestion := regexp.MustCompile(`such as (\d[\w.]*)`)

	checked := 0
	for _, k := range config.Keys() {
		if zero := reflect.Zero(k.Type); !zero.CanInt() && !zero.CanFloat() {
			continue
		}
		for _, bad := range []string{"many", "-7", "-7s", "9000d", "9000000000000000"} {
			match := suggestion.FindStringSubmatch(faultWith(k, bad))
			if match == nil {
				continue
			}

			checked++
			if fault := faultWith(k, match[1]); fault != "" {
				t.Errorf("the error for %s suggests %s, but %s", bad, match[1], fault)
				break
			}
		}
	}
	if checked == 0 {
		t.Error("no error suggests a value")
	}
}
