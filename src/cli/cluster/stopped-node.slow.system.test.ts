import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, expect, test } from 'vitest'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { openDirectory } from '../../cluster/node/host/open-directory.ts'
import { encodeIdentity } from '../../cluster/storage/identity/identity.ts'
import { text, utf8 } from '../../foundation/bytes.ts'
import { nodeId } from '../../foundation/ids.ts'
import { inspectNode, recoverNode } from './stopped-node.ts'

let directory: string

beforeEach(async () => {
  directory = temporaryDirectory('stopped')
  await using store = await openDirectory(directory)
  for (let i = 0; i < 20; i++) await store.put(utf8(`k${i}`), utf8(`v${i}`))
})

/** The id of the recovered cluster. It has the form of an embedded store's id, so that `openDirectory` accepts it. */
const NAME = 'embedded-anew'

async function expectAll(): Promise<void> {
  await using store = await openDirectory(directory)
  for (let i = 0; i < 20; i++) {
    const found = await store.get(utf8(`k${i}`))
    expect(found.exists && text(found.value)).toBe(`v${i}`)
  }
  await store.put(utf8('after'), utf8('all'))
}

test('inspecting a directory does not change it', async () => {
  const report = await inspectNode(directory)
  expect(report).toMatchObject({
    clusterId: expect.stringMatching(/^embedded-\w+$/),
    nodeId: 1,
    membership: { voters: [1] },
  })
  expect(report.lastIndex).toBeGreaterThan(20)
  expect(await inspectNode(directory)).toEqual(report)
  await expectAll()
})

test('a recovered directory belongs only to the new cluster, keeps all data, and has a far higher log index', async () => {
  const before = await inspectNode(directory)
  expect(await recoverNode(directory, 'other')).toEqual({ ...before, lostPartitions: [] })
  await expect(openDirectory(directory)).rejects.toMatchObject({ code: 'wrong-cluster' })
  const after = await inspectNode(directory)
  expect(after).toMatchObject({ clusterId: 'other', nodeId: 1, membership: { voters: [1], learners: [] } })
  expect(after.lastIndex).toBeGreaterThan(before.lastIndex + 999_999_999)
  expect(after.lastTerm).toBeGreaterThan(before.term)
  // Recover again with an embedded store's id, so that this test can open the directory.
  await recoverNode(directory, NAME)
  await expectAll()
})

test('a recovery that was interrupted after it wrote the cluster id completes when it is run again', async () => {
  const { clusterId } = await inspectNode(directory)
  const renamed = { clusterId: 'half', nodeId: nodeId(1), formerClusterIds: [clusterId] }
  writeFileSync(join(directory, 'identity'), encodeIdentity(renamed))
  expect(await inspectNode(directory)).toMatchObject({ clusterId: 'half' })
  await recoverNode(directory, NAME)
  expect(readFileSync(join(directory, 'identity'), 'utf8')).toContain(
    `"formerClusterIds":["${clusterId}","half"]`,
  )
  await expectAll()
})

test('a recovery that was interrupted before it wrote the log can be run again, and the node still starts', async () => {
  const log = join(directory, 'log')
  const before = temporaryDirectory('log')
  cpSync(log, before, { recursive: true })
  for (const name of ['embedded-first', 'embedded-second']) {
    await recoverNode(directory, name)
    rmSync(log, { recursive: true })
    cpSync(before, log, { recursive: true })
  }
  await expectAll()
  expect((await inspectNode(directory)).lastIndex).toBeGreaterThan(1_999_999_999)
})

test('a directory that belongs to no node is refused with its path', async () => {
  const empty = temporaryDirectory('empty')
  await expect(inspectNode(empty)).rejects.toMatchObject({
    code: 'data-directory',
    message: expect.stringContaining(empty),
  })
})
