package worker

import (
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cell"
)

func TestEveryHostNameGivesAValidName(t *testing.T) {
	for host, want := range map[string]string{
		"web_1.example.com":      "web_1.example.com",
		"BÜRO-PC":                "B-RO-PC",
		"Ann’s MacBook":          "Ann-s-MacBook",
		"(none)":                 "none-",
		"电脑":                     "worker",
		"":                       "worker",
		strings.Repeat("a", 255): strings.Repeat("a", cell.IDBytesMax),
	} {
		got := nameOfHost(host)
		if err := cell.CheckWorkerName("worker", got); got != want || err != nil {
			t.Errorf("the name of %q is %q, want %q: %v", host, got, want, err)
		}
	}
}
