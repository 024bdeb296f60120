import { expect, onTestFinished, test } from 'vitest'
import { TestCluster } from '../testing/command-line.ts'

test('a rebalance includes a new voter that the first node has not heard of', async () => {
  const cluster = await TestCluster.create()
  onTestFinished(() => cluster.dispose())
  await cluster.up('--nodes', '3')
  const run = async (...args: readonly string[]) => {
    const { code, stdout, stderr } = await cluster.run(...args, '--timeout-ms', '60000')
    expect(code, stderr).toBe(0)
    return stdout
  }
  await run('keyspace', 'create', 'visits', '--split', 'range', '--at', 'm')
  await run('member', 'add', '4')
  await run('partition', '--split', '1|2,3,4')
  await run('member', 'promote', '4')
  expect(await run('keyspace', 'rebalance', '--plan')).toMatch(/^copy \d → 4 /)
})
