/**
 * Writes test data with the code of a release: a cluster that was killed, a backup of it, and the directory of an
 * embedded store that was killed. `node bin/run.js test/compatibility/data/write-data.ts 8c670ad`
 */
import { execFileSync } from 'node:child_process'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ProcessCluster } from '../../../src/proof/clusters/processes/process-cluster.ts'
import { packDirectory } from '../../support/releases/packed-directory.ts'
import { openRelease } from '../../support/releases/release.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { type Sample, writeFirstHalf, writeSecondHalf } from './write-sample.ts'

const [commit, embedded] = process.argv.slice(2)
if (commit !== '8c670ad') throw new Error('say which release: write-data.ts 8c670ad')
const release = openRelease(commit)
const { open } = await release.load()

/**
 * Addresses that no other program uses. Nodes store them, and dial them when the data is opened on another machine.
 * They exist only on Linux.
 */
const members = [1, 2, 3].map((node) => ({ node, address: `127.67.10.${node}:7001` }))

if (embedded !== undefined) {
  const first = await open({ directory: embedded })
  await writeFirstHalf(first)
  await first.close()
  const sample = await writeSecondHalf(await open({ directory: embedded }), undefined)
  process.stdout.write(JSON.stringify(sample), () => process.kill(process.pid, 'SIGKILL'))
} else {
  const directory = temporaryDirectory('data')
  const samples = {
    cluster: await writeCluster(join(directory, 'cluster'), join(directory, 'backup')),
    embedded: writeEmbedded(join(directory, 'embedded')),
  }
  const testdata = join(import.meta.dirname, 'testdata')
  mkdirSync(testdata, { recursive: true })
  writeFileSync(join(testdata, `${commit}.json`), `${JSON.stringify(samples, null, 2)}\n`)
  const packed = packDirectory(directory)
  writeFileSync(join(testdata, `${commit}.br`), packed)
  process.stdout.write(`${packed.length} bytes\n`)
}

async function writeCluster(directory: string, backup: string): Promise<Sample> {
  const clusterId = 'local-8c670ad0'
  await using cluster = await ProcessCluster.start({
    clusterId,
    directory,
    program: release.program,
    args: ['--members', members.map(({ node, address }) => `${node}=${address}`).join(',')],
  })
  const connect = members.map(({ address }) => address)
  const first = await open({ connect })
  await writeFirstHalf(first)
  await first.close()
  // A node that was added and removed. Its id must not be reused.
  await ask('/v1/members', 'POST', { node_id: 4, peer_address: '127.67.10.4:7001' })
  await ask('/v1/members/4', 'DELETE')
  for (const node of cluster.nodes) await cluster.stop(node)
  for (const node of cluster.nodes) await cluster.start(node)
  await cluster.leader()

  const { id, token } = await ask('/v1/leases', 'POST', { ttl_ms: 3_600_000 })
  await ask(`/v1/keys/node-7?keyspace=workers&lease=${id}`, 'PUT', 'here')
  const sample = await writeSecondHalf(await open({ connect }), { id, token })
  writeFileSync(backup, await (await cluster.fetch(1, '/v1/backup')).bytes())
  await cluster.killAll()
  for (const node of cluster.nodes) rmSync(join(directory, `node-${node}.log`))
  const { writeClusterFile } = await import(join(release.directory, 'cli/cluster/cluster-file.js'))
  const layout = { nodes: 3, basePort: 8080, peerBasePort: 7000 }
  writeClusterFile(directory, { format: 1, clusterId, ...layout, initialized: [1, 2, 3] })
  return sample

  async function ask(path: string, method: string, body?: unknown) {
    const init = { method, headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
    const response = await cluster.fetch(1, path, init)
    if (!response.ok) throw new Error(`${method} ${path}: ${await response.text()}`)
    return (await response.json()) as Sample['lease']
  }
}

/** Runs in a separate process, so that it can be killed. */
function writeEmbedded(directory: string): Sample {
  try {
    execFileSync(process.execPath, [import.meta.filename, commit!, directory], {
      stdio: ['ignore', 'pipe', 'inherit'],
    })
  } catch (error) {
    const { signal, stdout } = error as { signal?: string; stdout?: Buffer }
    if (signal === 'SIGKILL') return JSON.parse(stdout!.toString())
    throw error
  }
  throw new Error('the process ended by itself')
}
