import type { Client, Host } from 'cassandra-driver'
import { DureError } from '../../foundation/errors.ts'
import { counted } from '../../foundation/text/counted.ts'
import { majorityOf, type Settings } from './options.ts'

export const localHosts = (client: Client, { dataCenter }: Settings): Host[] =>
  client.hosts.values().filter(({ datacenter }) => datacenter === dataCenter)

/** The number of nodes that can count towards a quorum, including those that are down. */
export const nodeCount = (client: Client, settings: Settings): number =>
  settings.localQuorum ? localHosts(client, settings).length : client.hosts.length

/** Refuses a cluster on which neither a write nor a read could ever reach its quorum. */
export function checkNodeCount(settings: Settings, nodes: number): void {
  const majority = majorityOf(settings.copies)
  const required = Math.min(settings.write ?? majority, settings.read ?? majority)
  if (required > nodes) throw new DureError('invalid', tooFewNodes(settings, nodes, required))
}

export function tooFewNodes({ copies, keyspace }: Settings, nodes: number, required: number): string {
  const found = `a call needs ${required} of the replicas, but Cassandra has only ${counted(nodes, 'node')}`
  if (copies <= nodes)
    return `${found}: add nodes, or lower the replication factor of the keyspace ${keyspace}`
  return `copies is ${copies} and ${found}: add nodes, or pass copies: ${nodes} (if the keyspace ${keyspace} exists, alter its replication factor too)`
}
