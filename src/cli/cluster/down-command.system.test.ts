import { expect, test } from 'vitest'
import { TestCluster } from '../testing/command-line.ts'

test('a cluster is stopped from another terminal, and starts again with its data', async () => {
  const cluster = await TestCluster.create()
  try {
    await cluster.up('--nodes', '1')
    expect((await cluster.run('put', 'a', '1')).code).toBe(0)
    const down = await cluster.run('down')
    expect([down.code, down.stderr]).toEqual([0, expect.stringContaining('stopped; its data is kept')])
    await expect.poll(() => cluster.messages, { timeout: 20_000 }).toContain('stopped')
    expect((await cluster.run('down')).stderr).toContain('no cluster is running in')
    await cluster.up()
    expect((await cluster.run('get', 'a')).stdout).toBe('1')
  } finally {
    await cluster.dispose()
  }
})
