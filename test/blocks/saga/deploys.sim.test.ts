import { expect, test } from 'vitest'
import * as z from 'zod'
import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import { undoAlways } from '../../../src/blocks/saga/testing/undo-always.ts'
import type { SagaOptions, Steps } from '../../../src/entries/index.ts'
import { testDure } from '../../../src/entries/testing.ts'

const MINUTE = 60_000
const DAY = 86_400_000

type Body = (steps: Steps, embed: (schema?: z.ZodType) => Promise<unknown>) => Promise<unknown>

const good: Body = async (steps, embed) => {
  await embed()
  await steps
    .step('optional', () => Promise.reject(new Error('down')), { attempts: 1 })
    .catch(() => 'skipped')
  return steps.receive('approval', { schema: z.string() })
}

/** Suspends a run under the good release, and returns a function that replaces the release. */
async function suspended() {
  const dure = await testDure({ logger: recordingLogger() })
  const calls: string[] = []
  const troubles: string[] = []
  let worker: AsyncDisposable | undefined
  const deploy = async (body: Body, options?: SagaOptions) => {
    await worker?.[Symbol.asyncDispose]()
    const saga = dure.saga(
      'ingest',
      (steps) =>
        body(steps, (schema) =>
          steps.step('embed', (): unknown => calls.push('embed'), {
            undo: () => calls.push('undo'),
            ...(schema && { schema }),
          }),
        ),
      { ...undoAlways, ...options },
    )
    worker = await saga.work({ onTrouble: ({ kind }) => troubles.push(kind) })
    return saga
  }
  const run = await (await deploy(good)).start(1, { id: 'a' })
  await dure.advance(1_000)
  return { dure, run, calls, troubles, deploy, [Symbol.asyncDispose]: () => dure.close() }
}

const bug = (): Promise<never> => Promise.reject(new TypeError('no options'))

const faulty: Readonly<Record<string, readonly [Body, SagaOptions?]>> = {
  'throws at once': [bug],
  'throws after an added sleep': [(steps) => steps.sleep('pause', 5_000).then(bug)],
  'throws after it has called every step': [
    (steps, embed) =>
      Promise.all([
        embed().then(bug),
        steps.step('optional', () => 1).catch(() => 0),
        steps.receive('approval'),
      ]),
  ],
  'no longer catches a failed step': [(steps, embed) => embed().then(() => steps.step('optional', () => 1))],
  'lacks a step with an undo': [(steps) => steps.receive('approval')],
  'has another input schema': [good, { schema: z.string() }],
  'has another result schema': [(_, embed) => embed(z.string()).catch(() => 'fallback')],
}

test.for(Object.keys(faulty))(
  'a run is reported, and continues by itself after a release that %s',
  async (name) => {
    await using app = await suspended()
    const { dure, run, deploy } = app
    const degraded = async () => (await dure.health()).workers.filter(({ state }) => state === 'degraded')
    await deploy(...faulty[name]!)
    await run.send('approval', 'yes')
    await dure.advance(10 * MINUTE)
    expect(await run.state()).toMatchObject({ state: 'stuck', error: expect.any(String) })
    expect(await degraded()).toMatchObject([{ kind: 'saga', name: 'ingest' }])
    await deploy(good)
    await dure.advance(2 * MINUTE)
    expect(await run.result({ waitMs: 0 })).toBe('yes')
    expect([app.calls, app.troubles, await degraded()]).toEqual([['embed'], ['stuck'], []])
  },
)

test.for(['retry', 'cancel'] as const)(
  '%s under a faulty release takes effect after the rollback',
  async (verb) => {
    await using app = await suspended()
    await app.deploy(bug)
    await app.run.send('approval', 'yes')
    await app.dure.advance(2 * MINUTE)
    expect(await app.run[verb]()).toBe(true)
    await app.dure.advance(2 * MINUTE)
    await app.deploy(good)
    await app.dure.advance(2 * MINUTE)
    expect([(await app.run.state())?.state, ...app.calls]).toEqual(
      verb === 'retry' ? ['done', 'embed'] : ['undone', 'embed', 'undo'],
    )
  },
)

test('a compensation gets past steps that were added behind steps.patched', async () => {
  await using app = await suspended()
  await app.deploy(async (steps, embed) => {
    if (await steps.patched('added')) await steps.step('added', () => app.calls.push('added'), { undo: bug })
    return good(steps, embed)
  })
  await app.run.cancel()
  await app.dure.advance(1_000)
  expect([(await app.run.state())?.state, ...app.calls]).toEqual(['undone', 'embed', 'undo'])
})

test('a run is compensated for an error after its wait, although a step was removed', async () => {
  await using app = await suspended()
  await app.deploy((steps, embed) =>
    embed()
      .then(() => steps.receive('approval'))
      .then(bug),
  )
  await app.run.send('approval', 'no')
  await app.dure.advance(MINUTE)
  expect(app.calls).toEqual(['embed', 'undo'])
})

test('an added step that fails holds the run, which is compensated only if an operator accepts the change', async () => {
  await using app = await suspended()
  await app.deploy((steps, embed) => embed().then(() => steps.step('added', bug, { attempts: 2 })))
  await app.run.send('approval', 'no')
  await app.dure.advance(10 * MINUTE)
  expect([(await app.run.state())?.state, ...app.calls]).toEqual(['stuck', 'embed'])
  await app.run.retry({ acceptChanges: true })
  await app.dure.advance(MINUTE)
  expect(app.calls).toEqual(['embed', 'undo'])
})

test.for([false, true])(
  'a message that one release refuses is received by the next (in a race: %s)',
  async (isRace) => {
    await using app = await suspended()
    const release =
      (schema: z.ZodType): Body =>
      async (steps, embed) => {
        await embed()
        await steps.step('optional', () => 1).catch(() => 'skipped')
        const sent = () => steps.receive('approval', { schema })
        return isRace
          ? (await steps.race('race', { sent, late: () => steps.sleep('late', DAY) })).value
          : sent()
      }
    await app.deploy(release(z.number()))
    for (const message of [false, false, 'yes']) await app.run.send('approval', message)
    await app.dure.advance(5 * MINUTE)
    await app.deploy(release(z.string()))
    await app.dure.advance(2 * MINUTE)
    expect(await app.run.result({ waitMs: 0 })).toBe('yes')
  },
)

test('a parent waits for the compensation of a child whose workers are away for days', async () => {
  await using dure = await testDure()
  const undone: string[] = []
  const child = dure.saga('child', (steps) => steps.step('pay', () => 1, { undo: () => undone.push('pay') }))
  const parent = dure.saga('parent', (steps) => steps.call('child', child, undefined))
  const [childWorker, parentWorker] = [await child.work(), await parent.work()]
  const run = await parent.start(undefined, { id: 'a' })
  await dure.advance(MINUTE)
  await childWorker.close()
  await run.cancel()
  await dure.advance(MINUTE)
  await parentWorker.close()
  await dure.advance(2 * DAY)
  await parent.work()
  await dure.advance(MINUTE)
  await child.work()
  await dure.advance(5 * MINUTE)
  expect([(await run.state())?.state, undone]).toEqual(['undone', ['pay']])
})
