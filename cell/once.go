package cell

// AttemptsOnce stands for the attempts of a job that runs at most once, in requests and in the log.
const AttemptsOnce = -1

// AttemptsToSend returns the attempts_max that a client sends along with at_most_once. The body
// hashes of stored idempotency keys cover it, so another number would make a repeated submission
// conflict. It keeps a number that contradicts the flag, for the server to reject.
func AttemptsToSend(attemptsMax int32, atMostOnce bool) int32 {
	if atMostOnce && (attemptsMax == 0 || attemptsMax == 1) {
		return AttemptsOnce
	}
	return attemptsMax
}
