import { expect, onTestFinished, test } from 'vitest'
import { TestCluster } from '../testing/command-line.ts'

test('a lost partition is planned, confirmed, recovered and recorded', { timeout: 180_000 }, async () => {
  const cluster = await TestCluster.create()
  onTestFinished(() => cluster.dispose())
  await cluster.up('--nodes', '5')
  const run = (...args: readonly string[]) => cluster.run(...args, '--timeout-ms', '30000')
  const recover = (...flags: readonly string[]) => run('keyspace', 'recover', 'visits', ...flags)
  await run('keyspace', 'create', 'visits', '--split', 'range', '--at', 'm')
  await run('put', 'a', '1', '--keyspace', 'visits')
  expect(await recover('--plan')).toEqual({ code: 0, stdout: '', stderr: 'nothing to recover in visits\n' })
  expect((await recover('--yes')).stderr).toContain('every partition of visits has a majority')
  expect((await run('keyspace', 'recover', 'vists')).stderr).toContain('there is no split keyspace vists')

  const { nodes } = await cluster.json('keyspace', 'where', 'visits', 'a')
  const [first, second, survivor] = (nodes as number[]).toSorted()
  await run('kill', `${second}`)
  // With one replica down, an acknowledged write has reached both others.
  expect((await run('put', 'a', '2', '--keyspace', 'visits')).code).toBe(0)
  await run('kill', `${first}`)
  await expect
    .poll(async () => (await recover('--plan')).stdout, { timeout: 60_000 })
    .toMatch(new RegExp(`^1 +${first}, ${second} +node ${survivor} +any writes after version \\d+$`, 'm'))
  expect(await recover()).toMatchObject({ code: 64, stderr: expect.stringContaining('needs confirmation') })

  const { stdout, stderr, code } = await recover('--partition', '1', '--yes', '--json')
  expect(code, stderr).toBe(0)
  expect(JSON.parse(stdout)).toMatchObject({
    recovered: true,
    partitions: [{ partition: 1, missing: [first, second], survivor, outdated: false }],
  })
  expect((await run('get', 'a', '--keyspace', 'visits')).stdout).toBe('2')
  expect((await run('keyspace', 'lost', 'visits')).stderr).toContain(
    `partition 1 lost any writes that node ${survivor} had not received`,
  )
})
