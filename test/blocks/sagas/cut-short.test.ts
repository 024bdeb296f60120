import { expect, test } from 'vitest'
import { HOUR, MINUTE } from '../jobs/helpers.ts'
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
  expect([calls, undone, await stateOf(run)]).toEqual([1, ['partial booking'], 'undone'])
})
