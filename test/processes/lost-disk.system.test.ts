import { rmSync } from 'node:fs'
import { expect, test } from 'vitest'
import { open } from '../../src/app/open.ts'
import { runInProcess } from '../../src/cli/testing/run-in-process.ts'
import { connectRemote } from '../../src/cluster/client/remote/connect-remote.ts'
import { ProcessCluster } from '../../src/proof/clusters/processes/process-cluster.ts'
import { refusedStart } from './refused-start.ts'

const CALL = { timeoutMs: 30_000 }

test('a node that restarts with --initialize on an empty disk is refused by a lagging peer', async () => {
  await using cluster = await ProcessCluster.start({ nodeCount: 3 })
  await using dure = await open({ connect: cluster.addresses })
  const orders = dure.keyspace('orders')
  await orders.put('o-1', 'paid', CALL)
  await cluster.kill(2)
  await orders.put('o-2', 'paid', CALL)
  await Promise.all([cluster.kill(1), cluster.kill(3)])
  rmSync(cluster.directoryOf(3), { recursive: true })
  await cluster.start(2)

  expect(await refusedStart([...cluster.argsOf(3), '--initialize'])).toEqual({
    exitCode: 3,
    code: 'forgotten',
    message: expect.stringMatching(/node 2 knows it as a member with another one.*dure member replace/),
  })
  await cluster.start(1)
  expect(await orders.get('o-2', CALL)).toMatchObject({ value: 'paid' })
})

test('the node with the only replica of a keyspace is removed only with --force', async () => {
  await using cluster = await ProcessCluster.start({ nodeCount: 3 })
  await using dure = await open({ connect: cluster.addresses })
  await dure.createKeyspace('logs', { copy: 'primary', copies: 1 }, CALL)
  await dure.keyspace('logs').put('line', 1, CALL)
  const run = (...args: readonly string[]) =>
    runInProcess([...args, '--connect', cluster.addresses.join(), '--timeout-ms', '30000'], {
      connect: connectRemote,
    })
  const node = Number(/(\d)\s+primary/.exec((await run('keyspace', 'where', 'logs')).stdout)![1])

  await cluster.kill(node)
  const refused = await run('member', 'remove', `${node}`)
  expect(refused.code).toBe(3)
  expect(refused.stderr).toMatch(/could lose: .*logs.*--force/s)
  await cluster.start(node)
  expect(await dure.keyspace('logs').get('line', CALL)).toMatchObject({ value: 1 })

  await cluster.kill(node)
  const forced = await run('member', 'remove', `${node}`, '--force', '--json')
  expect(JSON.parse(forced.stdout).lost).toEqual([{ keyspace: 'logs', kind: 'primary', extent: 'all' }])
})
