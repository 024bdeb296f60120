import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { MembersClient } from '../../cluster/client/members-client.ts'
import { STILL_CATCHING_UP } from '../../cluster/wire/peer-errors.ts'
import { DureError } from '../../foundation/errors.ts'
import { TestCluster } from '../testing/command-line.ts'

let cluster: TestCluster
beforeAll(async () => {
  cluster = await TestCluster.create()
  await cluster.up('--nodes', '3', '--zones', 'a,b,c')
}, 60_000)
afterAll(() => cluster.dispose())

const roles = async (): Promise<unknown> => {
  const { members } = await cluster.json('member', 'list')
  return members.map(({ node_id, role }: { node_id: number; role: string }) => `${node_id} ${role}`)
}

test('list shows the state and the zone of each member', async () => {
  const table = async () => (await cluster.run('member', 'list')).stdout
  await expect.poll(table).toMatch(/^3 +voter +(up|leads) +c /m)
  await cluster.run('kill', '3')
  await expect.poll(table).toMatch(/^3 +voter +down +c /m)
  await cluster.run('start', '3')
  await expect.poll(table).toMatch(/^3 +voter +(up|leads) +c /m)
})

test('promote waits for as long as the node catches up, unless a timeout is given', async () => {
  const behind = new DureError('unavailable', `node 3 is 5000 ${STILL_CATCHING_UP}`, { retryable: true })
  const promote = vi.spyOn(MembersClient.prototype, 'promote')
  onTestFinished(() => promote.mockRestore())
  for (let attempt = 0; attempt < 6; attempt++) promote.mockRejectedValueOnce(behind)
  expect(await cluster.run('member', 'promote', '3', '--timeout-ms', '100')).toMatchObject({ code: 3 })
  expect(await cluster.run('member', 'promote', '3')).toMatchObject({ code: 0 })
})

test('replace: a node id that never existed is refused, and the members are unchanged', async () => {
  const refused = await cluster.run('member', 'replace', '9', '4')
  expect(refused).toMatchObject({ code: 64, stdout: '' })
  expect(refused.stderr).toContain(
    'there is no node 9 and never was: this cluster has 1, 2, 3. Nothing was changed',
  )
  expect(await roles()).toEqual(['1 voter', '2 voter', '3 voter'])
})

test('replace: resumes from the learner of an earlier attempt, and can be repeated', async () => {
  expect(await cluster.run('member', 'add', '4')).toMatchObject({ code: 0 })
  expect(await cluster.run('member', 'replace', '1', '4', '--timeout-ms', '20000')).toMatchObject({ code: 0 })
  await expect.poll(roles).toEqual(['2 voter', '3 voter', '4 voter'])

  expect(await cluster.json('member', 'replace', '1', '4')).toEqual({
    node: 4,
    role: 'voter',
    replaced: 1,
    lost: [],
    weakened: [],
  })
  await expect.poll(roles).toEqual(['2 voter', '3 voter', '4 voter'])
})

test('up suggests commands with existing node numbers, and names the node whose port it shows', async () => {
  await cluster.stop()
  await cluster.up()
  expect(cluster.messages).toMatch(
    new RegExp(`curl localhost:${cluster.basePort + 1}/status +the status of node 2 over HTTP`),
  )
  for (const example of ['partition --split "2|3,4"', 'get city:seoul --node 2', 'kill 4', 'dure start 4'])
    expect(cluster.messages).toContain(example)
})
