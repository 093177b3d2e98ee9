// Package ledger judges Fairlead as a user does. It records what users asked for, what the API
// answered and what their handlers saw, and then checks the promises of the manual against that
// record. Package [github.com/fairlead/fairlead/e2e/users] fills it.
//
// The ledger shares no code with the product, so it cannot inherit a mistake: it imports only parts
// of the standard library, and reads no file or log. Package e2e/lint enforces that.
//
// [Promises] lists what is checked. To add a promise, state it in the manual first, write a check
// that calls audit.expect for every case that it applies to, and add a history that breaks it to
// TestBrokenPromisesAreFound. A check never exempts a known fault. It may leave out a case only if
// the manual does, such as a handler that runs twice after its worker was cut off. Such an
// exemption needs a condition that the users observed, and must not cover a whole run.
//
// [Moments] counts the rare situations that a run has reached.
package ledger
