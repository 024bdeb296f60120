import { expect, test } from 'vitest'
import { inVirtualTime } from '../../../src/blocks/core/testing/in-virtual-time.ts'
import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import { text, utf8 } from '../../../src/foundation/bytes.ts'
import { prefixRange } from '../../../src/ports/key-value/prefix-range.ts'
import { fail, HOUR, MINUTE, start } from '../../support/virtual-dure.ts'

/** A group whose event `a1` has been failing for an hour, with `a2` behind it. */
async function poisoned() {
  const { dure } = await start()
  const topic = dure.topic<string>('orders', { key: (data) => data[0]! })
  const state = { isFixed: false, handled: [] as string[] }
  const subscribe = () =>
    topic.subscribe('bank', ({ data, attempt }) =>
      data === 'a1' && !state.isFixed ? fail(`declined ${attempt}`) : state.handled.push(data),
    )
  const member = await subscribe()
  const startMs = Date.now()
  for (const data of ['a1', 'a2', 'b1']) await topic.publish(data)
  await dure.advance(HOUR)
  const [event] = await Array.fromAsync(topic.failingEvents('bank'))
  const leftRows = async () =>
    (await Array.fromAsync(dure.store.range(prefixRange(utf8('+group')))))
      .map(({ key }) => text(key))
      .filter((key) => /failed|request/.test(key))
  return { dure, topic, state, member, subscribe, startMs, event: event!, leftRows }
}

test('a group shows which event holds a key, since when, and its error', async () => {
  const { topic, event, startMs, leftRows } = await poisoned()
  const { retry: _retry, deadLetter: _deadLetter, ...state } = event
  expect(state).toMatchObject({ key: 'a', firstError: 'declined 1', error: `declined ${event.attempts}` })
  expect(event.sinceMs - startMs).toBeLessThan(1_000)
  expect(event.retryAtMs).toBeGreaterThan(Date.now())
  expect(await topic.groups()).toMatchObject([{ events: 2, failing: 1, oldestFailing: state }])
  expect(await leftRows()).toHaveLength(1)
})

test('a choreography is stuck while one of its events keeps failing', async () => {
  const { dure, topic, event } = await poisoned()
  expect(await dure.choreography([topic]).get('a')).toMatchObject({
    state: 'stuck',
    events: [{ groups: [{ state: 'waiting', error: event.error }] }, { groups: [{ state: 'waiting' }] }],
  })
})

test('deadLetter() lets the later events of the key continue at once', async () => {
  const { dure, topic, state, event, leftRows } = await poisoned()
  expect(await event.deadLetter()).toBe(true)
  await dure.advance(100)
  expect(state.handled).toEqual(['b1', 'a2'])
  expect(await Array.fromAsync(topic.deadLetters('bank'))).toMatchObject([
    { data: 'a1', attempts: event.attempts, error: `an operator ended its retries: ${event.error}` },
  ])
  expect([await event.deadLetter(), await leftRows()]).toEqual([false, []])
  expect((await dure.health()).workers).toMatchObject([{ state: 'running' }])
})

test('retry() makes one attempt at once', async () => {
  const { dure, topic, state, event, leftRows } = await poisoned()
  await event.retry()
  await dure.advance(20_000)
  expect(await topic.groups()).toMatchObject([{ oldestFailing: { attempts: event.attempts + 1 } }])
  state.isFixed = true
  await event.retry()
  await dure.advance(100)
  expect([state.handled, await leftRows()]).toEqual([['b1', 'a1', 'a2'], []])
})

test('a request waits for the next member, which is degraded before its first attempt', async () => {
  const { dure, state, member, subscribe, event } = await poisoned()
  await member.close()
  const second = await subscribe()
  await dure.advance(100)
  expect((await dure.health()).workers).toMatchObject([{ state: 'degraded', error: event.error }])
  await second.close()
  await event.deadLetter()
  await subscribe()
  await dure.advance(100)
  expect(state.handled).toEqual(['b1', 'a2'])
})

test('moving a group past a failing event deletes its row', async () => {
  const { dure, topic, member, leftRows } = await poisoned()
  await member.close()
  await topic.move('bank', { to: 'end' })
  await dure.advance(MINUTE)
  expect(await leftRows()).toEqual([])
})

test.for([
  ['fails', 1],
  ['succeeds', 0],
] as const)('deadLetter() waits for a running attempt, which %s', ([outcome, deadLetters]) =>
  inVirtualTime(async ({ start, sleep }) => {
    const topic = start({ logger: recordingLogger() }).dure.topic('orders')
    await topic.subscribe('bank', async ({ attempt }) => {
      if (attempt > 1) await sleep(10_000)
      if (attempt === 1 || outcome === 'fails') fail()
    })
    await topic.publish(1)
    await sleep(5_000)
    for await (const event of topic.failingEvents('bank')) await event.deadLetter()
    await sleep(1_000)
    expect(await topic.groups()).toMatchObject([{ failing: 1, deadLetters: 0 }])
    await sleep(5_100)
    expect(await topic.groups()).toMatchObject([{ failing: 0, deadLetters }])
  }),
)

test('close({ whenIdle }) waits neither for retries nor for the events behind them, and the next run continues', () =>
  inVirtualTime(async ({ start, sleep, runtime }) => {
    const producer = start().dure.topic<string>('orders', { key: (data) => data[0]! })
    for (const data of ['a1', 'a2', 'b1', 'b2']) await producer.publish(data)
    const calls: string[] = []
    for (const isFixed of [false, false, true]) {
      const logger = recordingLogger()
      const { dure } = start({ logger })
      await dure.topic<string>('orders').subscribe('bank', async ({ data, attempt }) => {
        calls.push(`${data}#${attempt}`)
        await sleep(50)
        if (data === 'a1' && !isFixed) fail()
      })
      const startMs = runtime.clock.monotonicMs()
      await dure.close({ whenIdle: true })
      expect(runtime.clock.monotonicMs() - startMs).toBeLessThan(1_000)
      expect(logger.events()).not.toContain('close-not-idle')
      await sleep(MINUTE)
    }
    expect(calls).toEqual(['a1#1', 'b1#1', 'b2#1', 'a1#2', 'a1#3', 'a2#1'])
  }))

test('close({ whenIdle }) ends although some retry is always running, or a replay keeps failing', () =>
  inVirtualTime(async ({ start, sleep, runtime }) => {
    const { dure } = start({ logger: recordingLogger() })
    const topic = dure.topic<number>('orders')
    const handle = () => sleep(100).then(() => fail())
    await topic.publish(0)
    const first = await topic.subscribe('bank', handle, { attempts: 1 })
    await sleep(1_000)
    await first.close()
    for await (const letter of topic.deadLetters('bank')) await letter.replay()
    for (const number of [1, 2, 3]) await topic.publish(number)
    await topic.subscribe('bank', handle, { backoffMs: 0 })
    const startMs = runtime.clock.monotonicMs()
    await dure.close({ whenIdle: true })
    expect(runtime.clock.monotonicMs() - startMs).toBeLessThan(3_000)
    expect(await start().dure.topic('orders').groups()).toMatchObject([{ failing: 4 }])
  }))

test('close({ whenIdle }) does not wait for a projection that keeps failing, but the next run tries it', () =>
  inVirtualTime(async ({ start, runtime }) => {
    for (const number of [1, 2]) await start().dure.topic('orders').publish(number)
    const applied: unknown[] = []
    for (const isFixed of [false, false, true]) {
      const logger = recordingLogger()
      const { dure } = start({ logger })
      const handle = ({ data }: { data: unknown }) => void (isFixed ? applied.push(data) : fail())
      await dure.projection('totals', { from: dure.topic('orders'), version: 1, handle }).run()
      const startMs = runtime.clock.monotonicMs()
      await dure.close({ whenIdle: true })
      expect(runtime.clock.monotonicMs() - startMs).toBeLessThan(5_000)
      expect(logger.events()).not.toContain('close-not-idle')
    }
    expect(applied).toEqual([1, 2])
  }))
