package cell

// EnvJobID is the environment variable in which a worker gives a program the ID of its job.
const EnvJobID = "FAIRLEAD_JOB_ID"

// ParentJobID returns the parent_job_id that a client sends from inside the job with the given ID.
// It is empty for any other text, which a server would reject: [EnvJobID] may have another use.
func ParentJobID(text string) string {
	if text == "" {
		return "" // the usual case allocates no error
	}

	id, err := ParseJobID("parent_job_id", text)
	if err != nil {
		return ""
	}
	return id.String()
}
