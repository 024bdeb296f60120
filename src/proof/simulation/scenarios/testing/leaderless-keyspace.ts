import { stableMembersKey } from '../../../../cluster/node/state-machine/catalog/keyspaces.ts'
import { leavingMembersKey } from '../../../../cluster/node/state-machine/catalog/leaving-members.ts'
import type { Request } from '../../../../cluster/wire/envelope/envelope.ts'
import { text, utf8 } from '../../../../foundation/bytes.ts'
import type { NodeId } from '../../../../foundation/ids.ts'
import {
  encodeSettings,
  type KeyspaceSettings,
  settingsKey,
} from '../../../../ports/cluster/keyspace-settings.ts'
import { ask, write } from './ask.ts'
import { overSeeds } from './over-seeds.ts'
import type { ClusterShape, ScenarioCluster } from './scenario-cluster.ts'

export const available = { copy: 'quorum', copies: 3, write: 1, read: 1, conflicts: 'newest' } as const
export const strict = { ...available, write: 2, read: 2 } as const

/**
 * Creates the keyspace `features` and runs a scenario on it. The keyspace is removed afterwards, because the final
 * check in `overSeeds` would reject its rows.
 */
export function overFeatures(
  seeds: readonly number[],
  settings: KeyspaceSettings,
  scenario: (cluster: ScenarioCluster) => void,
  shape: ClusterShape = { nodes: 5 },
): void {
  overSeeds(seeds, shape, (cluster) => {
    cluster.becomeQuiet()
    write(cluster, cluster.leader(), settingsKey('features'), encodeSettings(settings))
    cluster.until('everybody knows the keyspace', () =>
      cluster.ids.every((node) => cluster.group(node).stateMachine.keyspaces.all.has('features')),
    )
    scenario(cluster)
    cluster.heal()
    write(cluster, cluster.leader(), settingsKey('features'), undefined)
    // Lets the messages in flight arrive.
    cluster.run(1_000)
    write(cluster, cluster.leader(), stableMembersKey, undefined)
    write(cluster, cluster.leader(), leavingMembersKey, undefined)
  })
}

export const keysOn = (cluster: ScenarioCluster, node: NodeId): number =>
  cluster.node(node).leaderlessStatistics.keyspaces.reduce((sum, { keys }) => sum + keys, 0)

export const put = (cluster: ScenarioCluster, node: NodeId, key: string, value: string): void =>
  write(cluster, node, keyOf(key), utf8(value))

export const remove = (cluster: ScenarioCluster, node: NodeId, key: string): void =>
  write(cluster, node, keyOf(key), undefined)

export function get(cluster: ScenarioCluster, node: NodeId, key: string): string | undefined {
  const response = ask(cluster, node, read(key))
  if (response.status === 'rows') return response.rows.map(({ value }) => text(value)).join()
  if (response.status !== 'value') throw new Error(JSON.stringify(response))
  return response.value && text(response.value)
}

const keyOf = (key: string): Uint8Array => utf8(`features\0${key}`)

export const read = (key: string): Request => ({ kind: 'get', key: keyOf(key), consistency: 'own' })
