import { expect, test, vi } from 'vitest'
import { Dure } from '../../../app/dure.ts'
import { ReferenceModel } from '../../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../../ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../../../runtime/node/node-time.ts'
import { deadLetterOf } from './dead-letter-rows.ts'
import type { DeadLetterOptions } from './dead-letters.ts'

const { clock, timer } = nodeTime
const idOf = (n: number): string => String(n).padStart(4, '0')

/** A queue with `count` dead letters, of which every second one has a key. */
async function withDeadLetters(count: number, dataBytes = 0) {
  const store = new ReferenceStore(new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer }))
  const putLetter = (n: number) => {
    const data = Buffer.from(JSON.stringify('x'.repeat(dataBytes)))
    const job = { id: idOf(n), addedAt: 1, begun: 1, priority: 0, data, group: n % 2 ? 'odd' : undefined }
    return store.commit({
      operations: deadLetterOf({ context: {} as never, queue: 'q' }, job, 2, {
        name: 'Error',
        message: 'no',
      }),
    })
  }
  for (let n = 0; n < count; n++) await putLetter(n)
  const dure = new Dure(store)
  const queue = dure.queue<string>('q')
  const ids = async (options?: DeadLetterOptions) => {
    const found: string[] = []
    for await (const { id } of queue.deadLetters(options)) found.push(id)
    return found
  }
  return { store, queue, ids, putLetter, [Symbol.asyncDispose]: () => dure.close() }
}

test('after and limit select a page', async () => {
  await using dead = await withDeadLetters(300)
  expect(await dead.ids()).toEqual(Array.from({ length: 300 }, (_, n) => idOf(n)))
  expect(await dead.ids({ limit: 2 })).toEqual(['0000', '0001'])
  expect(await dead.ids({ after: '0001', limit: 270 })).toHaveLength(270)
  expect(await dead.ids({ after: '0297 was discarded' })).toEqual(['0298', '0299'])
  expect(await dead.ids({ after: '0299' })).toEqual([])
  for (const options of [{ limit: 0 }, { limit: '2' }, { after: 2 }])
    await expect(dead.ids(options as never)).rejects.toMatchObject({ code: 'invalid' })
})

test('no scan is open while the caller handles a dead letter, and later failures do not prolong the loop', async () => {
  await using dead = await withDeadLetters(300)
  const range = dead.store.range.bind(dead.store)
  let openScans = 0
  vi.spyOn(dead.store, 'range').mockImplementation(async function* (...args) {
    openScans++
    try {
      yield* range(...args)
    } finally {
      openScans--
    }
  })
  let count = 0
  for await (const _ of dead.queue.deadLetters()) {
    expect(openScans).toBe(0)
    await dead.putLetter(300 + count++)
  }
  expect(count).toBe(300)
})

test('a bulk replay uses few commits, and replays each dead letter once although it fails again at once', async () => {
  await using dead = await withDeadLetters(300)
  const commit = dead.store.commit.bind(dead.store)
  let replayed = 0
  const commits = vi.spyOn(dead.store, 'commit').mockImplementation(async (transaction, options) => {
    const result = await commit(transaction, options)
    commits.mockImplementationOnce(commit)
    const [number] = /\d+$/.exec(Buffer.from(transaction.operations[0]!.key).toString())!
    await dead.putLetter(Number(number))
    replayed++
    return result
  })
  expect(await dead.queue.replayDeadLetters()).toBe(300)
  expect(replayed).toBeLessThan(30)
  expect(await dead.queue.count()).toMatchObject({ waiting: 300, failed: replayed })
})

test('concurrent bulk calls handle each dead letter once', async () => {
  await using dead = await withDeadLetters(300)
  const { queue } = dead
  const [one, two, discarded] = await Promise.all([
    queue.replayDeadLetters(),
    queue.replayDeadLetters(),
    queue.discardDeadLetters(),
  ])
  expect(one + two + discarded).toBe(300)
  expect(await queue.count()).toMatchObject({ waiting: one + two, failed: 0 })
})

test('large dead letters are replayed in commits that fit, and a filter is refused', async () => {
  await using dead = await withDeadLetters(6, 900_000)
  await expect(dead.queue.discardDeadLetters({ limit: 1 } as never)).rejects.toMatchObject({
    code: 'invalid',
  })
  expect(await dead.queue.replayDeadLetters()).toBe(6)
})
