import { expect, test } from 'vitest'
import { utf8 } from '../../foundation/bytes.ts'
import { withProcesses } from './testing/with-processes.ts'

const KEY = utf8('key')

test('computations add up, and delay the timers and requests of their process only', () =>
  withProcesses(async ({ start, sleep }) => {
    const [{ process }, { process: other }] = [start(), start()]
    const seen: string[] = []
    const see = (what: string, { runtime } = process) => seen.push(`${what} ${runtime.clock.monotonicMs()}`)
    process.runtime.timer(100, () => see('overdue timer'))
    other.runtime.timer(100, () => void other.store.get(KEY).then(() => see('other process', other)))
    void process.store.get(KEY).then(() => see('response'))
    process.compute(700)
    await undefined
    process.compute(300)
    see('computed')
    process.runtime.soon!(() => see('immediate'))
    process.runtime.timer(50, () => see('new timer'))
    await sleep(2_000)
    expect(seen).toEqual([
      'computed 1000',
      'other process 100',
      'overdue timer 1000',
      'response 1000',
      'immediate 1000',
      'new timer 1050',
    ])
  }))

test.for([
  { durationMs: 9_000, isLost: false },
  { durationMs: 11_000, isLost: true },
])('after a computation of $durationMs ms, a lease of 10 s is lost: $isLost', ({ durationMs, isLost }) =>
  withProcesses(async ({ start, sleep }) => {
    const [{ process }, { process: other }] = [start(), start()]
    const lease = await process.store.lease({ ttlMs: 10_000 })
    await process.store.put(KEY, KEY, { lease })
    process.compute(durationMs)
    await sleep(10_500)
    expect((await other.store.get(KEY)).exists).toBe(!isLost)
    await sleep(60_000)
    expect(lease.signal.aborted).toBe(isLost)
  }),
)

test('timers that are due together and compute add up to a lost lease', () =>
  withProcesses(async ({ start, sleep }) => {
    const { process } = start()
    const lease = await process.store.lease({ ttlMs: 10_000 })
    for (let count = 0; count < 20; count++) process.runtime.timer(10, () => process.compute(700))
    await sleep(15_000)
    expect(lease.signal.aborted).toBe(true)
  }))

test('a loop that calls deferIfBusy keeps its lease, and gets a new slice after idle time', () =>
  withProcesses(async ({ start, sleep }) => {
    const { process } = start()
    const lease = await process.store.lease({ ttlMs: 10_000 })
    let count = 0
    const work = (): void => {
      for (; count < 40 && !process.runtime.deferIfBusy!(work); count++) process.compute(700)
    }
    process.runtime.deferIfBusy!(work)
    await sleep(1_000)
    work()
    expect(count).toBe(1)
    await sleep(28_001)
    expect(count).toBe(40)
    expect(lease.signal.aborted).toBe(false)
  }))

test('a process that is killed while it computes does nothing more', () =>
  withProcesses(async ({ start, sleep }) => {
    const [{ process }, { process: other }] = [start(), start()]
    process.compute(5_000)
    void process.store.put(KEY, KEY)
    await sleep(1_000)
    process.kill()
    await sleep(60_000)
    expect((await other.store.get(KEY)).exists).toBe(false)
  }))

test('Dure reports each long computation, and not the idle time between them', () =>
  withProcesses(async ({ start, sleep }) => {
    const blocksMs: number[] = []
    const warn = ({ blockedMs }: { blockedMs?: number }) => void (blockedMs && blocksMs.push(blockedMs))
    const { dure, process } = start({ logger: { warn, error: warn } })
    await dure.lock('opens the session', () => {})
    for (const durationMs of [700, 7_000, 15_000]) {
      await sleep(3_600_000)
      process.compute(durationMs)
    }
    await sleep(60_000)
    expect(blocksMs).toEqual([expect.closeTo(6_500, -3.1), expect.closeTo(14_500, -3.1)])
  }))
