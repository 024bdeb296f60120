import { expect, test } from 'vitest'
import { testDure } from '../../../entries/testing.ts'
import { recordingLogger } from '../../core/testing/recording-logger.ts'
import type { SagaOptions } from '../saga.ts'

const MINUTE = 60_000
const perKey = { concurrency: 1 }

/** `define` returns a handle of a saga whose runs take a second, and `peak` the most that have run at a time. */
async function setUp() {
  const dure = await testDure({ logger: recordingLogger(), realWaitMs: 0 })
  let [running, peak] = [0, 0]
  const sync = async (): Promise<void> => {
    peak = Math.max(peak, ++running)
    await dure.sleep(1_000)
    running--
  }
  const define = (options: SagaOptions<string> = {}) =>
    dure.saga('sync', (steps, _tenant: string) => steps.step('sync', sync), {
      keepMs: 10 * MINUTE,
      ...options,
    })
  return { dure, define, peak: () => peak, [Symbol.asyncDispose]: () => dure.close() }
}

test('a saga with perKey and no key function refuses a run without a key', async () => {
  await using app = await setUp()
  const saga = app.define({ perKey })
  const message = 'the saga sync has perKey, but the run has no key'
  await expect(saga.start('acme', { id: 'a' })).rejects.toThrow(message)
  await expect(app.dure.transact((tx) => tx.start(saga, 'acme', { id: 'a' }))).rejects.toThrow(message)
})

test.for([
  { has: 'a key function', options: { key: (tenant: string) => tenant, perKey }, key: 'acme', peak: 1 },
  { has: 'only perKey', options: { perKey }, key: '(no key)', peak: 1 },
  { has: 'only stored limits', options: {}, key: '(no key)', peak: 1 },
  { has: 'an exemption', options: { key: () => undefined, perKey }, key: undefined, peak: 3 },
])('a worker with $has gives the key $key to runs that have none', async ({ options, key, peak }) => {
  await using app = await setUp()
  await (await app.define({ perKey }).work()).close()
  await app.define(options).work()
  const runs = await Promise.all(['a', 'b', 'c'].map((id) => app.define().start('acme', { id })))
  await app.dure.advance(MINUTE)
  const states = await Promise.all(runs.map((run) => run.state()))
  expect(states.map((run) => [run!.state, run!.key])).toEqual(runs.map(() => ['done', key]))
  expect(app.peak()).toBe(peak)
  if (key !== undefined) expect((await app.define().purge({ key })).runs).toBe(3)
})

test('the children of runs without a key obey the limits of their own saga', async () => {
  await using app = await setUp()
  const child = app.define({ perKey })
  const parent = app.dure.saga('parent', (steps) => steps.call('sync', child, 'acme'))
  await Promise.all([child.work(), parent.work()])
  const runs = await Promise.all(['a', 'b'].map((id) => parent.start(undefined, { id })))
  await app.dure.advance(MINUTE)
  for (const run of runs) await run.result({ waitMs: 0 })
  expect(app.peak()).toBe(1)
})

test('a run is stuck if the key function throws', async () => {
  await using app = await setUp()
  await app.define({ key: () => 42 as never, perKey }).work()
  const run = await app.define().start('acme', { id: 'a' })
  await app.dure.advance(1_000)
  expect([(await run.state())!.state, app.peak()]).toEqual(['stuck', 0])
})
