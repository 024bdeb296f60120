import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { connectRemote } from '../../cluster/client/remote/connect-remote.ts'
import { ProcessCluster } from '../../proof/clusters/processes/process-cluster.ts'
import type { DashboardState } from '../../server/observer/dashboard-state.ts'
import { runInProcess } from '../testing/run-in-process.ts'

test('status --connect shows real nodes, those that are down, and whether the cluster is available', async () => {
  const directory = temporaryDirectory('status')
  const certificates = join(directory, 'certificates')
  const made = await runInProcess(['certificates', 'create', '--nodes', '3', '--out', certificates])
  expect(made.code, made.stderr).toBe(0)
  await using cluster = await ProcessCluster.start({ certificates })
  const where = ['--connect', cluster.addresses.join(), '--certificates', certificates]
  const run = (args: readonly string[], env = {}) =>
    runInProcess([...args, ...where], { env, connect: connectRemote })
  const status = (...args: string[]) => run(['status', '--timeout-ms', '1000', ...args])

  await expect
    .poll(() => status())
    .toMatchObject({
      code: 0,
      stdout: expect.stringMatching(
        new RegExp(`^NODE +ADDRESS +ROLE[^]*\n3 +${cluster.addresses[2]} +(leader|follower)`),
      ),
      stderr: expect.stringContaining('3 of 3 nodes answer'),
    })
  // The nodes present their certificates to each other, also on loopback.
  const seenByFirst = async () =>
    ((await (await cluster.fetch(1, '/v1/dashboard')).json()) as DashboardState).nodes
  await expect.poll(async () => (await seenByFirst()).filter(({ status }) => status !== null)).toHaveLength(3)
  const token = (await run(['user', 'add', 'shop', '--role', 'reader:a/*'])).stdout.trim()
  rmSync(join(certificates, 'client.crt'))
  rmSync(join(certificates, 'client.key'))
  expect(await run(['status'], { DURE_USER_TOKEN: token })).toMatchObject({ code: 0 })
  const wrong = token.replace(/.$/, (last) => (last === 'A' ? 'B' : 'A'))
  expect(await run(['status'], { DURE_USER_TOKEN: wrong })).toMatchObject({ code: 1, stdout: '' })
  expect(await run(['status'], { DURE_USER_TOKEN: 'shop' })).toMatchObject({ code: 64 })

  const asUser = async () => {
    const { code, stdout } = await run(['status', '--json', '--timeout-ms', '1000'], {
      DURE_USER_TOKEN: token,
    })
    return { code, nodes: stdout === '' ? undefined : JSON.parse(stdout).nodes }
  }
  const down = (node: number) => ({ node, status: null, lag: null, error: { code: expect.any(String) } })
  const up = (node: number) => ({
    node,
    address: cluster.addresses[node - 1],
    status: { node_id: node },
    error: null,
  })
  await cluster.kill(1)
  await expect.poll(asUser).toMatchObject({ code: 0, nodes: [down(1), up(2), up(3)] })
  await cluster.kill(2)
  await expect.poll(asUser).toMatchObject({ code: 3, nodes: [down(1), down(2), up(3)] })
  await cluster.kill(3)
  expect(await asUser()).toEqual({ code: 3, nodes: undefined })
})
