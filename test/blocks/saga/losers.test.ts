import { expect, test } from 'vitest'
import type { ChildOptions, Steps } from '../../../src/entries/index.ts'
import { DAY, HOUR, start } from '../../support/virtual-dure.ts'
import { stateOf } from './releases.ts'

type Leave = (steps: Steps, billing: () => Promise<unknown>) => Promise<unknown>

const ways: Readonly<Record<string, Leave>> = {
  'its branch loses': async (steps, billing) => {
    await steps.race('life', { left: () => steps.receive('leave'), billing })
    await steps.receive('never')
  },
  'its parent returns': (steps, billing) => Promise.race([billing(), steps.receive('leave')]),
  'its parent continues as new': async (steps, billing) => {
    await steps.receive('begin')
    await Promise.race([billing(), steps.receive('leave')])
    return steps.continueAsNew(null)
  },
}

test.for(
  Object.keys(ways).flatMap((way) =>
    [
      { ifAbandoned: 'stop', state: 'stopped', balance: 2, warnings: 0 },
      { ifAbandoned: 'cancel', state: 'undone', balance: 0, warnings: 0 },
      { ifAbandoned: 'continue', state: 'waiting', balance: 3, warnings: 0 },
      { ifAbandoned: undefined, state: 'undone', balance: 0, warnings: 1 },
    ].map((row) => ({ way, ...row })),
  ),
)(
  'with ifAbandoned $ifAbandoned, a child is $state after $way',
  async ({ way, ifAbandoned, ...expected }) => {
    const { dure, logged } = await start()
    let balance = 0
    const subscription = dure.saga('subscription', async (steps) => {
      for (let month = 1; ; month++) {
        await steps.step(`pay ${month}`, () => ++balance, { undo: () => balance-- })
        await steps.sleep(`month ${month}`, 2 * DAY)
      }
    })
    const member = dure.saga('member', (steps) =>
      ways[way]!(steps, () => steps.call('billing', subscription, null, { ifAbandoned } as ChildOptions)),
    )
    await Promise.all([subscription.work(), member.work()])
    const run = await member.start(null, { id: 'alice' })
    if (way.endsWith('as new')) await run.send('begin')
    await dure.advance(3 * DAY)
    await run.send('leave')
    await dure.advance(2 * DAY)
    const state = await stateOf(subscription.get('alice/billing'))
    expect({ state, balance, warnings: logged('work-abandoned').length }).toEqual(expected)
  },
)

test('a child whose branch loses while it is being started is stopped too', async () => {
  const { dure } = await start()
  let calls = 0
  const child = dure.saga('child', (steps) =>
    steps.sleep('wait', HOUR).then(() => steps.step('pay', () => ++calls)),
  )
  const parent = dure.saga('parent', async (steps) => {
    await steps.race('first', {
      child: () => steps.call('child', child, null, { ifAbandoned: 'stop' }),
      quick: () => steps.step('quick', () => {}),
    })
  })
  await Promise.all([child.work(), parent.work()])
  await (await parent.start(null, { id: 'a' })).result()
  await dure.advance(2 * HOUR)
  expect(calls).toBe(0)
})

test.for([true, false])('giving back a message warns only if a step has acted on it (%s)', async (acts) => {
  const { dure, logged } = await start()
  const saga = dure.saga('loyalty', (steps) =>
    steps.race('today', {
      day: () => steps.sleep('a day', DAY),
      async listen() {
        await steps.receive('purchase')
        if (acts) await steps.step('credit', () => {})
        await steps.receive('another')
      },
    }),
  )
  await saga.work()
  const run = await saga.start(null, { id: 'a' })
  await run.send('purchase')
  await dure.advance(2 * DAY)
  expect(logged('message-returned').map(({ message }) => message)).toEqual(
    acts ? [expect.stringContaining('use steps.messages')] : [],
  )
})

test.for(['no', 'an added', 'a patched'])('checkReplay judges %s step in a losing branch', async (change) => {
  const { dure } = await start()
  const define = (audits: (steps: Steps) => Promise<boolean> | boolean) =>
    dure.saga('rental', async (steps) => {
      await steps.race('rented', {
        returned: () => steps.receive('returned'),
        async meter() {
          for (let days = 0; ; days++) {
            if (await audits(steps)) await steps.step(`audit ${days}`, () => true)
            await steps.sleep(`day ${days}`, DAY)
          }
        },
      })
      await steps.sleep('inspection', 2 * DAY)
    })
  await define(() => false).work()
  const run = await define(() => false).start(null, { id: 'a' })
  await dure.advance(2.5 * DAY)
  await run.send('returned')
  await dure.advance(HOUR)
  const saga = define((steps) => (change === 'a patched' ? steps.patched('audit') : change !== 'no'))
  expect((await saga.checkReplay()).problems.map(({ step }) => step)).toEqual(
    change === 'an added' ? ['audit 0'] : [],
  )
})

test('the business error of a grandchild has its name in the cause, and stays in the chain of causes', async () => {
  class Declined extends Error {}
  const { dure } = await start()
  const card = dure.saga('card', (steps) => steps.step('charge', () => Promise.reject(new Declined())))
  const payment = dure.saga('payment', (steps) => steps.call('card', card, null))
  const order = dure.saga(
    'order',
    (steps) =>
      steps.call('pay', payment, null).catch(({ cause }) => [cause.name, cause.code, cause.cause.cause.name]),
    { undoOn: [Declined] },
  )
  await Promise.all([card.work(), payment.work(), order.work()])
  expect(await (await order.start(null, { id: 'a' })).result()).toEqual([
    'Declined',
    'step-failed',
    'Declined',
  ])
})

test('a patch that answers false and then true in one run is logged', async () => {
  const { dure, logged } = await start()
  const define = (isNew: boolean) =>
    dure.saga('order', async (steps) => {
      if (isNew) await steps.patched('pay first')
      await steps.sleep('delivery', HOUR)
      if (isNew) await steps.patched('pay first')
    })
  const worker = await define(false).work()
  await define(false).start(null, { id: 'a' })
  await dure.advance(1_000)
  await worker.close()
  await define(true).work()
  await dure.advance(2 * DAY)
  expect(logged('patch-changed')).toHaveLength(1)
})

test.for([true, false])(
  'a deadline warns only if it interrupts the handling of a message (%s)',
  async (isLate) => {
    const { dure, logged } = await start()
    const saga = dure.saga('plan', (steps) =>
      steps.race('period', {
        over: () => steps.sleep('a day', DAY),
        async listen() {
          for await (const { number } of steps.messages('changes', ['upgrade']))
            await steps.sleep(`wait ${number}`, HOUR)
        },
      }),
    )
    await saga.work()
    const run = await saga.start(null, { id: 'a' })
    await dure.advance(isLate ? DAY - HOUR / 2 : HOUR)
    await run.send('upgrade')
    await dure.advance(2 * DAY)
    expect(logged('message-interrupted').map(({ step }) => step)).toEqual(isLate ? ['changes 1'] : [])
  },
)
