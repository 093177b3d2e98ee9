package engine

import (
	"testing"
)

func FuzzParseToken(f *testing.F) {
	f.Add(Token{}.String())
	f.Fuzz(func(t *testing.T, text string) {
		if token, err := ParseToken("token", text); err == nil {
			if again, err := ParseToken("token", token.String()); err != nil || again != token {
				t.Errorf("%v is read back as %v, %v", token, again, err)
			}
		}
	})
}
