// Package compat opens data that the released binary wrote with today's code, and compares every
// answer with the one that the released binary gave. README.md says how the fixtures are made, and
// lists the other guarantees to users of the last release.
package compat
