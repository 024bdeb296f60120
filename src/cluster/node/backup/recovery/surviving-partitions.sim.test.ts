import { expect, test } from 'vitest'
import { sleep } from '../../../../blocks/core/block-context.ts'
import { createKeyspace } from '../../../../blocks/keyspace/create-keyspace.ts'
import { text, utf8 } from '../../../../foundation/bytes.ts'
import { groupId } from '../../../../foundation/ids.ts'
import type { SimulatedNode } from '../../../../proof/simulation/simulated-cluster.ts'
import { splitAndWait } from '../../../client/partitions/split-keyspace.ts'
import { RESTORED_INDEX_GAP } from '../seed-directory.ts'
import { doomedCluster } from './testing/doomed-cluster.ts'

const names = ['a', 'h', 'z']
const keyOf = (name: string) => utf8(`visits\0${name}`)

/** Three nodes and one partition with some keys. The surviving node leads nothing. */
async function filledCluster() {
  const cluster = doomedCluster(3)
  const { byClient } = cluster
  await byClient(async (store, runtime) => {
    await createKeyspace({ store, runtime }, 'visits', { copy: 'consensus', split: 'range', at: ['zz'] })
    for (const name of names) await store.put(keyOf(name), utf8(name))
    await sleep(runtime, 500)
  })
  const groupOn = ({ node }: SimulatedNode, id: number) => node!.group(groupId(id))
  const left = cluster.nodes.find((node) => [0, 1].every((id) => groupOn(node, id)!.raft.role !== 'leader'))!
  return {
    byClient,
    group: (id: number) => groupOn(left, id),
    map: () => groupOn(left, 0)!.stateMachine.keyspaces.maps.get('visits')!,
    deafen: (id: number) => cluster.deafen(left, id),
    recover: () => cluster.recover(left),
  }
}

type Filled = Awaited<ReturnType<typeof filledCluster>>

interface SnapshotReadResponse {
  /** The node receives no more messages of this group. */
  readonly deafTo?: number
  readonly cuts?: readonly string[]
  readonly hasCome: (cluster: Filled) => boolean
}

const isSealed = ({ group }: Filled): boolean => group(1)!.stateMachine.ownedRange.isSealed
const snapshotReads: Readonly<Record<string, SnapshotReadResponse>> = {
  'the plan': { hasCome: ({ map }) => map().planned !== undefined },
  'the new map, but not the seal': { deafTo: 1, hasCome: ({ map }) => map().partitions.length === 3 },
  'the seal, but not the plan': { deafTo: 0, hasCome: isSealed },
  'the map and the seal': {
    hasCome: (cluster) => isSealed(cluster) && cluster.map().partitions.length === 3,
  },
  'one successor': { hasCome: ({ group }) => group(3) !== undefined || group(4) !== undefined },
  'two new maps, but no seal': {
    deafTo: 1,
    cuts: ['m', 'e'],
    hasCome: ({ map }) => map().partitions.length === 4,
  },
}

test.for(Object.entries(snapshotReads))(
  'the only node that survives during a split keeps all keys, when it has %s',
  async ([, { deafTo, cuts = ['m'], hasCome }]) => {
    const cluster = await filledCluster()
    if (deafTo !== undefined) cluster.deafen(deafTo)
    await cluster.byClient(
      async (store, runtime) => {
        for (const at of cuts) await splitAndWait({ store, runtime }, 'visits', { at })
      },
      () => hasCome(cluster),
    )
    const { lostPartitions } = await cluster.recover()
    await cluster.byClient(async (store) => {
      for (const name of names) {
        expect(text((await store.get(keyOf(name))).value!)).toBe(name)
        expect((await store.put(keyOf(name), utf8('new'))).version).toBeGreaterThan(RESTORED_INDEX_GAP)
      }
    })
    expect(lostPartitions).toEqual([])
  },
)
