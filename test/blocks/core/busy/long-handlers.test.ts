import { describe, expect, test } from 'vitest'
import { recordingLogger } from '../../../../src/blocks/core/testing/recording-logger.ts'
import { withProcesses } from '../../../../src/proof/test-dure/testing/with-processes.ts'
import { type Handler, KINDS, workersOf } from './blocks.ts'

const MINUTE_MS = 60_000

/** Reads, computes for 15 s, and sends the result. */
const render: Handler = async (_id, { signal }, { process }) => {
  await process.sleep(50)
  process.compute(15_000)
  await process.sleep(2_000)
  signal.throwIfAborted()
}

const renderUnlessHanging: Handler = (id, claim, worker) =>
  id.startsWith('hangs') ? new Promise(() => {}) : render(id, claim, worker)

describe.for(KINDS)('a handler of the kind %s that blocks its event loop for 15 s', (kind) => {
  test('runs once in the only process, and its signal does not abort', () =>
    withProcesses(async (processes) => {
      const { add, start, calls, logger } = workersOf(processes, kind, render)
      await start()
      await add('first')
      await processes.sleep(5 * MINUTE_MS)
      expect(calls.length).toBe(1)
      expect(logger.events()).not.toContain('block-recorded')
    }))

  test('can still confirm its work', () =>
    withProcesses(async (processes) => {
      const { add, start, calls, producer } = workersOf(
        processes,
        kind,
        async (id, claim, { dure, process }) => {
          process.compute(15_000)
          await dure.transact((tx) => {
            tx.put(dure.keyspace('reports'), id, 'done')
            tx.confirm(claim)
          })
        },
      )
      await start()
      await add('first')
      await processes.sleep(5 * MINUTE_MS)
      expect([calls.length, (await producer.keyspace('reports').get('first')).value]).toEqual([1, 'done'])
    }))

  test('is repeated once beside other workers, and the next ones are not', () =>
    withProcesses(async (processes) => {
      const { add, start, countOf, logger } = workersOf(processes, kind, render)
      await start(3)
      for (const id of ['first', 'second', 'third']) {
        await add(id)
        await processes.sleep(3 * MINUTE_MS)
      }
      expect(['first', 'second', 'third'].map(countOf)).toEqual([2, 1, 1])
      expect(logger.events().filter((event) => event === 'block-recorded').length).toBe(1)
    }))

  test('is waited for again when it blocks a second time', () =>
    withProcesses(async (processes) => {
      const { add, start, countOf } = workersOf(processes, kind, async (id, claim, worker) => {
        for (let count = id === 'thrice' ? 3 : 1; count > 0; count--) await render(id, claim, worker)
      })
      await start(3)
      for (const id of ['first', 'thrice']) {
        await add(id)
        await processes.sleep(3 * MINUTE_MS)
      }
      expect(countOf('thrice')).toBe(1)
    }))

  test('delays the recovery from a crash only in its own block', () =>
    withProcesses(async (processes) => {
      const { add, start, calls } = workersOf(processes, kind, renderUnlessHanging)
      const recoveryMs = async (id: string, name?: string) => {
        await add(id, name)
        await processes.sleep(1_000)
        calls.at(-1)!.process.kill()
        await processes.sleep(3 * MINUTE_MS)
        const [before, after] = calls.filter((call) => call.id === id)
        return after!.atMs - before!.atMs
      }
      await start(3)
      await start(2, 'mails')
      await add('first')
      await processes.sleep(3 * MINUTE_MS)
      expect(await recoveryMs('hangs in another block', 'mails')).toBeLessThan(15_000)
      const delayedMs = await recoveryMs('hangs')
      expect(delayedMs).toBeGreaterThan(25_000)
      expect(delayedMs).toBeLessThan(40_000)
    }))
})

test('recovery waits for at most two minutes, however long the block was, also if its worker restarts meanwhile', () =>
  withProcesses(async (processes) => {
    const { add, start, calls, countOf } = workersOf(processes, 'job', async (id, _claim, { process }) => {
      if (id === 'hangs') await new Promise(() => {})
      if (calls.length === 1) process.compute(5 * MINUTE_MS)
    })
    await start(2)
    await add('first')
    await processes.sleep(6 * MINUTE_MS)
    await add('hangs')
    await processes.sleep(1_000)
    calls.at(-1)!.process.kill()
    await processes.sleep(100_000)
    await start()
    expect(countOf('hangs')).toBe(1)
    await processes.sleep(35_000)
    expect(countOf('hangs')).toBe(2)
  }))

test.for(KINDS)(
  'a block of the kind %s is recorded and awaited in full, although the lease ends in the middle of it',
  (kind) =>
    withProcesses(async (processes) => {
      const { add, start, countOf } = workersOf(processes, kind, (_id, _claim, { process }) => {
        for (let count = 0; count < 60; count++) process.compute(1_000)
      })
      await start(2)
      for (const id of ['first', 'second']) {
        await add(id)
        await processes.sleep(10 * MINUTE_MS)
      }
      expect(['first', 'second'].map(countOf)).toEqual([2, 1])
    }),
)

test('a job that waited for its turn behind a long block uses no attempt', () =>
  withProcesses(async ({ start, sleep }) => {
    const { dure, process } = start({ logger: recordingLogger() })
    const exports = dure.queue<number, number>('exports')
    const jobs = await exports.addMany([1, 2, 3, 4, 5, 6])
    const render = ({ attempt }: { attempt: number }) => {
      process.compute(15_000)
      return attempt
    }
    await exports.work(render, { concurrency: 6, attempts: 1 })
    await sleep(5 * MINUTE_MS)
    expect(await Promise.all(jobs.map((job) => job.result()))).toEqual([1, 1, 1, 1, 1, 1])
  }))

describe('a scheduled run that blocks its event loop for 15 s', () => {
  const runsOf = async (processCount: number, handler: Handler, attempts?: number) => {
    const counts = new Map<string, number>()
    await withProcesses(async ({ start, sleep }) => {
      for (let started = 0; started < processCount; started++) {
        const worker = start({ logger: recordingLogger() })
        worker.dure.schedule(
          'report',
          { everyMs: 5 * MINUTE_MS },
          (run) => {
            counts.set(run.id, (counts.get(run.id) ?? 0) + 1)
            return handler(run.id, run, worker)
          },
          { attempts },
        )
      }
      await sleep(19 * MINUTE_MS)
    })
    return [...counts.values()]
  }

  test('happens once in the only process', async () => expect(await runsOf(1, render)).toEqual([1, 1, 1]))

  test('is repeated once beside other processes, and the next runs are not', async () =>
    expect(await runsOf(3, render)).toEqual([2, 1, 1]))

  test('fails, instead of repeating without end, if it blocks for longer than the others wait', async () => {
    const logger = recordingLogger()
    let count = 0
    await withProcesses(async ({ start, sleep }) => {
      for (const { dure, process } of [1, 2, 3].map(() => start({ logger })))
        dure.schedule('report', { everyMs: 60 * MINUTE_MS }, async ({ signal }) => {
          count++
          process.compute(3 * MINUTE_MS)
          await process.sleep(2_000)
          signal.throwIfAborted()
        })
      await sleep(119 * MINUTE_MS)
      count = 0
      await sleep(59 * MINUTE_MS)
    })
    expect(count).toBe(5)
    expect(logger.events()).toContain('handler-error')
  })

  test('uses its attempts if it fails', async () => {
    const fail: Handler = (_id, _run, { process }) => {
      process.compute(15_000)
      throw new Error('out of paper')
    }
    expect(await runsOf(1, fail, 2)).toEqual([2, 2, 2])
  })

  test('can still confirm its work', async () => {
    let confirmedCount = 0
    const confirm: Handler = async (_id, run, { dure, process }) => {
      process.compute(15_000)
      await dure.transact((tx) => tx.confirm(run))
      confirmedCount++
    }
    expect([await runsOf(1, confirm), confirmedCount]).toEqual([[1, 1, 1], 3])
  })
})

test('an event that blocks its event loop and then fails uses its attempts, and keeps its error', () =>
  withProcesses(async ({ start, sleep }) => {
    const { dure, process } = start({ logger: recordingLogger() })
    const exports = dure.topic('exports')
    const attempts: number[] = []
    const fail = ({ attempt }: { attempt: number }) => {
      attempts.push(attempt)
      process.compute(15_000)
      throw new Error('out of paper')
    }
    await exports.subscribe('print', fail, { attempts: 3 })
    await exports.publish(1)
    await sleep(20 * MINUTE_MS)
    expect(attempts).toEqual([1, 2, 3])
    expect(await Array.fromAsync(exports.deadLetters('print'))).toMatchObject([
      { error: 'out of paper', attempts: 3 },
    ])
  }))

test.for(KINDS)('a %s that finishes while its client closes after a long block is not repeated', (kind) =>
  withProcesses(async (processes) => {
    const { add, start, calls } = workersOf(processes, kind, async (_id, _claim, { dure, process }) => {
      void process.sleep(1_000).then(() => dure.close({ timeoutMs: 25_000 }))
      process.compute(15_000)
      await process.sleep(500)
    })
    await start()
    await add('first')
    await processes.sleep(MINUTE_MS)
    await start()
    await processes.sleep(MINUTE_MS)
    expect(calls.length).toBe(1)
  }),
)

test('running jobs are kept after a long block although the store then needs two seconds to answer', () =>
  withProcesses(async (processes) => {
    const { add, start, calls } = workersOf(processes, 'job', async (_id, { signal }, { process }) => {
      await process.sleep(MINUTE_MS)
      signal.throwIfAborted()
    })
    await start()
    await add('first')
    await processes.sleep(1_000)
    const { process } = calls[0]!
    const get = process.store.get.bind(process.store)
    process.store.get = (key, options) => process.sleep(2_000).then(() => get(key, options))
    process.compute(15_000)
    await processes.sleep(5 * MINUTE_MS)
    expect(calls.length).toBe(1)
  }))
