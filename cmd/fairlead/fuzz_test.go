package main

import (
	"fmt"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"google.golang.org/protobuf/proto"
)

// A line of a batch, or the options of an outbox row, is refused or can be sent.
func FuzzJobLine(f *testing.F) {
	f.Add([]byte(`{"operation":"a","class":"batch","rank":"test",` +
		`"delay":"1m","payload":{"json":[1]}}`))
	f.Add([]byte(`null`))
	f.Fuzz(func(t *testing.T, line []byte) {
		if spec, err := parseSpec(line); err == nil {
			if _, err := proto.Marshal(spec); err != nil {
				t.Error(err)
			}
		}
	})
}

// No type of flag panics, whatever is typed.
func FuzzFlags(f *testing.F) {
	for _, seed := range []string{"", "a=1,b=2", "10/1m", "a-1=cell/a@host", "1:ab", "2h", "1MiB"} {
		f.Add(seed)
	}
	f.Fuzz(func(_ *testing.T, text string) {
		tried := map[string]bool{}
		for left := []*cobra.Command{newApp().rootCommand()}; len(left) > 0; left = left[1:] {
			left[0].LocalFlags().VisitAll(func(flag *pflag.Flag) {
				if kind := fmt.Sprintf("%T", flag.Value); !tried[kind] {
					tried[kind] = true
					_ = flag.Value.Set(text)
					_ = flag.Value.String()
				}
			})
			left = append(left, left[0].Commands()...)
		}
	})
}
