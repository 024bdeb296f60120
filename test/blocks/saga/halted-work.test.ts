import { expect, test } from 'vitest'
import type { Dure, Steps } from '../../../src/entries/index.ts'
import { fail, HOUR, MINUTE } from '../../support/virtual-dure.ts'
import { releases, stateOf } from './releases.ts'

class Fraud extends Error {}

/** A child that packs at once, and a child and a job that have their effects after two minutes. */
async function departments(dure: Dure) {
  const effects: string[] = []
  const bank = { isDown: false }
  const note = (effect: string) => () => void effects.push(effect)
  const mails = dure.queue<null>('mails')
  const shipment = dure.saga('shipment', async (steps) => {
    await steps.step('pack', () => {}, { undo: note('unpack') })
    await steps.sleep('pick', 2 * MINUTE)
    await steps.step('ship', note('ship'))
  })
  const bill = dure.saga('bill', async (steps) => {
    await steps.step('pay', () => {}, { undo: () => (bank.isDown ? fail('503') : note('refund')()) })
    await steps.receive('settled')
  })
  await Promise.all([shipment.work(), bill.work(), mails.work(note('mail'))])
  const all = (steps: Steps) => [
    steps.jobs('mails', mails, [null], { delayMs: 2 * MINUTE }),
    steps.call('ship', shipment, null),
    steps.call('bill', bill, null),
  ]
  return { effects, bank, note, mails, shipment, bill, all }
}

test.for(['cancel', 'cancel in a transaction', 'fail', 'retry from'])(
  'while the undo of one child fails after "%s", its siblings start nothing, and wait for their turn',
  async (way) => {
    const { dure, deploy } = await releases({ undoOn: way === 'fail' ? [Fraud] : [] })
    const { effects, bank, all } = await departments(dure)
    const order = await deploy(async (steps) => {
      await steps.step('quote', () => {})
      const check = () => steps.step('check', () => Promise.reject(new Fraud()), { attempts: 1 })
      await Promise.all([...all(steps), steps.receive('fraud').then(check)])
    })
    const run = await order.start(0, { id: 'a' })
    await dure.advance(1_000)
    bank.isDown = true
    if (way === 'cancel') await run.cancel()
    else if (way === 'cancel in a transaction') await dure.transact((tx) => run.cancel('no', { tx }))
    else await run.send('fraud')
    await dure.advance(1_000)
    if (way === 'retry from') await run.retry({ from: 'quote', keepMessages: false })
    await dure.advance(10 * MINUTE)
    expect(effects).toEqual([])
    bank.isDown = false
    await dure.advance(HOUR)
    expect(effects.slice(0, 2)).toEqual(['refund', 'unpack'])
    expect(effects.slice(2).sort()).toEqual(way === 'retry from' ? ['mail', 'ship'] : [])
    expect(await stateOf(run)).toBe(way === 'retry from' ? 'waiting' : 'undone')
  },
)

test('a retry from a later step leaves the earlier children and jobs running', async () => {
  const { dure, deploy } = await releases()
  const { effects, all, shipment } = await departments(dure)
  let isBroken = true
  const order = await deploy(async (steps) => {
    const started = all(steps)
    await steps.sleep('later', 1_000)
    await steps.step('check', () => isBroken && fail('a bug'), { attempts: 1 })
    await Promise.all(started)
  })
  const run = await order.start(0, { id: 'a' })
  await dure.advance(5_000)
  isBroken = false
  expect(await run.retry({ from: 'check' })).toBe(true)
  await dure.advance(HOUR)
  expect([effects.sort(), await stateOf(shipment.get('a/ship'))]).toEqual([['mail', 'ship'], 'done'])
})

test.for(['has changed code', 'is paused', 'is paused, and cancelled in a transaction', 'has no worker'])(
  'a cancelled run that %s halts its children and jobs',
  async (obstacle) => {
    const { dure, define } = await releases()
    const { effects, all } = await departments(dure)
    const code = (first: string) =>
      define(async (steps) => {
        await steps.step(first, () => {})
        await Promise.all(all(steps))
      })
    const order = code('pay')
    let worker = await order.work()
    const run = await order.start(0, { id: 'a', key: 'acme' })
    await dure.advance(MINUTE)
    await worker.close()
    if (obstacle.startsWith('is paused')) await order.key('acme').pause()
    if (obstacle !== 'has no worker') worker = await code(obstacle.endsWith('code') ? 'charge' : 'pay').work()
    await (obstacle.endsWith('transaction') ? dure.transact((tx) => run.cancel('no', { tx })) : run.cancel())
    await dure.advance(HOUR)
    expect(effects).toEqual([])
    await worker.close()
    await order.key('acme').resume()
    await order.work()
    await dure.advance(HOUR)
    expect([effects, await stateOf(run)]).toEqual([['refund', 'unpack'], 'undone'])
  },
)

test('a paused child that loses its race halts its jobs', async () => {
  const { dure, deploy } = await releases()
  const { effects, mails } = await departments(dure)
  const campaign = dure.saga('campaign', (steps) => steps.jobs('mails', mails, [null], { delayMs: HOUR }))
  await campaign.work()
  const order = await deploy((steps) =>
    steps.race('in time', {
      sent: () => steps.call('campaign', campaign, null),
      late: () => steps.sleep('deadline', 5 * MINUTE),
    }),
  )
  await order.start(0, { id: 'a' })
  await dure.advance(MINUTE)
  await campaign.pause()
  await dure.advance(2 * HOUR)
  expect(effects).toEqual([])
})

test('an operator can compensate a halted child ahead of its turn', async () => {
  const { dure, deploy } = await releases()
  const { effects, shipment, all } = await departments(dure)
  const order = await deploy((steps) => Promise.all(all(steps)))
  const run = await order.start(0, { id: 'a' })
  await dure.advance(MINUTE)
  await order.pause()
  await run.cancel()
  await dure.advance(MINUTE)
  const child = shipment.get('a/ship')
  expect((await child.state())?.waitsFor).toEqual(['undo by parent'])
  expect(await child.cancel()).toBe(true)
  await dure.advance(MINUTE)
  expect([effects, await stateOf(child)]).toEqual([['unpack'], 'undone'])
})

test.for([undefined, 'continue'] as const)(
  'ifAbandoned %s applies to the child and the jobs of skipped steps',
  async (ifAbandoned) => {
    const { dure, deploy } = await releases()
    const { effects, mails, shipment } = await departments(dure)
    const order = await deploy(async (steps) => {
      await steps.call('ship', shipment, null, { ifAbandoned })
      await steps.jobs('mails', mails, [null], { ifAbandoned, delayMs: 2 * MINUTE })
    })
    const run = await order.start(0, { id: 'a' })
    for (const step of ['ship', 'mails']) {
      await dure.advance(30_000)
      expect(await run.skip(step, [])).toBe(true)
    }
    await dure.advance(HOUR)
    expect([effects, await stateOf(run)]).toEqual([ifAbandoned ? ['ship', 'mail'] : ['unpack'], 'done'])
  },
)
