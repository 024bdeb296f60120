import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import type { KafkaOptions } from '../../../src/engines/kafka/options.ts'
import { open } from '../../../src/entries/index.ts'
import { kafka } from '../../../src/entries/kafka.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

export const patiently = { timeout: 60_000, interval: 100 }
export const call = { timeoutMs: 60_000 }

export async function all<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const found: Item[] = []
  for await (const item of items) found.push(item)
  return found
}

/** Opens Dure on a new directory, and the Kafka clients of "another program". */
export async function kafkaClients(options: KafkaOptions) {
  const { Admin, Producer } = await import('@platformatic/kafka')
  const cleanup = new AsyncDisposableStack()
  const directory = temporaryDirectory('kafka')
  const { brokers, tls, sasl } = options
  const base = {
    clientId: 'test',
    bootstrapBrokers: [...brokers],
    ...(tls && { tls }),
    ...(sasl && { sasl }),
  }
  const admin = cleanup.adopt(new Admin(base), (client) => client.close())
  const producer = cleanup.adopt(new Producer(base), (client) => client.close())
  const logger = recordingLogger()
  const dure = cleanup.use(await open({ directory, events: kafka(options), logger }))
  return {
    dure,
    directory,
    logger,
    admin,
    producer,
    async create(topic: string, settings: Record<string, string> = {}, partitions = 1): Promise<void> {
      const configs = Object.entries(settings).map(([name, value]) => ({ name, value }))
      await admin.createTopics({ topics: [topic], partitions, replicas: options.replicas ?? 1, configs })
      // A broker learns of a topic shortly after its creation is acknowledged.
      while (!(await admin.listTopics()).includes(topic))
        await new Promise((resolve) => setTimeout(resolve, 50))
    },
    /** Sends records to partition 0. */
    async send(
      topic: string,
      ...records: { key?: string; value?: string; timestamp?: bigint; headers?: Record<string, string> }[]
    ): Promise<void> {
      const messages = records.map(({ key, value, timestamp, headers = {} }) => ({
        headers: new Map(
          Object.entries(headers).map(([name, text]) => [Buffer.from(name), Buffer.from(text)]),
        ),
        topic,
        partition: 0,
        ...(key !== undefined && { key: Buffer.from(key) }),
        ...(value !== undefined && { value: Buffer.from(value) }),
        ...(timestamp !== undefined && { timestamp }),
      }))
      await producer.send({ messages })
    },
    transactional: (transactionalId: string) =>
      cleanup.adopt(
        new Producer({ ...base, idempotent: true, transactionalId, retries: 60, timeout: 60_000 }),
        (client) => client.close(),
      ),
    [Symbol.asyncDispose]: () => cleanup.disposeAsync(),
  }
}
