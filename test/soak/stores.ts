// The servers of the soak test. Their measurements need Linux.
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { testPostgres } from '../../src/entries/testing.ts'
import { ProcessCluster } from '../../src/proof/clusters/processes/process-cluster.ts'

export const MIB = 2 ** 20

export interface Servers extends AsyncDisposable {
  readonly addresses: readonly string[]
  failOver(): Promise<void>
  measure(): Promise<Record<string, number>>
}

export const stores: Readonly<Record<string, () => Promise<Servers>>> = { postgres, cluster }

async function postgres(): Promise<Servers> {
  const servers = await testPostgres({ replicas: 1, synchronous: true })
  return {
    addresses: servers.urls,
    async failOver() {
      await servers.kill('1')
      await servers.promote('2')
      await servers.rebuild('1')
    },
    async measure() {
      const rows = await servers.query(
        await servers.leader(),
        `select 'connections' as name, count(*)::float as value from pg_stat_activity where backend_type = 'client backend'
         union all select relname || ' MiB', pg_total_relation_size(oid)::float / ${MIB} from pg_class
           where relnamespace = 'dure'::regnamespace and relkind = 'r'`,
      )
      return Object.fromEntries(rows.map(({ name, value }) => [name, value]))
    },
    [Symbol.asyncDispose]: () => servers.close(),
  }
}

async function cluster(): Promise<Servers> {
  const nodes = await ProcessCluster.start({ nodeCount: 3, clusterId: 'soak' })
  return {
    addresses: nodes.addresses,
    async failOver() {
      const leader = await nodes.leader()
      await nodes.kill(leader)
      await sleep(30_000)
      await nodes.start(leader)
    },
    async measure() {
      const leader = await nodes.leader()
      const proc = `/proc/${nodes.pidOf(leader)}`
      const directory = nodes.directoryOf(leader)
      const sizes = readdirSync(directory, { recursive: true, encoding: 'utf8' }).map(
        (name) => (statSync(join(directory, name), { throwIfNoEntry: false })?.blocks ?? 0) * 512,
      )
      return {
        'leader descriptors': readdirSync(`${proc}/fd`).length,
        'leader memory MiB':
          Number(/RssAnon:\s+(\d+)/.exec(readFileSync(`${proc}/status`, 'utf8'))![1]) / 1024,
        'leader disk MiB': sizes.reduce((sum, size) => sum + size, 0) / MIB,
      }
    },
    [Symbol.asyncDispose]: () => nodes[Symbol.asyncDispose](),
  }
}
