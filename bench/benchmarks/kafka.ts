import { join } from 'node:path'
import {
  Consumer,
  compatibilityPartitioner,
  Producer,
  stringDeserializers,
  stringSerializers,
} from '@platformatic/kafka'
import { kafka as kafkaEngine } from '../../src/entries/kafka.ts'
import type { EventLog } from '../../src/ports/event-log/event-log.ts'
import { findKafka, KafkaServer } from '../contenders/kafka/kafka-server.ts'
import { CannotRun, type Report, type Settings } from './benchmark.ts'
import { type Pairing, sideBySide } from './side-by-side.ts'

const PARTITIONS = 3
const BATCH = 500
const READ = 20_000
const DATA = JSON.stringify('x'.repeat(198))

interface Client {
  publish(topic: string, count: number): Promise<unknown>
  /** From the start of the topic. */
  read(topic: string, count: number): Promise<void>
}

/** Compares the Kafka engine with its underlying client. Both write and read the same CloudEvents. */
export async function kafka(settings: Settings): Promise<Report> {
  const found = findKafka()
  if (found === undefined)
    throw new CannotRun('Kafka was not found: set KAFKA_HOME, and have Java 17 in the PATH')
  await using cleanup = new AsyncDisposableStack()
  const server = await KafkaServer.start(found, join(settings.directory, 'kafka-engine'))
  cleanup.defer(() => server.stop())
  const brokers = [`127.0.0.1:${server.port}`]
  const engine = engineClient(cleanup.use(await kafkaEngine({ brokers, partitions: PARTITIONS }).open()))
  const bare = bareClient(brokers, cleanup)
  await engine.publish('written', 1)
  for (let i = 0; i < READ; i += BATCH) await engine.publish('read', BATCH)
  const pairing = (
    name: string,
    call: (client: Client) => Promise<unknown>,
    warmsUpSlowly = false,
  ): Pairing => ({
    name,
    inFlight: 1,
    sides: [
      { store: 'engine', pids: server.pids, warmsUpSlowly, call: () => call(engine) },
      { store: 'bare client', pids: server.pids, warmsUpSlowly, call: () => call(bare) },
    ],
  })
  const pairings = [
    // The broker limits this rate. While it is still warming up, the side that runs second would win each round.
    pairing('publish 1 event', (client) => client.publish('written', 1), true),
    pairing(`publish ${BATCH} events`, (client) => client.publish('written', BATCH)),
    pairing(`read ${READ} events`, (client) => client.read('read', READ)),
  ]
  return await sideBySide({ benchmark: 'kafka', pairings, goal: 0.9, firstLoadMs: 1_500 }, settings)
}

function engineClient(log: EventLog): Client {
  const eventOf = (i: number) => ({
    id: `e-${i}`,
    key: `order-${i}`,
    timeMs: Date.now(),
    data: Buffer.from(DATA),
  })
  return {
    publish: (topic, count) =>
      log.append(
        topic,
        Array.from({ length: count }, (_, i) => eventOf(i)),
      ),
    async read(topic, count) {
      let left = count
      for await (const events of log.read(topic, { from: [] })) {
        left -= events.length
        if (left <= 0) return
      }
    },
  }
}

function bareClient(bootstrapBrokers: string[], cleanup: AsyncDisposableStack): Client {
  const base = { clientId: 'bench', bootstrapBrokers }
  const producer = new Producer({
    ...base,
    serializers: stringSerializers,
    partitioner: compatibilityPartitioner,
    idempotent: true,
    acks: -1,
  })
  cleanup.defer(() => producer.close())
  // It stays in its group, so that only the first read pays for joining.
  const consumer = new Consumer({ ...base, groupId: 'bench', deserializers: stringDeserializers })
  cleanup.defer(() => consumer.close(true))
  const messageOf = (topic: string, i: number) => ({
    topic,
    key: `order-${i}`,
    value: DATA,
    headers: {
      ce_specversion: '1.0',
      ce_id: `e-${i}`,
      ce_source: `dure/${topic}`,
      ce_type: topic,
      ce_time: new Date().toISOString(),
      'content-type': 'application/json',
    },
  })
  return {
    publish: (topic, count) =>
      producer.send({ messages: Array.from({ length: count }, (_, i) => messageOf(topic, i)) }),
    async read(topic, count) {
      const stream = await consumer.consume({
        topics: [topic],
        autocommit: false,
        mode: 'earliest',
        maxWaitTime: 1,
      })
      let left = count
      await new Promise<void>((resolve, reject) =>
        stream.on('error', reject).on('data', () => --left === 0 && resolve()),
      )
      await stream.close()
    },
  }
}
