import { expect, test, vi } from 'vitest'
import { DureError } from '../../foundation/errors.ts'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../core/testing/recording-logger.ts'
import { removeSchedule } from './admin.ts'
import { scheduleNames } from './inspect.ts'
import { readRuns } from './schedule-rows.ts'

const HOUR_MS = 3_600_000

test.each([
  ['all', 5],
  ['once', 1],
  ['never', 0],
] as const)('runs that are due survive a change of the expression, with catchUp %s', (catchUp, count) =>
  inVirtualTime(async ({ start, sleep, advanceClock, runtime }) => {
    advanceClock(24 * HOUR_MS - (runtime.clock.wallMs() % (24 * HOUR_MS)) + HOUR_MS / 2)
    const hours: number[] = []
    const declare = (cron: string) =>
      start().dure.schedule('bills', { cron }, ({ dueAt }) => void hours.push(dueAt.getUTCHours()), {
        catchUp,
      })
    const before = declare('0 * * * *')
    await sleep(1_000)
    await before.close()
    advanceClock(5 * HOUR_MS)
    await using _after = declare('0 3,12 * * *')
    await sleep(1_000)
    advanceClock(6.5 * HOUR_MS - 10_000)
    await sleep(60_000)
    expect(hours).toEqual([...[1, 2, 3, 4, 5].slice(0, count), 12])
  }),
)

test('an expression that never fires is rejected, and one whose times have passed is logged', () =>
  inVirtualTime(async ({ start }) => {
    const logger = recordingLogger()
    const { dure } = start({ logger })
    expect(() => dure.schedule('never', { cron: '0 0 31 2 *' }, () => {})).toThrow('never fires')
    await dure.schedule('past', { cron: '0 0 0 1 1 * 1999' }, () => {}).close()
    expect(logger.events()).toEqual(['schedule-ended'])
  }))

test.each(['its handle', 'another process'])(
  'removal by %s stops a schedule in every process, and a new one starts from scratch',
  (by) =>
    inVirtualTime(async ({ start, sleep, runtime }) => {
      const clients = [start(), start(), start()].map(({ dure }) => dure)
      const { store } = clients[0]!
      const old = vi.fn()
      const handles = clients.map((dure) => dure.schedule('tenant-1', { everyMs: 20_000 }, old))
      await sleep(45_000)
      if (by === 'its handle') await handles[2]!.remove()
      else expect(await removeSchedule(store, 'tenant-1')).toBe(true)
      old.mockClear()
      await sleep(100)
      for (const dure of clients) expect((await dure.health()).workers).toEqual([])
      await sleep(100_000)
      expect(old).not.toHaveBeenCalled()
      expect([await Array.fromAsync(scheduleNames(store)), await readRuns(store, 'tenant-1')]).toEqual([
        [],
        [],
      ])
      const createdAtMs = runtime.clock.wallMs()
      const due: number[] = []
      await using _new = clients[0]!.schedule(
        'tenant-1',
        { everyMs: 20_000 },
        (run) => void due.push(run.dueAt.getTime()),
      )
      await sleep(20_000)
      expect(due.map((ms) => ms > createdAtMs)).toEqual([true])
    }),
)

test('a handler may remove its own schedule', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start()
    const run = vi.fn((): Promise<void> => once.remove())
    const once = dure.schedule('once', { everyMs: 1_000 }, run)
    await sleep(5_000)
    expect([run.mock.calls.length, await Array.fromAsync(scheduleNames(dure.store))]).toEqual([1, []])
  }))

test('the result or error of a run is also recorded after tx.confirm', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const logger = recordingLogger()
    const { dure } = start({ logger })
    let runs = 0
    await using _schedule = dure.schedule('report', { everyMs: 1_000 }, async (run) => {
      await dure.transact((tx) => tx.confirm(run))
      if (++runs === 2) throw new Error('no printer')
      return 'printed'
    })
    await sleep(2_001)
    expect(await readRuns(dure.store, 'report')).toMatchObject([
      { error: 'no printer', errorDetails: { stack: expect.stringContaining('changes.test.ts') } },
      { result: 'printed' },
    ])
    expect(logger.events()).toEqual(['handler-error'])
  }))

test('a missing role is reported once, and the schedule runs when it is granted', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start()
    const refusing = vi.spyOn(dure.store, 'commit').mockRejectedValue(new DureError('forbidden', 'no role'))
    const [run, onError, onTrouble] = [vi.fn(), vi.fn(), vi.fn()]
    await using _schedule = dure.schedule('tick', { everyMs: 1_000 }, run, { onError, onTrouble })
    await sleep(60_000)
    expect(onTrouble.mock.calls).toEqual([[{ kind: 'failed', where: 'schedule tick', error: 'no role' }]])
    expect(onError).toHaveBeenCalledOnce()
    expect(await dure.health()).toMatchObject({
      isHealthy: false,
      workers: [{ kind: 'schedule', state: 'failed' }],
    })
    refusing.mockRestore()
    await sleep(12_000)
    expect(run).toHaveBeenCalled()
    expect((await dure.health()).isHealthy).toBe(true)
  }))
