import { expect, test } from 'vitest'
import { undoAlways } from '../../../src/blocks/saga/testing/undo-always.ts'
import { fail, MINUTE } from '../../support/virtual-dure.ts'
import { releases, stateOf } from './releases.ts'

test.for(['the same transaction', 'another transaction', 'no transaction'])(
  'a committed stop wins against a cancellation in %s',
  async (where) => {
    const { dure, deploy } = await releases()
    let refunds = 0
    const saga = await deploy(async (steps) => {
      await steps.step('pay', () => 1, { undo: () => refunds++ })
      await steps.receive('shipped', { waitMs: 50_000 })
    })
    const run = await saga.start(0, { id: 'a' })
    await dure.advance(1_000)
    await dure.transact(async (tx) => {
      await run.stop('account deleted', { tx })
      if (where === 'the same transaction') await run.cancel('too late', { tx })
    })
    if (where === 'another transaction') await dure.transact((tx) => run.cancel('too late', { tx }))
    if (where === 'no transaction') expect(await run.cancel()).toBe(false)
    await dure.advance(MINUTE)
    expect([await run.state(), refunds]).toMatchObject([{ state: 'stopped', error: 'account deleted' }, 0])
  },
)

test('a cancellation is refused after a stop that no worker has seen', async () => {
  const { dure, define } = await releases()
  const run = await define(() => {}).start(0, { id: 'a' })
  await dure.transact((tx) => run.stop('account deleted', { tx }))
  expect(await run.cancel()).toBe(false)
})

test('no undo begins after a stop has committed, and the run says that its compensation had begun', async () => {
  const { dure, deploy } = await releases(undoAlways)
  let refunds = 0
  const saga = await deploy(async (steps) => {
    await steps.step('pay', () => 1, { undo: () => refunds++ })
    await steps.step('room', () => 1, {
      undo: (): unknown => dure.transact((tx) => run.stop('fraud', { tx })),
    })
    await steps.sleep('wait', 1_000)
    fail('sold out')
  })
  const run = await saga.start(0, { id: 'a' })
  await dure.advance(MINUTE)
  expect([await run.state(), refunds]).toMatchObject([
    { state: 'stopped', error: expect.stringMatching(/^fraud .its compensation had begun/) },
    0,
  ])
  await expect(run.result()).rejects.toThrow('was stopped during its compensation: fraud')
})

test.for([30_000, 10 * MINUTE])(
  'a stopped run logs an unreceived message once (waitMs %i)',
  async (waitMs) => {
    const { dure, deploy, logged } = await releases()
    const run = await (await deploy((steps) => steps.receive('shipped', { waitMs }))).start(0, { id: 'a' })
    await run.send('payment', 1)
    await dure.advance(1_000)
    await run.stop()
    await dure.advance(MINUTE)
    expect([await stateOf(run), logged('message-unreceived').length]).toEqual(['stopped', 1])
  },
)
