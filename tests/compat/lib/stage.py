"""stage: programs with the Python package of the release. They end at the end of their input.

    stage.py publish STREAM        publishes each line of its input, with the first word as the key
    stage.py copy SOURCE TARGET    copies in transactions of an exclusive group
"""
import sys
import threading

import railgun

with railgun.connect(timeout=60) as client:
    stream = client.stream(sys.argv[2])
    if sys.argv[1] == 'publish':
        for line in sys.stdin:
            stream.publish_async(line.strip(), key=line.split()[0])
    else:
        consumer = stream.consume('python', mode='exclusive', transactional=True, prefetch=16)

        def drain_at_end() -> None:
            sys.stdin.read()
            consumer.drain()

        threading.Thread(target=drain_at_end).start()
        for message in consumer:
            try:
                consumer.commit(message, {sys.argv[3]: [railgun.NewRecord(message.payload, key=message.key)]})
            except railgun.Error as error:  # the message comes again, unless it is committed
                print(error, file=sys.stderr)
