import assert from 'node:assert/strict'
import { once } from 'node:events'
import type { Dure } from '../../../src/entries/index.ts'
import { defineTheatre, type Effect, type Theatre } from './theatre.ts'
import { leaveQuestion, waitsFor } from './write-hotel.ts'
import { forever, hang, until } from './write-shop.ts'

/** Like `writeShop`, for the application of `defineTheatre`. */
export async function writeTheatre(newClient: () => Dure): Promise<void> {
  const dure = newClient()
  await Promise.all([
    writeAbortedSteps(dure),
    writeRepairedLoops(newClient),
    writeContinuingWorkers(dure),
    writeUnlistedResults(defineTheatre(dure, () => {})),
  ])
}

const reaches = (
  run: { readonly id: string; state(): Promise<{ state: string } | undefined> },
  state: string,
) => until(`${run.id} to be ${state}`, async () => (await run.state())?.state === state)

/** In each run, `mail` fails while `seats` runs, which then returns a partial result. */
async function writeAbortedSteps(dure: Dure): Promise<void> {
  const seen = new Set<string>()
  const { booking } = defineTheatre(dure, async (name, signal) => {
    const isRepetition = seen.has(name)
    seen.add(name)
    if (name.endsWith('/seats')) {
      if (isRepetition) throw new Error('the box office is down')
      await once(signal, 'abort')
      return 'some seats'
    }
    if (isRepetition) return
    await until('the parallel step', () => seen.has(name.replace('mail', 'seats')))
    throw new Error('the mail server is down')
  })
  await using _ = await booking.work()
  for (const id of ['retried', 'cancelled', 'repeating'])
    await reaches(await booking.start(undefined, { id }), 'stuck')
  assert.equal(await booking.get('repeating').retry(), true)
  await reaches(booking.get('repeating'), 'waiting')
}

async function writeRepairedLoops(newClient: () => Dure): Promise<void> {
  const decline: Effect = () => Promise.reject(new Error('the bank is down'))
  {
    const { basket } = defineTheatre(newClient(), decline, ['add', 'coupon', 'pay'])
    await using _ = await basket.work()
    for (const id of ['stuck', 'repaired']) {
      const run = await basket.start(undefined, { id })
      for (const item of ['stalls', 'circle']) await run.send('add', item)
      await leaveQuestion(run, 'pay', undefined, 'pay')
      await reaches(run, 'stuck')
    }
    const run = await basket.start(undefined, { id: 'retired' })
    await run.send('coupon', 'half price')
    await run.send('add', 'stalls')
    await waitsFor(run, 'input 3')
  }
  const { basket } = defineTheatre(newClient(), decline)
  {
    await using _ = await basket.work()
    const run = basket.get('retired')
    await run.send('add', 'circle')
    await reaches(run, 'stuck')
    assert.equal(await run.retry({ acceptChanges: true }), true)
    await waitsFor(run, 'input 4')
  }
  // No worker carries out this repair.
  assert.equal(await basket.get('repaired').retry({ from: 'input 2', keepMessages: true }), true)
}

/** The workers are killed while they run a step, and the only job of a key. */
async function writeContinuingWorkers(dure: Dure): Promise<void> {
  const options = { ifDisconnected: 'continue' } as const
  const rendering = Promise.withResolvers<void>()
  const { recording, encodings } = defineTheatre(dure, (name) => {
    if (!name.endsWith('/render')) return
    rendering.resolve()
    return forever
  })
  await recording.start(undefined, { id: 'crashed' })
  await recording.work(options)
  await rendering.promise
  await encodings.add('first act', { key: 'hamlet', idempotencyKey: 'first act' })
  await hang((handler) => encodings.work(handler, options))
}

/** The history drops the records of the first jobs, whose results stay for ten minutes. */
async function writeUnlistedResults({ tickets }: Theatre): Promise<void> {
  await using _ = await tickets.work(({ data }) => 10 * data)
  for (const seat of [1, 2, 3, 4])
    await (await tickets.add(seat, { idempotencyKey: `seat ${seat}` })).result()
  await until('the oldest records to be deleted', async () => (await tickets.countEnded()).done === 2)
}
