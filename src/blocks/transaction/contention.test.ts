import { expect, test } from 'vitest'
import type { Dure } from '../../app/dure.ts'
import { inVirtualTime, type Processes } from '../core/testing/in-virtual-time.ts'
import type { TransactOptions } from './transact.ts'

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

test('the callers of a single process never pause for each other', () =>
  inVirtualTime(async (processes) => {
    const latencies = await contend(processes, Array(16).fill(startRemote(processes)), 1_000)
    expect(latencies.length).toBeGreaterThan((0.95 * 1_000) / INCREMENT_MS)
  }))

test('a pause delays neither other keys nor transactions that only read the contended key', () =>
  inVirtualTime(async (processes) => {
    const [dure, ...others] = startMany(processes, 16) as [Dure, ...Dure[]]
    await contend(processes, [dure, ...others], 2_000)
    await increment(dure)
    const paused = increment(dure)
    await processes.sleep(2 * READ_MS)
    const counters = dure.keyspace<number>('counters')
    const copy = () =>
      dure.transact(async (tx) => tx.put(counters, 'copy', (await tx.get(counters, 'hits')).value!))
    expect(await durationMs(processes, copy)).toBeLessThan(1.5 * INCREMENT_MS)
    expect(await durationMs(processes, () => increment(dure, 'other'))).toBeLessThan(1.5 * INCREMENT_MS)
    await paused
  }))

test('a pause leaves a call with a short timeout enough time to commit', () =>
  inVirtualTime(async (processes) => {
    const all = startMany(processes, 32)
    await contend(processes, all, 2_000)
    await increment(all[0]!)
    await increment(all[0]!, 'hits', { timeoutMs: 5 * INCREMENT_MS })
  }))

test('the pauses end within a few commits after the other processes stop', () =>
  inVirtualTime(async (processes) => {
    const all = startMany(processes, 16)
    await contend(processes, all, 2_000)
    for (let i = 0; i < 6; i++) await increment(all[0]!)
    expect(await durationMs(processes, () => increment(all[0]!))).toBeLessThan(1.5 * INCREMENT_MS)
  }))
