package main

import (
	"encoding/binary"
	"fmt"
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
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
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

			for _, text := range otherEncodings(file.text) {
				writeFile(t, path, text)
				if _, err := file.read(path); !strings.Contains(fmt.Sprint(err), "byte order mark") {
					t.Errorf("%.20q: got %v, want an error about the encoding", text, err)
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

// otherEncodings returns a text in UTF-16 without a byte order mark, and in UTF-32 with one.
func otherEncodings(text string) []string {
	var little, big, wide []byte
	for _, r := range text {
		little = binary.LittleEndian.AppendUint16(little, uint16(r))
		big = binary.BigEndian.AppendUint16(big, uint16(r))
		wide = binary.LittleEndian.AppendUint32(wide, uint32(r))
	}
	return []string{string(little), string(big), "\xff\xfe\x00\x00" + string(wide)}
}

// secretFileCommands read a key, a token or headers from the file "input".
func secretFileCommands() []string {
	const submit = "job submit x --dry-run --webhook https://example.com "
	return []string{
		"job list --token-file input",
		submit + "--webhook-secret-file input",
		submit + "--webhook-authorization-file input",
		"worker --operation x --http https://127.0.0.1:1 --token flk_a --http-header-file input",
	}
}

func TestCommandsNameAnUnsupportedEncoding(t *testing.T) {
	inEmptyDir(t)
	for _, text := range otherEncodings(`{"payload": {"json": "long enough for a secret"}}` + "\n") {
		writeFile(t, "input", text)
		writeFile(t, "input.csv", text)
		for _, line := range append(secretFileCommands(), "sim run input.csv",
			"job submit x --dry-run --payload-file input", "job submit x --dry-run --payload @input",
			"job submit x --dry-run --batch-file input") {
			runCommand(t, strings.Fields(line)...).want(failure.Usage, "byte order mark", "as UTF-8")
		}
	}
}

func TestSecretFilesHaveALimit(t *testing.T) {
	inEmptyDir(t)
	writeFile(t, "input", strings.Repeat("a", 1<<20))
	for _, line := range secretFileCommands() {
		runCommand(t, strings.Fields(line)...).want(failure.Usage, "input has more than")
	}
}
