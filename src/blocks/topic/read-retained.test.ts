import { expect, test, vi } from 'vitest'
import { internal } from '../../foundation/internal.ts'
import { testDure } from '../../proof/test-dure/test-dure.ts'
import { readEventPage } from './admin.ts'
import { createGroup } from './group/storage/create-group.ts'
import { GroupRows } from './group/storage/group-rows.ts'

/** A topic with three events. Just before its next read, a fourth is published and the first `count` are trimmed. */
async function overtaken(count: number) {
  const dure = await testDure()
  const topic = dure.topic('t')
  for (const data of 'abc') await topic.publish(data)
  const { log } = dure[internal]
  const read = vi.spyOn(log, 'read').mockImplementationOnce(async function* (name, options) {
    await topic.publish('d')
    await log.trim(name, [count])
    yield* log.read(name, options)
  })
  return { dure, topic, log, read, [Symbol.asyncDispose]: () => dure.close() }
}

test.for([
  [2, [{ data: 'c', cursor: '3' }]],
  [4, []],
] as const)('a read from the start continues after a trim of %i events', async ([count, expected]) => {
  await using app = await overtaken(count)
  expect(await Array.fromAsync(app.topic.read({ follow: false }))).toMatchObject(expected)
})

test.for(['start', 'latest'])('a page from %s continues after a trim', async (from) => {
  await using app = await overtaken(2)
  expect((await readEventPage(app.log, 't', { from, limit: 5 })).items).toMatchObject([{ data: 'c' }])
})

test.for([
  ['follows its cursor', '1', 2],
  ['was published after it began', 'start', 4],
] as const)('a read does not skip an event that %s', async ([, from, count]) => {
  await using app = await overtaken(count)
  await expect(Array.fromAsync(app.topic.read({ from }))).rejects.toMatchObject({ code: 'compacted' })
})

test('a read does not skip events once it has returned one', async () => {
  await using app = await overtaken(2)
  const trimAndRead = app.read.getMockImplementation()!
  app.read.mockReset().mockImplementationOnce(async function* (name, options) {
    yield* app.log.read(name, { ...options, to: [1] })
    yield* trimAndRead(name, { ...options, from: [1] })
  })
  await expect(Array.fromAsync(app.topic.read({ follow: false }))).rejects.toMatchObject({
    code: 'compacted',
  })
})

test('the lag of a group counts the events that a trim has left', async () => {
  await using app = await overtaken(2)
  await createGroup(app.dure.store, new GroupRows('t', 'new'), async () => [0])
  expect(await app.topic.groups()).toMatchObject([{ events: 2 }])
})
