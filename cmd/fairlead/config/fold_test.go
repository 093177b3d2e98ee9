package config

import (
	"path"
	"strings"
	"testing"
)

func TestEverySectionIgnoresTheCaseOfWords(t *testing.T) {
	words := map[string]string{".log-level": "debug", ".log-format": "json", ".policy": "fifo"}
	for _, k := range Keys() {
		t.Setenv(k.Env(), strings.ToUpper(words[path.Ext(k.Path)]))
	}
	l, err := Load(nil, "")
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range l.Settings() {
		if want, ok := words[path.Ext(s.Key)]; ok && s.Value != want {
			t.Errorf("%s is %q, want %q", s.Key, s.Value, want)
		}
	}
}
