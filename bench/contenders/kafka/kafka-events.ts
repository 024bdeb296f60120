import { Consumer, Producer, stringDeserializers, stringSerializers } from '@platformatic/kafka'
import type { BenchEvent, EventPeer } from '../event-peer.ts'

const TOPIC = 'events'
/**
 * The maximum events per send. Events that become due during a send join the next, which is faster here than
 * concurrent sends.
 */
const TOGETHER_MAX = 1_000
/** The interval between offset commits. */
const COMMIT_EVERY_MS = 100

/** Kafka's lossless configuration: all replicas acknowledge an event, and its offset is committed after it is handled. */
export async function connectKafkaEvents(
  port: number,
  handle: (event: BenchEvent) => void,
): Promise<EventPeer> {
  const base = { clientId: 'bench', bootstrapBrokers: [`127.0.0.1:${port}`] }
  const producer = new Producer({ ...base, serializers: stringSerializers, idempotent: true, acks: -1 })
  const waiting: BenchEvent[] = []
  let sending: Promise<void> | undefined
  async function send(): Promise<void> {
    while (waiting.length > 0) {
      const messages = waiting
        .splice(0, TOGETHER_MAX)
        .map((event) => ({ topic: TOPIC, key: event.key, value: JSON.stringify(event) }))
      await producer.send({ messages, autocreateTopics: true })
    }
    sending = undefined
  }
  const publish = (events: readonly BenchEvent[]): Promise<unknown> => {
    waiting.push(...events)
    sending ??= send()
    return sending
  }
  await publish([{ at: 0, key: 'first', filler: '' }])
  const consumer = new Consumer({ ...base, groupId: 'bench', deserializers: stringDeserializers })
  const stream = await consumer.consume({
    topics: [TOPIC],
    autocommit: false,
    mode: 'earliest',
    maxWaitTime: 500,
  })
  let confirm: (() => unknown) | undefined
  const confirming = setInterval(async () => {
    const latest = confirm
    confirm = undefined
    await latest?.()
  }, COMMIT_EVERY_MS)
  stream.on('data', (message) => {
    handle(JSON.parse(message.value) as BenchEvent)
    confirm = () => message.commit()
  })
  return {
    publish,
    async close() {
      clearInterval(confirming)
      await stream.close()
      await consumer.close(true)
      await producer.close()
    },
  }
}
