"""Publishes with librdkafka at a fixed rate until stdin closes, and then prints the result as JSON."""
import json
import select
import sys
import time

from confluent_kafka import Producer, libversion

topic, interval_ms, settings = sys.argv[1], float(sys.argv[2]), json.loads(sys.argv[3])
producer = Producer({**settings, "enable.idempotence": True, "partitioner": "murmur2", "log_level": 0})
result = {"version": libversion()[0], "published": 0, "failed": 0, "longestMs": 0}


def publish(number):
    start = time.monotonic()

    def delivered(error, _message):
        result["failed" if error else "published"] += 1
        result["longestMs"] = max(result["longestMs"], round((time.monotonic() - start) * 1000))

    producer.produce(topic, key=str(number), value=str(number), on_delivery=delivered)


# Connecting is not measured.
for number in range(50):
    producer.produce(topic, key=str(number), value="-1")
if producer.flush(60) > 0:
    sys.exit("librdkafka cannot publish")
print("ready", flush=True)

number = 0
while not select.select([sys.stdin], [], [], 0)[0]:
    publish(number)
    number += 1
    end = time.monotonic() + interval_ms / 1000
    while (remaining := end - time.monotonic()) > 0:
        producer.poll(max(remaining, 0.001))
producer.flush()
print(json.dumps(result))
