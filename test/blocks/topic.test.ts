import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { type Dure, open } from '../../src/entries/index.ts'
import { type SecuredNode, startSecuredNode } from '../access/secured-node.ts'
import { topicSuite } from './topic-suite.ts'

const PATIENT = { timeout: 60_000 }

describe('topics in a directory', PATIENT, () => {
  const directory = mkdtempSync(join(tmpdir(), 'dure-topics-'))
  let dure: Dure
  beforeAll(async () => {
    dure = await open({ directory })
  }, PATIENT.timeout)
  afterAll(async () => {
    await dure.close()
    rmSync(directory, { recursive: true })
  })
  topicSuite(() => dure)
})

describe('topics on a cluster', PATIENT, () => {
  let node: SecuredNode
  beforeAll(async () => {
    node = await startSecuredNode()
  }, PATIENT.timeout)
  afterAll(() => node.stop())
  topicSuite(() => node.admin)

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
