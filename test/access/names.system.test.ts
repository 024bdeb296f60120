import { afterAll, beforeAll, expect, test } from 'vitest'
import { type SecuredNode, startSecuredNode } from '../support/servers/secured-node.ts'

let node: SecuredNode
beforeAll(async () => {
  node = await startSecuredNode()
})
afterAll(() => node.stop())

const NAMES = ['mail', 'Mail', 'mail.x', 'mail:x', 'mail:1', 'a.b', 'aXb']

test.for(['mail', 'mail:x', 'a.b'])('the roles for %s run its queue and saga, and no other', async (own) => {
  const { dure, refusals } = await node.user([`worker:${own}`, `writer:+saga/${own}`])
  const queue = dure.queue<string, string>(own)
  const saga = dure.saga(own, (steps) => steps.jobs('send', queue, ['ann']))
  await using _jobs = await queue.work(({ data }) => data.toUpperCase())
  await using _runs = await saga.work()
  expect(await (await saga.start(null, { id: '1' })).result()).toEqual(['ANN'])
  expect(refusals()).toEqual([])
  for (const name of NAMES.filter((name) => name !== own)) {
    await expect(dure.queue(name).add(1)).rejects.toThrow(`worker:${name}`)
    await expect(dure.queue(name).count()).rejects.toMatchObject({ code: 'forbidden' })
    await expect(dure.saga(name, () => 1).start(null, { id: '2' })).rejects.toThrow(`+saga/${name}`)
  }
})
