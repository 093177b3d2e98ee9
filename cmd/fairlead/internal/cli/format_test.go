package cli

import "testing"

func TestBaseName(t *testing.T) {
	for file, want := range map[string]string{
		"a/NASA-1993-3.1-cln.swf.gz": "NASA-1993-3.1-cln", "mine.yaml": "mine", "day": "day",
		".csv": ".csv", "v1.2.jsonl": "v1.2", "x.txt": "x.txt",
	} {
		if got := BaseName(file); got != want {
			t.Errorf("BaseName(%q) = %s, want %s", file, got, want)
		}
	}
}
