import { expect, test, vi } from 'vitest'
import { text } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { KeyValueStore } from '../../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { sessionKey } from '../../core/claim/session-rows.ts'
import { inVirtualTime } from '../../core/testing/in-virtual-time.ts'
import { LINGER_MS } from './job-dispatcher.ts'

// The main scenarios are in `test/support/block-suites/remote-worker-suite.ts`, which runs on every engine.

const LOST = { ok: false, code: 'lease-lost' }
const error = new Error('no such box')

/** Intercepts the next commit that hands jobs to a remote worker, and runs it through `around`. */
function onHandover(
  store: KeyValueStore,
  around: <Result>(commit: () => Promise<Result>) => Promise<Result>,
): void {
  const commit = store.commit.bind(store)
  const spy = vi.spyOn(store, 'commit').mockImplementation((transaction, options) => {
    if (!transaction.operations.some(({ key }) => text(key).startsWith('+session\0')))
      return commit(transaction, options)
    spy.mockRestore()
    return around(() => commit(transaction, options))
  })
}

test('heartbeats keep a claim after the process that served it has died', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const [first, second] = [start(), start()]
    const queue = second.dure.queue<number, string>('q')
    const added = await queue.add(1)
    const jobs = await first.dure.queue('q').remote.claim({ leaseMs: 3_000 })
    first.kill()
    await using _worker = await queue.work(() => 'library')
    for (let beat = 0; beat < 60; beat++) {
      await sleep(1_000)
      expect(await queue.remote.heartbeat(jobs)).toMatchObject([{ ok: true }])
    }
    await queue.remote.complete([{ ...jobs[0]!, result: 'remote' }])
    expect(await added.result()).toBe('remote')
  }))

test('an ended lease is refused before any worker has recovered the job, which resumes from its progress', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const queue = start().dure.queue<number>('q')
    const { id } = await queue.add(1)
    const [job] = await queue.remote.claim({ leaseMs: 1_000 })
    await queue.remote.heartbeat([{ ...job!, progress: { line: 7 } }])
    await sleep(1_500)
    expect(await queue.remote.heartbeat([job!])).toMatchObject([LOST])
    expect(await queue.remote.complete([job!])).toMatchObject([LOST])
    expect(await queue.remote.fail([{ ...job!, error }])).toMatchObject([LOST])
    expect(await queue.remote.claim({ leaseMs: 1_000 })).toMatchObject([
      { attempt: 2, progress: { line: 7 } },
    ])
    expect(await queue.remote.claim({ attempts: 2, waitMs: 5_000 })).toEqual([])
    expect(await queue.get(id).state()).toMatchObject({
      state: 'failed',
      error: expect.stringContaining('stopped responding'),
    })
  }))

test('waiting polls get the jobs in the order of their arrival, and none twice', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const queue = start().dure.queue<number>('q')
    const polls = [2, 1, 1].map((max) => queue.remote.claim({ max, waitMs: 10_000 }))
    await sleep(1_000)
    await queue.addMany([1, 2, 3])
    expect((await Promise.all(polls)).map((jobs) => jobs.map(({ data }) => data))).toEqual([[1, 2], [3], []])
  }))

test('the largest batch is claimed, renewed and completed, also with large data', () =>
  inVirtualTime(async ({ start }) => {
    const queue = start().dure.queue<string>('q')
    const all = Array.from({ length: 256 }, (_, at) => String(at).padEnd(at < 4 ? 900_000 : 0))
    await queue.addMany(all, { idempotencyKey: (data) => data.trim() })
    const jobs = []
    while (jobs.length < all.length) jobs.push(...(await queue.remote.claim({ max: 256 })))
    const renewed = await queue.remote.heartbeat(jobs.map((job) => ({ ...job, progress: 1 })))
    expect([...renewed, ...(await queue.remote.complete(jobs))].filter(({ ok }) => ok)).toHaveLength(512)
    expect(await queue.count()).toMatchObject({ waiting: 0, running: 0 })
  }))

test('pause, expiry, debounce and the rate limit apply', () =>
  inVirtualTime(async ({ start, sleep, runtime }) => {
    const queue = start().dure.queue<string>('q')
    const { remote } = queue
    await queue.pause()
    const stale = await queue.add('stale', { expiresInMs: 500 })
    const debounce = { key: 'k', delayMs: 100 }
    for (const data of ['old', 'new']) await queue.add(data, { debounce })
    expect(await remote.claim({ waitMs: 1_000 })).toEqual([])
    await queue.resume()
    const jobs = await remote.claim({ max: 5 })
    expect(jobs).toMatchObject([{ data: 'new' }])
    await expect(stale.result()).rejects.toMatchObject({ code: 'job-expired' })
    await queue.add('next', { debounce })
    expect(await remote.claim({ waitMs: 1_000 })).toEqual([])
    await remote.complete(jobs)
    expect(await remote.claim({ waitMs: 5_000 })).toMatchObject([{ data: 'next', attempt: 1 }])
    await sleep(1)
    await queue.addMany(['a', 'b', 'c', 'd', 'e'])
    const startMs = runtime.clock.monotonicMs()
    for (let count = 0; count < 5;)
      count += (await remote.claim({ max: 5, waitMs: 100, perSecond: 1 })).length
    expect(runtime.clock.monotonicMs() - startMs).toBeGreaterThanOrEqual(3_000)
  }))

test('a stored schedule fires while the only worker is remote, whether it polls or is busy', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const queue = start().dure.queue<string>('q')
    await queue.schedules.put('tick', { everyMs: 50_000 }, 'tick', { overlap: 'allow' })
    const jobs = await queue.remote.claim({ waitMs: 60_000 })
    expect(jobs).toMatchObject([{ data: 'tick' }])
    for (let beat = 0; beat < 16; beat++) await sleep(10_000).then(() => queue.remote.heartbeat(jobs))
    expect(await queue.count()).toMatchObject({ waiting: 3, running: 1 })
  }))

test('a poll that is aborted during its handover returns its job without using an attempt', () =>
  inVirtualTime(async ({ start }) => {
    const { dure, store } = start()
    const queue = dure.queue<number>('q')
    await queue.add(1, { key: 'k' })
    const gone = new AbortController()
    onHandover(store, (commit) => commit().finally(() => gone.abort()))
    await expect(queue.remote.claim({ signal: gone.signal })).rejects.toMatchObject({ code: 'aborted' })
    expect(await queue.remote.claim({ waitMs: 1_000 })).toMatchObject([{ data: 1, attempt: 1 }])
  }))

test.for([true, false])('a handover without a response is resolved (applied: %s)', (isApplied) =>
  inVirtualTime(async ({ start }) => {
    const { dure, store } = start({ logger: undefined })
    const queue = dure.queue<number>('q')
    await queue.addMany([1, 2])
    onHandover(store, async (commit) => {
      if (isApplied) await commit()
      throw new DureError('timeout', 'no response', { outcome: 'unknown' })
    })
    const jobs = await queue.remote.claim({ max: 2 })
    expect(await queue.remote.complete(jobs)).toMatchObject([{ ok: true }, { ok: true }])
  }),
)

test('closing the client ends its polls, and keeps the claims that it has handed over', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const [server, other] = [start().dure, start().dure]
    await other.queue('q').add(1)
    const { remote } = server.queue('q')
    const jobs = await remote.claim()
    const poll = remote.claim({ waitMs: 60_000 }).catch((thrown: unknown) => thrown)
    await sleep(100)
    await server.close()
    expect(await poll).toMatchObject({ code: 'closed' })
    await expect(remote.claim()).rejects.toMatchObject({ code: 'closed' })
    expect(await other.queue('q').remote.complete(jobs)).toMatchObject([{ ok: true }])
  }))

test('nothing keeps running once no poll has come for a while', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure, store } = start()
    const queue = dure.queue<number>('q')
    await queue.schedules.put('tick', { everyMs: 10 * LINGER_MS }, 1)
    await queue.schedules.pause('tick')
    await queue.remote.claim()
    await sleep(LINGER_MS + 1)
    await queue.schedules.resume('tick')
    await sleep(20 * LINGER_MS)
    expect(await queue.count()).toMatchObject({ waiting: 0 })
    for await (const { key } of store.range(prefixRange(sessionKey('')))) expect.unreachable(text(key))
  }))

test('an attached job is confirmed together with the writes of a transaction, once', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    const [queue, state] = [dure.queue<number, string>('q'), dure.keyspace<number>('state')]
    const added = await queue.add(1)
    const [job] = await queue.remote.claim()
    const claim = await queue.remote.attach({ ...job!, result: 'done' })
    const write = (value: number) =>
      dure.transact((tx) => {
        tx.put(state, 'k', value)
        tx.confirm(claim)
      })
    await write(1)
    await expect(write(2)).rejects.toMatchObject({ code: 'lease-lost' })
    await expect(queue.remote.attach(job!)).rejects.toThrow('already completed')
    expect([await added.result(), (await state.get('k')).value]).toEqual(['done', 1])
  }))

test('a saga gets the results of jobs that a remote worker has completed', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    const queue = dure.queue<number, number>('q')
    const saga = dure.saga('double', (steps, all: number[]) => steps.jobs('all', queue, all))
    await using _worker = await saga.work()
    const run = await saga.start([1, 2], { id: 'run' })
    const jobs = await queue.remote.claim({ max: 2, waitMs: 10_000 })
    await queue.remote.complete(jobs.map((job) => ({ ...job, result: 2 * job.data })))
    expect(await run.result()).toEqual([2, 4])
  }))

test('the token of a library worker, and malformed arguments, are refused', () =>
  inVirtualTime(async ({ start }) => {
    const queue = start().dure.queue<number, unknown>('q')
    const { remote } = queue
    await using _worker = await queue.work((job) => remote.complete([job]))
    expect(await (await queue.add(1)).result()).toMatchObject([LOST])
    const job = { id: 'a', token: 1 }
    await expect(remote.claim({ max: 257 })).rejects.toThrow('use an integer from 1 to 256')
    await expect(remote.complete([job, job])).rejects.toThrow('twice')
    await expect(remote.complete([{ ...job, result: 'x'.repeat(1e6) }])).rejects.toThrow('cannot be stored')
    await expect(remote.fail([job])).rejects.toThrow('has no error')
    await expect(remote.heartbeat([{ id: 'a', token: 0.5 }])).rejects.toThrow('the token of job a')
  }))

test('a claim that the store does not serve in time may be retried', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure, store } = start({ logger: undefined })
    const queue = dure.queue<number>('q')
    await queue.add(1)
    const commit = store.commit.bind(store)
    vi.spyOn(store, 'commit').mockImplementationOnce(async (...args) => {
      await sleep(1_000)
      return commit(...args)
    })
    const refusal = { code: 'unavailable', outcome: 'failed', retryable: true }
    await expect(queue.remote.claim({ timeoutMs: 100 })).rejects.toMatchObject(refusal)
  }))

test('the first claim gets the job of a missed occurrence without waiting', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure, store } = start()
    await dure.queue('q').schedules.put('a', { everyMs: 60_000 }, 1)
    await sleep(60_000)
    const commit = store.commit.bind(store)
    vi.spyOn(store, 'commit').mockImplementation(async (transaction, options) => {
      if (transaction.operations.some(({ key }) => text(key).includes('cron-state'))) await sleep(20)
      return commit(transaction, options)
    })
    expect(await dure.queue('q').remote.claim()).toMatchObject([{ data: 1 }])
  }))

test('simultaneous heartbeats for the jobs of one claim conflict at most once each', () =>
  inVirtualTime(async ({ start }) => {
    const { dure, store } = start()
    const queue = dure.queue('q')
    await queue.addMany(Array(30).fill(0))
    const jobs = await queue.remote.claim({ max: 30 })
    const commit = vi.spyOn(store, 'commit')
    const progressOf = (at: number) => (at % 2 === 0 ? at : undefined)
    const results = await Promise.all(
      jobs.map(({ id, token }, at) => queue.remote.heartbeat([{ id, token, progress: progressOf(at) }])),
    )
    expect(results.flat().filter(({ ok }) => ok)).toHaveLength(30)
    expect(commit.mock.calls.length).toBeLessThan(60)
    for (const [at, { id }] of jobs.entries())
      expect((await queue.get(id).state())?.progress).toBe(progressOf(at))
  }))

test.for([
  { key: undefined, claimed: ['(no key)'] },
  { key: (number: number) => `tenant ${number % 2}`, claimed: ['tenant 0', 'tenant 1'] },
])('jobs that were added without a key obey the perKey of a remote worker: $claimed', ({ key, claimed }) =>
  inVirtualTime(async ({ start }) => {
    await start().dure.queue<number>('q').addMany([1, 2, 3, 4])
    const { remote } = start().dure.queue<number>('q', { key, perKey: { concurrency: 1 } })
    const jobs = []
    for (let poll = 0; poll < 3; poll++) jobs.push(...(await remote.claim({ max: 4, waitMs: 1_000 })))
    expect(jobs.map((job) => job.key).sort()).toEqual(claimed)
    expect(jobs.map((job) => job.attempt)).toEqual(claimed.map(() => 1))
  }),
)
