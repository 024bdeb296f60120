import { describe, expect, test, vi } from 'vitest'
import { text, utf8 } from '../../../foundation/bytes.ts'
import type { KeyValueStore } from '../../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { inVirtualTime, type Processes } from '../../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../../core/testing/recording-logger.ts'
import { rowKey } from '../../queue/job-rows.ts'
import type { Tx } from '../../transaction/tx.ts'
import type { CatchUp } from '../due-times.ts'

const MINUTE = 60_000
const EACH_MINUTE = { everyMs: MINUTE }

/**
 * Starts a process ten seconds after a whole minute on the clock. For each job that runs, the returned `minutes` array
 * records its scheduled time, in minutes since that whole minute.
 */
async function setUp({ start, sleep, runtime }: Processes) {
  await sleep(MINUTE - (runtime.clock.wallMs() % MINUTE) + 10_000)
  const zeroMs = Math.floor(runtime.clock.wallMs() / MINUTE) * MINUTE
  const { dure, store } = start()
  const queue = dure.queue<string>('digests')
  const minutes: number[] = []
  const record = ({ id }: { readonly id: string }) =>
    void minutes.push((Date.parse(id.split('/')[1]!) - zeroMs) / MINUTE)
  const work = (options?: Parameters<typeof start>[0]) => start(options).dure.queue('digests').work(record)
  return { dure, store, queue, schedules: queue.schedules, minutes, work, zeroMs }
}

const scheduleRows = async (store: KeyValueStore): Promise<string[]> =>
  (await Array.fromAsync(store.range(prefixRange(utf8('+queue\0digests\0cron'))))).map(
    ({ key }) => text(key).split('\0')[2]!,
  )

test('workers that are already idle fire each occurrence once, until the schedule is deleted', () =>
  inVirtualTime(async (processes) => {
    const { schedules, store, minutes, work, zeroMs } = await setUp(processes)
    await Promise.all([work(), work(), work()])
    await processes.sleep(1_000)
    await Promise.all([schedules.put('a', EACH_MINUTE, 'x'), schedules.put('a', EACH_MINUTE, 'x')])
    await processes.sleep(3 * MINUTE)
    expect(minutes).toEqual([1, 2, 3])
    expect(await schedules.get('a')).toMatchObject({
      id: 'a',
      when: EACH_MINUTE,
      data: 'x',
      isPaused: false,
      fired: 3,
      nextAt: new Date(zeroMs + 4 * MINUTE),
    })
    expect(await schedules.delete('a')).toBe(true)
    expect(await scheduleRows(store)).toEqual([])
    await processes.sleep(2 * MINUTE)
    expect(minutes).toHaveLength(3)
  }))

test.for([
  ['once', [1, 5]],
  ['all', [1, 2, 3, 4, 5]],
  ['never', [4, 5]],
] as const)(
  'missed occurrences follow catchUp %s, even if the schedule was put again meanwhile',
  ([catchUp, expected]) =>
    inVirtualTime(async (processes) => {
      const { dure, schedules, minutes, work } = await setUp(processes)
      const putInTx = () => dure.transact((tx) => schedules.put('a', EACH_MINUTE, 'x', { catchUp, tx }))
      await putInTx()
      await processes.sleep(2 * MINUTE)
      await putInTx()
      await processes.sleep(2 * MINUTE)
      await schedules.put('a', EACH_MINUTE, 'y', { catchUp })
      await work()
      await processes.sleep(MINUTE)
      expect(minutes).toEqual(expected)
    }),
)

test('a paused schedule stays paused when it is put, can be run by hand, and resumes without catching up', () =>
  inVirtualTime(async (processes) => {
    const { dure, queue, schedules, store, minutes, work } = await setUp(processes)
    await schedules.put('a', { everyMs: 2 * MINUTE }, 'x', { catchUp: 'all' })
    await schedules.pause('a')
    await schedules.put('a', { everyMs: 3 * MINUTE }, 'x', { catchUp: 'all' })
    await dure.transact((tx) => schedules.put('a', EACH_MINUTE, 'y', { catchUp: 'all', tx }))
    const { id } = await schedules.runNow('a')
    expect(await queue.get(id).state()).toMatchObject({ data: 'y' })
    await queue.clear()
    await work()
    await processes.sleep(3 * MINUTE)
    expect(await schedules.get('a')).toMatchObject({ isPaused: true, nextAt: undefined })
    expect(await scheduleRows(store)).toEqual(['cron', 'cron-state'])
    await schedules.resume('a')
    await processes.sleep(MINUTE)
    expect(minutes).toEqual([4])
  }))

test('a transaction changes and deletes schedules only if it commits, and leaves no timer behind for long', () =>
  inVirtualTime(async (processes) => {
    const { dure, schedules, store, minutes, work } = await setUp(processes)
    await work()
    const failing = dure.transact(async (tx) => {
      await schedules.put('b', EACH_MINUTE, 'x', { tx })
      throw new Error('no')
    })
    await expect(failing).rejects.toThrow('no')
    await schedules.put('a', { everyMs: 1_000 * MINUTE }, 'x')
    await schedules.pause('a')
    await dure.transact(async (tx) => {
      await schedules.delete('a', { tx })
      await schedules.put('a', { cron: '* * * * *' }, 'x', { tx })
    })
    await processes.sleep(MINUTE)
    await dure.transact((tx) => schedules.put('a', EACH_MINUTE, 'x', { tx }))
    await processes.sleep(MINUTE)
    await dure.transact((tx) => schedules.delete('a', { tx }))
    await processes.sleep(MINUTE)
    expect([minutes, await scheduleRows(store)]).toEqual([[1, 2], []])
  }))

test('an occurrence is not repeated after the clock went back, even by a schedule that was deleted', () =>
  inVirtualTime(async (processes) => {
    const { schedules, minutes, work } = await setUp(processes)
    await work()
    await schedules.put('a', EACH_MINUTE, 'x')
    await processes.sleep(MINUTE)
    processes.advanceClock(-30_000)
    await schedules.delete('a')
    await schedules.put('a', EACH_MINUTE, 'x')
    await processes.sleep(1.5 * MINUTE)
    expect(minutes).toEqual([1, 2])
  }))

test("overlap: 'skip' adds no job while the previous one runs", () =>
  inVirtualTime(async (processes) => {
    const { queue, schedules } = await setUp(processes)
    await queue.work(() => processes.sleep(2.5 * MINUTE), { concurrency: 5 })
    await schedules.put('a', EACH_MINUTE, 'x', { overlap: 'skip', key: 'tenant' })
    await processes.sleep(4 * MINUTE)
    expect(await schedules.get('a')).toMatchObject({ fired: 2, skipped: 2 })
  }))

test('time zones and spreadMs decide the next time, and the list is paged', () =>
  inVirtualTime(async (processes) => {
    const { schedules } = await setUp(processes)
    const ids = Array.from({ length: 150 }, (_, i) => `user-${100 + i}`)
    const when = { cron: '0 18 * * *', timeZone: 'Asia/Seoul' }
    for (const id of ids) await schedules.put(id, when, id, { spreadMs: 60 * MINUTE })
    const all = await Array.fromAsync(schedules.list())
    expect(all).toMatchObject(ids.map((id) => ({ id, when })))
    expect(new Set(all.map(({ nextAt }) => nextAt!.getUTCHours()))).toEqual(new Set([9]))
    expect(new Set(all.map(({ nextAt }) => nextAt!.getUTCMinutes())).size).toBeGreaterThan(45)
    const page = await Array.fromAsync(schedules.list({ prefix: 'user-2', after: 'user-210', limit: 2 }))
    expect(page.map(({ id }) => id)).toEqual(['user-211', 'user-212'])
    expect(await Array.fromAsync(schedules.list({ prefix: 'user-1', after: 'z' }))).toEqual([])
  }))

test('idle schedules cost no reads, and those that are due together fire in batches', () =>
  inVirtualTime(async (processes) => {
    const { queue, schedules, store, zeroMs } = await setUp(processes)
    const cron = `${new Date(zeroMs + 30 * MINUTE).getUTCMinutes()} * * * *`
    for (let i = 0; i < 300; i++) await schedules.put(`${i}`, { cron }, 'x', { priority: 3 })
    await queue.pause()
    await queue.work(() => {})
    await processes.sleep(1_000)
    const [range, commit] = [vi.spyOn(store, 'range'), vi.spyOn(store, 'commit')]
    await processes.sleep(25 * MINUTE)
    expect(range.mock.calls.filter(([{ from }]) => text(from).includes('cron'))).toEqual([])
    await processes.sleep(5 * MINUTE)
    expect(await queue.count()).toMatchObject({ waiting: 300 })
    expect(commit.mock.calls.length).toBeLessThan(20)
  }))

test('a malformed schedule is reported, holds up no other, and is repaired by put', () =>
  inVirtualTime(async (processes) => {
    const { queue, schedules, store } = await setUp(processes)
    for (const id of ['a', 'b']) await schedules.put(id, EACH_MINUTE, id)
    await store.put(rowKey('digests', 'cron', 'a'), utf8('junk'))
    const [ran, onTrouble] = [[] as string[], vi.fn()]
    await queue.work(({ data }) => void ran.push(data), { onTrouble })
    await processes.sleep(2 * MINUTE)
    expect([ran, onTrouble.mock.calls.length]).toEqual([['b', 'b'], 1])
    await expect(schedules.get('a')).rejects.toMatchObject({ code: 'corrupt' })
    expect(await Array.fromAsync(schedules.list())).toMatchObject([{ id: 'b' }])
    await schedules.put('a', EACH_MINUTE, 'a')
    await processes.sleep(MINUTE)
    expect(ran).toContain('a')
  }))

test('bad input is refused and stores nothing', () =>
  inVirtualTime(async (processes) => {
    const { dure, schedules, store } = await setUp(processes)
    const put = schedules.put.bind(schedules) as (...all: unknown[]) => Promise<void>
    const whens = [
      undefined,
      '* * * * *',
      {},
      { cron: '0 0 31 2 *' },
      { everyMs: 1 },
      { everyMs: MINUTE, catchUp: 'all' },
      ...['Mars/Olympus', null, ''].map((timeZone) => ({ cron: '* * * * *', timeZone })),
    ]
    const options = [
      null,
      { catchUp: true },
      { overlap: 'wait' },
      { spreadMs: -1 },
      { priority: 10 },
      { key: 7 },
      { timeZone: 'UTC' },
      { delayMs: 5 },
      { expiresInMs: '1' },
    ]
    const calls = [
      ...[7, '', 'a\0', 'a'.repeat(101)].map((id) => () => put(id, EACH_MINUTE, 'x')),
      ...whens.map((when) => () => put('a', when, 'x')),
      ...options.map((each) => () => put('a', EACH_MINUTE, 'x', each)),
      () => put('a', EACH_MINUTE, 'x'.repeat(70_000)),
      () => dure.transact((tx) => put('a', EACH_MINUTE, 'x', { tx, priority: 10 })),
      () => dure.transact((tx) => schedules.pause('a', { tx } as never)),
      ...(['pause', 'resume', 'runNow'] as const).map((verb) => () => schedules[verb]('a')),
    ]
    for (const [at, call] of calls.entries())
      await expect(call(), `call ${at}`).rejects.toMatchObject({ code: 'invalid' })
    expect(await scheduleRows(store)).toEqual([])
  }))

describe.for(['directly', 'in a transaction'])('a schedule that is put %s while no worker runs', (how) => {
  /** Each change is the minutes of an expression, or null for a deletion, and the minutes until the next change. */
  type Change = readonly [minutes: readonly number[] | null, waitMinutes: number]
  const [ODD, EVEN] = [
    [1, 3, 5, 7, 9, 11],
    [2, 4, 6, 8, 10, 12],
  ]
  // biome-ignore format: one case on each line
  const cases: (readonly [string, CatchUp, readonly Change[], readonly number[]])[] = [
    ['keeps all due occurrences', 'all', [[ODD, 5], [EVEN, 3]], [1, 3, 5, 6, 8, 10]],
    ['keeps one job for them', 'once', [[ODD, 5], [EVEN, 3]], [1, 10]],
    ['keeps one that is less than a minute late', 'never', [[ODD, 5], [EVEN, 0]], [5, 6]],
    ['keeps those of every expression', 'all', [[ODD, 3], [EVEN, 3], [ODD, 1]], [1, 3, 4, 6, 7, 9]],
    ['keeps them when a change is put again', 'all', [[[30], 0], [EVEN, 2], [EVEN, 2], [EVEN, 0]], [2, 4, 6]],
    ['keeps them when a change is reverted', 'all', [[[30], 0], [EVEN, 4], [[30], 2]], [2, 4]],
    ['inherits none from a deleted schedule', 'all', [[ODD, 5], [null, 0], [EVEN, 0]], [6]],
  ]
  test.for(cases)('%s, with catchUp %s', ([, catchUp, changes, expected]) =>
    inVirtualTime(async (processes) => {
      const { dure, schedules, minutes, work, zeroMs } = await setUp(processes)
      const cronOf = (at: readonly number[]) =>
        `${at.map((minute) => new Date(zeroMs + minute * MINUTE).getUTCMinutes())} * * * *`
      for (const [at, waitMinutes] of changes) {
        const change = (tx?: Tx): Promise<unknown> =>
          at === null
            ? schedules.delete('a', { tx })
            : schedules.put('a', { cron: cronOf(at) }, 'x', { catchUp, tx })
        await (how === 'directly' ? change() : dure.transact(change))
        await processes.sleep(waitMinutes * MINUTE)
      }
      expect(await schedules.get('a')).toMatchObject({ when: { cron: cronOf(changes.at(-1)![0]!) } })
      await work()
      await processes.sleep(2 * MINUTE)
      expect(minutes).toEqual(expected)
    }),
  )
})

test('a schedule that one transaction deletes and puts starts from scratch', () =>
  inVirtualTime(async (processes) => {
    const { dure, schedules, minutes, work } = await setUp(processes)
    await schedules.put('a', EACH_MINUTE, 'x', { catchUp: 'all' })
    await processes.sleep(3 * MINUTE)
    await dure.transact(async (tx) => {
      await schedules.delete('a', { tx })
      await schedules.put('a', { cron: '* * * * *' }, 'y', { catchUp: 'all', tx })
    })
    await work()
    await processes.sleep(MINUTE)
    expect(minutes).toEqual([4])
  }))

test('repairing a malformed definition keeps the missed occurrences', () =>
  inVirtualTime(async (processes) => {
    const { schedules, store, minutes, work } = await setUp(processes)
    await schedules.put('a', EACH_MINUTE, 'x', { catchUp: 'all' })
    await store.put(rowKey('digests', 'cron', 'a'), utf8('junk'))
    await processes.sleep(2 * MINUTE)
    await schedules.put('a', EACH_MINUTE, 'x', { catchUp: 'all' })
    await work()
    await processes.sleep(MINUTE)
    expect(minutes).toEqual([1, 2, 3])
  }))

test.for([
  ['all', 90_000, [8, 9, 10], true],
  ['all', 75_000, [9, 10], true],
  ['once', 30_000, [1, 10], false],
  ['once', 15_000, [10], true],
  ['once', 5_000, [10], true],
  ['never', 5_000, [10], true],
] as const)(
  'with catchUp %s, an expiresInMs of %i counts from the occurrence',
  ([catchUp, expiresInMs, expected, isLogged]) =>
    inVirtualTime(async (processes) => {
      const { queue, schedules, minutes, work } = await setUp(processes)
      const logger = recordingLogger()
      await schedules.put('a', EACH_MINUTE, 'x', { catchUp, expiresInMs })
      // The jobs are added 10 seconds after the ninth occurrence, and can start 10 seconds later.
      await processes.sleep(9 * MINUTE)
      await queue.pause()
      await work({ logger })
      await processes.sleep(10_000)
      await queue.resume()
      await processes.sleep(MINUTE)
      expect([minutes, logger.events().includes('job-expired')]).toEqual([expected, isLogged])
    }),
)

test('a pause that ends before spreadMs has made a job due does not drop it', () =>
  inVirtualTime(async (processes) => {
    const { schedules, minutes, work } = await setUp(processes)
    await schedules.put('a', EACH_MINUTE, 'x', { spreadMs: MINUTE })
    await work()
    for (const waitMs of [0, 50_001]) {
      await processes.sleep(waitMs)
      await schedules.pause('a')
      await schedules.resume('a')
    }
    await processes.sleep(MINUTE)
    expect(minutes).toEqual([1])
  }))

test("overlap: 'skip' adds no job beside that of runNow", () =>
  inVirtualTime(async (processes) => {
    const { schedules, queue } = await setUp(processes)
    await schedules.put('a', EACH_MINUTE, 'x', { overlap: 'skip' })
    await queue.work(() => processes.sleep(MINUTE), { concurrency: 2 })
    await schedules.runNow('a')
    await processes.sleep(MINUTE)
    expect(await schedules.get('a')).toMatchObject({ fired: 0, skipped: 1 })
    await processes.sleep(MINUTE)
    expect(await schedules.get('a')).toMatchObject({ fired: 1, skipped: 1 })
  }))

test.for([
  ['short jobs', 2_000, false, [1, 2, 3, 4, 5, 6, 7]],
  ['the job of runNow', 2_000, true, [1, 2, 3, 4, 5, 6, 7]],
  ['jobs that outlast the interval', 65_000, false, [1, 2, 3, 7]],
] as const)("catchUp: 'all' with overlap: 'skip' waits for %s", ([, runMs, isManual, expected]) =>
  inVirtualTime(async (processes) => {
    const { schedules, queue, zeroMs } = await setUp(processes)
    await schedules.put('a', EACH_MINUTE, 'x', { catchUp: 'all', overlap: 'skip' })
    await processes.sleep(3 * MINUTE)
    if (isManual) await schedules.runNow('a')
    const minutes: number[] = []
    let [running, runningMax] = [0, 0]
    await queue.work(
      async ({ id }) => {
        if (id.startsWith('a/')) minutes.push((Date.parse(id.slice(2)) - zeroMs) / MINUTE)
        runningMax = Math.max(runningMax, ++running)
        await processes.sleep(runMs)
        running--
      },
      { concurrency: 3 },
    )
    await processes.sleep(4 * MINUTE)
    expect([minutes, runningMax]).toEqual([expected, 1])
  }),
)

test.for([
  ['has expired in the queue', true, 0],
  ['started before its expiry', false, 1],
] as const)(
  "overlap: 'skip' skips an occurrence only while the previous job is unfinished: a job that %s",
  ([, isPaused, skipped]) =>
    inVirtualTime(async (processes) => {
      const { schedules, queue } = await setUp(processes)
      await schedules.put('a', EACH_MINUTE, 'x', { overlap: 'skip', expiresInMs: 30_000 })
      if (isPaused) await queue.pause()
      await queue.work(() => processes.sleep(65_000))
      await processes.sleep(2 * MINUTE)
      expect(await schedules.get('a')).toMatchObject({ fired: 2 - skipped, skipped })
    }),
)

test.for([
  ['all', 0, []],
  ['all', 2, ['schedule-skipped']],
  ['once', 2, ['schedule-skipped']],
  ['never', 2, []],
] as const)('a pause with catchUp %s and %i missed occurrences logs %j', ([catchUp, missed, expected]) =>
  inVirtualTime(async (processes) => {
    const logger = recordingLogger()
    const { schedules } = processes.start({ logger }).dure.queue('digests')
    await schedules.put('a', EACH_MINUTE, 'x', { catchUp })
    await processes.sleep(missed * MINUTE)
    await schedules.pause('a')
    await processes.sleep(2 * MINUTE)
    await schedules.pause('a')
    await schedules.resume('a')
    expect(logger.events()).toEqual(expected)
  }),
)

test.for([
  ['a second outage', 2_000, [1, 2, 3, 4, 5, 6, 7]],
  ['a long job', 3 * MINUTE, [1, 2, 3, 7]],
] as const)("catchUp: 'all' with overlap: 'skip' continues after %s", ([cause, firstRunMs, expected]) =>
  inVirtualTime(async (processes) => {
    const { schedules, queue, zeroMs } = await setUp(processes)
    await schedules.put('a', EACH_MINUTE, 'x', { catchUp: 'all', overlap: 'skip' })
    await processes.sleep(3 * MINUTE)
    const minutes: number[] = []
    const work = () =>
      queue.work(({ id }) => {
        minutes.push((Date.parse(id.slice(2)) - zeroMs) / MINUTE)
        return processes.sleep(minutes.length === 1 ? firstRunMs : 2_000)
      })
    const worker = await work()
    await processes.sleep(1_000)
    if (cause === 'a second outage') await worker.close()
    await processes.sleep(3 * MINUTE)
    await work()
    await processes.sleep(MINUTE)
    expect(minutes).toEqual(expected)
  }),
)
