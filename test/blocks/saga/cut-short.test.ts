import { expect, test } from 'vitest'
import { HOUR, MINUTE } from '../../support/virtual-dure.ts'
import { type Body, releases, stateOf } from './releases.ts'

test('an undo finds the result in its variable if a retry could not repeat the step that was cut short', async () => {
  const { dure, deploy } = await releases({ undoOn: [] })
  const undone: unknown[] = []
  let calls = 0
  const book = async ({ signal }: { readonly signal: AbortSignal }) => {
    calls++
    await dure.sleep(5_000)
    return signal.aborted ? 'partial booking' : 'booking'
  }
  const trip: Body = (steps) => {
    let booking: string | undefined
    return Promise.all([
      steps
        .step('book', book, { undo: () => void undone.push(booking) })
        .then((result) => (booking = result)),
      steps.step('notify', () => dure.sleep(1_000).then(() => Promise.reject(new Error('down'))), {
        attempts: 1,
      }),
    ])
  }
  const run = await (await deploy(trip)).start(0, { id: 'a' })
  await dure.advance(MINUTE)

  // The retry reopens the step, but this release fails before it gets there.
  await deploy(() => Promise.reject(new TypeError('a bug')))
  await run.retry()
  await dure.advance(MINUTE)
  await run.cancel()
  await deploy(trip)
  await dure.advance(HOUR)
  expect([calls, undone, await stateOf(run)]).toEqual([1, ['partial booking', undefined], 'undone'])
})

class SoldOut extends Error {}

/** Returns a run whose step `book` was cut short, and whose retry has called `repeat` in its place. */
async function retried(repeat: () => never, { hasFallback = false, hasUndo = true } = {}) {
  const { dure, deploy, logged } = await releases({ undoOn: [SoldOut] })
  const undone: string[] = []
  let isRetried = false
  const book = async ({ signal }: { readonly signal: AbortSignal }) => {
    if (isRetried) repeat()
    await dure.sleep(5_000)
    return signal.aborted ? 'partial booking' : 'booking'
  }
  const notify = async () => {
    await dure.sleep(1_000)
    if (!isRetried) throw new Error('down')
  }
  const trip: Body = async (steps) => {
    let booking: string | undefined
    const undoOf = (step: string) => () => void undone.push(`${step}: ${booking}`)
    await steps.step('quote', () => {}, { undo: undoOf('quote') })
    await Promise.all([
      steps
        .step('book', book, { attempts: 2, backoffMs: 10_000, ...(hasUndo && { undo: undoOf('book') }) })
        .catch((error) => (hasFallback ? 'waiting list' : Promise.reject(error)))
        .then((result) => (booking = result)),
      steps.step('notify', notify, { attempts: 1 }),
    ])
    await steps.step('pay', () => {}, { undo: undoOf('pay') })
    throw new SoldOut()
  }
  const run = await (await deploy(trip)).start(0, { id: 'a' })
  await dure.advance(MINUTE)
  isRetried = true
  await run.retry()
  return { dure, run, undone, logged }
}

const BOTH_PARTIAL = ['book: partial booking', 'book: undefined', 'quote: partial booking']

const throwing = (error: Error) => (): never => {
  throw error
}

test.for([
  { when: 'during the backoff of its repetition', afterMs: 2_000 },
  { when: 'after the last attempt of its repetition', afterMs: 14_000 },
])('an undo finds the earlier result in its variable if the run is cancelled $when', async ({ afterMs }) => {
  const { dure, run, undone } = await retried(throwing(new Error('down')))
  await dure.advance(afterMs)
  await run.cancel()
  await dure.advance(MINUTE)
  expect([undone, await stateOf(run)]).toEqual([BOTH_PARTIAL, 'undone'])
})

test('an undo finds the earlier result in its variable if the repetition has a business error', async () => {
  const { dure, run, undone } = await retried(throwing(new SoldOut()))
  await dure.advance(MINUTE)
  expect([undone, await stateOf(run)]).toEqual([BOTH_PARTIAL, 'undone'])
})

test('an undo finds the earlier result in its variable if the run is retried from an earlier step', async () => {
  const { dure, run, undone } = await retried(throwing(new Error('down')))
  await dure.advance(14_000)
  await run.retry({ from: 'quote' })
  await dure.advance(1_000)
  expect(undone).toEqual(BOTH_PARTIAL)
})

test('the undos of other steps see how the function has handled a failed repetition', async () => {
  const { dure, undone } = await retried(throwing(new SoldOut()), { hasFallback: true })
  await dure.advance(MINUTE)
  expect(undone).toEqual([
    'pay: waiting list',
    'book: partial booking',
    'book: waiting list',
    'quote: waiting list',
  ])
})

test('an undo finds the earlier result of a step that has no undo of its own', async () => {
  const { dure, undone } = await retried(throwing(new SoldOut()), { hasUndo: false })
  await dure.advance(MINUTE)
  expect(undone).toEqual(['quote: partial booking'])
})

test('a compensation warns that a failed repetition may have had further effects', async () => {
  const { dure, logged } = await retried(throwing(new SoldOut()))
  await dure.advance(MINUTE)
  expect(logged('returned-after-abort')).toMatchObject([{ step: 'book' }])
})

test.for([
  { command: 'cancel', hasUndo: true, expected: { seats: [4, 20], released: [20] } },
  { command: 'cancel', hasUndo: false, expected: { seats: [4, 2], released: [] } },
  { command: 'stop', hasUndo: true, expected: { seats: [4, 2], released: [] } },
] as const)(
  '$command during a repetition, with hasUndo: $hasUndo',
  async ({ command, hasUndo, expected }) => {
    const { dure, deploy } = await releases({ undoOn: [] })
    const seen = { seats: [] as number[], released: [] as unknown[] }
    const reserve = async ({ signal }: { readonly signal: AbortSignal }) => {
      let seats = 0
      for (; seats < 20 && !signal.aborted; seats++) await dure.sleep(1_000)
      seen.seats.push(seats)
      return seats
    }
    const undo = ({ result }: { readonly result?: number | undefined }) => void seen.released.push(result)
    const notify = () => dure.sleep(3_500).then(() => Promise.reject(new Error('down')))
    const saga = await deploy((steps) =>
      Promise.all([
        steps.step('reserve', reserve, hasUndo ? { undo } : {}),
        steps.step('notify', notify, { attempts: 1 }),
      ]),
    )
    const run = await saga.start(0, { id: 'a' })
    await dure.advance(MINUTE)
    await run.retry()
    await dure.advance(1_500)
    await run[command]()
    await dure.advance(MINUTE)
    expect(seen).toEqual(expected)
  },
)
