/**
 * Writes unfinished work of every block with the code of a release: a directory, a cluster, a backup of it, and a PostgreSQL dump.
 * From `d0fd73ef` on, it also writes two linked clusters, from `a41d3011` on a set of stores, and from `7cdaf104` on an etcd
 * store and a dump with open offers. Each writer is killed.
 * `node scripts/run.js test/compatibility/data/write-blocks-data.ts d0fd73ef`
 *
 * It needs the commit in the clone's history, Linux, etcd, and PostgreSQL with `pg_dump`.
 */
import { execFile } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import type { KeyValueStore } from '../../../src/entries/index.ts'
import { ProcessCluster } from '../../../src/proof/clusters/processes/process-cluster.ts'
import { checkOut } from '../../support/releases/check-out.ts'
import { packDirectory } from '../../support/releases/packed-directory.ts'
import { entryPath, nodeProgramPath } from '../../support/releases/release.ts'
import { EtcdCluster, etcdPrograms } from '../../support/servers/etcd-cluster.ts'
import { PostgresServer } from '../../support/servers/postgres-server.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { hasClinic, hasDepot, hasHotel, hasOffice, hasStudio, hasTheatre } from './applications.ts'
import { WRITTEN_AT_MS } from './shop.ts'
import { databaseUrl, openTenants, SERVERS } from './tenants.ts'
import { writeClinic } from './write-clinic.ts'
import { writeDepot } from './write-depot.ts'
import { writeHotel } from './write-hotel.ts'
import { writeLinks } from './write-links.ts'
import { checkOffers, writeOffers } from './write-offers.ts'
import { writeOffice } from './write-office.ts'
import { writeShop } from './write-shop.ts'
import { writeStudio } from './write-studio.ts'
import { writeTenants } from './write-tenants.ts'
import { writeTheatre } from './write-theatre.ts'

type Target =
  | { directory: string }
  | { connect: string[] }
  | { url: string }
  | { storesUrl: string }
  | { offersUrl: string }
  | { endpoints: readonly string[] }

const execute = promisify(execFile)
const load = (release: string, file: string) => import(pathToFileURL(join(release, 'src', file)).href)

const [commit, ...ofWriter] = process.argv.slice(2)
if (commit === undefined) throw new Error('name the commit: write-blocks-data.ts df238f8')
if (ofWriter.length > 0) await writeAndDie(ofWriter[0]!, JSON.parse(ofWriter[1]!))
else await writeAll()

async function writeAll(): Promise<void> {
  using release = checkOut(commit!)
  const directory = temporaryDirectory('data')
  shiftClockOfChildren()
  if (hasClinic(commit!)) {
    writeFileSync(join(directory, 'offers.sql'), await dumpOffers(release.directory))
    await writeEtcd(release.directory, join(directory, 'etcd'))
  }
  if (hasHotel(commit!)) await dumpStores(release.directory, join(directory, 'stores'))
  await runWriter(release.directory, { directory: join(directory, 'embedded') })
  await writeCluster(release.directory, join(directory, 'cluster'), join(directory, 'backup'))
  if (hasStudio(commit!)) await writeLinks(release.directory, join(directory, 'links'))
  writeFileSync(join(directory, 'postgres.sql'), await dumpPostgres(release.directory))
  const packed = packDirectory(directory)
  mkdirSync(join(import.meta.dirname, 'testdata'), { recursive: true })
  writeFileSync(join(import.meta.dirname, `testdata/${commit}.br`), packed)
  process.stdout.write(`${packed.length} bytes\n`)
}

/** Nodes and directories store wall-clock times too. A fixed date in the past makes the tests independent of today's. */
function shiftClockOfChildren(): void {
  const script = `const { now } = Date; Date.now = () => now() - ${Date.now() - WRITTEN_AT_MS}`
  process.env.NODE_OPTIONS = `${process.env.NODE_OPTIONS ?? ''} --import=data:text/javascript,${encodeURIComponent(script)}`
}

async function writeCluster(release: string, directory: string, backup: string): Promise<void> {
  const clusterId = `local-${commit}0`
  // Nodes store these addresses and dial them when the data is opened again, so no other program may use them.
  const connect = [1, 2, 3].map((node) => `127.67.11.${node}:23701`)
  await using cluster = await ProcessCluster.start({
    clusterId,
    directory,
    program: nodeProgramPath(join(release, 'src')),
    args: ['--members', connect.map((address, i) => `${i + 1}=${address}`).join(',')],
  })
  await runWriter(release, { connect })
  writeFileSync(backup, await (await cluster.fetch(1, '/v1/backup')).bytes())
  await cluster.killAll()
  for (const node of cluster.nodes) rmSync(join(directory, `node-${node}.log`))
  const folder = existsSync(join(release, 'src/cli/cluster/cluster-file.ts'))
    ? 'cli/cluster'
    : 'cluster/local'
  const { writeClusterFile } = await load(release, `${folder}/cluster-file.ts`)
  const layout = { nodes: 3, basePort: 8080, peerBasePort: 7000 }
  writeClusterFile(directory, { format: 1, clusterId, ...layout, initialized: [1, 2, 3] })
}

async function dumpPostgres(release: string): Promise<string> {
  await using server = new PostgresServer()
  await server.start()
  await execute('psql', [server.url, '--command', 'drop schema dure cascade'])
  await runWriter(release, { url: server.url })
  return await dump(server.url, '--schema=dure')
}

async function dumpOffers(release: string): Promise<string> {
  await using server = new PostgresServer()
  await server.start()
  await execute('psql', [server.url, '--command', 'drop schema dure cascade'])
  await runWriter(release, { offersUrl: server.url })
  await checkOffers(server.url)
  return await dump(server.url, '--schema=dure')
}

/** Keeps etcd's own data directory, because rows refer to revisions and leases, which no export preserves. */
async function writeEtcd(release: string, directory: string): Promise<void> {
  await using cluster = new EtcdCluster({ program: etcdPrograms[0]! })
  await cluster.start()
  await runWriter(release, { endpoints: cluster.endpoints })
  await cluster.killAndWait(0)
  cpSync(cluster.directoryOf(0), directory, { recursive: true })
}

async function dumpStores(release: string, directory: string): Promise<void> {
  await using server = new PostgresServer()
  await server.start()
  for (const name of SERVERS) await execute('psql', [server.url, '--command', `create database ${name}`])
  await runWriter(release, { storesUrl: server.url })
  mkdirSync(directory)
  writeFileSync(join(directory, 'written-at'), new Date().toISOString())
  for (const name of SERVERS)
    writeFileSync(join(directory, `${name}.sql`), await dump(databaseUrl(server.url, name)))
}

/** Plain SQL, without the commands and settings that only some versions of psql and PostgreSQL know. */
async function dump(url: string, ...options: string[]): Promise<string> {
  const { stdout } = await execute('pg_dump', [url, ...options, '--inserts', '--no-owner'], {
    maxBuffer: 1 << 28,
  })
  return stdout.replace(/^(\\(un)?restrict|SET transaction_timeout) .*\n/gm, '')
}

async function runWriter(release: string, target: Target): Promise<void> {
  const args = [import.meta.filename, commit!, release, JSON.stringify(target)]
  await execute(process.execPath, args).catch((error) => {
    if (error.signal !== 'SIGKILL') throw error
  })
}

async function writeAndDie(release: string, target: Target): Promise<void> {
  // Errors are stored with their stacks, which should not name the directory of this clone.
  const root = new URL('../../../', import.meta.url).href
  Error.prepareStackTrace = (error, frames) =>
    [error, ...frames].join('\n    at ').replaceAll(root, 'file:///dure/')
  const loadEntry = (file: string) => import(pathToFileURL(entryPath(join(release, 'src'), file)).href)
  const { participant } = await loadEntry('hono.ts')
  const { Dure, open } = await loadEntry('index.ts')
  const { openStores, postgres } = await loadEntry('postgres.ts')
  const { nodeTime } = await load(release, 'runtime/node/node-time.ts')
  const shiftMs = WRITTEN_AT_MS - Date.now()
  const clock = { ...nodeTime.clock, wallMs: () => Date.now() + shiftMs }
  // The default name contains the host name.
  const runtime = { ...nodeTime, name: 'shop', clock }
  const kill = () => process.kill(process.pid, 'SIGKILL')
  if ('storesUrl' in target) {
    // `openStores` has no option for a runtime.
    Object.assign(nodeTime, runtime)
    return writeTenants(await openTenants(openStores, target.storesUrl), kill, hasTheatre(commit!))
  }
  if ('offersUrl' in target) {
    const url = target.offersUrl
    await writeOffers(async () => new Dure((await open({ engine: postgres({ url }) })).store, runtime), url)
    return void kill()
  }
  const engine =
    'url' in target ? postgres(target) : 'endpoints' in target && (await loadEntry('etcd.ts')).etcd(target)
  const { store } = await open(engine ? { engine } : target)
  if (hasClinic(commit!)) await writeClinic(new Dure(store, runtime))
  if (hasTheatre(commit!)) await writeTheatre(() => new Dure(store, runtime))
  if (hasHotel(commit!)) await writeHotel(new Dure(store, runtime))
  const writeShortWaits = hasDepot(commit!)
    ? await writeDepot(() => new Dure(keptOpen(store), runtime))
    : undefined
  if (hasStudio(commit!)) await writeStudio(new Dure(store, runtime), { isCluster: 'connect' in target })
  if (hasOffice(commit!)) await writeOffice({ Dure, participant, runtime }, store)
  await writeShop(new Dure(store, runtime), { canSplit: !engine })
  await writeShortWaits?.()
  kill()
}

/** A view of a store that stays open when its client is closed. */
function keptOpen(store: KeyValueStore): KeyValueStore {
  return new Proxy(store, {
    get(target, name) {
      const value = name === 'close' ? async () => {} : Reflect.get(target, name)
      return typeof value === 'function' ? value.bind(target) : value
    },
  })
}
