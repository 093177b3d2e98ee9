// Package shed decides which new jobs an overloaded cell refuses.
//
// It is told once a second how much pressure each signal shows. When the highest stays at its
// threshold, a level rises slowly through six steps: test, batch and interactive jobs of tenants
// beyond their share, then the same of the other tenants. Within a step a growing part of the jobs
// is shed. The level falls again once the pressure is below the threshold.
//
// Whatever the level, it never sheds a critical job within its tenant's allowance, and of a quiet
// tenant only test jobs. It counts samples and not time, so a machine that stood still has shown
// no lasting overload. While there is no pressure it keeps nothing about tenants.
//
// A Shedder is not safe for concurrent use.
package shed
