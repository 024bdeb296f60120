import { beforeAll, expect, test } from 'vitest'
import type { Request } from '../../../cluster/wire/envelope/envelope.ts'
import { text, utf8 } from '../../../foundation/bytes.ts'
import type { NodeId } from '../../../foundation/ids.ts'
import { encodeSettings, settingsKey } from '../../../ports/cluster/keyspace-settings.ts'
import { lostKey } from '../../../ports/cluster/lost-writes.ts'
import {
  type Acknowledge,
  type PrimaryPlacement,
  placementKey,
} from '../../../ports/cluster/primary-settings.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { ask, write, writing } from './testing/ask.ts'
import { overSeeds } from './testing/over-seeds.ts'
import type { ScenarioCluster } from './testing/scenario-cluster.ts'
import { describeSeeds, testSeeds } from './testing/test-seeds.ts'

const seeds = testSeeds(process.env.DURE_SEED, [1])
beforeAll(() => console.log(describeSeeds(seeds)))

/**
 * Runs a scenario on a primary-replica keyspace `logs`, with three replicas on four nodes. The keyspace is removed
 * afterwards, because the final check in `overSeeds` would reject its rows.
 */
function overLogs(acknowledge: Acknowledge, scenario: (cluster: ScenarioCluster) => void): void {
  overSeeds(seeds, { nodes: 4 }, (cluster) => {
    cluster.becomeQuiet()
    const settings = { copy: 'primary', copies: 3, acknowledge } as const
    write(cluster, cluster.leader(), settingsKey('logs'), encodeSettings(settings))
    cluster.until('there is a primary', () => cluster.ids.every((node) => placeOn(cluster, node)?.primary))
    cluster.until('every node knows it', () =>
      cluster.ids.every((node) => ask(cluster, node, readOf('a', 'own')).status === 'value'),
    )
    scenario(cluster)
    cluster.heal()
    for (const node of cluster.ids) if (!cluster.isUp(node)) cluster.restart(node)
    cluster.until('all are up', () => cluster.ids.every((node) => cluster.isUp(node)))
    for (const key of [settingsKey('logs'), placementKey('logs'), placementKey('')]) {
      write(cluster, cluster.leader(), key, undefined)
    }
  })
}

const placeOn = (cluster: ScenarioCluster, node: NodeId): PrimaryPlacement | undefined =>
  cluster.group(node).stateMachine.keyspaces.primaries.placementOf('logs')

const keyOf = (key: string): Uint8Array => utf8(`logs\0${key}`)

test('every node accepts writes and reads, and a new primary has every write that two replicas acknowledged', () => {
  overLogs(2, (cluster) => {
    for (const node of cluster.ids) write(cluster, node, keyOf(`by-${node}`), utf8('here'))
    for (const node of cluster.ids) expect(get(cluster, node, 'by-1')).toBe('here')
    const primary = losePrimary(cluster, (node) => cluster.crash(node))
    for (const node of cluster.ids) expect(get(cluster, primary, `by-${node}`)).toBe('here')
  })
})

test('if writes wait for all replicas, a crashed replica blocks them only briefly, and can catch up before a failover', () => {
  overLogs('all', (cluster) => {
    const before = placeOn(cluster, cluster.leader())!
    const gone = before.copies.find((node) => node !== before.primary) as NodeId
    cluster.crash(gone)
    const [other] = cluster.connected as [NodeId]
    write(cluster, other, keyOf('a'), utf8('without it'))
    expect(placeOn(cluster, before.primary as NodeId)!.inStep).not.toContain(gone)
    cluster.restart(gone)
    cluster.until('it is back', () => placeOn(cluster, other)!.inStep.includes(gone))
    const primary = losePrimary(cluster, (node) => cluster.crash(node))
    expect(get(cluster, primary, 'a')).toBe('without it')
  })
})

test('a write can require more acknowledgements than the default of its keyspace', () => {
  overLogs(1, (cluster) => {
    const { primary, copies } = placeOn(cluster, cluster.leader())!
    const [a, b] = copies.filter((node) => node !== primary) as [NodeId, NodeId]
    const safely = (acknowledge: number) => ({ ...writing(keyOf('a'), utf8('1')), acknowledge })
    expect(ask(cluster, a, safely(3))).toMatchObject({ result: { kind: 'committed' } })
    cluster.crash(b)
    expect(ask(cluster, a, safely(2))).toMatchObject({ result: { kind: 'committed' } })
    expect(ask(cluster, a, safely(3))).toMatchObject({ status: 'error', code: 'timeout', outcome: 'unknown' })
    const elsewhere = { ...writing(utf8('a'), utf8('1')), acknowledge: 2 }
    expect(ask(cluster, a, elsewhere)).toMatchObject({
      status: 'error',
      code: 'unsupported',
      outcome: 'failed',
    })
  })
})

test('a write that only the old primary acknowledged is recorded as lost after a failover', () => {
  overLogs(1, (cluster) => {
    const { copies } = placeOn(cluster, cluster.leader())!
    write(cluster, cluster.leader(), keyOf('a'), utf8('first'))
    const hasFirst = (node: number): boolean => {
      const response = ask(cluster, node as NodeId, readOf('a', 'eventual'))
      return response.status === 'value' && response.value !== undefined
    }
    for (let i = 0; i < 50 && !copies.every(hasFirst); i++) cluster.run(100)
    const lonely = placeOn(cluster, cluster.leader())!.primary as NodeId
    losePrimary(cluster, () => {
      cluster.cutOff(lonely)
      write(cluster, lonely, keyOf('b'), utf8('alone'))
    })
    cluster.reconnect(lonely)
    const hasNow = (key: string, value: string | undefined): boolean => {
      const response = ask(cluster, lonely, readOf(key, 'eventual'))
      return response.status === 'value' && (response.value && text(response.value)) === value
    }
    cluster.until('it has what the others have', () => hasNow('a', 'first') && hasNow('b', undefined))
    const { from, to } = prefixRange(lostKey('logs'))
    const noted = ask(cluster, cluster.leader(), {
      kind: 'range',
      from,
      to,
      limit: 10,
      consistency: 'strong',
      snapshot: 0,
    })
    if (noted.status !== 'rows') throw new Error(JSON.stringify(noted))
    expect(noted.rows.map(({ value }) => JSON.parse(text(value)))).toEqual([
      { count: 1, isComplete: true, writes: [{ key: 'b', value: 'alone' }] },
    ])
    write(cluster, cluster.leader(), noted.rows[0]!.key, undefined)
  })
})

/** Makes the primary fail by calling `lose`, waits until a new primary serves reads, and returns the new primary. */
function losePrimary(cluster: ScenarioCluster, lose: (primary: NodeId) => void): NodeId {
  const { primary, epoch } = placeOn(cluster, cluster.leader())!
  lose(primary as NodeId)
  const other = cluster.connected.find((node) => node !== primary)!
  cluster.until('another primary', () => placeOn(cluster, other)!.epoch > epoch)
  cluster.until('it serves', () => ask(cluster, other, readOf('a', 'own')).status === 'value')
  return placeOn(cluster, other)!.primary as NodeId
}

const readOf = (key: string, consistency: 'own' | 'eventual'): Request => ({
  kind: 'get',
  key: keyOf(key),
  consistency,
})

function get(cluster: ScenarioCluster, node: NodeId, key: string): string | undefined {
  const response = ask(cluster, node, readOf(key, 'own'))
  if (response.status !== 'value') throw new Error(JSON.stringify(response))
  return response.value && text(response.value)
}
