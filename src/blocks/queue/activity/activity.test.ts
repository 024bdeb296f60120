import { expect, test } from 'vitest'
import type { Dure } from '../../../app/dure.ts'
import { internal } from '../../../foundation/internal.ts'
import type { KeyValueStore } from '../../../ports/key-value/key-value-store.ts'
import { inVirtualTime, type Processes } from '../../core/testing/in-virtual-time.ts'
import { hasRows, readActivity } from '../inspect.ts'
import { partRange } from '../job-rows.ts'
import { ActivityTally, MINUTE_MS, SHARDS } from './activity-tally.ts'
import { addDuration, type Histogram, quantileMs } from './histogram.ts'
import { flushActivity, recordAttempt } from './record-activity.ts'

const withStatistics = (run: (processes: Processes) => Promise<void>) =>
  inVirtualTime((processes) => {
    Object.assign(processes.runtime, { statisticsTimer: processes.runtime.timer })
    return run(processes)
  })
const activityOf = (dure: Dure) => readActivity(dure[internal].context, 'mails')
const attempt = { key: undefined, isFailed: false, waitMs: 1, runMs: 1 }

async function versionsOf(store: KeyValueStore): Promise<number[]> {
  const versions = []
  for await (const { version } of store.range(partRange('mails', 'activity'))) versions.push(version)
  return versions
}

test('the attempts of all processes add up, idle workers write nothing, and the rows expire', () =>
  withStatistics(async ({ start, sleep }) => {
    const { dure, store } = start()
    const jobs = dure.queue<number>('mails')
    await jobs.addMany([1, 2, 3, 4, 5, 6], { key: 'alice' })
    await jobs.addMany([7, -1], { key: 'bob' })
    await sleep(2_000)
    for (const process of [start(), start()])
      await process.dure.queue<number>('mails').work(
        async ({ data }) => {
          await sleep(100)
          if (data < 0) throw new Error('no')
        },
        { concurrency: 4, attempts: 2, backoffMs: () => 10 },
      )
    await sleep(12_000)
    const { total, busiestKeys, minutes } = await activityOf(dure)
    expect(total).toMatchObject({ done: 7, failed: 2 })
    expect(total.run!.medianMs / 100).toBeCloseTo(1, 0.6)
    expect(total.wait!.p95Ms / 2_000).toBeCloseTo(1, 0.3)
    expect(busiestKeys).toEqual([
      { key: 'alice', done: 6, failed: 0 },
      { key: 'bob', done: 1, failed: 2 },
    ])
    expect(minutes).toHaveLength(60)
    const versions = await versionsOf(store)
    await sleep(10 * MINUTE_MS)
    expect(await versionsOf(store)).toEqual(versions)
    const later = await activityOf(dure)
    expect(later.minutes.filter(({ done }) => done > 0)).toEqual(minutes.filter(({ done }) => done > 0))
    await sleep(51 * MINUTE_MS)
    expect(await versionsOf(store)).toEqual([])
  }))

test('closing a worker stores its counts without snoozed and cancelled attempts, and remove deletes them', () =>
  withStatistics(async ({ start, sleep }) => {
    const { dure, store } = start()
    const jobs = dure.queue<string>('mails')
    const [, , slow] = await jobs.addMany(['done', 'snooze', 'slow'])
    const worker = await jobs.work(
      (job) => (job.data === 'snooze' ? job.snooze(MINUTE_MS) : sleep(job.data === 'slow' ? 3_000 : 1)),
      { concurrency: 3 },
    )
    await sleep(500)
    await jobs.get(slow!.id).cancel()
    await worker.close()
    expect((await activityOf(dure)).total).toMatchObject({ done: 1, failed: 0 })
    await jobs.clear()
    await jobs.remove()
    expect(await hasRows(store, 'mails')).toBe(false)
  }))

test('200 processes that write at once lose no count, and share a bounded number of rows', () =>
  withStatistics(async ({ start, sleep }) => {
    const { dure, store } = start()
    const contexts = Array.from({ length: 200 }, () => start().dure[internal].context)
    for (const context of contexts) recordAttempt(context, 'mails', attempt)
    await Promise.all(contexts.map((context) => flushActivity(context, 'mails')))
    await sleep(30_000)
    expect((await activityOf(dure)).total.done).toBe(200)
    expect((await versionsOf(store)).length).toBeLessThanOrEqual(SHARDS)
  }))

test('closing a client stores the counts that no worker has', () =>
  withStatistics(async ({ start }) => {
    const { dure } = start()
    recordAttempt(dure[internal].context, 'mails', attempt)
    await dure.close()
    expect((await activityOf(start().dure)).total.done).toBe(1)
  }))

test('a runtime without a statistics timer records nothing', () =>
  inVirtualTime(async ({ start }) => {
    const { dure, store } = start()
    const worker = await dure.queue('mails').work(() => undefined)
    await (await dure.queue('mails').add(1)).result()
    await worker.close()
    expect(await versionsOf(store)).toEqual([])
  }))

test('a key with a long backlog is counted in full, and hides no other key', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    for (const [key, length] of Object.entries({ a: 2, b: 1_100, c: 30 }))
      await dure.queue('mails').addMany(Array(length).fill(0), { key })
    expect((await activityOf(dure)).backlogs).toEqual({
      isPartial: false,
      keys: [
        { key: 'b', jobs: 1_100, isPartial: false },
        { key: 'c', jobs: 30, isPartial: false },
        { key: 'a', jobs: 2, isPartial: false },
      ],
    })
  }))

test('a busy key survives among many rare ones, and a row stays small', () => {
  const tally = new ActivityTally()
  for (let at = 0; at < 20_000; at++) tally.add({ ...attempt, key: at % 100 === 0 ? 'busy' : `rare-${at}` })
  expect(tally.busiestKeys(1)).toEqual([{ key: 'busy', done: 200, failed: 0 }])
  expect(tally.encode().length).toBeLessThan(1_000)
})

test.each([1, 1.5, 37, 999, 86_400_000])('the quantile of %d ms is within 10%%', (durationMs) => {
  const histogram: Histogram = {}
  for (const each of [-5, durationMs, durationMs, 4 * durationMs]) addDuration(histogram, each)
  expect(Math.abs(quantileMs(histogram, 0.5)! / durationMs - 1)).toBeLessThan(0.101)
  expect(quantileMs(histogram, 0.1)).toBe(0)
})
