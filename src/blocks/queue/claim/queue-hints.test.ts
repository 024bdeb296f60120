import { expect, test, vi } from 'vitest'
import { Dure } from '../../../app/dure.ts'
import { inVirtualTime, type Processes } from '../../core/testing/in-virtual-time.ts'
import { SimulatedHints } from '../../core/testing/simulated-hints.ts'
import type { AddOptions } from '../queue-options.ts'

const REQUESTS = ['get', 'getMany', 'range', 'commit', 'claim', 'cursor', 'watch'] as const
/** Below the time after which a standby steps in. */
const AT_ONCE_MS = 50

/** Starts workers whose jobs last as many milliseconds as their data says, and makes their queue active. */
async function startWorkers(processes: Processes, count: number, concurrency = 5) {
  const { runtime, sleep } = processes
  const hints = new SimulatedHints(processes)
  const starts = new Map<string, { readonly atMs: number; readonly worker: (typeof workers)[number] }[]>()
  const start = () => {
    const { store, kill } = processes.start()
    const spies = REQUESTS.map((name) => vi.spyOn(store, name))
    const worker = {
      isAlive: true,
      dure: new Dure(
        Object.assign(
          store,
          hints.connect(store, (): boolean => worker.isAlive),
        ),
        runtime,
      ),
      requests: () => spies.reduce((sum, spy) => sum + spy.mock.calls.length, 0),
      kill() {
        worker.isAlive = false
        kill()
      },
    }
    return worker
  }
  const workers = Array.from({ length: count }, start)
  for (const worker of workers) {
    await worker.dure.queue<number>('q').work(
      ({ id, data }) => {
        starts.set(id, [...(starts.get(id) ?? []), { atMs: runtime.clock.monotonicMs(), worker }])
        return sleep(data)
      },
      { concurrency },
    )
  }
  const queue = processes.start().dure.queue<number>('q')
  /** Adds a job, and waits until it starts. */
  const add = async (durationMs = 0, options?: AddOptions) => {
    const addedAtMs = runtime.clock.monotonicMs()
    const { id } = await queue.add(durationMs, options)
    await processes.eventually(async () => starts.has(id), true)
    const [{ atMs, worker }] = starts.get(id) as [{ atMs: number; worker: (typeof workers)[number] }]
    return { id, worker, afterMs: atMs - addedAtMs }
  }
  await sleep(100)
  await add()
  await sleep(1_000)
  return {
    hints,
    workers,
    starts,
    add,
    requests: () => workers.reduce((sum, each) => sum + each.requests(), 0),
  }
}

test.for([undefined, 'tenant'])('more waiting workers cost no more requests for a job with key %s', (key) =>
  inVirtualTime(async (processes) => {
    const { add, requests, workers } = await startWorkers(processes, 16)
    const before = requests()
    for (let i = 0; i < 200; i++) expect((await add(0, { key })).afterMs).toBeLessThan(AT_ONCE_MS)
    // Each worker also checks the jobs of a second with one request, and may have scanned the queue.
    expect(requests() - before).toBeLessThan(200 * (key ? 8 : 4) + 10 * workers.length)
  }),
)

test('a full worker passes a job on at once', () =>
  inVirtualTime(async (processes) => {
    const { add } = await startWorkers(processes, 4, 1)
    for (let round = 0; round < 3; round++) {
      for (let i = 0; i < 4; i++) expect((await add(2_000)).afterMs).toBeLessThan(AT_ONCE_MS)
      await processes.sleep(2_100)
    }
  }))

test('jobs that are added together start on as many workers', () =>
  inVirtualTime(async (processes) => {
    const { add } = await startWorkers(processes, 6, 1)
    for (const { afterMs } of await Promise.all(Array.from({ length: 6 }, () => add(2_000))))
      expect(afterMs).toBeLessThan(AT_ONCE_MS)
  }))

test('a delayed job starts on time, although the workers that knew of it have become full', () =>
  inVirtualTime(async (processes) => {
    const { add } = await startWorkers(processes, 6, 1)
    const delayed = add(0, { delayMs: 500 })
    for (let i = 0; i < 5; i++) await add(10_000)
    expect((await delayed).afterMs).toBeLessThan(500 + AT_ONCE_MS)
  }))

test('a standby takes the job of a worker that is dead or frozen', () =>
  inVirtualTime(async (processes) => {
    const { add, workers } = await startWorkers(processes, 4)
    workers[0]!.isAlive = false
    for (let i = 0; i < 20; i++) expect((await add()).afterMs).toBeLessThan(200 + AT_ONCE_MS)
  }))

test('a job starts in about a second if only one of many workers responds', () =>
  inVirtualTime(async (processes) => {
    const { add, workers } = await startWorkers(processes, 8)
    for (const worker of workers.slice(1)) worker.isAlive = false
    for (let i = 0; i < 20; i++) expect((await add()).afterMs).toBeLessThan(1_100 + AT_ONCE_MS)
  }))

test('a job whose hints are lost starts within five seconds', () =>
  inVirtualTime(async (processes) => {
    const { add, hints } = await startWorkers(processes, 4)
    hints.lossRate = 1
    for (let i = 0; i < 5; i++) expect((await add()).afterMs).toBeLessThan(5_000 + AT_ONCE_MS)
  }))

test('workers subscribe again when the store has ended their subscriptions', () =>
  inVirtualTime(async (processes) => {
    const { add, hints } = await startWorkers(processes, 4)
    hints.endAll()
    for (let i = 0; i < 5; i++) expect((await add()).afterMs).toBeLessThan(AT_ONCE_MS)
  }))

test('the job of a killed worker is recovered within a second after its lease has ended', () =>
  inVirtualTime(async (processes) => {
    const { add, starts } = await startWorkers(processes, 4)
    const { id, worker } = await add(60_000)
    worker.kill()
    await processes.sleep(11_100)
    expect(starts.get(id)).toHaveLength(2)
  }))

test('workers stop scanning a queue that has been empty for a while, and still get its next job', () =>
  inVirtualTime(async (processes) => {
    const { add, requests } = await startWorkers(processes, 4)
    await processes.sleep(45_000)
    const before = requests()
    await processes.sleep(120_000)
    expect(requests()).toBe(before)
    expect((await add()).afterMs).toBeLessThan(AT_ONCE_MS)
  }))
