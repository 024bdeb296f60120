import { describe, expect, test, vi } from 'vitest'
import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import { undoAlways } from '../../../src/blocks/saga/testing/undo-always.ts'
import { type Around, open } from '../../../src/entries/index.ts'
import { crashTest, type TestDure, testDure } from '../../../src/entries/testing.ts'
import { handlerKinds } from '../../support/block-suites/around-suite.ts'

const openWith = (around: Around, logger = recordingLogger()): Promise<TestDure> =>
  testDure({ around, logger, realWaitMs: 0 })
const fail = (): never => {
  throw new Error('no tenant')
}

const faults: readonly { what: string; around: Around; runs: number; error: string }[] = [
  { what: 'throws before next', around: fail, runs: 0, error: 'no tenant' },
  { what: 'throws after next', around: (_, next) => next().then(fail), runs: 1, error: 'no tenant' },
  { what: 'never calls next', around: () => 'done', runs: 0, error: 'without calling next' },
  {
    what: 'calls next twice',
    around: (_, next) => Promise.allSettled([next(), next()]),
    runs: 1,
    error: 'next twice',
  },
]

describe.for(Object.keys(handlerKinds))('%s', (kind) => {
  test.for(faults)('the attempt fails if around $what', async ({ around, runs, error }) => {
    const { call, start } = handlerKinds[kind]!
    const [logger, handler] = [recordingLogger(), vi.fn()]
    let calls = 0
    await using dure = await openWith(
      (own, next) => (own.kind === call.kind && ++calls === 1 ? around(own, next) : next()),
      logger,
    )
    await start(dure, 'a', handler)
    await dure.advance(2_500)
    expect(logger.entries.map(({ message }) => message).join()).toContain(error)
    expect(calls).toBe(2)
    expect(handler).toHaveBeenCalledTimes(runs + 1)
  })
})

test('around sees a result, but can neither replace nor mutate it', async () => {
  const seen: number[] = []
  await using dure = await openWith(async ({ ids }, next) => {
    const result = await next()
    const list = ids ? (result as { value: number[] }[])[0]!.value : (result as number[])
    return seen.push(list.pop()!)
  })
  const [single, batched] = [dure.queue<number, number[]>('single'), dure.queue<number, number[]>('batched')]
  const saga = dure.saga('s', (steps) => steps.step('a', () => [3]))
  await Promise.all([
    single.work(() => [1]),
    batched.workMany(() => Promise.allSettled([[2]]), { size: 2 }),
    saga.work(),
  ])
  const started = [await single.add(0), await batched.add(0), await saga.start(0, { id: 'a' })]
  expect(await Promise.all(started.map((each) => each.result()))).toEqual([[1], [2], [3]])
  expect(seen.sort()).toEqual([1, 2, 3])
})

test("the attempt waits for a handler that around does not await, and keeps that handler's error", async () => {
  const logger = recordingLogger()
  await using dure = await openWith((_, next) => [next(), fail()], logger)
  const queue = dure.queue('q')
  await queue.work(() => dure.sleep(500).then(() => Promise.reject(new Error('own'))), { attempts: 1 })
  const job = queue.get((await queue.add(1)).id)
  await dure.advance(499)
  expect(await job.state()).toMatchObject({ state: 'running' })
  await dure.advance(1)
  await expect(job.result()).rejects.toThrow('own')
  expect(logger.events()).toEqual(['hook-failed', 'dead-letter'])
})

test.for(['returned', 'timeoutMs'])('next starts no handler once the attempt is over: %s', async (cause) => {
  let late: Promise<unknown> | undefined
  await using dure: TestDure = await openWith((_, next) => {
    late = dure.sleep(200).then(next).catch(String)
    return cause === 'timeoutMs' && late
  })
  const [queue, handler] = [dure.queue('q'), vi.fn()]
  await queue.work(handler, { attempts: 1, timeoutMs: 100 })
  await queue.add(1)
  await dure.advance(1_000)
  expect(await late).toContain(cause)
  expect(handler).not.toHaveBeenCalled()
  expect(await queue.count()).toMatchObject({ failed: 1 })
})

test('a snooze is not an error for around, and still delays its job', async () => {
  const seen: unknown[] = []
  await using dure = await openWith(async ({ name }, next) => seen.push([name, await next()]))
  const [a, b, c] = [dure.queue('a'), dure.queue('b'), dure.queue('c')]
  await a.work((job) => job.snooze(500))
  await b.workMany(([job]) => job!.snooze(500), { size: 2 })
  await c.workMany((jobs) => Promise.allSettled(jobs.map(async (job) => job.snooze(500))), { size: 2 })
  for (const queue of [a, b, c]) {
    await queue.add(1)
    await dure.drain()
    expect(await queue.count()).toMatchObject({ delayed: 1 })
  }
  expect(seen).toEqual([
    ['a', undefined],
    ['b', undefined],
    ['c', [{ status: 'fulfilled' }]],
  ])
})

test("around sees neither suspensions, replays, nor Dure's own steps and compensations", async () => {
  const seen: string[] = []
  await using dure = await openWith(({ kind, name, step = '' }, next) => {
    seen.push(`${kind} ${name}/${step}`)
    return next().catch(() => seen.push('error'))
  })
  const undo = (): void => {}
  const queue = dure.queue('q')
  const child = dure.saga('child', (steps) => steps.step('a', () => 1, { undo }))
  const parent = dure.saga(
    'parent',
    async (steps) => {
      await steps.call('call', child, 1)
      await steps.jobs('none', queue, [])
      await steps.jobs('one', queue, [1], { undo })
      await steps.sleep('rest', 3_600_000)
      fail()
    },
    undoAlways,
  )
  await Promise.all([queue.work(() => {}), child.work(), parent.work(), parent.start(1, { id: 'p' })])
  await dure.advance(4_000_000)
  expect(seen).toEqual(['step child/a', 'job q/', 'undo parent/one', 'undo child/a'])
})

test('crashTest applies around in every process that it starts', async () => {
  const around = vi.fn<Around>((_, next) => next())
  const handler = vi.fn()
  const { runs } = await crashTest({
    around,
    pairs: 0,
    app: (dure) => dure.queue('q').work(handler),
    run: async (dure) => (await dure.queue('q').add(1)).result(),
    check: () => expect(around).toHaveBeenCalledTimes(handler.mock.calls.length),
  })
  expect(handler.mock.calls.length).toBeGreaterThan(runs)
})

test('around must be a function', async () => {
  const around = [] as never
  await expect(open({ directory: 'unused', around })).rejects.toThrow(/around is .*pass a function/)
  await expect(testDure({ around })).rejects.toThrow(/around is .*pass a function/)
})
