import { afterAll, beforeAll, expect, test } from 'vitest'
import { exitCodes } from '../../src/cli/exit-code.ts'
import { commandOn } from '../../src/cli/testing/command-on.ts'
import { internal } from '../../src/foundation/internal.ts'
import { type SecuredNode, startSecuredNode } from '../support/servers/secured-node.ts'

let node: SecuredNode
beforeAll(async () => {
  node = await startSecuredNode()
  const { admin } = node
  await admin.queue('mails').add(1)
  await admin.topic('orders').publish(1)
  await admin.saga('trip', () => 1).start(null, { id: '1' })
  await admin.keyspace('users').put('ann', 1)
})
afterAll(() => node.stop())

const LISTS = 'queue topic saga schedule lock election limiter index projection service'.split(' ')

test.for(LISTS)('a viewer who is given the advised roles can run dure %s list', async (block) => {
  const roles = ['viewer']
  for (;;) {
    const { dure } = await node.user(roles)
    const { code, stderr } = await commandOn(dure[internal].context.store, [block, 'list'])
    if (code === exitCodes.fine) break
    const advised = /--role "?([^\s",]+)/.exec(stderr)?.[1]
    expect(advised, stderr).toBeDefined()
    expect(roles, stderr).not.toContain(advised)
    roles.push(advised!)
  }
  if (block === 'queue') expect(roles).toEqual(['viewer', 'reader:+queue/*'])
})
