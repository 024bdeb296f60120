import { beforeEach, describe, expect, test } from 'vitest'
import { text, utf8 } from '../../../foundation/bytes.ts'
import type { DureError } from '../../../foundation/errors.ts'
import { logIndex } from '../../../foundation/ids.ts'
import { cursorFromText } from '../../../ports/key-value/cursor.ts'
import { versionFromNumber } from '../../../ports/key-value/version.ts'
import type { Watch } from '../../../ports/key-value/watch.ts'
import { Simulation } from '../../../runtime/simulated/simulation.ts'
import type { WireChange } from '../../wire/envelope/change-batch.ts'
import { ChangeBatch } from '../../wire/envelope/change-batch.ts'
import type { FeedPosition } from '../../wire/envelope/feed-position.ts'
import { Client } from '../client.ts'
import { ClientStore } from '../client-store.ts'
import { errorResponse } from '../error-response.ts'
import { ScriptedTransport, type ScriptedWatch } from '../testing/scripted-transport.ts'
import type { WatchReceiver } from '../transport.ts'
import { cursorOf, positionOf } from './cursor-string.ts'

const HISTORY = 7
const WINDOW_BYTES = 1 << 20
const everything = { from: utf8('k'), to: undefined }
const position = (index: number, ordinal = 0) => ({ history: HISTORY, index: logIndex(index), ordinal })

let world: Simulation
let transport: ScriptedTransport
let client: Client
let store: ClientStore
let warnings: string[]

beforeEach(() => {
  world = new Simulation({ seed: 1 })
  transport = new ScriptedTransport()
  world.spawn('client', { promises: false }).start((runtime) => {
    const guarantees = {
      engine: 'scripted',
      read: 'strong',
      durability: 'memory',
      idempotentRetries: true,
      commit: 'key',
      watch: true,
      leases: true,
    } as const
    warnings = []
    const warn = (_: unknown, message: string) => warnings.push(message)
    client = new Client(runtime, transport, undefined, { warn, error: warn })
    store = new ClientStore(runtime, client, guarantees)
  })
  world.run({ untilMs: 0 })
})

const passMs = (ms: number): void => world.run({ untilMs: world.nowMs + ms })
const lost = errorResponse('unavailable', 'lost', { retryable: true })

/** Builds a watch message with one put at each of the given log indexes. */
function batch(
  sequence: number,
  indexes: readonly number[],
  upTo: FeedPosition,
  valueBytes = 1,
): Parameters<WatchReceiver> {
  const changes = indexes.map(
    (index): WireChange => ({
      key: utf8(`k${index}`),
      value: new Uint8Array(valueBytes),
      version: versionFromNumber(index),
      ordinal: 1,
    }),
  )
  return [sequence, new ChangeBatch(changes, upTo)]
}

/** The subscription that is currently open. */
function subscription(): ScriptedWatch {
  const watch = transport.watches.at(-1)!
  expect(watch.isOver).toBe(false)
  return watch
}

/** Opens a watch from log index 10, and simulates a node accepting it. */
function opened(): Watch {
  const watch = store.watch(everything, { from: cursorOf(position(10)) })
  subscription().received(...batch(1, [], position(10)))
  return watch
}

/** An accepted watch, and the changes that it delivers. */
function watching() {
  const watch = opened()
  return { watch, seen: collect(watch) }
}

/** Consumes changes one at a time, as soon as they arrive. */
function collect(watch: Watch) {
  const seen = { keys: [] as string[], error: undefined as DureError | undefined, isDone: false }
  const take = async (): Promise<void> => {
    try {
      for await (const change of watch) seen.keys.push(text(change.key))
      seen.isDone = true
    } catch (error) {
      seen.error = error as DureError
    }
  }
  void take()
  return seen
}

/** Waits for pending promises to settle. */
const settled = () => new Promise((resolve) => setImmediate(resolve))

test('from now: the start position is requested at once, until a node returns it', async () => {
  const watch = store.watch(everything)
  expect(transport.waiting.map(({ request }) => request.kind)).toEqual(['cursor'])
  for (let ms = 0; ms < 20_000; ms += 10) {
    while (transport.waiting.length > 0) transport.respond(lost)
    passMs(10)
  }
  expect(transport.watches).toEqual([])
  while (transport.waiting.length === 0) passMs(10)
  transport.respond({ status: 'cursor', position: position(10) })
  expect(subscription().request).toMatchObject({ ...everything, after: position(10) })
  expect(watch.cursor).toBeUndefined()
  subscription().received(...batch(1, [], position(10)))
  expect(await watch.ready).toBe(cursorOf(position(10)))
  expect(watch.cursor).toBe(cursorOf(position(10)))
})

test('the start position precedes the changes in the first message', async () => {
  const watch = store.watch(everything)
  transport.respond({ status: 'cursor', position: position(10) })
  subscription().received(...batch(1, [10, 11], position(12)))
  expect(await watch.ready).toBe(cursorOf(position(10)))
  expect(watch.cursor).toBe(cursorOf(position(10)))
  const { value } = await watch[Symbol.asyncIterator]().next()
  expect(value).toMatchObject({ version: 10 })
})

test('changes arrive in order, each with the cursor to resume after it', async () => {
  const watch = opened()
  subscription().received(...batch(2, [10, 12], position(15)))
  const changes = watch[Symbol.asyncIterator]()
  const first = (await changes.next()).value!
  expect(first).toMatchObject({ kind: 'put', version: 10, cursor: cursorOf(position(10, 1)) })
  expect(watch.cursor).toBe(first.cursor)
  const second = (await changes.next()).value!
  expect(second).toMatchObject({ version: 12, cursor: cursorOf(position(12, 1)) })
  expect(watch.cursor, 'nothing more was up to there').toBe(cursorOf(position(15)))
  subscription().received(...batch(3, [], position(99)))
  expect(watch.cursor).toBe(cursorOf(position(99)))
})

describe('whatever the network does, there is no gap and no repeat', () => {
  test('a lost connection: on from the last place received', async () => {
    const { seen } = watching()
    subscription().received(...batch(2, [10, 11], position(12)))
    transport.watches[0]!.ended(lost)
    passMs(100)
    expect(transport.watches).toHaveLength(2)
    expect(subscription().request.after).toEqual(position(12))
    subscription().received(...batch(1, [], position(12)))
    subscription().received(...batch(2, [13], position(14)))
    await settled()
    expect(seen.keys).toEqual(['k10', 'k11', 'k13'])
  })

  test('copies are dropped, and what was overtaken is waited for', async () => {
    const { seen } = watching()
    subscription().received(...batch(4, [30], position(31)))
    subscription().received(...batch(2, [10], position(20)))
    subscription().received(...batch(2, [10], position(20)))
    await settled()
    expect(seen.keys).toEqual(['k10'])
    subscription().received(...batch(3, [20], position(30)))
    subscription().received(...batch(3, [20], position(30)))
    subscription().received(...batch(5, [31], position(32)))
    await settled()
    expect(seen.keys).toEqual(['k10', 'k20', 'k30', 'k31'])
    expect(transport.watches).toHaveLength(1)
  })

  test('what does not come is asked for again, from the last place before it', async () => {
    const { seen } = watching()
    subscription().received(...batch(2, [10], position(11)))
    subscription().received(...batch(4, [20], position(21)))
    passMs(400)
    expect(transport.watches).toHaveLength(1)
    passMs(300)
    expect(transport.watches[0]).toMatchObject({ isOver: true, wasSilent: false })
    expect(subscription().request.after).toEqual(position(11))
    // Further messages from the first node are ignored.
    transport.watches[0]!.received(...batch(3, [15], position(20)))
    transport.watches[0]!.ended(errorResponse('compacted', 'old'))
    subscription().received(...batch(1, [], position(11)))
    subscription().received(...batch(2, [15, 20], position(21)))
    await settled()
    expect(seen.keys).toEqual(['k10', 'k15', 'k20'])
  })

  test('a node that falls silent is left, one that never says a word sooner', () => {
    watching()
    passMs(5_900)
    expect(transport.watches).toHaveLength(1)
    passMs(200)
    expect(transport.watches[0]).toMatchObject({ isOver: true, wasSilent: true })
    expect(transport.watches).toHaveLength(2)
    passMs(2_200)
    expect(transport.watches[1]).toMatchObject({ isOver: true, wasSilent: true })
  })

  test('a node that contradicts what was received ends it', async () => {
    const { seen } = watching()
    subscription().received(...batch(2, [10], position(20)))
    subscription().received(...batch(3, [15], position(30)))
    await settled()
    expect(seen).toMatchObject({ keys: ['k10'], error: { code: 'protocol' } })
  })
})

test('the window opens as changes are consumed, and its size is resent if it may have been lost', async () => {
  const watch = opened()
  const half = WINDOW_BYTES / 2
  subscription().received(...batch(2, [10], position(11), half))
  subscription().received(...batch(3, [11], position(12), half))
  expect(subscription().allowedBytes).toBe(WINDOW_BYTES)
  const changes = watch[Symbol.asyncIterator]()
  await changes.next()
  const allowed = subscription().allowedBytes
  expect(allowed).toBeGreaterThanOrEqual(WINDOW_BYTES + half)
  subscription().allowedBytes = 0
  subscription().received(...batch(4, [], position(13)))
  expect(subscription().allowedBytes).toBe(allowed)
})

test('what waits for a slow taker does not keep the message that it came in', async () => {
  const message = new Uint8Array(1 << 20).fill(7)
  const change = (version: number): WireChange => {
    const bytes = message.subarray(version, version + 1)
    return { key: bytes, value: bytes, version: versionFromNumber(version), ordinal: 1 }
  }
  const kept: WireChange[] = []
  const stream = client.watch(everything, position(10), { ready() {}, received() {}, ended() {} })
  stream.start()
  subscription().received(1, new ChangeBatch([change(10), change(11)], position(12)))
  subscription().received(3, new ChangeBatch([change(13)], position(14)))
  subscription().received(2, new ChangeBatch([change(12)], position(13)))
  for (let batch = stream.take(); batch !== undefined; batch = stream.take()) kept.push(...batch.changes)
  expect(kept).toEqual([10, 11, 12, 13].map(change))
  for (const { key, value } of kept) {
    expect(key.buffer.byteLength).toBeLessThan(1_024)
    expect(value!.buffer.byteLength).toBeLessThan(1_024)
  }
})

test('a watch whose taker stands still is not opened again until there is room', async () => {
  const watch = opened()
  subscription().received(...batch(2, [10], position(11), WINDOW_BYTES))
  subscription().ended(lost)
  passMs(30_000)
  expect(transport.watches).toHaveLength(1)
  const changes = watch[Symbol.asyncIterator]()
  await changes.next()
  expect(transport.watches).toHaveLength(2)
  expect(subscription().request.after).toEqual(position(11))
})

describe('ends', () => {
  test('as compacted, after everything that came before', async () => {
    const { watch, seen } = watching()
    subscription().received(...batch(2, [10, 11], position(12)))
    subscription().ended(errorResponse('compacted', 'start again'))
    await settled()
    expect(seen).toMatchObject({ keys: ['k10', 'k11'], error: { code: 'compacted', message: 'start again' } })
    expect(await watch[Symbol.asyncIterator]().next()).toEqual({ done: true, value: undefined })
  })

  test('as compacted before it began, also for those who wait until it is ready', async () => {
    const watch = store.watch(everything, { from: cursorOf(position(10)) })
    subscription().ended(errorResponse('compacted', 'start again'))
    await expect(watch.ready).rejects.toMatchObject({ code: 'compacted' })
    await expect(watch[Symbol.asyncIterator]().next()).rejects.toMatchObject({ code: 'compacted' })
  })

  test('by its signal, its close and that of the store, and the node hears of it', async () => {
    const controller = new AbortController()
    const aborted = store.watch(everything, { from: cursorOf(position(1)), signal: controller.signal })
    const closed = store.watch(everything, { from: cursorOf(position(2)) })
    const open = store.watch(everything, { from: cursorOf(position(3)) })
    const ends = [collect(aborted), collect(closed), collect(open)]
    controller.abort(new Error('enough'))
    await closed.close()
    expect(transport.watches.map(({ isOver }) => isOver)).toEqual([true, true, false])
    await store.close()
    expect(transport.watches.every(({ isOver }) => isOver)).toBe(true)
    await settled()
    expect(ends).toMatchObject([
      { error: { code: 'aborted' } },
      { error: undefined, isDone: true },
      { error: { code: 'closed' } },
    ])
    const late = collect(store.watch(everything))
    await settled()
    expect(late).toMatchObject({ error: { code: 'closed' } })
    passMs(60_000)
    expect(transport.watches).toHaveLength(3)
  })

  test('when its loop is left', async () => {
    const watch = store.watch(everything, { from: cursorOf(position(1)) })
    subscription().received(...batch(1, [1, 2], position(3)))
    for await (const change of watch) {
      expect(text(change.key)).toBe('k1')
      break
    }
    expect(transport.watches[0]!.isOver).toBe(true)
  })
})

describe('the text of a cursor', () => {
  test('names a place', () => {
    for (const [index, ordinal] of [
      [1, 0],
      [2 ** 40, 128],
      [Number.MAX_SAFE_INTEGER, 1],
    ] as const) {
      const at = { history: 0xffff_ffff, index: logIndex(index), ordinal }
      expect(positionOf(cursorOf(at))).toEqual(at)
    }
    expect(cursorOf(position(40, 1))).toBe('7-14-1')
  })

  test.each([
    '',
    '7',
    '7-14',
    '7-0-0',
    '07-14-1',
    '7-14-1 ',
    '7-14-1-1',
    'A-1-1',
    '1z141z4-1-1',
    `7-${'z'.repeat(11)}-1`,
  ])('%j is none', (given) => {
    expect(() => store.watch(everything, { from: cursorFromText(given) })).toThrow(
      expect.objectContaining({ code: 'invalid', message: expect.stringContaining('cursor') }),
    )
  })
})

describe('a watch that nodes refuse as overloaded', () => {
  const busy = errorResponse('overloaded', 'too many connections', { retryable: true, retryAfterMs: 1_000 })
  const atLimit = { ...busy, retryable: false }

  /** Refuses each attempt, and returns how many seconds it takes until the watch fails. */
  async function secondsUntilFailure(watch: Watch, reason: typeof busy): Promise<number> {
    const failed = expect(watch[Symbol.asyncIterator]().next()).rejects.toMatchObject({
      code: 'overloaded',
      retryable: true,
    })
    let seconds = -1
    for (let refused: unknown; refused !== transport.watches.at(-1) && seconds < 99; seconds++) {
      refused = subscription()
      subscription().ended(reason)
      passMs(1_001)
    }
    await failed
    return seconds
  }
  const open = () => store.watch(everything, { from: cursorOf(position(1)) })

  test('fails at once at the watch limit, and within seconds at other limits', async () => {
    expect([await secondsUntilFailure(open(), atLimit), await secondsUntilFailure(open(), busy)]).toEqual([
      0, 3,
    ])
  })

  test('retries for longer when it resumes', async () => {
    const watch = open()
    subscription().received(...batch(1, [], position(1)))
    expect(await secondsUntilFailure(watch, atLimit)).toBe(30)
  })

  test('fails when the request for its start position is refused', async () => {
    const { ready } = store.watch(everything)
    while (transport.waiting.length > 0 && world.nowMs < 20_000) {
      transport.respond(busy)
      passMs(1_001)
    }
    await expect(ready).rejects.toMatchObject({ code: 'overloaded' })
  })
})

test('a watch that no node serves is logged with the reason, but a short interruption is not', () => {
  opened()
  const refuse = (seconds: number) => {
    for (let i = 0; i < seconds; i++) {
      subscription().ended(errorResponse('not-leader', 'partition 3 is on other nodes', { retryable: true }))
      passMs(1_001)
    }
  }
  refuse(20)
  subscription().received(...batch(1, [], position(10)))
  refuse(20)
  expect(warnings).toEqual([])
  refuse(20)
  expect(warnings).toEqual([expect.stringContaining('for 30 s (partition 3 is on other nodes)')])
})
