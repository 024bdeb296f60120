import { expect, test, vi } from 'vitest'
import { inVirtualTime } from '../../../src/blocks/core/testing/in-virtual-time.ts'
import type { Steps } from '../../../src/entries/index.ts'
import { DAY, HOUR, MINUTE, range, start } from '../../support/virtual-dure.ts'

/** Starts a run, whose worker is then closed until `resume`. `hours` is the time since the start. */
async function suspended(body: (steps: Steps, app: App) => unknown) {
  const app = await open()
  const saga = app.dure.saga('plan', (steps) => body(steps, app), { undoOn: [] })
  const worker = await saga.work()
  const run = await saga.start(null, { id: 'a' })
  await app.dure.drain()
  await worker.close()
  return { ...app, run, resume: () => saga.work() }
}

type App = Awaited<ReturnType<typeof open>>

async function open() {
  const { dure } = await start()
  const term = dure.saga('term', (steps) => steps.sleep('term', 30 * DAY), { undoOn: [] })
  await term.work()
  const startMs = Date.now()
  return { dure, term, startMs, hours: () => Math.round((10 * (Date.now() - startMs)) / HOUR) / 10 }
}

test('after downtime, periodic branches keep their periods', async () => {
  const ticks: number[] = []
  const { dure, resume } = await suspended((steps, { hours }) => {
    const every = (name: string, periodMs: number) => async () => {
      for (let number = 0; ; number++) {
        await steps.sleep(`${name} wait ${number}`, periodMs)
        await steps.step(`${name} ${number}`, () => void (name === 'slow' && ticks.push(hours())))
      }
    }
    return steps.race('life', { fast: every('fast', HOUR), slow: every('slow', 1.5 * HOUR) })
  })
  await dure.advance(8 * HOUR)
  await resume()
  await dure.advance(5 * HOUR)
  expect(ticks).toEqual([8, 9.5, 11, 12.5])
})

test('a loop handles the messages from a downtime at once, beside a periodic timer', async () => {
  const handled: number[] = []
  const { dure, run, resume } = await suspended((steps, { hours }) =>
    steps.race('life', {
      async clock() {
        for (let number = 0; ; number++) await steps.sleep(`tick ${number}`, HOUR)
      },
      async listen() {
        for await (const { number } of steps.messages('in', ['note']))
          await steps.step(`note ${number}`, () => void handled.push(hours()))
      },
    }),
  )
  for (const _ of range(5)) await dure.advance(90 * MINUTE).then(() => run.send('note'))
  await dure.advance(30 * MINUTE)
  await resume()
  await dure.advance(2 * HOUR)
  expect(handled).toEqual([8, 8, 8, 8, 8])
})

test.for([
  ['a deadline', (steps: Steps) => steps.sleep('deadline', 5 * HOUR)],
  ['a message', (steps: Steps) => steps.receive('cancel')],
] as const)('after downtime, a branch that polls gets all its time before %s', async ([, rival]) => {
  const { dure, run, resume } = await suspended((steps) =>
    steps.race('delivery', {
      async poll() {
        for (const number of range(4)) {
          await steps.sleep(`wait ${number}`, HOUR)
          await steps.step(`check ${number}`, () => number)
        }
      },
      rival: () => rival(steps),
    }),
  )
  await dure.advance(5 * HOUR).then(() => run.send('cancel'))
  await dure.advance(3 * HOUR)
  await resume()
  await dure.advance(4 * HOUR)
  expect(await run.result({ waitMs: 0 })).toMatchObject({ name: 'poll' })
})

test('after downtime, the sleeps of a loop get their time before a deadline', async () => {
  const { dure, run, resume } = await suspended((steps) =>
    steps.race('vote', {
      async approved() {
        for await (const _ of steps.messages('votes', ['yes'])) break
        for (const number of range(2)) await steps.sleep(`cool off ${number}`, HOUR)
      },
      late: () => steps.sleep('deadline', 5 * HOUR),
    }),
  )
  await dure.advance(HOUR).then(() => run.send('yes'))
  await dure.advance(7 * HOUR)
  await resume()
  await dure.advance(3 * HOUR)
  expect(await run.result({ waitMs: 0 })).toMatchObject({ name: 'approved' })
})

test('a loop that has ended does not change how a later race catches up', async () => {
  const { dure, run, resume } = await suspended(async (steps) => {
    for await (const _ of steps.messages('cart', ['add'], { waitMs: 0 }));
    return steps.race('pay', {
      async late() {
        for (const number of range(3)) await steps.sleep(`reminder ${number}`, HOUR)
      },
      paid: () => steps.receive('paid'),
    })
  })
  await dure.advance(5 * HOUR).then(() => run.send('paid'))
  await resume()
  await dure.advance(3 * HOUR)
  expect(await run.result({ waitMs: 0 })).toMatchObject({ name: 'late' })
})

test('a child that began late does not delay the messages that are sent later', async () => {
  const { dure, run, resume, hours } = await suspended((steps, { term }) =>
    steps.race('life', {
      work: () => steps.receive('go').then(() => steps.call('term', term, null)),
      async listen() {
        for await (const message of steps.messages('in', ['status'])) await message.reply('ok')
      },
    }),
  )
  await run.send('go')
  await dure.advance(MINUTE).then(() => run.send('status'))
  await dure.advance(2 * HOUR - MINUTE)
  await resume()
  await dure.advance(HOUR)
  const answeredAt = run.ask('status').then(hours)
  await dure.advance(3 * HOUR)
  expect(await answeredAt).toBe(3)
})

test.for([0, 1])('timers in the past do not put generation %i behind', async (generation) => {
  const { dure, hours } = await open()
  const began: number[] = []
  const exportAt = async (steps: Steps, days: number) => {
    await steps.sleepUntil(`due ${days}`, Date.now() - days * DAY)
    const run = () => {
      began.push(hours())
      return dure.sleep(30 * MINUTE)
    }
    await steps.step(`export ${days}`, run, { timeoutMs: HOUR })
  }
  const saga = dure.saga(
    'exports',
    async (steps, left: number) => {
      if (left > 0) await steps.sleep('earlier', 5 * DAY).then(() => steps.continueAsNew(0))
      await Promise.all([1, 2, 3].map((days) => exportAt(steps, days)))
    },
    { undoOn: [] },
  )
  await saga.work()
  await saga.start(generation, { id: 'a' })
  await dure.advance(6 * DAY)
  expect(began).toEqual(range(3).map(() => generation * 120))
})

test('timers that are due together are stored concurrently, so that an engine can batch them', async () => {
  const { dure, run, resume } = await suspended((steps) =>
    Promise.all(range(300).map((index) => steps.sleep(`wait ${index}`, HOUR + index))),
  )
  await dure.advance(2 * HOUR)
  const commit = dure.store.commit.bind(dure.store)
  let [open, openMax] = [0, 0]
  vi.spyOn(dure.store, 'commit').mockImplementation((...args) => {
    openMax = Math.max(openMax, ++open)
    return commit(...args).finally(() => open--)
  })
  await resume()
  await dure.advance(MINUTE)
  expect(await run.result({ waitMs: 0 })).toHaveLength(300)
  expect(openMax).toBeGreaterThanOrEqual(100)
})

test.for(['shutdown', 'crash'])('a long step that is repeated after a %s holds back no message', (end) =>
  inVirtualTime(async ({ start, sleep }) => {
    const seen: string[] = []
    const body = async (steps: Steps) => {
      await steps.step('prepare', () => {})
      await Promise.all([
        steps.step('export', () => sleep(10 * MINUTE), { timeoutMs: HOUR }),
        steps.receive('note').then(() => steps.step('react', () => seen.push('note'))),
      ])
    }
    const first = start()
    const worker = await first.dure.saga('s', body).work()
    const saga = start().dure.saga('s', body)
    const run = await saga.start(undefined, { id: 'a' })
    await sleep(5 * MINUTE)
    if (end === 'crash') first.kill()
    else await worker.close({ timeoutMs: 100 })
    await run.send('note')
    await sleep(5_000)
    await saga.work()
    await sleep(MINUTE)
    expect(seen).toEqual(['note'])
  }),
)
