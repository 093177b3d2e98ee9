package runcmd

import (
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

func readHeaders(t *testing.T, file string) (http.Header, error) {
	path := filepath.Join(t.TempDir(), "headers")
	if err := os.WriteFile(path, []byte(file), 0o600); err != nil {
		t.Fatal(err)
	}
	return readHeaderFile(path)
}

func TestHeaderFilesAsEditorsSaveThem(t *testing.T) {
	const plain = "Authorization: Bearer a:b\nX-Team: mail\n"
	want := http.Header{"Authorization": {"Bearer a:b"}, "X-Team": {"mail"}}

	for name, file := range map[string]string{
		"plain":    plain,
		"Windows":  "\ufeff" + strings.ReplaceAll(plain, "\n", "\r\n"),
		"old Mac":  strings.ReplaceAll(plain, "\n", "\r"),
		"UTF-16":   "\xff\xfe" + strings.Join(strings.Split(plain, ""), "\x00") + "\x00",
		"informal": "# The mailer's secret\n\n  authorization :Bearer a:b \t\nx-team:\tmail",
	} {
		if got, err := readHeaders(t, file); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %v and %v", name, got, err)
		}
	}
}

func TestErrorsInHeaderFilesQuoteNoSecret(t *testing.T) {
	for file, want := range map[string]string{
		"":                            "has no header",
		"s3cret":                      "line 1 is not a header",
		"Bearer s3cret:x":             "line 1 is not a header",
		"A: b\nX-Key: s3cret\x01":     "line 2 is not a header",
		"A\x00:\x00s3cret":            "byte order mark",
		"s3cret:":                     "line 1 has no value",
		"fairlead-tenant: s3cret":     "reserved for the worker",
		strings.Repeat("s3cret", 1e4): "more than 32768 bytes",
	} {
		_, err := readHeaders(t, file)
		if err == nil || !strings.Contains(err.Error(), want) ||
			strings.Contains(strings.ToLower(err.Error()), "s3cret") {
			t.Errorf("%.30q: got %v, want %q", file, err, want)
		}
	}
}
