import { expect, test } from 'vitest'
import type { Steps } from '../../../src/entries/index.ts'
import { DAY, HOUR, MINUTE } from '../../support/virtual-dure.ts'
import { startLoop } from './loops.ts'

const cart =
  (names: string[], undone: unknown[] = []) =>
  async (steps: Steps) => {
    const seen: string[] = []
    for await (const { name, value, number } of steps.messages('changes', [...names, 'checkout'])) {
      if (name === 'checkout') break
      if (name === 'add') await steps.step(`hold ${number}`, () => {}, { undo: () => undone.push(value) })
      seen.push(`${name} ${value}`)
    }
    return seen
  }
const [before, after] = [cart(['add']), cart(['add', 'remove'])]

test('a run that has handled a new message waits for code that lists it', async () => {
  const { send, deploy, define, state } = await startLoop(after)
  await send('add tv', 'remove tv')
  expect((await define(before).checkReplay()).problems).toMatchObject([{ step: 'changes 2' }])
  await deploy(before)
  await send('checkout')
  expect(await state()).toMatchObject({ state: 'stuck', error: expect.stringContaining('message remove') })
  await deploy(after)
  expect((await state()).result).toEqual(['add tv', 'remove tv'])
})

test('acceptChanges skips the handled messages in every later replay, and no others', async () => {
  const { send, deploy, run, state, logged } = await startLoop(after)
  await send('add tv', 'remove tv')
  await deploy(before)
  await send('add tea')
  await run.retry({ acceptChanges: true })
  await send('add cup')
  await send('add pot')
  expect((await state()).state).toBe('waiting')
  await deploy(after)
  await send('remove cup')
  await deploy(before)
  await send('checkout')
  expect((await state()).state).toBe('stuck')
  await deploy(after)
  expect(await run.result()).toEqual(['add tv', 'add tea', 'add cup', 'add pot', 'remove cup'])
  expect(logged('message-dropped')).toMatchObject([{ steps: ['changes 2'] }])
})

test('a skipped turn yields its message in every replay, although the loop does not list the name', async () => {
  const { dure, send, deploy, define, run, state, logged } = await startLoop(before)
  await send('add tv')
  await dure.advance(HOUR)
  expect(await run.skip('changes 2', { name: 'discount', value: 10 })).toBe(true)
  await send('discount 99', 'add tea')
  expect((await define(before).checkReplay()).problems).toEqual([])
  await deploy(before)
  await send('checkout')
  expect((await state()).result).toEqual(['add tv', 'discount 10', 'add tea'])
  expect(logged('message-dropped')).toEqual([])
})

test('a loop does not yield the result of a skip that is not a message', async () => {
  const { dure, send, run, state } = await startLoop(before)
  await send('add tv')
  await dure.advance(HOUR)
  await run.skip('changes 2', 'discount')
  await send('checkout')
  expect((await state()).state).toBe('stuck')
})

test('old code can compensate a run that has handled a new message', async () => {
  const undone: unknown[] = []
  const { send, deploy, run, settle } = await startLoop(after)
  await send('add tv', 'remove tv', 'add tea')
  await deploy(cart(['add'], undone))
  await run.cancel()
  await settle()
  expect(undone).toEqual(['tea', 'tv'])
})

test('old code can compensate a run whose last step belongs to a new message', async () => {
  const { send, deploy, run, settle, state } = await startLoop(editor(['add', 'remove']))
  await send('add', 'remove')
  await deploy(editor(['add']))
  await run.cancel()
  await settle()
  expect((await state()).state).toBe('undone')
})

test('a message that old code has left is offered again', async () => {
  const { send, deploy, state } = await startLoop(before)
  await send('remove tv')
  await deploy(after)
  expect((await state()).waitsFor).toEqual(['changes 2'])
})

test('a branch that returns early does not decide its race in the past of a run', async () => {
  const { dure, send, deploy, state } = await startLoop(inRace(before))
  await send('add tv', 'add tea')
  await deploy(inRace((steps) => steps.messages('changes', ['add'])[Symbol.asyncIterator]().next()))
  await send('add cup')
  await dure.advance(10 * MINUTE)
  expect(await state()).toMatchObject({
    state: 'stuck',
    error: expect.stringContaining('decides the race life'),
  })
  await deploy(inRace(before))
  await send('checkout')
  expect((await state()).result).toEqual({ name: 'loop', value: ['add tv', 'add tea', 'add cup'] })
})

test('an accepted early end names the messages that it drops', async () => {
  const { send, deploy, run, logged } = await startLoop(before)
  await send('add tv', 'add tea')
  await deploy(async (steps) => {
    for (const number of [1, 2]) await steps.step(`hold ${number}`, () => {}, { undo() {} })
  })
  await send('add cup')
  await run.retry({ acceptChanges: true })
  await run.result()
  expect(logged('message-dropped')).toMatchObject([{ steps: ['changes 1', 'changes 2'] }])
})

const inRace = (loop: (steps: Steps) => unknown) => (steps: Steps) =>
  steps.race('life', { loop: () => loop(steps), end: () => steps.sleep('end', DAY) })

const editor = (names: string[]) =>
  inRace(async (steps) => {
    for await (const { name, number } of steps.messages('changes', names)) {
      await steps.step(`apply ${number}`, () => {}, name === 'add' ? { undo() {} } : {})
      if (name === 'review') await steps.receive('approved')
    }
  })

test('the steps of a skipped message do not stall the compensation of a race', async () => {
  const { send, deploy, run, settle, state } = await startLoop(editor(['add', 'remove']))
  await send('remove', 'add', 'add', 'add', 'add')
  await deploy(editor(['add']))
  await run.cancel()
  await settle()
  expect((await state()).state).toBe('undone')
})

test('a run that stood in the body of a skipped message continues', async () => {
  const { send, deploy, run, state } = await startLoop(editor(['add', 'review']))
  await send('review')
  await deploy(editor(['add']))
  await send('add')
  await run.retry({ acceptChanges: true })
  for (const _ of [1, 2]) await send('add')
  expect(await state()).toMatchObject({ state: 'waiting', waitsFor: expect.arrayContaining(['changes 5']) })
})
