import { expect, test, vi } from 'vitest'
import { Keyspace } from '../../blocks/keyspace/keyspace.ts'
import { SimulatedTestCluster } from '../../proof/clusters/simulated/simulated-test-cluster.ts'
import { runInProcess } from '../testing/run-in-process.ts'

test('repeated conditions go to the nodes as one, unless they exceed its limits', async ({
  onTestFinished,
}) => {
  const cluster = new SimulatedTestCluster(1, 1)
  onTestFinished(() => cluster.close())
  const items = (await cluster.open()).keyspace('items')
  for (const n of [1, 2, 3]) await items.put(`k${n}`, { n })
  const spy = vi.spyOn(Keyspace.prototype, 'query')
  onTestFinished(() => spy.mockRestore())
  const run = (...conditions: readonly string[]) =>
    runInProcess(
      ['query', 'items', '--connect', '127.0.0.1:28700', ...conditions.flatMap((text) => ['--where', text])],
      {
        connect: async () => (await cluster.open()).store,
      },
    )

  expect(await run('n = 1 or n = 2', 'n > 1')).toEqual({ code: 0, stdout: 'k2\t{"n":2}\n', stderr: '' })
  expect(spy.mock.lastCall?.[0]?.where).toBe('(n = 1 or n = 2) and (n > 1)')
  expect((await run(`${'not '.repeat(40)}n < 3`, 'n > 1')).stdout).toBe('k2\t{"n":2}\n')
  expect(await run('n = 1) or (n = 2')).toMatchObject({
    stdout: '',
    stderr: expect.stringContaining('expected "and" or "or", but found )'),
  })
})
