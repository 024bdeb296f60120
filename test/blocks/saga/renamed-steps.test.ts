import { expect, test } from 'vitest'
import type { Step, Steps } from '../../../src/entries/index.ts'
import { fail, HOUR, MINUTE, start } from '../../support/virtual-dure.ts'
import { type Body, releases, stateOf } from './releases.ts'

type Pay = () => Promise<unknown>
type App = Awaited<ReturnType<typeof releases>>

const shapes: Readonly<Record<string, (steps: Steps, pay: Pay, app: App) => Promise<unknown>>> = {
  'before a wait': (steps, pay) => pay().then(() => steps.receive('delivered')),
  'in the first of two branches': (steps, pay) => Promise.all([pay(), steps.receive('delivered')]),
  'in the last of two branches': (steps, pay) => Promise.all([steps.receive('delivered'), pay()]),
  'in a branch that is behind another': (steps, pay) =>
    Promise.all([pay(), steps.sleep('pack', MINUTE).then(() => steps.receive('delivered'))]),
  'inside a lock': (steps, pay, { dure }) => dure.lock('card', pay).then(() => steps.receive('delivered')),
}

test.for(Object.keys(shapes))('a step that is renamed %s does not charge again', async (shape) => {
  const app = await releases()
  const { dure, deploy, define, logged } = app
  const charges: string[] = []
  const order =
    (nameOf: (steps: Steps) => Promise<string> | string): Body =>
    (steps) => {
      const charge = (name: string) => steps.step(name, ({ key }) => void charges.push(key))
      const name = nameOf(steps)
      const pay = () => (typeof name === 'string' ? charge(name) : name.then(charge))
      return shapes[shape]!(steps, pay, app)
    }
  const run = await (await deploy(order(() => 'pay'))).start(0, { id: 'a' })
  await dure.advance(10 * MINUTE)
  const renamed = order(() => 'charge card')
  expect((await define(renamed).checkReplay()).problems).toMatchObject([{ step: 'charge card' }])
  await deploy(renamed)
  await run.send('delivered')
  await dure.advance(10 * MINUTE)
  const { state, error } = (await run.state())!
  expect([state, logged('stuck').length, logged('saga-idle')]).toEqual(['stuck', 1, []])
  expect(error).toMatch(/begins the new step charge card .*\bpay\b/)
  await deploy(order(async (steps) => ((await steps.patched('rename')) ? 'charge card' : 'pay')))
  await dure.advance(3 * MINUTE)
  expect([await stateOf(run), charges]).toEqual(['done', ['order/a/pay']])
})

test('a step that a shutdown interrupts in its first attempt does not run under another name', async () => {
  const { dure } = await start()
  const charges = new Set<string>()
  const order = (name: string) =>
    dure.saga('order', async (steps) => {
      await steps.sleep('cool off', HOUR)
      await steps.step(name, ({ key }) => charges.add(key) && dure.sleep(10 * MINUTE))
    })
  const first = await order('pay').work()
  const run = await order('pay').start(undefined, { id: 'a' })
  await dure.advance(HOUR + MINUTE)
  await first.close({ timeoutMs: 0 })
  const second = await order('charge card').work()
  await dure.advance(5 * MINUTE)
  expect((await run.state())?.error).toContain('new step charge card before it is back at the step pay')
  await second.close()
  await order('pay').work()
  await dure.advance(15 * MINUTE)
  expect([await stateOf(run), [...charges]]).toEqual(['done', ['order/a/pay']])
})

test.for([3_000, 30_000])(
  'unchanged code resumes although a branch awaits other code for %i ms',
  async (delayMs) => {
    const { dure, logged } = await start()
    const order = dure.saga('order', (steps) =>
      Promise.all([
        steps.step('reserve', () => 1).then(() => steps.step('pay', () => dure.sleep(10 * MINUTE))),
        dure.sleep(delayMs).then(() => steps.step('mail', () => 1)),
      ]),
    )
    const first = await order.work()
    const run = await order.start(undefined, { id: 'a' })
    await dure.advance(MINUTE)
    await first.close({ timeoutMs: 0 })
    await order.work()
    await dure.advance(15 * MINUTE)
    expect([await stateOf(run), logged('stuck')]).toEqual(['done', []])
  },
)

test('runs that a deploy affects do not keep the slots of other runs', async () => {
  const { dure } = await start()
  const order = (name: string) =>
    dure.saga('order', (steps) => steps.step(name, () => 1).then(() => steps.receive('delivered')))
  const first = await order('pay').work()
  const runs = await Promise.all(['a', 'b', 'c'].map((id) => order('pay').start(undefined, { id })))
  await dure.advance(MINUTE)
  await first.close()
  for (const run of runs) await run.send('delivered')
  await order('charge card').work({ concurrency: 1 })
  const newer = await order('charge card').start(undefined, { id: 'newer' })
  await newer.send('delivered')
  await dure.advance(1_000)
  expect(await stateOf(newer)).toBe('done')
})

/** Starts an order whose payment has no undo, and returns the code that has one. */
async function paidOrder() {
  const app = await releases({ onError: () => 'undo' })
  const refunds: unknown[] = []
  const order =
    (options: object, before?: (steps: Steps) => Promise<unknown>): Body =>
    async (steps) => {
      await before?.(steps)
      await steps.step('pay', () => 'receipt', options)
      if ((await steps.receive('delivered')) === 'lost') fail('the parcel is lost')
    }
  const run = await (await app.deploy(order({}))).start(0, { id: 'a' })
  await app.dure.advance(MINUTE)
  const refund = { undo: ({ result }: Step & { result: unknown }) => void refunds.push(result) }
  return { ...app, run, refunds, order, refund }
}

test.for(['fails', 'is cancelled', 'is cancelled after its end'])(
  'an undo that a deploy has added to an ended step runs if the run %s',
  async (how) => {
    const { dure, deploy, run, refunds, order, refund } = await paidOrder()
    await deploy(order(refund))
    if (how !== 'is cancelled') await run.send('delivered', how === 'fails' ? 'lost' : 'intact')
    await dure.advance(MINUTE)
    if (how !== 'fails') await run.cancel()
    await dure.advance(MINUTE)
    expect([await stateOf(run), refunds]).toEqual(['undone', ['receipt']])
  },
)

test('a cancellation does not pass over an added undo that an added step hides', async () => {
  const { dure, deploy, run, refunds, order, refund } = await paidOrder()
  await deploy(order(refund, (steps) => steps.step('audit', () => fail())))
  await run.cancel()
  await dure.advance(MINUTE)
  expect(await run.state()).toMatchObject({
    state: 'stuck',
    error: expect.stringContaining('new step audit'),
  })
  await deploy(order(refund))
  await dure.advance(2 * MINUTE)
  expect([await stateOf(run), refunds]).toEqual(['undone', ['receipt']])
})
