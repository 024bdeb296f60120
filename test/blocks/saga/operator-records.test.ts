import { expect, test } from 'vitest'
import { DAY, fail, HOUR } from '../../support/virtual-dure.ts'
import { releases, stateOf } from './releases.ts'

test('a skipped step and a skipped compensation are shown as skipped, and a restart keeps the key of the latter', async () => {
  const { dure, deploy } = await releases()
  const keys = new Set<string>()
  const saga = await deploy(async (steps) => {
    await steps.step('charge', ({ key }) => void keys.add(key), { undo: () => fail('503') })
    await steps.step('mail', () => fail('503'), { attempts: 1, undo() {} })
    await steps.receive('approve')
  })
  const run = await saga.start(0, { id: 'a' })
  const statesAfter = async (change: () => Promise<boolean>) => {
    await dure.advance(HOUR)
    expect(await change()).toBe(true)
    await dure.advance(HOUR)
    return (await run.state())!.steps.map(({ state }) => state)
  }
  expect(await statesAfter(() => run.skip('mail'))).toEqual(['done', 'skipped', 'waiting'])
  expect(await statesAfter(() => run.skip('approve'))).toEqual(['done', 'skipped', 'skipped'])
  await run.cancel()
  expect(await statesAfter(() => run.skip('charge'))).toEqual(['undo-skipped', 'undone', 'skipped'])
  expect(await stateOf(run)).toBe('undone')
  expect(await statesAfter(() => run.restart())).toEqual(['done', 'failed'])
  expect(keys.size).toBe(1)
})

test.for(['send', 'ask'] as const)('%s tells an ended run from an unknown or a removed one', async (verb) => {
  const { dure, deploy } = await releases()
  const saga = await deploy(() => 'done')
  const run = await saga.start(0, { id: 'a' })
  await run.result()
  await expect(run[verb]('late')).rejects.toMatchObject({ code: 'ended', outcome: 'failed' })
  await expect(saga.get('b')[verb]('late')).rejects.toMatchObject({ code: 'not-found', outcome: 'failed' })
  await dure.advance(30 * DAY)
  await saga.start(0, { id: 'a' })
  await expect(run[verb]('late')).rejects.toMatchObject({ code: 'not-found' })
})
