import { readdirSync } from 'node:fs'
import { DureError } from '../../../foundation/errors.ts'
import type { ClusterUnderTest, FaultKind } from '../../chaos/nemesis/cluster-under-test.ts'
import type { TestMariadb } from '../mariadb/test-mariadb.ts'
import type { TestPostgres } from '../postgres/test-postgres.ts'
import { waitFor } from '../wait-for.ts'
import type { EngineOptions, TestedEngine } from './tested-engine.ts'

const SETTLE_MS = 30_000

type Servers = TestPostgres | TestMariadb
/** Promotes one of the replicas, and makes the old primary its replica. */
type ReplacePrimary = (primary: string, replicas: readonly string[]) => Promise<void>

export function checkSqlOptions({ nodes, faultKinds, endpoints }: EngineOptions): void {
  if (endpoints !== undefined) {
    throw new DureError(
      'invalid',
      '--endpoints requires --engine etcd: omit it, and the test starts its own servers',
    )
  }
  if (nodes === 1 && faultKinds.includes('member')) {
    throw new DureError(
      'unsupported',
      'a single server has no replica to promote: pass --nodes 3, or omit member from --nemesis',
    )
  }
}

/**
 * Adapts a set of SQL servers for fault injection; the caller adds the clients. The fault `member` replaces the
 * primary, and `partition` disconnects replicas from it.
 */
export function sqlUnderTest(
  servers: Servers,
  directory: string,
  replacePrimary: ReplacePrimary,
): Omit<TestedEngine, 'storeOf' | 'close'> {
  const { nodes } = servers
  let last: Promise<unknown> = Promise.resolve()
  /**
   * Runs faults one at a time, because they reconfigure servers with SQL statements that another fault would
   * interrupt.
   */
  const inTurn = <Result>(act: () => Promise<Result>): Promise<Result> => {
    const done = last.then(act)
    last = done.catch(() => undefined)
    return done
  }
  let replaced = ''
  const cluster: ClusterUnderTest = {
    nodes,
    abilities: new Set<FaultKind>(
      nodes.length === 1 ? ['kill', 'pause'] : ['kill', 'pause', 'partition', 'member'],
    ),
    leader: () => servers.leader(),
    kill: (node) => inTurn(() => servers.kill(node)),
    start: (node) => inTurn(() => servers.start(node)),
    pause: (node) => inTurn(() => servers.pause(node)),
    resume: (node) => inTurn(() => servers.resume(node)),
    cut: (cuts) =>
      inTurn(async () => {
        const primary = await servers.leader()
        await servers.cutOff(
          cuts.flatMap(({ from, to }) => (from === primary ? [to] : to === primary ? [from] : [])),
        )
      }),
    removeMember: () =>
      inTurn(async () => {
        // End all other faults before replacing the primary, because promoting a replica without losing data needs all
        // replicas to be running and connected.
        for (const node of nodes) await servers.resume(node)
        await servers.cutOff([])
        for (const node of nodes) await servers.start(node)
        replaced = await servers.leader()
        await replacePrimary(
          replaced,
          nodes.filter((node) => node !== replaced),
        )
        return replaced
      }),
    addMember: async () => replaced,
  }
  return {
    cluster,
    logs: () => readdirSync(directory).filter((file) => file.endsWith('.log')),
    kill: () => void servers.close(),
  }
}

/**
 * Returns a function that performs a failover: it kills or stops the primary, as `end` says, and promotes a replica.
 * Killing the primary can lose data unless replication is synchronous.
 */
export const replacingPostgres =
  (servers: TestPostgres, end: 'kill' | 'stop'): ReplacePrimary =>
  async (primary, replicas) => {
    await waitFor('all replicas to follow', SETTLE_MS, async () => {
      const following = await servers.query(
        primary,
        "select from pg_stat_replication where state = 'streaming'",
      )
      return following.length >= replicas.length ? true : undefined
    })
    await servers[end](primary)
    const received = `select greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) - '0/0' as at
      where not exists (select from pg_stat_wal_receiver where status = 'streaming')`
    const places = await Promise.all(
      replicas.map((node) =>
        waitFor(
          `replica ${node} to miss its primary`,
          SETTLE_MS,
          async () => (await servers.query(node, received))[0]?.at,
        ).then(Number),
      ),
    )
    await servers.promote(replicas[places.indexOf(Math.max(...places))]!)
    await (end === 'kill' ? servers.rebuild(primary) : servers.start(primary))
  }
