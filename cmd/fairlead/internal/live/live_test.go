package live

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	tea "charm.land/bubbletea/v2"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
)

type fakeView struct{ state atomic.Int64 }

func (*fakeView) Frame(hint string, _, _ int) string { return hint }
func (v *fakeView) Say(out io.Writer)                { fmt.Fprint(out, v.state.Load()) }

// Without a terminal the view is written at every tick, and once more when the work is over.
func TestShowWithoutATerminal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		v := &fakeView{}
		err := Screen{Talk: &out}.Show(v, nil, func() error {
			time.Sleep(2*Tick + Tick/2)
			v.state.Store(1)
			return io.EOF
		})
		if !errors.Is(err, io.EOF) || out.String() != "001" {
			t.Errorf("wrote %q and returned %v", &out, err)
		}
	})
}

// Ctrl-C interrupts the view, although a terminal in raw mode sends no signal.
func TestCtrlCInterrupts(t *testing.T) {
	ctx, cancel := context.WithCancelCause(t.Context())
	var m tea.Model = model{view: &fakeView{}, interrupt: cancel}
	m, _ = m.Update(tea.WindowSizeMsg{Width: 80, Height: 24})
	m, _ = m.Update(tea.KeyPressMsg{Code: 'x', Text: "x"})
	if ctx.Err() != nil {
		t.Fatal("a key other than Ctrl-C interrupted the view")
	}
	m, _ = m.Update(tea.KeyPressMsg{Code: 'c', Mod: tea.ModCtrl})
	if !errors.Is(context.Cause(ctx), failure.ErrInterrupted) {
		t.Errorf("the cause is %v", context.Cause(ctx))
	}
	if got := m.View().Content; !strings.Contains(got, "Stopping") {
		t.Errorf("the view does not say that it stops:\n%s", got)
	}
}
