// Package setting holds what all sections of the configuration share: keys, the text forms of
// sizes, durations and secrets, and faults. It reads no source; package config does.
package setting
