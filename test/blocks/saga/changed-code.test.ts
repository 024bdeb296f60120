import { expect, test } from 'vitest'
import { undoAlways } from '../../../src/blocks/saga/testing/undo-always.ts'
import type { Steps } from '../../../src/entries/index.ts'
import { DAY, fail, HOUR, MINUTE, range } from '../../support/virtual-dure.ts'
import { type Body, releases, stateOf } from './releases.ts'

type Edit = (steps: Steps) => Promise<unknown>

/** Starts an order that has shipped and waits for its delivery. `edit` runs before its first step. */
async function shippedOrder() {
  const app = await releases()
  const effects: string[] = []
  const order =
    (edit?: Edit): Body =>
    async (steps) => {
      if ((await edit?.(steps)) === 'return') return 'returned early'
      await steps.step('pay', () => effects.push('pay'), { undo: () => effects.push('refund') })
      await steps.step('ship', () => effects.push('ship'))
      await steps.sleep('delivery', HOUR)
      await steps.step('review', () => effects.push('review'))
      return 'delivered'
    }
  const saga = await app.deploy(order())
  const run = await saga.start(0, { id: 'a' })
  await app.dure.advance(MINUTE)
  return { ...app, effects, order, run }
}

const rewrites: Readonly<Record<string, readonly [edit: Edit, report: string]>> = {
  'a step': [(steps) => steps.step('check stock', () => fail('sold out')), 'begins the new step check stock'],
  'a race': [(steps) => steps.race('first', { now: () => 1 }), 'decides the race first'],
  'a sleep': [(steps) => steps.sleep('cool off', 1_000), 'begins the new step cool off'],
  'a wait for a message': [(steps) => steps.receive('approval'), 'begins the new step approval'],
  'an early return': [async () => 'return', 'returns'],
  continueAsNew: [(steps) => steps.continueAsNew(1), 'calls continueAsNew'],
}

test.for(Object.keys(rewrites))('%s in the past of a run holds it, until a rollback', async (name) => {
  const [edit, report] = rewrites[name]!
  const { dure, deploy, define, order, run, effects, logged } = await shippedOrder()
  const check = await define(order(edit)).checkReplay()
  expect(check).toMatchObject({ checked: 1, affected: 1, problems: [{ id: 'a' }] })
  await deploy(order(edit))
  await dure.advance(2 * HOUR)
  const { state, error } = (await run.state())!
  expect([state, effects]).toEqual(['stuck', ['pay', 'ship']])
  for (const part of [report, 'delivery', 'roll back', 'steps.patched', 'acceptChanges'])
    expect(error).toContain(part)
  expect(logged('stuck')).toHaveLength(1)
  await deploy(order())
  await dure.advance(5 * MINUTE)
  expect([await run.result({ waitMs: 0 }), effects]).toEqual(['delivered', ['pay', 'ship', 'review']])
})

test.for(Object.keys(rewrites))('%s behind steps.patched does not affect an older run', async (name) => {
  const [edit] = rewrites[name]!
  const { dure, deploy, order, run, effects } = await shippedOrder()
  const saga = await deploy(order(async (steps) => (await steps.patched('change')) && edit(steps)))
  expect(await saga.checkReplay()).toEqual({ checked: 1, affected: 0, problems: [] })
  await dure.advance(2 * HOUR)
  expect([await run.result({ waitMs: 0 }), effects]).toEqual(['delivered', ['pay', 'ship', 'review']])
})

test('an operator can accept that a stuck run ends early', async () => {
  const { dure, deploy, order, run } = await shippedOrder()
  await deploy(order((steps) => steps.step('pay', () => fail(), { undo() {} }).then(() => 'return')))
  await dure.advance(2 * HOUR)
  await run.retry()
  await dure.advance(MINUTE)
  expect(await stateOf(run)).toBe('stuck')
  await run.retry({ acceptChanges: true })
  await dure.advance(MINUTE)
  expect(await run.result({ waitMs: 0 })).toBe('returned early')
})

test('an added step runs once after acceptChanges', async () => {
  const { dure, deploy, order, run, effects } = await shippedOrder()
  const saga = await deploy(order((steps) => steps.step('audit', () => effects.push('audit'))))
  expect((await saga.checkReplay()).problems).toMatchObject([{ id: 'a', step: 'audit' }])
  await dure.advance(2 * HOUR)
  expect(effects).toEqual(['pay', 'ship'])
  await run.retry({ acceptChanges: true })
  await dure.advance(MINUTE)
  expect([await stateOf(run), effects]).toEqual(['done', ['pay', 'ship', 'audit', 'review']])
})

test('a run accepts a removed step, and a change to steps that it has not reached', async () => {
  const { dure, deploy, run } = await shippedOrder()
  const saga = await deploy(async (steps) => {
    await steps.step('pay', () => fail(), { undo() {} })
    await steps.sleep('delivery', HOUR)
    await steps.sleep('return period', HOUR)
    return 'closed'
  })
  expect((await saga.checkReplay()).problems).toEqual([])
  await dure.advance(3 * HOUR)
  expect(await run.result({ waitMs: 0 })).toBe('closed')
})

test.for([false, true])(
  'continueAsNew that a deploy adds to a loop charges no month twice (patched: %s)',
  async (isPatched) => {
    const { dure, deploy } = await releases()
    const charges = new Map<string, number>()
    const plan =
      (rollsOver: boolean): Body =>
      async (steps, first) => {
        for (let month = first; month < 14; month++) {
          if (rollsOver && month - first >= 6 && (!isPatched || (await steps.patched('roll over'))))
            return steps.continueAsNew(month)
          await steps.step(`bill ${month}`, ({ key }) => void charges.set(key, month))
          await steps.sleep(`wait ${month}`, DAY)
        }
      }
    const run = await (await deploy(plan(false))).start(0, { id: 'ann' })
    await dure.advance(9.5 * DAY)
    await deploy(plan(true))
    await dure.advance(isPatched ? 5 * DAY : DAY)
    expect([await stateOf(run), [...charges.values()]]).toEqual(
      isPatched ? ['done', range(14)] : ['stuck', range(10)],
    )
  },
)

test('steps.patched gives a run the same answers on every replay, and may be removed later', async () => {
  const { dure, deploy } = await releases()
  const turns =
    (isNew: (steps: Steps) => Promise<boolean>): Body =>
    async (steps) => {
      const answers: boolean[] = []
      for (const turn of range(4)) {
        answers.push(await isNew(steps))
        await steps.sleep(`turn ${turn}`, HOUR)
      }
      return answers
    }
  const older = await (await deploy(turns(async () => false))).start(0, { id: 'older' })
  await dure.advance(90 * MINUTE)
  const saga = await deploy(turns((steps) => steps.patched('new')))
  const newer = await saga.start(0, { id: 'newer' })
  await dure.advance(160 * MINUTE)
  expect(await older.result({ waitMs: 0 })).toEqual([false, false, true, true])
  await deploy(turns(async () => true))
  await dure.advance(2 * HOUR)
  expect(await newer.result({ waitMs: 0 })).toEqual([true, true, true, true])
})

test('checkReplay skips finished runs and other versions, takes no lock, and writes nothing', async () => {
  const { dure, deploy, define } = await releases()
  const waits: Body = (steps, waitMs) =>
    dure.lock('stock', () => steps.step('reserve', () => 1)).then(() => steps.sleep('wait', waitMs))
  const saga = await deploy(waits)
  await saga.start(1, { id: 'finished' })
  const run = await saga.start(DAY, { id: 'waiting' })
  await dure.saga('order', waits, { version: 2 }).start(DAY, { id: 'other version' })
  await dure.advance(MINUTE)
  const before = await run.state()
  const report = await dure.lock('stock', () =>
    define(async (steps, waitMs) => {
      await steps.patched('new')
      return waits(steps, waitMs)
    }).checkReplay(),
  )
  expect(report).toEqual({ checked: 1, affected: 0, problems: [] })
  expect(await run.state()).toEqual(before)
})

test('checkReplay finds a run whose undo the new code lacks', async () => {
  const { define } = await shippedOrder()
  const { problems } = await define((steps) => steps.sleep('delivery', HOUR)).checkReplay()
  expect(problems).toMatchObject([{ id: 'a', step: 'pay' }])
})

test('a rollback holds a run that has taken a patched branch, before the old branch charges again', async () => {
  const { dure, deploy } = await releases({ undoOn: [] })
  const charges: string[] = []
  const order =
    (nameOf: (steps: Steps) => Promise<string>): Body =>
    async (steps) => {
      await steps.step(await nameOf(steps), ({ key }) => charges.push(key))
      await steps.sleep('delivery', HOUR)
    }
  const patched = order(async (steps) => ((await steps.patched('new bank')) ? 'pay v2' : 'pay'))
  const run = await (await deploy(patched)).start(0, { id: 'a' })
  await dure.advance(MINUTE)
  await deploy(order(async () => 'pay'))
  await dure.advance(2 * HOUR)
  expect(await stateOf(run)).toBe('stuck')
  await deploy(patched)
  await dure.advance(5 * MINUTE)
  expect([await stateOf(run), charges]).toEqual(['done', ['order/a/pay v2']])
})

test('a retry does not let steps.patched lead a run around its failed step', async () => {
  const { dure, deploy } = await releases({ onError: () => 'stuck' })
  const keys = new Set<string>()
  const order =
    (isNew: boolean): Body =>
    async (steps) => {
      await steps.step('reserve', () => 1)
      const name = isNew && (await steps.patched('new bank')) ? 'pay v2' : 'pay'
      await steps.step(name, ({ key }) => keys.add(key) && !isNew && fail('no response'))
    }
  const run = await (await deploy(order(false))).start(0, { id: 'a' })
  await dure.advance(MINUTE)
  await deploy(order(true))
  await run.retry()
  await dure.advance(MINUTE)
  expect([await stateOf(run), [...keys]]).toEqual(['done', ['order/a/pay']])
})

test('checkReplay finds a run that waits for two steps, one of which the new code lacks', async () => {
  const { dure, deploy, define } = await releases()
  const saga = await deploy((steps) => Promise.all([steps.receive('payment'), steps.receive('approval')]))
  await saga.start(0, { id: 'a' })
  await dure.advance(MINUTE)
  const { problems } = await define((steps) => steps.receive('payment')).checkReplay()
  expect(problems).toMatchObject([{ id: 'a', step: 'approval' }])
})

const waits: Readonly<Record<string, Edit>> = {
  sleep: (steps) => steps.sleep('pause', HOUR),
  receive: (steps) => steps.receive('opened', { waitMs: HOUR }).catch(() => {}),
}

/** Starts a run that is suspended at a wait between two mails, and deploys code that has `edit` in place of that wait. */
async function withoutWait(wait: Edit, edit: Edit) {
  const { dure, deploy } = await releases()
  const mails: string[] = []
  const welcome =
    (between: Edit): Body =>
    async (steps) => {
      await steps.step('welcome', () => mails.push('welcome'))
      if ((await between(steps)) !== 'return') await steps.step('tips', () => mails.push('tips'))
    }
  const run = await (await deploy(welcome(wait))).start(0, { id: 'a' })
  await dure.advance(MINUTE)
  await deploy(welcome(edit))
  await dure.advance(2 * HOUR)
  return [await stateOf(run), mails]
}

test.for(Object.keys(waits))(
  'a run that stands at a removed %s is stuck before its next step',
  async (name) => {
    expect(await withoutWait(waits[name]!, async () => {})).toEqual(['stuck', ['welcome']])
  },
)

test('a return in place of the current wait holds the run, because the run has not passed that wait', async () => {
  expect(await withoutWait(waits.sleep!, async () => 'return')).toEqual(['stuck', ['welcome']])
})

test('an added step and a return hold a run that has done more than wait after them', async () => {
  const { dure, deploy, order, run } = await shippedOrder()
  await deploy(async (steps) => {
    await steps.step('pay', () => fail(), { undo() {} })
    await steps.step('notify', () => {})
  })
  await dure.advance(2 * HOUR)
  expect(await stateOf(run)).toBe('stuck')
  await deploy(order())
  await dure.advance(5 * MINUTE)
  expect(await run.result({ waitMs: 0 })).toBe('delivered')
})

test('a shutdown during the replay for a compensation leaves the run to the next worker', async () => {
  const { dure, deploy, logged } = await releases(undoAlways)
  const effects: string[] = []
  let loadSettings = async () => {}
  const order: Body = async (steps) => {
    await loadSettings()
    await steps.step('pay', () => effects.push('pay'), { undo: () => effects.push('refund') })
    await steps.step('ship', () => fail('sold out'), { attempts: 1, undo: () => recall() })
  }
  let recall = (): unknown => fail('the carrier is down')
  const run = await (await deploy(order)).start(0, { id: 'a' })
  await dure.advance(100)
  const loaded = Promise.withResolvers<void>()
  loadSettings = () => loaded.promise
  recall = () => effects.push('recall')
  await dure.advance(5_000)
  const deployed = deploy(order)
  await dure.advance(100)
  loaded.resolve()
  await deployed
  await dure.advance(1_000)
  expect([await stateOf(run), effects, logged('stuck')]).toEqual(['undone', ['pay', 'recall', 'refund'], []])
})
