//go:build !unix

package worker

const envRole = "FAIRLEAD_TEST_ROLE"

func playRole(string) int { return 1 }
