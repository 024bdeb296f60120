import { setImmediate } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect, test } from 'vitest'
import { text } from '../../foundation/bytes.ts'
import { KafkaEventLog, type KafkaPackage } from './kafka-event-log.ts'

/** A fake broker with one event per partition, which adds a partition on each request for the partition count. */
function growing(): KafkaPackage {
  let count = 0
  const metadata = async () => {
    const partitions = Array.from({ length: ++count }, () => ({ leader: 1 }))
    return { topics: new Map([['orders', { id: 'orders', partitionsCount: count, partitions }]]) }
  }
  class Client {
    metadata = metadata
    listTopics = async () => ['orders']
    close = async () => {}
    async fetch({ topics }: { topics: { partitions: { partition: number; fetchOffset: bigint }[] }[] }) {
      const partitions = topics[0]!.partitions.map(({ partition, fetchOffset }) => {
        const value = Buffer.from(`of partition ${partition}`)
        const record = { offsetDelta: 0, timestampDelta: 0n, key: null, value, headers: [] }
        const batch = {
          firstOffset: 0n,
          lastOffsetDelta: 0,
          attributes: 0,
          producerId: -1n,
          firstTimestamp: 0n,
        }
        return {
          partitionIndex: partition,
          records: fetchOffset === 0n ? [{ ...batch, records: [record] }] : [],
        }
      })
      return { responses: [{ partitions }] }
    }
  }
  return {
    Admin: Client,
    Producer: Client,
    Consumer: Client,
    findErrorBy: () => null,
  } as unknown as KafkaPackage
}

test('a reader continues when a topic gets more partitions', async () => {
  const log = new KafkaEventLog(growing(), { brokers: ['127.0.0.1:9092'] })
  const seen: string[] = []
  for await (const events of log.read('orders', { from: [] })) {
    seen.push(...events.map(({ data }) => text(data)))
    if (seen.length >= 3) break
  }
  expect(seen).toEqual(['of partition 0', 'of partition 1', 'of partition 2'])
})

const openLog = () => new KafkaEventLog(growing(), { brokers: ['127.0.0.1:9092'] })

test('a reader does not retain the events that it has returned', async () => {
  setFlagsFromString('--expose-gc')
  const returned: WeakRef<object>[] = []
  for await (const [event] of openLog().read('orders', { from: [], signal: new AbortController().signal })) {
    if (returned.push(new WeakRef(event!)) < 20) continue
    await setImmediate()
    runInNewContext('gc')()
    expect(returned[5]!.deref()).toBeUndefined()
    break
  }
})

test('closing the log ends its readers, and refuses appends', async () => {
  const log = openLog()
  const read = async () => {
    for await (const [event] of log.read('orders', { from: [] })) {
      await log[Symbol.asyncDispose]()
      if (event!.partition > 5) return
    }
  }
  await expect(read()).rejects.toMatchObject({ code: 'closed' })
  await expect(log.append('orders', [])).rejects.toMatchObject({ code: 'closed' })
})
