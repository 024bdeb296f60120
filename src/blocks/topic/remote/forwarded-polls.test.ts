import { expect, test, vi } from 'vitest'
import type { Dure } from '../../../app/dure.ts'
import { text } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import { internal } from '../../../foundation/internal.ts'
import { inVirtualTime } from '../../core/testing/in-virtual-time.ts'
import type { ReceivedEvent } from './forwarded-polls.ts'
import { LINGER_MS } from './remote-member.ts'

const receive = (dure: Dure, waitMs = 20_000) =>
  dure[internal].remoteConsumers.receive('t', 'g', {}, { limit: 1, waitMs, leaseMs: 30_000 })
const ack = (dure: Dure, receipt: string) =>
  dure[internal].remoteConsumers.receipts('t', 'g').ack(receipt, {})

test.for([1, 3, 30])(
  'polls that alternate between servers do not wait for one to leave, with %i keys',
  (keys) =>
    inVirtualTime(async ({ start, runtime }) => {
      const servers = [start().dure, start().dure, start().dure]
      const topic = servers[0]!.topic<number>('t', { key: (data) => `${data % keys}` })
      const published = Array.from({ length: 30 }, (_, index) => index)
      for (const data of published) await topic.publish(data)
      const startMs = runtime.clock.monotonicMs()
      const received: number[] = []
      for (const index of published) {
        const [{ event, receipt }] = (await receive(servers[index % 3]!)) as [ReceivedEvent]
        expect(event.attempt).toBe(1)
        received.push(event.data as number)
        await ack(servers[(index + 1) % 3]!, receipt)
      }
      expect(runtime.clock.monotonicMs() - startMs).toBeLessThan(LINGER_MS)
      const byKey = (all: number[]) => all.toSorted((left, right) => (left % keys) - (right % keys))
      expect(byKey(received)).toEqual(byKey(published))
    }),
)

test('an event that is forwarded to a server that has died uses no attempt', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const [alive, dead] = [start(), start()]
    const topic = alive.dure.topic<number>('t', { key: () => 'k' })
    for (const data of [1, 2]) await topic.publish(data)
    const [first] = await receive(alive.dure)
    // This poll fails when its server is killed below, so ignore the rejection.
    receive(dead.dure, 60_000).catch(() => undefined)
    await sleep(100)
    dead.kill()
    await ack(alive.dure, first!.receipt)
    await sleep(100)
    expect(await receive(alive.dure, 60_000)).toMatchObject([{ event: { data: 2, attempt: 1 } }])
  }))

test.for([true, false])(
  'a response with an unknown outcome delivers its event once (committed: %s)',
  (isCommitted) =>
    inVirtualTime(async ({ start }) => {
      const [owner, other] = [start(), start()]
      for (let data = 0; data < 2; data++)
        await owner.dure.topic<number>('t', { key: () => `${data}` }).publish(data)
      await ack(owner.dure, (await receive(owner.dure))[0]!.receipt)
      const commit = owner.store.commit.bind(owner.store)
      let hasFailed = false
      vi.spyOn(owner.store, 'commit').mockImplementation(async (transaction, options) => {
        if (hasFailed || !transaction.operations.some(({ key }) => text(key).includes('remote\0+')))
          return commit(transaction, options)
        hasFailed = true
        if (isCommitted) await commit(transaction, options)
        throw new DureError('timeout', 'no response', { outcome: 'unknown', retryable: true })
      })
      expect(await receive(other.dure)).toMatchObject([{ event: { attempt: 1 } }])
      expect(hasFailed).toBe(true)
      expect(await receive(other.dure)).toEqual([])
    }),
)

test('a poll without the role logs nothing', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const logger = { warn: vi.fn(), error: vi.fn() }
    const { dure, store } = start({ logger })
    for (const method of ['get', 'range', 'watch', 'commit'] as const)
      vi.spyOn(store, method).mockImplementation(() => {
        throw new DureError('forbidden', 'the user lacks the role')
      })
    await expect(receive(dure)).rejects.toMatchObject({ code: 'forbidden' })
    await sleep(LINGER_MS)
    expect([...logger.warn.mock.calls, ...logger.error.mock.calls]).toEqual([])
  }))
