package main

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/spf13/pflag"

	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/clustercmd"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/plan"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/simcmd"
	"github.com/fairlead/fairlead/control/identity"
)

// Input files have the same meaning in every encoding and with every line ending.
func TestFileEncodings(t *testing.T) {
	type read func(path string) (any, error)
	for name, file := range map[string]struct {
		text string
		read read
	}{
		"key": {"flk_abcdefghijklmnop\n", func(path string) (any, error) {
			return cli.ReadToken(path)
		}},
		"secret": {"a join token\n", func(path string) (any, error) {
			text, err := identity.ReadSecret(path)
			return strings.TrimSpace(string(text)), err
		}},
		"configuration": {"request-timeout: 7s\noutput: wide\n", func(path string) (any, error) {
			l, err := config.Load(pflag.NewFlagSet("", pflag.ContinueOnError), path)
			if err != nil {
				return nil, err
			}
			return l.Config, nil
		}},
		"policy": {
			"quantum: 3000\ntenants:\n  - {id: acme, weight: 2}\n", func(path string) (any, error) {
				return simcmd.PolicyFile(path)
			},
		},
		"plan": {
			"capacity: 12\ntenants:\n  - {name: größe, demand: 3}\n",
			func(path string) (any, error) {
				text, err := os.ReadFile(path)
				if err != nil {
					return nil, err
				}
				return plan.Parse("plan.yaml", text, false)
			},
		},
		"agents": {
			"agents:\n  - {name: control-1, role: control}\n", func(path string) (any, error) {
				return clustercmd.ReadAgents(path)
			},
		},
		"scenario": {
			"policy:\n  quantum: 3000\nworkers: [{slots: 1}]\ncohorts: [{name: a, arrivals: {at: " +
				"0s}, service: 1ms}]\n",
			func(path string) (any, error) {
				return simcmd.ScenarioFile(simcmd.SimRunCommand(newApp().App), path,
					&simcmd.SimInput{})
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), name+".yaml")
			var want any
			for i, text := range encodings(file.text) {
				if err := os.WriteFile(path, text, 0o600); err != nil {
					t.Fatal(err)
				}
				got, err := file.read(path)
				if err != nil {
					t.Fatalf("form %d, %.20q: %v", i, text, err)
				}
				if i == 0 {
					want = got
				} else if !reflect.DeepEqual(got, want) {
					t.Errorf("form %d, %.20q, reads %+v, want %+v", i, text, got, want)
				}
			}
		})
	}
}

// encodings returns a text unchanged, with CRLF and a byte order mark, and in UTF-16.
func encodings(text string) [][]byte {
	windows := "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n")
	var wide []byte
	for _, unit := range utf16.Encode([]rune(windows)) {
		wide = binary.LittleEndian.AppendUint16(wide, unit)
	}
	return [][]byte{[]byte(text), []byte(windows), wide}
}
