"""The Python application of balancers_test.go. It submits jobs until it is killed."""

import json
import sys
import time

from fairlead import Client, FairleadError, Operation

operation = Operation[None, None](sys.argv[1])
client = Client(retry_for=float(sys.argv[2]))

while True:
    try:
        event = {"id": client.submit(operation(None)).id}
    except FairleadError as error:
        event = {"message": str(error)}
    print(json.dumps(event), flush=True)
    time.sleep(0.2)
