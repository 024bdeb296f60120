import { setTimeout } from 'node:timers/promises'
import { expect } from 'vitest'
import type { Dure, Job } from '../../src/entries/index.ts'
import { EMPTY, latch } from '../support/block-suites/queue-suite.ts'
import { eventually, waitMs } from '../support/waiting.ts'

const KEYS = ['a', 'b', 'c']
const JOBS_PER_ROUND = 6

/** Producers and workers of a release and of today share jobs with keys, debounce keys and idempotency keys, and sagas with keys. */
export async function mixedKeys(released: Dure, today: Dure): Promise<void> {
  await Promise.all([
    shareLimit([released, today], 1),
    shareLimit([released, today], 3),
    handOverJobs('upgrade', released, today),
    handOverJobs('rollback', today, released),
    handOverSaga('upgrade', released, today),
    handOverSaga('rollback', today, released),
  ])
}

/** The versions take turns to add the jobs of each key. Each version works alone, and then both work together. */
async function shareLimit(clients: readonly Dure[], concurrency: number): Promise<void> {
  const queues = clients.map((dure) =>
    dure.queue<number>(`limit-${concurrency}`, { perKey: { concurrency } }),
  )
  const keys = new Map(KEYS.map((key) => [key, { running: 0, peak: 0, done: [] as number[] }]))
  let gate = latch()
  const handler = async ({ key, data, attempt }: Job<number>) => {
    const state = keys.get(key!)!
    state.peak = Math.max(state.peak, ++state.running)
    await gate.opened
    await setTimeout(5)
    state.running--
    if (data % JOBS_PER_ROUND === 1 && attempt === 1) throw new Error('try again')
    state.done.push(data)
  }
  let added = 0
  const add = async (count: number) => {
    for (const end = added + count; added < end; added++)
      await Promise.all(KEYS.map((key, at) => queues[(added + at) % 2]!.add(added, { key })))
  }
  for (const working of [[queues[0]!], [queues[1]!], queues]) {
    gate = latch()
    await add(JOBS_PER_ROUND - 2)
    await using workers = new AsyncDisposableStack()
    using _open = gate
    // Together they have more slots than the keys allow, but one of two workers does not have enough.
    const options = { concurrency: (4 * concurrency) / working.length, backoffMs: 20 }
    for (const queue of working) workers.use(await queue.work(handler, options))
    await eventually(() => [...keys.values()].map(({ running }) => running)).toEqual(
      KEYS.map(() => concurrency),
    )
    gate.open()
    await add(2)
    for (const queue of queues) await eventually(() => queue.count()).toMatchObject(EMPTY)
  }
  for (const { peak, done } of keys.values()) {
    expect(peak).toBe(concurrency)
    if (concurrency > 1) done.sort((left, right) => left - right)
    expect(done).toEqual(Array.from({ length: added }, (_, n) => n))
  }
}

/** One version leaves a retry, a debounced job and a stored schedule, and the other version continues them. */
async function handOverJobs(name: string, from: Dure, to: Dure): Promise<void> {
  const queueOf = (dure: Dure) => dure.queue<string, string>(`${name}-jobs`, { perKey: { concurrency: 3 } })
  const [first, second] = [queueOf(from), queueOf(to)]
  const once = { key: 'acme', idempotencyKey: 'once' }
  const retried = await first.add('retried', once)
  {
    await using _ = await first.work(() => Promise.reject(new Error('no')), { backoffMs: 3_600_000 })
    await eventually(() => second.get(retried.id).state()).toMatchObject({ state: 'delayed' })
  }
  expect(await second.add('duplicate', once)).toMatchObject({ id: retried.id, isDuplicate: true })
  expect(await second.get(retried.id).retry()).toBe(true)
  const debounce = { key: 'page', delayMs: 50 }
  const draft = await first.add('draft', { debounce })
  expect((await second.add('final', { debounce })).id).toBe(draft.id)
  await first.schedules.put('tick', { everyMs: 500 }, 'tick', { key: 'acme' })

  await using _ = await second.work(({ data }) => data)
  expect([await retried.result({ waitMs }), await draft.result({ waitMs })]).toEqual(['retried', 'final'])
  expect((await first.add('duplicate', once)).isDuplicate).toBe(true)
  await eventually(() => first.schedules.get('tick')).toMatchObject({ lastJobId: expect.any(String) })
  expect(await first.result((await first.schedules.get('tick'))!.lastJobId!, { waitMs })).toBe('tick')
}

/** One version starts a child and a fan-out, and fails a step after its transaction has committed. The other version finishes the saga. */
async function handOverSaga(name: string, from: Dure, to: Dure): Promise<void> {
  const define = (dure: Dure) => {
    const charges = dure.keyspace<number>('charges')
    const squares = dure.queue<number, number>(`${name}-squares`)
    const child = dure.saga(`${name}-child`, async (_steps, input: string) => input)
    const charge = async ({ key }: { readonly key: string }) => {
      await dure.transact(
        async (tx) => tx.put(charges, name, ((await tx.get(charges, name)).value ?? 0) + 1),
        { idempotencyKey: key },
      )
      if (dure === from) throw new Error('try again')
      return (await charges.get(name)).value
    }
    const parent = dure.saga(`${name}-parent`, (steps) =>
      Promise.all([
        steps.call('child', child, 'called'),
        steps.jobs('squares', squares, [2, 3]),
        steps.step('charge', charge, { attempts: 1_000, backoffMs: 500 }),
        steps.receive('note'),
      ]),
    )
    return { charges, squares, child, parent }
  }
  const [first, second] = [define(from), define(to)]
  const run = await first.parent.start(undefined, { id: 'one', key: 'acme' })
  {
    await using _ = await first.parent.work()
    await eventually(() => first.squares.count()).toMatchObject({ waiting: 2 })
    await eventually(() => first.charges.get(name)).toMatchObject({ value: 1 })
  }
  await using _parents = await second.parent.work()
  await using _children = await second.child.work()
  await using _squares = await second.squares.work(({ data }) => data * data)
  await run.send('note', 'sent')
  expect(await run.result({ waitMs })).toEqual(['called', [4, 9], 1, 'sent'])
}
