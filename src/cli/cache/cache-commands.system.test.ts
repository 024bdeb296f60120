import { expect, test } from 'vitest'
import { Dure } from '../../app/dure.ts'
import { ReferenceModel } from '../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { runInProcess } from '../testing/run-in-process.ts'

function start() {
  const { clock, timer } = nodeTime
  const model = new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer })
  const run = (...args: readonly string[]) =>
    runInProcess(['--connect', '127.0.0.1:7001', 'cache', ...args], {
      store: () => new ReferenceStore(model),
    })
  const answers = new Dure(new ReferenceStore(model)).cache('answers', { ttlMs: 600_000 })
  return { run, answers }
}

test('cache commands delete, clear and invalidate cached values', async () => {
  const { run, answers } = start()
  for (const key of ['a', 'b', 'c']) await answers.set(key, 1)

  expect((await run('delete', 'answers', 'a')).stderr).toContain('deleted 1 value from the cache answers')
  expect([await answers.get('a'), await answers.get('b')]).toEqual([undefined, 1])
  expect(JSON.parse((await run('clear', 'answers', '--json')).stdout)).toEqual({
    cache: 'answers',
    deleted: 2,
  })
  expect(await answers.get('b')).toBeUndefined()

  const long = 'k'.repeat(300)
  for (const key of ['a', 'b', 'c', long]) await answers.set(key, 1, { tags: [`tag ${key}`] })
  expect((await run('invalidate', 'answers', 'tag a', 'tag b')).stderr).toContain('invalidated 2 tags')
  expect((await run('delete', 'answers', long)).stderr).toContain('deleted 1 value')
  expect(await Promise.all(['a', 'b', 'c'].map((key) => answers.get(key)))).toEqual([undefined, undefined, 1])
})

test('cache delete fences off the running computation', async () => {
  const { run, answers } = start()
  await answers.getOrCompute('a', async () => {
    await run('delete', 'answers', 'a')
    return 'computed before the delete'
  })
  expect(await answers.get('a')).toBeUndefined()
})
