import { expect, test } from 'vitest'
import { internal } from '../../../foundation/internal.ts'
import { inVirtualTime } from '../../core/testing/in-virtual-time.ts'
import { LINGER_MS } from './remote-member.ts'

const poll = { limit: 1, waitMs: 1_000, leaseMs: 30_000 }

test.for([500, 1_500])('a new member gets its share beside a remote consumer that takes %i ms', (busyMs) =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start()
    const consumers = dure[internal].remoteConsumers
    const topic = start().dure.topic<number>('t')
    await Promise.all(Array.from({ length: 400 }, (_, i) => topic.publish(i)))
    const attempts: number[] = []
    for (let i = 0; i < 10; i++) {
      const events = await consumers.receive('t', 'g', {}, poll)
      if (i === 2) await topic.subscribe('g', ({ attempt }) => attempts.push(attempt))
      await sleep(busyMs)
      for (const { receipt } of events) await consumers.receipts('t', 'g').ack(receipt, {})
    }
    expect(attempts.length).toBeGreaterThan(150)
    expect(new Set(attempts)).toEqual(new Set([1]))
  }),
)

test.for([1, 10])(
  'an outage leaves no dead letters if the consumer pauses between polls for %i events',
  (limit) =>
    inVirtualTime(async ({ start, sleep }) => {
      const { dure } = start()
      const consumers = dure[internal].remoteConsumers
      const receipts = consumers.receipts('t', 'g')
      for (let i = 0; i < 10; i++) await dure.topic('t').publish(i)
      const handled = new Set<unknown>()
      for (let round = 0; round < 40; round++) {
        for (const { event, receipt } of await consumers.receive('t', 'g', {}, { ...poll, limit })) {
          if (round < 15) await receipts.fail(receipt, { message: 'the bank is down' }, {})
          else await receipts.ack(receipt, {}).then(() => handled.add(event.data))
        }
        await sleep(2 * LINGER_MS)
      }
      expect(handled.size).toBe(10)
    }),
)

test('each replay of a dead letter has its own attempts, also if the consumer pauses between polls', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start()
    const consumers = dure[internal].remoteConsumers
    await dure.topic('t').publish(1)
    for (let replays = 0; replays < 3; replays++) {
      const attempts: number[] = []
      for (let round = 0; round < 4; round++) {
        for (const { event, receipt } of await consumers.receive('t', 'g', { attempts: 2 }, poll)) {
          attempts.push(event.attempt)
          await consumers.receipts('t', 'g').fail(receipt, { message: 'bad' }, {})
        }
        await sleep(2 * LINGER_MS)
      }
      expect(attempts).toEqual([1, 2])
      for await (const letter of dure.topic('t').deadLetters('g')) await letter.replay()
    }
  }))
