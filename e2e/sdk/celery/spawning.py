"""The `celery` command with a pool that spawns its processes, as on macOS."""

import os
import sys

import billiard
import celery.app.base
from celery.__main__ import main

if __name__ == "__main__":
    billiard.set_start_method("spawn")

    # Up to 5.6.3, Celery runs no task in a spawned process without this variable. It is meant for
    # the pool, so this process has imported Celery before.
    assert not celery.app.base.USING_EXECV
    os.environ["FORKED_BY_MULTIPROCESSING"] = "1"
    sys.exit(main())
