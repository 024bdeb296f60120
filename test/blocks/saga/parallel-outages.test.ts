import { expect, test } from 'vitest'
import type { Steps } from '../../../src/entries/index.ts'
import { fail, HOUR, MINUTE, range } from '../../support/virtual-dure.ts'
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
  const saga = await deploy((steps: Steps) =>
    shapes[name]!((step) => steps.step(step, () => isDown && fail('503'))),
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

test('parallel steps in one outage are reported once, and their retries slow down', async () => {
  const { dure, deploy, logged } = await releases({ undoOn: [] })
  let calls = 0
  const saga = await deploy((steps) =>
    Promise.all(range(3).map((index) => steps.step(`mail ${index}`, () => ++calls && fail('503')))),
  )
  await saga.start(0, { id: 'a' })
  await dure.advance(HOUR)
  expect(logged('stuck')).toHaveLength(1)
  expect(calls).toBeLessThan(250)
})

test.for([
  { event: 'message', atMs: 5 * MINUTE, winner: 'unsubscribed', sent: [] },
  { event: 'message', atMs: HOUR, winner: 'unsubscribed', sent: ['welcome'] },
  { event: 'deadline', atMs: 5 * MINUTE, winner: 'late', sent: [] },
  { event: 'deadline', atMs: HOUR, winner: 'late', sent: ['welcome'] },
  { event: 'deadline', atMs: 3 * HOUR, winner: 'mails', sent: ['welcome', 'offer'] },
])('a $event after $atMs ms counts in a race whose other branch had an outage', async (expected) => {
  const { event, atMs } = expected
  const { dure, deploy, logged } = await releases({ undoOn: [] })
  const upAtMs = Date.now() + 5 * MINUTE
  const sent: string[] = []
  const saga = await deploy(async (steps) => {
    const send = (name: string) =>
      steps.step(name, () => (Date.now() < upAtMs ? fail('503') : sent.push(name)))
    const { name } = await steps.race('campaign', {
      async mails() {
        await steps.step('render', () => true)
        await send('welcome')
        await steps.sleep('pause', 2 * HOUR)
        await send('offer')
      },
      unsubscribed: () => steps.receive('unsubscribe'),
      late: () => steps.sleep('deadline', event === 'deadline' ? atMs : 9 * HOUR),
    })
    await steps.sleep('afterwards', HOUR)
    return name
  })
  const run = await saga.start(0, { id: 'a' })
  await dure.advance(atMs)
  expect((await saga.checkReplay()).problems).toEqual([])
  if (event === 'message') await run.send('unsubscribe')
  await dure.advance(4 * HOUR)
  expect({ event, atMs, winner: await run.result(), sent }).toEqual(expected)
  expect(logged('stuck')).toHaveLength(1)
})

test('a deadline that wins during an outage compensates the branch that had failed', async () => {
  const { dure, deploy } = await releases({ undoOn: [TooLate] })
  const undone: string[] = []
  const saga = await deploy((steps) =>
    steps.race('booking', {
      async book() {
        await steps.step('room', () => true, { undo: () => undone.push('room') })
        await steps.step('pay', () => fail('503'), { undo: () => undone.push('pay') })
      },
      late: () => steps.sleep('deadline', 5 * MINUTE).then(() => Promise.reject(new TooLate())),
    }),
  )
  const run = await saga.start(0, { id: 'a' })
  await dure.advance(30 * MINUTE)
  expect([await stateOf(run), undone]).toEqual(['undone', ['pay', 'room']])
})
