import { describe, expect, test } from 'vitest'
import { withProcesses } from '../../../../src/proof/test-dure/testing/with-processes.ts'
import { type Handler, KINDS, workersOf } from './blocks.ts'

const ids = (prefix: string) => Array.from({ length: 20 }, (_, at) => `${prefix}${at}`)

const withoutIo: Record<string, Handler> = {
  'at once': (_id, _claim, { process }) => process.compute(700),
  'after awaiting settled promises': async (_id, _claim, { process }) => {
    for (let count = 0; count < 3; count++) await undefined
    process.compute(700)
  },
}

describe.for(KINDS)('twenty handlers of the kind %s that compute for 0.7 s', (kind) => {
  test.for(Object.keys(withoutIo))('%s run once, and keep their lease', (when) =>
    withProcesses(async (processes) => {
      const { add, start, calls, logger } = workersOf(processes, kind, withoutIo[when]!)
      for (const id of ids('a')) await add(id)
      await start()
      await processes.sleep(500)
      await start()
      await processes.sleep(60_000)
      expect(calls.map(({ id }) => id).sort()).toEqual(ids('a').sort())
      expect(logger.events()).toEqual([])
    }),
  )

  test('leave the event loop idle between them, for the round trips of other calls', () =>
    withProcesses(async (processes) => {
      const startsMs: number[] = []
      const { add, start } = workersOf(processes, kind, (_id, _claim, { process }) => {
        startsMs.push(process.runtime.clock.monotonicMs())
        process.compute(700)
      })
      for (const id of ids('a')) await add(id)
      await start()
      await processes.sleep(60_000)
      // The probe starts only once handlers overlap.
      const idleMs = startsMs.slice(3).map((startMs, at) => startMs - startsMs[at + 2]! - 700)
      expect(Math.min(...idleMs)).toBeGreaterThanOrEqual(30)
      expect(Math.max(...idleMs)).toBeLessThanOrEqual(35)
    }))

  test('run once each if they compute after I/O, and stop losing leases once their worker has measured them', () =>
    withProcesses(async (processes) => {
      const { add, start, calls, logger } = workersOf(processes, kind, async (_id, _claim, { process }) => {
        await process.sleep(50)
        process.compute(700)
      })
      const all = [...'abcde'].flatMap(ids)
      for (const id of all) await add(id)
      await start()
      await processes.sleep(120_000)
      expect(calls.map(({ id }) => id).sort()).toEqual(all.sort())
      expect(logger.events().filter((event) => event === 'session-lost').length).toBeLessThanOrEqual(1)
    }))

  test('after I/O are not taken by an idle worker', () =>
    withProcesses(async (processes) => {
      const { add, start, calls } = workersOf(processes, kind, async (_id, _claim, { process }) => {
        await process.sleep(50)
        process.compute(700)
      })
      for (const id of ids('a')) await add(id)
      await start()
      await processes.sleep(500)
      await start()
      await processes.sleep(60_000)
      expect(calls.map(({ id }) => id).sort()).toEqual(ids('a').sort())
    }))
})

describe.for(KINDS)('trivial handlers of the kind %s', (kind) => {
  test.for([400, 1_000, 3_000])('keep starting while a job computes in chunks of %i ms', (chunkMs) =>
    withProcesses(async (processes) => {
      const { add, start, calls } = workersOf(processes, kind, (id, _claim, { dure, process }) => {
        if (id !== 'first') return
        const reports = dure.queue('reports')
        return Promise.all([
          reports.add(1),
          reports.work(async () => {
            for (let count = 0; count < 100; count++) {
              process.compute(chunkMs)
              await process.sleep(1)
            }
          }),
        ])
      })
      await add('first')
      await start()
      for (const id of ids('a')) {
        await processes.sleep(chunkMs)
        await add(id)
      }
      await processes.sleep(5 * chunkMs)
      expect(calls.map(({ id }) => id).sort()).toEqual([...ids('a'), 'first'].sort())
    }),
  )
})

test('scheduled runs that resume together are not taken while they compute for three leases', () =>
  withProcesses(async ({ start, sleep }) => {
    const names = [...ids('a'), ...ids('b')]
    const calls: string[] = []
    for (const { dure, process } of [start(), start()])
      for (const name of names)
        dure.schedule(name, { everyMs: 600_000 }, async () => {
          calls.push(name)
          await process.sleep(50)
          process.compute(700)
        })
    await sleep(900_000)
    expect(calls.sort()).toEqual(names.sort())
  }))

test('one block of the application delays a later burst of handlers that only wait by less than four seconds', () =>
  withProcesses(async (processes) => {
    const { add, start, calls } = workersOf(processes, 'job', (_id, _claim, { process }) =>
      process.sleep(60_000),
    )
    await start()
    for (const id of ['a', 'b']) await add(id)
    await processes.sleep(1_000)
    calls[0]!.process.compute(5_000)
    await processes.sleep(20_000)
    await Promise.all(ids('later').map((id) => add(id)))
    await processes.sleep(4_000)
    expect(calls.length).toBe(20)
  }))

test('a crash just after a short block is recovered within three liveness timeouts, with a warning', () =>
  withProcesses(async (processes) => {
    const { add, start, calls, logger } = workersOf(processes, 'job', (_id, _claim, { process }) =>
      process.sleep(600_000),
    )
    await start()
    for (const id of ids('a')) await add(id)
    await processes.sleep(1_000)
    await start()
    calls[0]!.process.compute(4_000)
    await processes.sleep(4_050)
    calls[0]!.process.kill()
    await processes.sleep(33_000)
    expect(calls.length).toBe(40)
    expect(logger.events()).toContain('recovery-delayed')
  }))

test.for(['job', 'batch', 'event'] as const)(
  'a closing worker does not start a %s that waits for its turn',
  (kind) =>
    withProcesses(async (processes) => {
      const { add, start, calls } = workersOf(processes, kind, (_id, _claim, { dure, process }) => {
        if (calls.length === 2) void process.sleep(0).then(() => dure.close({ timeoutMs: 60_000 }))
        process.compute(700)
      })
      for (const id of ids('a')) await add(id)
      await start()
      await processes.sleep(60_000)
      expect(calls.length).toBeLessThanOrEqual(3)
      await start()
      await processes.sleep(60_000)
      expect(calls.map(({ id }) => id).sort()).toEqual(ids('a').sort())
    }),
)
