import { expect, test } from 'vitest'
import type { Dure, Step, Steps } from '../../../src/entries/index.ts'
import { fail, HOUR, MINUTE } from '../../support/virtual-dure.ts'
import { releases, stateOf } from './releases.ts'

class Declined extends Error {}

/** Returns a handler that has its effect in a confirmed transaction. */
const confirming = (dure: Dure, effects: string[], effect: string) => async (step: Step) => {
  await dure.transact((tx) => tx.confirm(step, { result: 1 }))
  effects.push(effect)
}

async function payroll() {
  const { dure, deploy } = await releases()
  const effects: string[] = []
  const wages = dure.queue<null>('wages')
  await wages.work(async (job) => {
    await dure.transact((tx) => tx.confirm(job, { result: 1 }))
    effects.push('wage')
  })
  const taxes = dure.saga('taxes', (steps) => steps.step('pay', confirming(dure, effects, 'tax')))
  await taxes.work()
  let isDown = true
  const saga = await deploy(async (steps) => {
    await steps.step('quote', confirming(dure, effects, 'quote'))
    await steps.step('hold', confirming(dure, [], 'hold'), { undo() {} })
    await steps.step('fee', confirming(dure, effects, 'fee'))
    await steps.jobs('wages', wages, [null])
    await steps.call('taxes', taxes, null)
    await steps.step('file', () => isDown && fail('503'), { attempts: 1 })
  })
  const run = await saga.start(0, { id: 'a' })
  await dure.advance(MINUTE)
  isDown = false
  return { dure, saga, run, effects }
}

test('a retry from an earlier step names the confirmed effects that it would repeat', async () => {
  const { dure, saga, run, effects } = await payroll()
  const all = /effects of fee \(confirmed\), wages \(its jobs were confirmed\), taxes\/pay \(confirmed\):/
  await expect(run.retry({ from: 'quote' })).rejects.toThrow(all)
  await expect(saga.retryMany({ state: 'stuck', from: 'quote', repeat: [] })).rejects.toThrow(all)
  await expect(run.retry({ from: 'quote', repeat: ['fee', 'taxes'] })).rejects.toThrow(/of wages \([^,]*:/)
  await expect(run.retry({ repeat: 'all' })).rejects.toThrow('only with `from`')
  await dure.advance(HOUR)
  expect([await stateOf(run), effects]).toEqual(['stuck', ['quote', 'fee', 'wage', 'tax']])
})

test.for([
  { from: 'quote', repeat: 'all', again: ['quote', 'fee', 'wage', 'tax'] },
  { from: 'fee', repeat: ['wages', 'taxes/pay'], again: ['fee', 'wage', 'tax'] },
  { from: 'taxes', repeat: undefined, again: ['tax'] },
] as const)('a retry from $from repeats what the operator has accepted', async ({ from, repeat, again }) => {
  const { dure, saga, run, effects } = await payroll()
  expect(await saga.retryMany({ state: 'stuck', from, repeat })).toBe(1)
  await dure.advance(MINUTE)
  expect([await stateOf(run), effects.slice(4)]).toEqual(['done', again])
})

test.for(['skipped', 'once'])('two restarts keep the result of a step that ran %s', async (way) => {
  const { dure, deploy } = await releases({ undoOn: [Declined] })
  let [payments, declines, isDown] = [0, 2, way === 'skipped']
  const saga = await deploy(async (steps) => {
    const pay = () => (isDown ? fail('503') : `paid ${++payments}`)
    const receipt = await steps.step('pay', pay, way === 'once' ? { attempts: 1 } : {})
    await steps.step('ship', () => declines-- > 0 && Promise.reject(new Declined()))
    return receipt
  })
  const run = await saga.start(0, { id: 'a' })
  await dure.advance(10 * MINUTE)
  if (way === 'skipped') await run.skip('pay', `paid ${++payments}`)
  isDown = false
  for (const _ of [1, 2]) {
    await dure.advance(MINUTE)
    expect(await run.restart()).toBe(true)
  }
  expect([await run.result(), payments]).toEqual(['paid 1', 1])
})

test('a restart is refused for jobs that an operator has skipped', async () => {
  const { dure, deploy } = await releases({ undoOn: [Declined] })
  const saga = await deploy(async (steps) => {
    await steps.jobs('wages', dure.queue<null>('wages'), [null])
    throw new Declined()
  })
  const run = await saga.start(0, { id: 'a' })
  await dure.advance(MINUTE)
  await run.skip('wages', [])
  await dure.advance(MINUTE)
  await expect(run.restart()).rejects.toThrow('wages (an operator has skipped it)')
})

test.for(['a rollback', 'consent', 'a cancellation'])(
  'a restart whose confirmed step was renamed is stuck until %s',
  async (remedy) => {
    const { dure, deploy } = await releases({ undoOn: [Declined] })
    const effects: string[] = []
    let declines = 1
    const code = (name: string) => async (steps: Steps) => {
      await steps.step('hold', () => {}, { undo: () => void effects.push('release') })
      await steps.step(name, confirming(dure, effects, name))
      await steps.step('ship', () => declines-- > 0 && Promise.reject(new Declined()))
    }
    const run = await (await deploy(code('pay'))).start(0, { id: 'a' })
    await dure.advance(MINUTE)
    await deploy(code('charge'))
    await run.restart()
    await dure.advance(10 * MINUTE)
    expect(await run.state()).toMatchObject({ state: 'stuck', error: expect.stringContaining('step pay') })
    if (remedy === 'a rollback') await deploy(code('pay'))
    else await (remedy === 'consent' ? run.retry({ acceptChanges: true }) : run.cancel())
    await dure.advance(10 * MINUTE)
    expect(effects).toEqual(['pay', 'release', ...(remedy === 'consent' ? ['charge'] : [])])
    expect(await stateOf(run)).toBe(remedy === 'a cancellation' ? 'undone' : 'done')
  },
)

test('a run completes after the rollback of an added undo, which only a cancellation misses', async () => {
  const { dure, deploy } = await releases()
  const code = (options: { undo?(): void }) => async (steps: Steps) => {
    await steps.step('pay', () => {}, options)
    await steps.receive('delivered')
  }
  const run = await (await deploy(code({ undo() {} }))).start(0, { id: 'a' })
  await dure.advance(MINUTE)
  await deploy(code({}))
  await run.send('delivered')
  await dure.advance(MINUTE)
  expect(await stateOf(run)).toBe('done')
  await run.cancel()
  await dure.advance(MINUTE)
  expect(await stateOf(run)).toBe('stuck')
})
