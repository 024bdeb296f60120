import { setImmediate } from 'node:timers/promises'
import { expect, onTestFinished, test, vi } from 'vitest'
import { Dure } from '../../app/dure.ts'
import type { NodeStatus } from '../../cluster/wire/node-status.ts'
import { groupId, nodeId } from '../../foundation/ids.ts'
import { ReferenceModel } from '../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../ports/key-value/reference/reference-store.ts'
import type { Raft } from '../../protocols/raft/raft.ts'
import { sampleLists } from '../api/console/sample-lists.ts'
import { readBlockStatistics } from './block-statistics.ts'
import { Latencies } from './latencies.ts'
import { Timeline } from './timeline.ts'

let nowMs = 1_000
const timeline = () => new Timeline(1, () => nowMs)
const raft = (role: Raft['role'], term: number, leader?: number) =>
  ({ role, term, leader: leader && nodeId(leader), vote: undefined }) as unknown as Raft
const status = (unreachable: number[] = []) =>
  ({ unreachable, commit_index: 7, applied_index: 6 }) as unknown as NodeStatus

test('a state is recorded once, however many events leave it unchanged', () => {
  const kept = timeline()
  for (const [ms, core] of [
    [1_000, raft('follower', 1)],
    [1_010, raft('follower', 1)],
    [1_020, raft('pre-candidate', 1)],
    [1_030, raft('leader', 2, 1)],
  ] as const) {
    nowMs = ms
    kept.observer.stepped!(groupId(0), core)
  }
  expect(kept.read().states.map(({ at_ms, state, term }) => [at_ms, state, term])).toEqual([
    [1_000, 'follower', 1],
    [1_030, 'leader', 2],
  ])
  nowMs = 2_000
  kept.sample(status([3]))
  kept.sample(status([3]))
  expect(kept.read({ fromMs: 1_500 }).states.map(({ at_ms, unreachable }) => [at_ms, unreachable])).toEqual([
    [1_030, []],
    [2_000, [3]],
  ])
})

test('each second has its own statistics, and the last 15 minutes are kept', () => {
  const kept = timeline()
  for (let second = 0; second < 1_000; second++) {
    nowMs = 1_000 * second
    kept.observer.answered!(second, second % 2 === 1)
    for (let look = 0; look < 4; look++) kept.sample(status())
  }
  const { seconds } = kept.read()
  expect(seconds).toHaveLength(900)
  expect(seconds.at(-1)).toMatchObject({
    at_ms: 999_000,
    requests: 1,
    failed: 1,
    commit_index: 7,
    applied_index: 6,
  })
  expect(kept.read({ fromMs: 997_000, toMs: 998_000 }).seconds.map(({ at_ms }) => at_ms)).toEqual([998_000])
})

test('quantiles are accurate to a few percent', () => {
  const latencies = new Latencies()
  expect(latencies.quantileMs(0.99)).toBe(0)
  for (let ms = 1; ms <= 1_000; ms++) latencies.add(ms)
  for (const share of [0.5, 0.99]) {
    expect(latencies.quantileMs(share) / (1_000 * share)).toBeGreaterThanOrEqual(1)
    expect(latencies.quantileMs(share) / (1_000 * share)).toBeLessThan(1.08)
  }
  latencies.clear()
  expect(latencies.quantileMs(0.5)).toBe(0)
})

test('a change in the same millisecond as a response appears in the next response', () => {
  const kept = timeline()
  nowMs = 5_000
  kept.observer.stepped!(groupId(0), raft('leader', 1, 1))
  const { now_ms } = kept.read()
  kept.observer.stepped!(groupId(0), raft('follower', 2))
  expect(kept.read({ fromMs: now_ms }).states.map(({ at_ms, state }) => [at_ms > now_ms, state])).toEqual([
    [false, 'leader'],
    [true, 'follower'],
  ])
})

test('a response ends after all that it reports, so the next one repeats nothing', () => {
  const kept = timeline()
  kept.read()
  for (let look = 0; look < 4; look++) kept.sample(status())
  const { seconds, now_ms } = kept.read()
  expect([seconds.length, kept.read({ fromMs: now_ms }).seconds.length]).toEqual([1, 0])
})

test('the first write after an idle second is announced at once, and later ones at the end of the second', async () => {
  const kept = timeline()
  const isNews = (last_index: number) => {
    const news = kept.nextChange().then(() => true)
    kept.sample({ ...status(), last_index })
    return Promise.race([news, setImmediate(false)])
  }
  const told: boolean[] = []
  for (const index of [0, 0, 0, 0, 0, 1, 2, 3]) told.push(await isNews(index))
  expect(told).toEqual([false, false, false, true, false, true, false, true])
})

test('the leader reads blocks again when the log has moved, and otherwise about once a minute', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] })
  const kept = new Timeline(1, () => performance.now())
  onTestFinished(() => {
    kept.close()
    vi.useRealTimers()
  })
  let applied_index = 1
  kept.start(
    () => ({ ...status(), state: 'leader', applied_index }),
    new ReferenceStore(new ReferenceModel()),
    sampleLists,
  )
  const readingsAfter = async (ms: number) => {
    await vi.advanceTimersByTimeAsync(ms)
    return kept.read().blocks.length
  }
  expect(await readingsAfter(31_000)).toBe(1)
  applied_index++
  expect([await readingsAfter(5_000), await readingsAfter(40_000), await readingsAfter(20_000)]).toEqual([
    2, 2, 3,
  ])
})

test('lists that are slow to read do not delay the totals', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] })
  const kept = new Timeline(1, () => performance.now())
  onTestFinished(() => {
    kept.close()
    vi.useRealTimers()
  })
  kept.start(
    () => ({ ...status(), state: 'leader', applied_index: performance.now() }),
    new ReferenceStore(new ReferenceModel()),
    () => new Promise((resolve) => setTimeout(resolve, 500, {})),
  )
  await vi.advanceTimersByTimeAsync(31_000)
  expect(kept.read().blocks).toHaveLength(6)
  expect(kept.read().lists).toHaveLength(1)
})

test('a total is a lower bound only if its rows could not be read', async () => {
  await using dure = new Dure(new ReferenceStore(new ReferenceModel()))
  const mails = dure.queue('mails')
  await Promise.all(Array.from({ length: 1_000 }, () => mails.add('a job')))
  expect(await readBlockStatistics(dure.store)).toMatchObject({ jobs_waiting: 1_000, lower_bounds: [] })
  await mails.add('one more')
  expect(await readBlockStatistics(dure.store)).toMatchObject({
    jobs_waiting: 1_001,
    lower_bounds: [],
  })
  vi.spyOn(dure.store as ReferenceStore, 'count').mockRejectedValue(new Error('no leader'))
  expect((await readBlockStatistics(dure.store)).lower_bounds).toEqual(['jobs_waiting', 'dead_letters'])
})

test('many small queues are counted with a few reads', async () => {
  const store = new ReferenceStore(new ReferenceModel())
  const dure = new Dure(store)
  for (let queue = 0; queue < 50; queue++) await dure.queue(`queue-${queue}`).add('a job')
  const [range, count] = [vi.spyOn(store, 'range'), vi.spyOn(store, 'count')]
  expect(await readBlockStatistics(store)).toMatchObject({ jobs_waiting: 50, dead_letters: 0 })
  expect(range.mock.calls.length + count.mock.calls.length).toBeLessThan(20)
})

test('a backlog with large jobs does not hide the queues behind it', async () => {
  const store = new ReferenceStore(new ReferenceModel())
  const dure = new Dure(store)
  for (let job = 0; job < 12; job++) await dure.queue('films').add('x'.repeat(800_000))
  await dure.queue('mails').add('a job')
  expect(await readBlockStatistics(store)).toMatchObject({ jobs_waiting: 13, lower_bounds: [] })
})
