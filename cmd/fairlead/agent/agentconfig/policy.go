package agentconfig

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/fairlead/fairlead/cell/lib/smallfile"
	"github.com/fairlead/fairlead/cell/policy"
	"github.com/fairlead/fairlead/cell/sched"
	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
)

// ReadPolicy returns the policy that Policy names: a built-in policy with its defaults, or a file
// relative to the working directory. It returns every fault, each with its line in the file.
func (d Dev) ReadPolicy() (policy.File, []setting.Fault) { return readPolicy("dev.policy", d.Policy) }

// readPolicy is ReadPolicy for the value of key.
func readPolicy(key, value string) (f policy.File, _ []setting.Fault) {
	var c setting.Checker
	if slices.Contains(Policies(), value) {
		p, err := sched.ParsePolicy(key, value)
		c.Field(err)
		f = policy.Default()
		f.Sched.Policy = p
		return f, c.Faults
	}

	if _, err := os.Stat(value); value == "" || (err != nil && !looksLikeFile(value)) {
		c.OneOf(key, value, Policies())
		c.Faults[0].Remedy += ", or a policy file"
		return f, c.Faults
	}

	text, err := smallfile.Read(value, policy.BytesMax)
	if err != nil {
		c.Reject(key, "name another file, or "+strings.Join(Policies(), " or "),
			"cannot be read: %v", err)
		return f, c.Faults
	}

	f, err = policy.Parse(value, text)
	if inFile, ok := errors.AsType[*policy.FaultsError](err); ok {
		for _, fault := range inFile.Faults {
			c.Add(setting.FileFault(fault))
		}
	} else if err != nil {
		c.Reject(key, "", "cannot be used: %v", err)
	}
	return f, c.Faults
}

// looksLikeFile reports whether s is more likely a file path than a misspelled policy name.
func looksLikeFile(s string) bool {
	return strings.ContainsRune(s, filepath.Separator) || filepath.Ext(s) != ""
}
