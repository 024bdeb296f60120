import { expect, test, vi } from 'vitest'
import type { Dure } from '../../../app/dure.ts'
import { text, utf8 } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { inVirtualTime, type Processes } from '../../core/testing/in-virtual-time.ts'
import type { TransactOptions } from '../transact.ts'
import type { Tx } from '../tx.ts'

/** The mean durations of a read and a commit. An uncontended increment takes their sum. */
const READ_MS = 2
const COMMIT_MS = 4
const INCREMENT_MS = READ_MS + COMMIT_MS

/** Starts a process whose requests and responses each take a random time. */
function startRemote({ start, sleep, runtime }: Processes, slowness = 1): Dure {
  const { dure, store } = start()
  const travel = (meanMs: number) => sleep(slowness * meanMs * (0.75 + runtime.random.next() / 2))
  const delayed =
    <Args extends unknown[], Result>(call: (...args: Args) => Promise<Result>, meanMs: number) =>
    async (...args: Args): Promise<Result> => {
      await travel(meanMs / 2)
      const result = await call(...args)
      await travel(meanMs / 2)
      return result
    }
  store.get = delayed(store.get.bind(store), READ_MS)
  store.getMany = delayed(store.getMany.bind(store), READ_MS)
  store.commit = delayed(store.commit.bind(store), COMMIT_MS)
  const range = store.range.bind(store)
  const list = delayed((...args: Parameters<typeof range>) => Array.fromAsync(range(...args)), READ_MS)
  store.range = async function* (...args) {
    yield* await list(...args)
  }
  return dure
}

function increment(dure: Dure, key = 'hits', options?: TransactOptions): Promise<void> {
  const counters = dure.keyspace<number>('counters')
  return dure.transact(async (tx) => {
    const { value = 0 } = await tx.get(counters, key)
    tx.put(counters, key, value + 1)
  }, options)
}

async function durationMs({ runtime }: Processes, work: () => Promise<unknown>): Promise<number> {
  const startMs = runtime.clock.monotonicMs()
  await work()
  return runtime.clock.monotonicMs() - startMs
}

/** Each caller increments the counter in a loop. Returns the sorted latencies. */
async function contend(processes: Processes, callers: readonly Dure[], forMs: number): Promise<number[]> {
  const { clock } = processes.runtime
  const endMs = clock.monotonicMs() + forMs
  const latencies: number[] = []
  const loops = callers.map(async (dure) => {
    while (clock.monotonicMs() < endMs) latencies.push(await durationMs(processes, () => increment(dure)))
  })
  await Promise.all(loops)
  return latencies.sort((a, b) => a - b)
}

const startMany = (processes: Processes, count: number): Dure[] =>
  Array.from({ length: count }, () => startRemote(processes))

const percentile = (sorted: readonly number[], percent: number): number =>
  sorted[Math.ceil((sorted.length * percent) / 100) - 1]!

test('16 processes take turns on one key, and keep it busy', () =>
  inVirtualTime(async (processes) => {
    const all = startMany(processes, 16)
    const latencies = await contend(processes, all, 5_000)
    expect((await all[0]!.keyspace('counters').get('hits')).value).toBe(latencies.length)
    expect(percentile(latencies, 99)).toBeLessThan(4 * percentile(latencies, 50))
    expect(latencies.length).toBeGreaterThan((0.7 * 5_000) / INCREMENT_MS)
  }))

test('the callers of a single process keep the key busy', () =>
  inVirtualTime(async (processes) => {
    const latencies = await contend(processes, Array(16).fill(startRemote(processes)), 1_000)
    expect(latencies.length).toBeGreaterThan((0.95 * 1_000) / INCREMENT_MS)
  }))

/** Adds a million to the counter, in a function that takes `runMs`. Returns the number of runs. */
async function addSlowly({ sleep }: Processes, dure: Dure, runMs = 700, options?: TransactOptions) {
  const counters = dure.keyspace<number>('counters')
  let runs = 0
  await dure.transact(async (tx) => {
    runs++
    const { value = 0 } = await tx.get(counters, 'hits')
    await sleep(runMs)
    tx.put(counters, 'hits', value + 1_000_000)
  }, options)
  return runs
}

test.for([1, 2, 16])('a slow transaction commits in its second run beside %i fast processes', (count) =>
  inVirtualTime(async (processes) => {
    const slow = startRemote(processes)
    const load = contend(processes, startMany(processes, count), 3_000)
    await processes.sleep(300)
    expect(await addSlowly(processes, slow)).toBe(2)
    const { length } = await load
    expect((await slow.keyspace('counters').get('hits')).value).toBe(1_000_000 + length)
    await processes.sleep(3_000)
    expect(await Array.fromAsync(processes.start().store.range(prefixRange(utf8('+'))))).toEqual([])
  }),
)

test('several slow transactions of one process each commit in their second run', () =>
  inVirtualTime(async (processes) => {
    const slow = startRemote(processes)
    const load = contend(processes, startMany(processes, 2), 4_000)
    const calls = Array.from({ length: 5 }, () => addSlowly(processes, slow, 500))
    expect(await Promise.all(calls)).toEqual([2, 2, 2, 2, 2])
    await load
  }))

test('a slow decision commits in its second run, and younger ones wait until their timeout at most', () =>
  inVirtualTime(async (processes) => {
    const [slow, fast, impatient] = startMany(processes, 3).map((dure) =>
      dure.eventStore('sums', { initial: 0, evolve: (sum: number, added: number) => sum + added }),
    )
    const load = (async () => {
      for (let i = 0; i < 400; i++) await fast!.decide('a', () => [1])
    })()
    const decide = vi.fn(() => processes.sleep(700).then(() => [1_000]))
    const decided = slow!.decide('a', decide)
    await processes.sleep(900)
    await expect(impatient!.decide('a', () => [1], { timeoutMs: 100 })).rejects.toMatchObject({
      code: 'timeout',
      outcome: 'failed',
    })
    await Promise.all([decided, load])
    expect(decide).toHaveBeenCalledTimes(2)
    expect((await slow!.get('a')).state).toBe(1_400)
  }))

test('a burst of calls whose first runs are slow drains at the speed of their retries', () =>
  inVirtualTime(async (processes) => {
    const burst = (dure: Dure) =>
      Array.from({ length: 100 }, () => {
        let runs = 0
        return addSlowly({ ...processes, sleep: (ms) => processes.sleep(runs++ === 0 ? ms : 0) }, dure, 200)
      })
    expect(
      await durationMs(processes, () => Promise.all(startMany(processes, 2).flatMap(burst))),
    ).toBeLessThan(4_000)
  }))

test('a process with a ten times slower network gets its turns', () =>
  inVirtualTime(async (processes) => {
    const load = contend(processes, startMany(processes, 4), 3_000)
    expect((await contend(processes, [startRemote(processes, 10)], 3_000)).at(-1)).toBeLessThan(600)
    await load
  }))

test.for([
  ['list', 'another process'],
  ['list', 'its own process'],
  ['index', 'another process'],
])('a slow read-only %s is not starved by the inserts of %s', ([kind, where]) =>
  inVirtualTime(async (processes) => {
    const reader = startRemote(processes)
    const writer = where === 'its own process' ? reader : startRemote(processes)
    const [read, written] = [reader, writer].map((dure) =>
      dure.keyspace('orders', { indexes: { size: { by: (size: unknown) => size as number } } }),
    )
    const count = async (tx: Tx) =>
      (kind === 'list' ? await tx.list(read!) : (await read!.index('size').list({ tx })).entries).length
    let isOver = false
    const inserts = (async () => {
      for (let i = 0; !isOver; i++) {
        await writer.transact((tx) => tx.put(written!, `${i}`, i))
        await processes.sleep(20)
      }
    })()
    const [before, after] = await reader.transact(async (tx) => {
      const first = await count(tx)
      await processes.sleep(300)
      return [first, await count(tx)]
    })
    isOver = true
    await inserts
    expect(after).toBe(before)
  }),
)

test('priority delays neither other keys nor transactions that only read its key', () =>
  inVirtualTime(async (processes) => {
    const [slow, dure] = startMany(processes, 2) as [Dure, Dure]
    const added = addSlowly(processes, slow)
    await increment(dure)
    await processes.sleep(900)
    const counters = dure.keyspace<number>('counters')
    const copy = () =>
      dure.transact(async (tx) => tx.put(counters, 'copy', (await tx.get(counters, 'hits')).value!))
    // The first commit discovers the contention, and is sent again.
    expect(await durationMs(processes, copy)).toBeLessThan(2.5 * INCREMENT_MS)
    expect(await durationMs(processes, () => increment(dure, 'other'))).toBeLessThan(1.5 * INCREMENT_MS)
    await expect(increment(dure, 'hits', { timeoutMs: 100 })).rejects.toMatchObject({
      outcome: 'failed',
      message: expect.stringContaining('waited for older transactions'),
    })
    expect(await added).toBe(2)
  }))

test.for([
  ['dies', 2_600],
  ['hangs', 2_600],
  ['is aborted', 50],
] as const)('a transaction that %s with priority blocks others for less than %i ms', ([fate, blockedMs]) =>
  inVirtualTime(async (processes) => {
    const slow = processes.start()
    const fast = startRemote(processes)
    const stop = new AbortController()
    let runs = 0
    const sleep = (ms: number) => processes.sleep(++runs > 1 && fate === 'hangs' ? 1e6 : ms)
    const added = addSlowly({ ...processes, sleep }, slow.dure, 700, {
      signal: stop.signal,
      timeoutMs: 60_000,
    })
    const ended = Promise.allSettled([added])
    await increment(fast)
    await processes.sleep(900)
    if (fate === 'dies') slow.kill()
    if (fate === 'is aborted') stop.abort()
    expect(await durationMs(processes, () => increment(fast))).toBeLessThan(blockedMs)
    await ended
    expect((await fast.keyspace('counters').get('hits')).value).toBe(2)
  }),
)

test('a transaction that plain puts keep invalidating lets younger ones pass', () =>
  inVirtualTime(async (processes) => {
    const [slow, fast] = startMany(processes, 2) as [Dure, Dure]
    const added = addSlowly(processes, slow, 300, { timeoutMs: 60_000 })
    const load = contend(processes, [fast], 6_000)
    for (let i = 0; i < 70; i++)
      await fast
        .keyspace('counters')
        .put('hits', 0)
        .then(() => processes.sleep(100))
    expect((await load).at(-1)).toBeLessThan(2_000)
    await added
  }))

test('an uncontended transaction makes one read and one commit, also once contention has ended', () =>
  inVirtualTime(async (processes) => {
    const { dure, store } = processes.start()
    const spies = (['get', 'commit', 'range', 'cursor', 'watch'] as const).map((name) =>
      vi.spyOn(store, name),
    )
    const callsOfIncrement = async () => {
      for (const spy of spies) spy.mockClear()
      await increment(dure)
      return spies.map(({ mock }) => mock.calls.length)
    }
    // The first transaction also reads the index definitions.
    expect(await callsOfIncrement()).toEqual([2, 1, 0, 0, 0])
    expect(await callsOfIncrement()).toEqual([1, 1, 0, 0, 0])
    await Promise.all([addSlowly(processes, dure), contend(processes, startMany(processes, 2), 1_000)])
    await processes.sleep(3_000)
    await increment(dure)
    expect(await callsOfIncrement()).toEqual([1, 1, 0, 0, 0])
  }))

test.for(['is partitioned', 'refuses the flag'])('a writer whose keyspace %s still yields', (kind) =>
  inVirtualTime(async (processes) => {
    const fast = processes.start()
    if (kind === 'is partitioned') Object.assign(fast.store, { prefersSharedCalls: () => false })
    const commit = fast.store.commit.bind(fast.store)
    let refusals = 0
    fast.store.commit = async (transaction, options) => {
      const rows = [...(transaction.comparisons ?? []), ...transaction.operations]
      if (new Set(rows.map(({ key }) => text(key).split('\0')[0])).size === 1)
        return commit(transaction, options)
      refusals++
      throw new DureError('unsupported', 'the commit spans keyspaces')
    }
    const load = contend(processes, [startRemote({ ...processes, start: () => fast })], 2_000)
    expect(await addSlowly(processes, startRemote(processes))).toBe(2)
    await load
    expect(refusals).toBe(kind === 'is partitioned' ? 0 : 1)
  }),
)
