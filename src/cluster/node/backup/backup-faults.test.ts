import { expect, test } from 'vitest'
import { createKeyspace } from '../../../blocks/keyspace/create-keyspace.ts'
import { utf8 } from '../../../foundation/bytes.ts'
import type { DureError } from '../../../foundation/errors.ts'
import { type NodeId, nodeId } from '../../../foundation/ids.ts'
import { byClient } from '../../../proof/simulation/scenarios/testing/by-client.ts'
import { ScenarioCluster } from '../../../proof/simulation/scenarios/testing/scenario-cluster.ts'
import { pauseKey } from '../../../protocols/partitions/intent.ts'
import { splitAndWait } from '../../client/partitions/split-keyspace.ts'
import { rowOfGroup } from '../../storage/snapshot/partition-rows.ts'
import { decodeChunk } from '../../storage/table/chunk-codec.ts'
import type { Row } from '../../storage/table/table.ts'
import type { BackupSource } from './backups.ts'
import { restoredRows } from './restored-rows.ts'

const [one, two, three, four, five] = [nodeId(1), nodeId(2), nodeId(3), nodeId(4), nodeId(5)]

/** Five nodes. Partition 1 is on nodes 1, 2 and 3, and partition 2 on nodes 1, 4 and 5. */
async function splitCluster() {
  const cluster = new ScenarioCluster(1, { nodes: 5 })
  cluster.becomeQuiet()
  await byClient(cluster, async (store, runtime) => {
    await createKeyspace({ store, runtime }, 'visits', { copy: 'consensus', split: 'range', at: ['m'] })
    for (const name of ['a', 'z']) await store.put(utf8(`visits\0${name}`), utf8(name), { ttlMs: 600_000 })
  })
  return {
    cluster,
    isPaused: (node: NodeId, group: number) => cluster.group(node, group).stateMachine.get(pauseKey).exists,
    open(node: NodeId, timeoutMs: number) {
      const answer: { error?: DureError | undefined; source?: BackupSource | undefined } = {}
      cluster.node(node).backups.open(timeoutMs, (error, source) => Object.assign(answer, { error, source }))
      return { answer, hasEnded: () => 'error' in answer }
    },
  }
}

test('a backup names a partition that has no majority, and holds up no transaction meanwhile', async () => {
  const { cluster, isPaused, open } = await splitCluster()
  for (const node of [four, five]) cluster.crash(node)
  cluster.run(3_000)
  const { answer, hasEnded } = open(two, 5_000)
  cluster.until('an answer or a pause', () => hasEnded() || isPaused(two, 0))
  expect(answer.error?.message).toMatch(/partition 2 did not respond/)
})

test('a split that copies the pause of a backup does not delay its next attempt', async () => {
  const { cluster, isPaused, open } = await splitCluster()
  const asked = cluster.leader() === five ? four : five
  const { answer, hasEnded } = open(asked, 20_000)
  cluster.until('the pause', () => isPaused(one, 1))
  cluster.pause(asked)
  await byClient(cluster, (store, runtime) => splitAndWait({ store, runtime }, 'visits', { at: 'e' }))
  cluster.until('the pause in a successor', () => cluster.group(one, 3) !== undefined && isPaused(one, 3))
  cluster.resume(asked)
  cluster.until('a backup', hasEnded, 1_000)
  expect(answer.source?.header.partitions).toHaveLength(3)
})

test('a backup that is given more time may hold its pause for longer', async () => {
  const { cluster, isPaused, open } = await splitCluster()
  const asked = cluster.leader() === two ? three : two
  const { answer, hasEnded } = open(asked, 20_000)
  cluster.until('the pause', () => isPaused(one, 1))
  const { version } = cluster.group(one, 1).stateMachine.get(pauseKey)
  cluster.pause(asked)
  cluster.run(5_000)
  expect(cluster.group(one, 1).stateMachine.get(pauseKey).version).toBe(version)
  cluster.resume(asked)
  cluster.until('a backup', hasEnded)
  expect(answer.source).toBeDefined()
})

test('a restore omits the rows that paused commits during the backup, and keeps other rows that expire', async () => {
  const { cluster, open } = await splitCluster()
  const { answer, hasEnded } = open(one, 5_000)
  cluster.until('a backup', hasEnded)
  const rows: Row[] = []
  let isRead = false
  const read = (): void =>
    answer.source!.next((_error, chunk) => {
      isRead = chunk === undefined
      if (chunk === undefined) return
      rows.push(...decodeChunk(chunk).map((row) => rowOfGroup(row).row))
      read()
    })
  read()
  cluster.until('all chunks', () => isRead)
  const count = (among: readonly Row[], key: Uint8Array) =>
    among.filter((row) => Buffer.from(row.key).includes(Buffer.from(key))).length
  // The backup contains the row that paused cross-partition commits in each of the three Raft groups, plus an expiry
  // index entry for each of those rows.
  expect(count(rows, pauseKey)).toBeGreaterThanOrEqual(6)
  const restored = restoredRows(rows, [one])
  expect(count(restored, pauseKey)).toBe(0)
  expect(count(restored, utf8('visits\0a'))).toBe(2)
})
