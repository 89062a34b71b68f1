import queue
import sys
import uuid

import stomp  # type: ignore

frames: "queue.Queue[stomp.utils.Frame]" = queue.Queue()
listener = stomp.ConnectionListener()
listener.on_receipt = listener.on_message = listener.on_error = frames.put
client = stomp.Connection12([("127.0.0.1", int(sys.argv[1]) if sys.argv[1:] else 61613)])
client.set_listener("", listener)
client.connect(wait=True)

headers = {"deduplication-id": str(uuid.uuid4()), "receipt": "stored"}
for attempt in range(2):  # the retry is confirmed too, but dropped
    client.send("/queue/orders", "order 42", headers=headers)
    print(frames.get(timeout=30).cmd)  # RECEIPT: the message is on disk

client.subscribe("/queue/orders", id="orders", ack="client-individual", headers={"prefetch-count": 10})
message = frames.get(timeout=30)
print(message.body)  # order 42
client.ack(message.headers["ack"])
client.disconnect(receipt="bye")  # waits until the ACK is on disk
