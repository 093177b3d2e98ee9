CREATE TABLE IF NOT EXISTS {table} (
    -- The application writes these.
    id          uuid PRIMARY KEY DEFAULT gen_random_uuid(), -- the job's idempotency key
    tenant      text NOT NULL,
    operation   text NOT NULL,
    payload     json,
    options     jsonb, -- other fields of the job, such as {"class": "batch", "delay": "10m"}
    created_at  timestamptz NOT NULL DEFAULT now(),

    -- fairlead outbox writes these.
    state       text NOT NULL DEFAULT 'pending'
                CHECK (state IN ('pending', 'submitted', 'failed', 'unknown')),
    job_id      text,
    error       text,
    tries       integer NOT NULL DEFAULT 0,
    next_try_at timestamptz NOT NULL DEFAULT clock_timestamp(),
    sent_at     timestamptz, -- the first try that may have made a job
    marked_at   timestamptz
) WITH (autovacuum_vacuum_scale_factor = 0.01);

CREATE INDEX IF NOT EXISTS "{name}_pending"
    ON {table} (tenant, next_try_at) WHERE state = 'pending';
CREATE INDEX IF NOT EXISTS "{name}_submitted"
    ON {table} (marked_at) WHERE state = 'submitted';
-- Keeps sequences fast in a large backlog. Only rows that are in flight or postponed are in it.
CREATE INDEX IF NOT EXISTS "{name}_ordered"
    ON {table} (tenant) WHERE state = 'pending' AND tries > 0
        AND {key} IS NOT NULL;
