import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { type Dure, open } from '../../../src/entries/index.ts'
import { callApi } from '../../../src/server/api/blocks/testing/call-api.ts'
import { consumerOf, remoteSuite } from '../../support/block-suites/remote-suite.ts'
import { streamRemovalSuite } from '../../support/block-suites/stream-removal-suite.ts'
import { topicSuite } from '../../support/block-suites/topic-suite.ts'
import { type SecuredNode, startSecuredNode } from '../../support/servers/secured-node.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const PATIENT = { timeout: 60_000 }

describe('topics in a directory', PATIENT, () => {
  const directory = temporaryDirectory('topics')
  let dure: Dure
  beforeAll(async () => {
    dure = await open({ directory })
  }, PATIENT.timeout)
  afterAll(() => dure.close())
  topicSuite(() => dure)
  streamRemovalSuite(() => dure)
  remoteSuite(() => dure)
})

describe('topics on a cluster', PATIENT, () => {
  let node: SecuredNode
  beforeAll(async () => {
    node = await startSecuredNode()
  }, PATIENT.timeout)
  afterAll(() => node.stop())
  topicSuite(() => node.admin)
  streamRemovalSuite(() => node.admin)
  remoteSuite(
    () => node.admin,
    async () =>
      (await node.user(['consumer:remote-two', 'consumer:remote-death', 'locker:remote-death'])).dure,
  )

  test('remote locks and consumers are refused without their roles', async () => {
    await node.admin.topic('private').publish(1)
    const { receipt } = await consumerOf(callApi(node.admin), 'private').next()
    const { token } = (await callApi(node.admin)('POST /v1/locks/private/acquire')).body
    const call = callApi((await node.user(['consumer:other', 'locker:other'])).dure)
    for (const [path, body] of [
      ['locks/private/acquire', {}],
      ['locks/private/heartbeat', { token }],
      ['locks/private/release', { token }],
      ['topics/private/groups/g/receive', {}],
      ['topics/private/groups/g/heartbeat', { events: [{ receipt }] }],
      ['topics/private/groups/g/ack', { events: [{ receipt }] }],
      ['topics/private/groups/g/fail', { events: [{ receipt, error: 'no' }] }],
    ] as const)
      expect((await call(`POST /v1/${path}`, body)).status, path).toBe(403)
    expect(await consumerOf(callApi(node.admin), 'private').end('ack', { receipt })).toBe('ok')
  })

  test('removing a topic takes the role writer:+topic/NAME', async () => {
    const topic = node.admin.topic('guarded')
    await topic.publish(1)
    await (await topic.subscribe('g', () => {})).close()
    const application = await node.user(['publisher:guarded', 'consumer:guarded'])
    await expect(application.dure.topic('guarded').remove()).rejects.toMatchObject({ code: 'forbidden' })
    expect(await topic.groups()).toHaveLength(1)
    const operator = await node.user(['writer:+topic/guarded'])
    expect(await operator.dure.topic('guarded').remove()).toBe(true)
  })
})
