package main

import (
	"regexp"
	"testing"

	"github.com/distribution/reference"
)

func TestImageHasTheNameThatDockerLooksUp(t *testing.T) {
	archive, err := (&release{version: "1.2.3"}).image(map[string]tree{"amd64": {}})
	if err != nil {
		t.Fatal(err)
	}

	annotation := regexp.MustCompile(`"io.containerd.image.name": ?"(.*?)"`).FindSubmatch(archive)
	if annotation == nil {
		t.Fatal("the archive has no name for containerd")
	}
	name, err := reference.ParseNamed(string(annotation[1])) // it rejects a short name
	if err != nil || reference.FamiliarString(name) != "fairlead:1.2.3" {
		t.Errorf("got %s, want the full form of fairlead:1.2.3: %v", annotation[1], err)
	}
}
