package runcmd

import (
	"testing"
	"time"
)

func TestServiceValue(t *testing.T) {
	for in, want := range map[string]time.Duration{
		"20": 20 * time.Millisecond, "20ms": 20 * time.Millisecond,
		"1.5s": 1500 * time.Millisecond, "0": 0,
	} {
		v := &serviceValue{}
		if err := v.Set(in); err != nil || v.d != want {
			t.Errorf("%q is %v, %v; want %v", in, v.d, err, want)
		}
	}
}
