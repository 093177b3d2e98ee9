"""The job types, which the web server and the worker share."""

from fairlead import Operation

reply = Operation("agent.reply", payload=str, attempts_max=5, timeout=60)

split_import = Operation("import.split", payload=str, job_class="batch")
import_row = Operation(
    "import.row",
    payload=dict[str, str],
    job_class="batch",
    attempts_max=2,
    # The free plan runs two jobs at a time. This leaves one of them for the agent.
    concurrency={"import": 1},
)
finish_import = Operation("import.finish", payload=str, job_class="batch")

# Only the schedule in platform.yaml submits this one.
write_digest: Operation[None, None] = Operation("digest.write")
