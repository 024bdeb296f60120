import { expect, test } from 'vitest'
import { undoAlways } from '../../../src/blocks/saga/testing/undo-always.ts'
import type { Steps } from '../../../src/entries/index.ts'
import { fail, HOUR, MINUTE } from '../../support/virtual-dure.ts'
import { releases, stateOf } from './releases.ts'

test('a restart keeps the key of a step that was not compensated, and renews the others', async () => {
  const { dure, deploy } = await releases(undoAlways)
  const [rooms, charges] = [new Set<string>(), new Set<string>()]
  let losesResponses = true
  const saga = await deploy(async (steps) => {
    await steps.step('room', ({ key }) => rooms.add(key).size, { undo() {} })
    await steps.step('pay', ({ key }) => charges.add(key) && losesResponses && fail('504'), { attempts: 5 })
  })
  const run = await saga.start(0, { id: 'a' })
  for (const isLast of [false, true]) {
    await dure.advance(5 * MINUTE)
    losesResponses = !isLast
    await saga.retryMany({ state: 'undone' })
  }
  await dure.advance(MINUTE)
  expect([await stateOf(run), rooms.size, charges.size]).toEqual(['done', 3, 1])
})

test.for(['catch', 'finally'])('no plain retry passes over a refund in a %s block', async (block) => {
  const { dure, deploy } = await releases({ undoOn: [] })
  let isBroken = true
  let balance = 0
  const saga = await deploy(async (steps) => {
    await steps.step('pay', () => (balance += 50))
    let isShipped = false
    const refund = () => steps.step('refund', () => (balance -= 50))
    try {
      isShipped = await steps.step('ship', () => !isBroken || fail('a bug'), { attempts: 1 })
    } catch (error) {
      if (block === 'catch') await refund()
      throw error
    } finally {
      if (block === 'finally' && !isShipped) await refund()
    }
  })
  const run = await saga.start(0, { id: 'a' })
  await dure.advance(1_000)
  isBroken = false
  await dure.advance(HOUR)
  await expect(run.retry()).rejects.toThrow(/ran refund after that failure.*retry with `from`/)
  await expect(run.skip('ship')).rejects.toThrow(/ran refund after that failure/)
  await saga.retryMany({ state: 'stuck' }).catch(() => {})
  await dure.advance(MINUTE)
  expect([await stateOf(run), balance]).toEqual(['stuck', 0])
  await run.retry({ from: 'pay' })
  await dure.advance(MINUTE)
  expect([await stateOf(run), balance]).toEqual(['done', 50])
})

test('a step that ran beside the failed one does not prevent a retry', async () => {
  const { dure, deploy } = await releases({ undoOn: [] })
  let isBroken = true
  const saga = await deploy((steps) =>
    Promise.all([
      steps.step('ship', () => !isBroken || fail('a bug'), { attempts: 2 }),
      steps.step('invoice', () => 'sent').then(() => steps.step('mail', () => 'sent')),
    ]),
  )
  const run = await saga.start(0, { id: 'a' })
  await dure.advance(10_000)
  isBroken = false
  await run.retry()
  await dure.advance(5 * MINUTE)
  expect(await run.result({ waitMs: 0 })).toEqual([true, 'sent'])
})

test('a fix that replaces the failed step needs acceptChanges, because that step may have had its effect', async () => {
  const { dure, deploy } = await releases({ onError: () => 'stuck' })
  const order = (name: string, ship: () => string) => (steps: Steps) =>
    steps.step('pay', () => 1).then(() => steps.step(name, ship, { attempts: 1 }))
  const run = await (await deploy(order('ship', () => fail('a bug')))).start(0, { id: 'a' })
  await dure.advance(MINUTE)
  await deploy(order('ship by post', () => 'shipped'))
  await run.retry()
  await dure.advance(MINUTE)
  expect((await run.state())?.error).toContain('begins the new step ship by post')
  await run.retry({ acceptChanges: true })
  await dure.advance(MINUTE)
  expect(await run.result({ waitMs: 0 })).toBe('shipped')
})

test('an operator can keep the effect of a catch block for one run, but not in bulk', async () => {
  const { dure, deploy } = await releases({ undoOn: [] })
  let isBroken = true
  const saga = await deploy((steps) =>
    steps
      .step('ship', () => isBroken && fail('a bug'), { attempts: 1 })
      .catch((error) => steps.step('notify', () => true).then(() => Promise.reject(error))),
  )
  const run = await saga.start(0, { id: 'a' })
  await dure.advance(MINUTE)
  isBroken = false
  await expect(saga.retryMany({ state: 'stuck', acceptChanges: true })).rejects.toThrow('ran notify')
  await run.retry({ acceptChanges: true })
  await dure.advance(MINUTE)
  expect(await stateOf(run)).toBe('done')
})
