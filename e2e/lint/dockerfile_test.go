package lint

import (
	"os"
	"strings"
	"testing"
)

// The container tests run the prebuilt image, so they cover the other one only if both are alike.
func TestDockerfilesDescribeTheSameImage(t *testing.T) {
	lastStage := func(file string) string {
		text, err := os.ReadFile("../../" + file)
		if err != nil {
			t.Fatal(err)
		}
		_, stage, found := strings.Cut(string(text), "FROM scratch\n")
		if !found {
			t.Fatalf("%s has no stage that starts from scratch", file)
		}
		return stage
	}

	source := strings.NewReplacer("--from=build ", "", "/out/", "").Replace(lastStage("Dockerfile"))
	if prebuilt := lastStage(".tools/prebuilt.Dockerfile"); source != prebuilt {
		t.Errorf("the image from source is\n%s\nbut the prebuilt image is\n%s", source, prebuilt)
	}
}
