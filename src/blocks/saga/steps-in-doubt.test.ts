import { expect, onTestFinished, test } from 'vitest'
import { testDure } from '../../entries/testing.ts'
import { internal } from '../../foundation/internal.ts'
import { type RestartSelection, stepsInDoubt } from './steps-in-doubt.ts'
import { undoAlways } from './testing/undo-always.ts'

/** Each run has one step without an `undo`, named after the run. A run with the input `call` has it in a child. */
async function setUp() {
  const dure = await testDure({ logger: { warn() {}, error() {} } })
  onTestFinished(() => dure.close())
  const child = dure.saga(
    'child',
    (steps) => steps.step('inner', () => {}).then(() => Promise.reject(new Error('no'))),
    undoAlways,
  )
  const order = dure.saga(
    'order',
    async (steps, kind: string) => {
      await steps.step('room', () => {}, { undo() {} })
      if (kind === 'call') await steps.call('call', child, undefined)
      await steps.step(`mail ${steps.id}`, () => {})
      if (kind === 'wait') await steps.receive('go')
      throw new Error('sold out')
    },
    undoAlways,
  )
  for (const saga of [child, order]) await saga.work({ onTrouble() {} })
  const names = async (selection: RestartSelection, saga = 'order') => {
    const { steps, isComplete } = await stepsInDoubt(dure[internal].context, saga, selection)
    return [...steps.map(({ name }) => name), ...(isComplete ? [] : ['…'])]
  }
  return { dure, order, names }
}

test('the steps are those of the runs that retryMany selects', async () => {
  const { dure, order, names } = await setUp()
  const cancelled = await order.start('wait', { id: '0' })
  const ids = [...'abcdefghijklmnopqr']
  for (const id of ids) await order.start('', { id, key: id })
  await dure.advance(1_000)
  expect(await names({ id: '0' })).toEqual([])
  await cancelled.cancel()
  await dure.advance(1_000)
  expect(await names({ id: '0' })).toEqual(['mail 0'])
  expect(await names({})).toEqual(ids.map((id) => `mail ${id}`))
  expect(await names({ key: 'c' })).toEqual(['mail c'])
  expect(await names({ limit: 2 })).toEqual(['mail a', 'mail b'])
  expect(await names({ examinedMax: 2 })).toEqual(['mail a', '…'])
  expect(await names({ key: 'c', examinedMax: 1 })).toEqual(['mail c'])
})

test('the steps of a child are listed under its parent, which alone can be restarted', async () => {
  const { dure, order, names } = await setUp()
  await order.start('call', { id: 'a' })
  await dure.advance(1_000)
  expect(await names({ id: 'a' })).toEqual(['call/inner'])
  expect(await names({}, 'child')).toEqual([])
})
