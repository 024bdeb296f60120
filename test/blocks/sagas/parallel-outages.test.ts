import { expect, test } from 'vitest'
import type { Steps } from '../../../src/entries/index.ts'
import { fail, HOUR, MINUTE, range } from '../jobs/helpers.ts'
import { limitOf, releases, stateOf } from './releases.ts'

class TooLate extends Error {}

type Send = (name: string) => Promise<unknown>

const shapes: Readonly<Record<string, (send: Send) => Promise<unknown>>> = {
  'Promise.all': (send) => Promise.all(['mail', 'sms'].map(send)),
  'a semaphore': (send) => {
    const limit = limitOf(3)
    return Promise.all(range(10).map((index) => limit(() => send(`mail ${index}`))))
  },
  'a semaphore and Promise.allSettled': async (send) => {
    const limit = limitOf(2)
    const sends = range(5).map((index) => limit(() => send(`mail ${index}`)))
    await Promise.allSettled(sends)
    await Promise.all(sends)
  },
  'a pool of loops': (send) => {
    const names = range(8).map((index) => `mail ${index}`)
    const loop = async () => {
      while (names.length > 0) await send(names.shift()!)
    }
    return Promise.all([loop(), loop(), loop()])
  },
}

test.for(Object.keys(shapes))('steps that run in parallel in %s recover from an outage', async (name) => {
  const { dure, deploy } = await releases({ undoOn: [] })
  let isDown = true
  // With allSettled, a step that succeeds after another has failed permanently counts as cleanup.
  const attempts = name.includes('allSettled') ? 1 : 5
  const saga = await deploy((steps: Steps) =>
    shapes[name]!((step) => steps.step(step, () => isDown && fail('503'), { attempts })),
  )
  const runs = await Promise.all(range(5).map((id) => saga.start(0, { id: `${id}` })))
  await dure.advance(10 * MINUTE)
  expect((await saga.checkReplay()).problems).toEqual([])
  isDown = false
  await dure.advance(HOUR)
  expect(await Promise.all(runs.map(stateOf))).toEqual(Array(5).fill('done'))
})

test('a business error in one branch compensates a run whose other branch is in an outage', async () => {
  const { dure, deploy } = await releases({ undoOn: [TooLate] })
  const saga = await deploy((steps) =>
    Promise.all([
      steps.step('mail', () => fail('503')),
      steps.sleep('deadline', 2 * MINUTE).then(() => Promise.reject(new TooLate())),
    ]),
  )
  const run = await saga.start(0, { id: 'a' })
  await dure.advance(30 * MINUTE)
  expect(await stateOf(run)).toBe('undone')
})
