import { expect } from 'vitest'
import { stuckRows } from '../../src/blocks/projection/stuck-rows.ts'
import type { Dure } from '../../src/entries/index.ts'
import { utf8 } from '../../src/foundation/bytes.ts'
import { until } from '../support/waiting.ts'

/** Matches a canary, and captures the source that it names. */
export const CANARY = /canary-([a-z]+)/g

const failWith = (message: string) => (): never => {
  throw new Error(message)
}

/**
 * Fills the blocks with payloads, keys and errors such as `canary-queue`. A block that has routes is called `demo`, and
 * an id is 1. Returns once no worker runs.
 */
export async function plantCanaries(dure: Dure): Promise<void> {
  await Promise.all([inKeys, inQueue, inTopic, inSaga, inSchedule, inEventStore].map((plant) => plant(dure)))
}

async function inKeys(dure: Dure): Promise<void> {
  await dure.createKeyspace('demo', { split: 'range', at: ['m'] })
  for (const key of ['demo', 'canary-key']) await dure.keyspace('demo').put(key, 'canary-key')
  for (const key of ['demo', 'canary-blob']) await dure.blobs('demo').put(key, utf8('canary-blob'))
  await dure.cache('answers', { ttlMs: 600_000, storeTimeoutMs: 30_000 }).set('canary-cache', 'canary-cache')
  await dure.limiter('demo', { count: 1, perMs: 600_000 }).take('canary-limiter')
}

async function inQueue(dure: Dure): Promise<void> {
  const queue = dure.queue('demo')
  const [data, key] = ['canary-queue', 'canary-queue']
  await queue.schedules.put('1', { everyMs: 3_600_000 }, data)
  await queue.add(data, { key, delayMs: 3_600_000 })
  await using _worker = await queue.work(failWith('canary-queue'), { attempts: 1 })
  await expect((await queue.add(data, { key, idempotencyKey: '1' })).result()).rejects.toThrow()
  await queue.key(key).pause()
}

/** The event 0.0 is failing in the group `demo`, and a dead letter of the group `billing`. */
async function inTopic(dure: Dure): Promise<void> {
  const topic = dure.topic('demo', { key: () => 'canary-topic' })
  await topic.publish('canary-topic', { headers: { user: 'canary-topic' } })
  await using _failing = await topic.subscribe('demo', failWith('canary-topic'), { backoffMs: 3_600_000 })
  await using _dead = await topic.subscribe('billing', failWith('canary-topic'), { attempts: 1 })
  const projection = dure.projection('totals', {
    from: topic,
    version: 1,
    handle: failWith('canary-projection'),
  })
  await using _stuck = await projection.run()
  await until(async () => (await Array.fromAsync(stuckRows(dure.store, 'totals'))).length > 0)
  await until(async () => (await Array.fromAsync(topic.deadLetters('billing'))).length > 0)
  await until(async () => (await Array.fromAsync(topic.failingEvents('demo'))).length > 0)
}

async function inSaga(dure: Dure): Promise<void> {
  const saga = dure.saga('demo', async (steps, input: string) => {
    await steps.step('book', () => input)
    await steps.step('pay', failWith(input), { attempts: 1 })
  })
  await using _worker = await saga.work()
  for (const id of ['1', 'canary-saga']) {
    const run = await saga.start('canary-saga', { id, key: 'canary-saga' })
    await until(async () => (await run.state())?.error)
  }
}

async function inSchedule(dure: Dure): Promise<void> {
  let runs = 0
  await using _schedule = await dure.schedule('tick', { everyMs: 100 }, () => `canary-schedule ${runs++}`)
  await until(() => runs > 1)
}

async function inEventStore(dure: Dure): Promise<void> {
  const carts = dure.eventStore('carts', { initial: 0, evolve: (count: number) => count + 1 })
  await carts.decide('canary-stream', () => [{ type: 'added', item: 'canary-stream' }])
}

/** An OTLP request with one failed span, in a trace whose id starts with 1. */
export const canarySpans = (nowMs: number) => ({
  resourceSpans: [
    {
      scopeSpans: [
        {
          spans: [
            {
              traceId: '1'.repeat(32),
              spanId: '1'.repeat(16),
              name: 'charge',
              startTimeUnixNano: `${nowMs}000000`,
              endTimeUnixNano: `${nowMs}000000`,
              status: { code: 2, message: 'canary-trace' },
            },
          ],
        },
      ],
    },
  ],
})
