import { expect, test } from 'vitest'
import { Dure } from '../../app/dure.ts'
import { ReferenceModel } from '../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { runInProcess } from '../testing/run-in-process.ts'

test('the keys of a limiter are listed by use, and reset', async () => {
  const { clock, timer } = nodeTime
  const model = new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer })
  const run = (...args: readonly string[]) =>
    runInProcess(['--connect', '127.0.0.1:7001', 'limiter', ...args], {
      store: () => new ReferenceStore(model),
    })
  const api = new Dure(new ReferenceStore(model)).limiter('api', { count: 5, perMs: 60_000 })
  await api.take('alice')
  await api.take('bob', { cost: 5 })

  expect((await run('list')).stdout).toMatch(/^LIMITER .*\napi +bob +5 +5 per .*\napi +alice +1 /)
  expect((await run('reset', 'api', 'bob')).stderr).toContain('reset the key bob of api')
  expect(JSON.parse((await run('list', 'api', '--json')).stdout)).toEqual({
    limiter: 'api',
    key: 'alice',
    used: 1,
    count: 5,
    perMs: 60_000,
  })
})
