import { expect, onTestFinished, test, vi } from 'vitest'
import { MembersClient } from '../../cluster/client/members-client.ts'
import { DureError } from '../../foundation/errors.ts'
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

test('a split and a move wait out failed polls, and never say that nothing was changed', async () => {
  const cluster = await TestCluster.create()
  onTestFinished(() => cluster.dispose())
  await cluster.up('--nodes', '3')
  const run = (...args: readonly string[]) => cluster.run('keyspace', ...args, '--timeout-ms', '60000')
  await run('create', 'visits', '--split', 'ring', '--partitions', '1')
  const poll = vi.spyOn(MembersClient.prototype, 'partition')
  onTestFinished(() => poll.mockRestore())
  const message = 'no majority responded in time: nothing was changed; try again'
  for (let i = 0; i < 3; i++)
    poll.mockRejectedValueOnce(new DureError('timeout', message, { retryable: true }))
  expect(await run('split', 'visits', '--partition', '1')).toMatchObject({ code: 0 })
  poll.mockRejectedValue(new DureError('closed', message))
  expect(await run('move', 'visits', '--partition', '2', '--on', '3')).toMatchObject({
    code: 3,
    stderr: expect.stringContaining('no majority responded in time. The move continues in the background'),
  })
})
