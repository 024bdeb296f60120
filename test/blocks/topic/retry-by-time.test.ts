import { expect, test } from 'vitest'
import { inVirtualTime } from '../../../src/blocks/core/testing/in-virtual-time.ts'
import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import type { Event } from '../../../src/blocks/topic/event.ts'
import { GroupRows, slotOf } from '../../../src/blocks/topic/group/storage/group-rows.ts'
import { internal } from '../../../src/foundation/internal.ts'
import { HOUR, MINUTE, range, start } from '../../support/virtual-dure.ts'

/** A handler that always fails, and records its calls. */
function failing(nowMs: () => number) {
  const calls: { readonly data: unknown; readonly atMs: number; readonly isLast: boolean }[] = []
  const handler = ({ data, isLastAttempt }: Event<unknown>): never => {
    calls.push({ data, atMs: nowMs(), isLast: isLastAttempt })
    throw new Error('503')
  }
  return { calls, handler }
}

test.for([1, 100])(
  'an outage within retryForMs makes no dead letter of a backlog with %i keys',
  async (keys) => {
    const { dure } = await start()
    const changes = dure.topic<number>('changes', { key: (number) => `tenant-${number % keys}` })
    const handled: number[] = []
    let isDown = true
    await changes.subscribe(
      'crm',
      ({ data }) => (isDown ? Promise.reject(new Error('503')) : handled.push(data)),
      {
        retryForMs: HOUR,
      },
    )
    await Promise.all(range(400).map((number) => changes.publish(number)))
    await dure.advance(20 * MINUTE)
    isDown = false
    await dure.advance(10 * MINUTE)
    expect([handled.length, await Array.fromAsync(changes.deadLetters('crm'))]).toEqual([400, []])
  },
)

test.for([1, 8])(
  'each of %i failing events has one last attempt when its time is up, and a replay starts afresh',
  async (count) => {
    const { dure } = await start()
    const topic = dure.topic('changes')
    const { calls, handler } = failing(Date.now)
    await topic.subscribe('crm', handler, { retryForMs: 10 * MINUTE })
    for (const number of range(count)) await topic.publish(number)
    for (const _ of range(2)) {
      await dure.advance(HOUR)
      const letters = await Array.fromAsync(topic.deadLetters('crm'))
      expect(letters).toHaveLength(count)
      for (const { data, runs, attempts } of letters) {
        const own = calls.filter((call) => call.data === data)
        expect(own.filter(({ isLast }) => isLast)).toEqual([own.at(-1)])
        expect(own.at(-1)!.atMs - own[0]!.atMs).toBeCloseTo(10 * MINUTE, -1)
        expect([runs, attempts]).toEqual([own.length, own.length])
      }
      calls.length = 0
      for (const letter of letters) await letter.replay()
    }
  },
)

test('attempts still limits an event that is retried by time, and runs includes its snoozes', async () => {
  const { dure } = await start()
  const topic = dure.topic('changes')
  const { calls, handler } = failing(Date.now)
  const onError = () => (calls.length < 3 ? { snoozeMs: 100 } : 'retry')
  await topic.subscribe('crm', handler, { retryForMs: HOUR, attempts: 2, onError })
  await topic.publish(1)
  await dure.advance(MINUTE)
  expect(await Array.fromAsync(topic.deadLetters('crm'))).toMatchObject([{ attempts: 2, runs: 4 }])
})

test.for([{ retryForMs: -1 }, { crashes: 1.5 }])('subscribe refuses %j', async (options) => {
  const { dure } = await start()
  await expect(dure.topic('changes').subscribe('crm', () => {}, options)).rejects.toMatchObject({
    code: 'invalid',
  })
})

test.for(['kill', 'close'] as const)('the first failures of a full slot survive a %s', (end) =>
  inVirtualTime(async ({ start, sleep, runtime }) => {
    const { dure, store } = start()
    const keys = range(2_000)
      .map(String)
      .filter((key) => slotOf(key) === 0)
      .slice(0, 70)
    const topic = dure.topic<string>('changes', { key: (key) => key })
    for (const key of keys) await topic.publish(key)
    const { calls, handler } = failing(() => runtime.clock.wallMs())
    for (const _ of range(3)) {
      const worker = start({ logger: recordingLogger() })
      await worker.dure
        .topic('changes')
        .subscribe('crm', handler, { retryForMs: 5 * MINUTE, backoffMs: 50_000 })
      await sleep(2 * MINUTE)
      await (end === 'kill' ? worker.kill() : worker.dure.close())
    }
    const letters = await Array.fromAsync(topic.deadLetters('crm'))
    expect(letters).toHaveLength(keys.length)
    for (const { data, runs } of letters) expect(runs).toBe(calls.filter((call) => call.data === data).length)
    expect(await Array.fromAsync(store.range(new GroupRows('changes', 'crm').allFailed))).toEqual([])
  }),
)

test('a remote consumer that pauses between polls is retried by time', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start({ logger: recordingLogger() })
    const consumers = dure[internal].remoteConsumers
    await dure.topic('changes').publish(1)
    const seen: boolean[] = []
    for (const _ of range(20)) {
      const poll = { limit: 1, waitMs: 1_000, leaseMs: 30_000 }
      for (const { event, receipt } of await consumers.receive(
        'changes',
        'crm',
        { retryForMs: MINUTE },
        poll,
      )) {
        seen.push(event.isLastAttempt)
        await consumers.receipts('changes', 'crm').fail(receipt, { message: '503' }, {})
      }
      await sleep(5_000)
    }
    expect(seen.length).toBeGreaterThan(5)
    expect(seen.indexOf(true)).toBe(seen.length - 1)
    expect(await Array.fromAsync(dure.topic('changes').deadLetters('crm'))).toMatchObject([
      { runs: seen.length },
    ])
  }))

test.for(['succeeds', 'is a dead letter'])(
  'a member is degraded from the first failure of an event, until it %s',
  async (end) => {
    const { dure } = await start()
    const changes = dure.topic<number>('changes', { key: String })
    let isDown = true
    await changes.subscribe('crm', ({ data }) => isDown && data > 0 && Promise.reject(new Error('503')), {
      retryForMs: 10 * MINUTE,
    })
    const healthAfter = async (ms: number) => {
      await dure.advance(ms)
      return (await dure.health()).workers
    }
    await Promise.all([changes.publish(1), changes.publish(2)])
    expect(await healthAfter(100)).toMatchObject([{ state: 'degraded' }])
    await dure.advance(2 * MINUTE).then(() => changes.publish(0))
    expect(await healthAfter(1_000)).toMatchObject([
      { state: 'degraded', error: expect.stringContaining('503') },
    ])
    isDown = end !== 'succeeds'
    expect(await healthAfter(9 * MINUTE)).toMatchObject([{ state: 'running' }])
  },
)
