import { expect, test } from 'vitest'
import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import { rowKey } from '../../../src/blocks/queue/job-rows.ts'
import type { SagaOptions, Steps } from '../../../src/entries/index.ts'
import { testDure } from '../../../src/entries/testing.ts'
import { text, utf8 } from '../../../src/foundation/bytes.ts'

const MINUTE = 60_000
const DAY = 86_400_000

/** Starts a run that books seats, of which all but `A` fail until `fix` is called. */
async function trip(
  body: (book: (seats: string[], allSettled?: boolean) => Promise<unknown>, steps: Steps) => unknown,
  options: SagaOptions,
) {
  const logger = recordingLogger()
  const dure = await testDure({ logger })
  const booked: string[] = []
  let isBroken = true
  const queue = dure.queue<string, string>('seats')
  await queue.work(
    ({ data }) => {
      if (isBroken && data !== 'A') throw new Error('a bug')
      booked.push(data)
      return data
    },
    { attempts: 1 },
  )
  const undone: unknown[] = []
  const undo = ({ result }: { result?: unknown }) => {
    undone.push(result)
    booked.splice(0)
  }
  const saga = dure.saga(
    'trip',
    (steps) =>
      body((seats, allSettled) => steps.jobs('book', queue, seats, { undo, allSettled } as never), steps),
    options,
  )
  await saga.work()
  const run = await saga.start(null, { id: 't-1' })
  await dure.advance(MINUTE)
  const letters = async () => {
    const all = []
    for await (const letter of queue.deadLetters()) all.push(letter)
    return all
  }
  /** Replays the dead letters one by one, and returns how many were not refused. */
  const replayEach = async () => {
    const results = await Promise.allSettled((await letters()).map((letter) => letter.replay()))
    return results.filter(({ status }) => status === 'fulfilled').length
  }
  const fix = () => void (isBroken = false)
  return {
    dure,
    logger,
    queue,
    saga,
    run,
    booked,
    undone,
    letters,
    replayEach,
    fix,
    [Symbol.asyncDispose]: () => dure.close(),
  }
}

test('the dead letter of a compensated run is not replayed, and is removed with the run', async () => {
  await using app = await trip((book) => book(['A', 'B']), { onError: () => 'undo', keepMs: DAY })
  const { dure, queue, letters } = app
  app.fix()
  const [letter] = await letters()
  expect(letter!.sagaRun).toEqual({ saga: 'trip', id: 't-1' })
  expect(await queue.replayDeadLetters()).toBe(0)
  expect(app.logger.events()).toContain('job-not-replayed')
  const refusal = { code: 'invalid', message: expect.stringContaining('saga run trip/t-1') }
  await expect(letter!.replay()).rejects.toMatchObject(refusal)
  await expect(queue.get(letter!.id).retry()).rejects.toMatchObject(refusal)
  await dure.advance(MINUTE)
  expect([app.booked, (await letters()).length]).toEqual([[], 1])
  await dure.advance(2 * DAY)
  expect(await letters()).toEqual([])
})

test('a replay of all dead letters passes over those of a compensated run, which can be discarded', async () => {
  const seats = Array.from({ length: 12 }, (_, at) => `B${at}`)
  await using app = await trip((book) => book(seats, true), {})
  await app.run.cancel()
  await app.queue.add('C')
  await app.dure.advance(60 * MINUTE)
  app.fix()
  expect(await app.queue.replayDeadLetters()).toBe(1)
  const logged = app.logger.entries.filter(({ event }) => event === 'job-not-replayed')
  expect([logged.length, logged.at(-1)!.message]).toEqual([
    11,
    'queue seats: 12 dead letters were not replayed',
  ])
  expect(await app.queue.discardDeadLetters()).toBe(12)
})

test('a step with allSettled and no undo leaves ordinary dead letters, which outlive its run', async () => {
  await using dure = await testDure({ logger: recordingLogger() })
  const queue = dure.queue<string>('mails')
  const sent: string[] = []
  let isBroken = true
  await queue.work(
    ({ data }) => {
      if (isBroken) throw new Error('the mail server is down')
      sent.push(data)
    },
    { attempts: 2 },
  )
  const saga = dure.saga(
    'newsletter',
    async (steps) => (await steps.jobs('send', queue, ['alice'], { allSettled: true })).length,
    { keepMs: DAY },
  )
  await saga.work()
  const run = await saga.start(null, { id: 'a' })
  await dure.advance(3 * DAY)
  isBroken = false
  expect([await run.state(), await queue.replayDeadLetters()]).toEqual([undefined, 1])
  await dure.advance(MINUTE)
  expect(sent).toEqual(['alice'])
})

test.each(['retry', 'retry from', 'restart'])('%s leaves no dead letter', async (how) => {
  await using app = await trip((book) => book(['A', 'B']), {
    onError: () => (how === 'restart' ? 'undo' : 'stuck'),
  })
  expect(await app.letters()).toHaveLength(1)
  app.fix()
  await (how === 'restart' ? app.run.restart() : app.run.retry(how === 'retry' ? {} : { from: 'book' }))
  await app.dure.advance(MINUTE)
  expect([await app.run.result(), app.booked, await app.letters()]).toEqual([['A', 'B'], ['A', 'B'], []])
})

test('a run that continues as new leaves the dead letters of its earlier generations', async () => {
  await using app = await trip(async (book, steps) => {
    await book(['B'], true)
    await steps.sleep('a day', DAY)
    return steps.continueAsNew()
  }, {})
  await app.dure.advance(3 * DAY + 60 * MINUTE)
  expect([(await app.run.state())!.generation, (await app.letters()).length]).toEqual([3, 4])
})

test.for(['this release', '0.4.0'])(
  'a retry of a stuck run uses the result of a replayed dead letter of %s',
  async (writer) => {
    await using app = await trip((book) => book(['A', 'B']), { onError: () => 'stuck' })
    if (writer === '0.4.0') {
      const key = rowKey('seats', 'dead', (await app.letters())[0]!.id)
      const stored = text((await app.dure.store.get(key)).value!)
      await app.dure.store.put(key, utf8(stored.replace(/,"sagaRun":\{.*?\}/, '')))
    }
    app.fix()
    expect(await app.replayEach()).toBe(1)
    await app.dure.advance(1_000)
    await app.run.retry()
    await app.dure.advance(MINUTE)
    expect([await app.run.result(), app.booked]).toEqual([
      ['A', 'B'],
      ['A', 'B'],
    ])
  },
)

test.for([0, 3 * DAY])('the dead letter of a completed run can be replayed after %i ms', async (afterMs) => {
  await using app = await trip((book) => book(['B', 'C'], true), { keepMs: DAY })
  await app.dure.advance(afterMs)
  app.fix()
  expect(await app.replayEach()).toBe(2)
  await app.dure.advance(MINUTE)
  expect(app.booked).toEqual(['B', 'C'])
})

test('the dead letter of a caught failure outlives its run', async () => {
  await using app = await trip((book) => book(['B']).catch(() => 'skipped'), { keepMs: DAY })
  await app.dure.advance(3 * DAY)
  expect([await app.run.state(), (await app.letters()).length]).toEqual([undefined, 1])
})

test('a compensation cancels a replayed job that has not run yet', async () => {
  await using app = await trip((book) => book(['A', 'B']), { onError: () => 'stuck' })
  await app.queue.pause()
  app.fix()
  expect(await app.replayEach()).toBe(1)
  await app.run.cancel()
  await app.dure.advance(MINUTE)
  await app.queue.resume()
  await app.dure.advance(MINUTE)
  expect([(await app.run.state())!.state, app.booked]).toEqual(['undone', []])
})

test('a replayed job that fails again still belongs to its run', async () => {
  await using app = await trip((book) => book(['B']), { onError: () => 'stuck' })
  expect(await app.replayEach()).toBe(1)
  await app.dure.advance(MINUTE)
  await app.run.cancel()
  await app.dure.advance(MINUTE)
  expect([await app.replayEach(), (await app.letters()).length]).toEqual([0, 1])
})

test('the compensation of a later run with the same id does not affect a dead letter', async () => {
  await using app = await trip((book) => book(['B'], true), { keepMs: DAY })
  await app.dure.advance(3 * DAY)
  const later = await app.saga.start(null, { id: 't-1' })
  await app.dure.advance(MINUTE)
  await later.cancel()
  await app.dure.advance(MINUTE)
  expect([(await app.letters()).length, await app.replayEach()]).toEqual([2, 1])
})

test.for([0, 2 * DAY])('undo sees a job that succeeded in a replay %i ms before', async (delayMs) => {
  await using app = await trip(
    async (book, steps) => [await book(['A', 'B'], true), await steps.receive('go')],
    {},
  )
  app.fix()
  await app.replayEach()
  await app.dure.advance(delayMs + 1_000)
  await app.run.cancel()
  await app.dure.advance(MINUTE)
  expect(app.undone).toEqual([['A', 'B'].map((value) => ({ status: 'fulfilled', value }))])
})

test('a dead job is not replayed while its run is stuck after a refund', async () => {
  const refundOnFailure: Parameters<typeof trip>[0] = (book, steps) =>
    book(['B']).catch(async (error) => {
      await steps.step('refund', () => {})
      throw error
    })
  await using app = await trip(refundOnFailure, { onError: () => 'stuck' })
  app.fix()
  const [letter] = await app.letters()
  await expect(letter!.replay()).rejects.toThrow('has run refund because of the failure')
})

test('replayDeadLetters skips the job of a run that has done something else instead', async () => {
  await using app = await trip(
    (book, steps) => book(['B']).catch(() => steps.step('take the train', () => {})),
    {},
  )
  app.fix()
  expect(await app.queue.replayDeadLetters()).toBe(0)
  await app.dure.advance(MINUTE)
  expect(app.booked).toEqual([])
  expect(JSON.stringify(app.logger.entries)).toContain('trip/t-1 may have handled its failure')
})
