import { afterAll, beforeAll, expect, test } from 'vitest'
import { type SecuredNode, startSecuredNode } from '../support/servers/secured-node.ts'

let node: SecuredNode
beforeAll(async () => {
  node = await startSecuredNode()
})
afterAll(() => node.stop())

test('an erasure needs the roles of all sagas and queues, and changes nothing without them', async () => {
  const key = 'erased'
  await node.admin.saga('erased', () => {}).start(null, { id: 'a', key })
  await node.admin.queue('erased').add(1, { key })
  for (const roles of ['writer:+saga/* reader:+queue/*', 'reader:+saga/* worker:*']) {
    const { dure } = await node.user(roles.split(' '))
    await expect(dure.erase({ key })).rejects.toMatchObject({ code: 'forbidden', outcome: 'failed' })
  }
  const { dure, refusals } = await node.user(['writer:+saga/*', 'worker:*'])
  expect([await dure.erase({ key }), refusals()]).toEqual([{ runs: 1, jobs: 1, schedules: 0 }, []])
})
