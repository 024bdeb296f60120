import { execFile } from 'node:child_process'
import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect, onTestFinished, test } from 'vitest'
import { TestCluster } from '../../src/cli/testing/command-line.ts'
import type { Ran } from '../../src/cli/testing/run-in-process.ts'
import type { ClientStore } from '../../src/cluster/client/client-store.ts'
import { connectRemote } from '../../src/cluster/client/remote/connect-remote.ts'
import { addressesOf, layoutOf } from '../../src/cluster/local/layout.ts'
import { text, utf8 } from '../../src/foundation/bytes.ts'
import { pause, waitFor } from '../../src/proof/clusters/wait-for.ts'
import { RecordedLoad } from '../support/clusters/recorded-load.ts'

const WRITES = 100
const WAIT_MS_MAX = 30_000
/** An HTTP client's delay between two writes. */
const THINK_MS = 10

interface Listed {
  readonly leader_id: number
  readonly members: readonly { readonly node_id: number; readonly role: string }[]
}

/** A local cluster that is operated through the CLI, and stopped when the test ends. */
async function upWith(nodes: number): Promise<TestCluster> {
  const cluster = await TestCluster.create()
  onTestFinished(() => cluster.dispose())
  await cluster.up('--nodes', String(nodes))
  return cluster
}

async function connect(cluster: TestCluster, nodes: number): Promise<ClientStore> {
  const addresses = addressesOf(layoutOf(nodes, cluster.basePort)).map(({ peer }) => peer)
  const store = await connectRemote({ addresses })
  onTestFinished(() => store.close({ timeoutMs: 0 }))
  return store
}

async function fine(cluster: TestCluster, ...args: readonly string[]): Promise<Ran> {
  const finished = await cluster.run(...args)
  expect(finished, `${args.join(' ')}: ${finished.stderr}`).toMatchObject({ code: 0 })
  return finished
}

async function rolesIn(cluster: TestCluster): Promise<Record<number, string>> {
  const { members } = (await cluster.json('member', 'list')) as Listed
  return Object.fromEntries(members.map(({ node_id, role }) => [node_id, role]))
}

describe('a live cluster under load', () => {
  test('fails no request while it grows, shrinks, loses its leader permanently and has a node killed', async () => {
    const cluster = await upWith(5)
    const load = new RecordedLoad(await connect(cluster, 5))
    await load.progress(WRITES)

    await fine(cluster, 'member', 'add', '6')
    await expect.poll(() => rolesIn(cluster)).toMatchObject({ 5: 'voter', 6: 'learner' })
    await fine(cluster, 'member', 'promote', '6', '--timeout-ms', '20000')
    await load.progress(WRITES)

    const { leader_id } = (await cluster.json('member', 'list')) as Listed
    const [follower] = [1, 2, 3, 4, 5].filter((node) => node !== leader_id)
    await fine(cluster, 'member', 'remove', String(follower))
    await load.progress(WRITES)
    await fine(cluster, 'member', 'remove', String(leader_id))
    await load.progress(WRITES)

    const [dead, ...others] = [1, 2, 3, 4, 5].filter((node) => node !== leader_id && node !== follower)
    await fine(cluster, 'kill', String(dead))
    await load.progress(WRITES)
    await fine(cluster, 'member', 'replace', String(dead), '7', '--timeout-ms', '20000')
    await load.progress(WRITES)
    await load.stop()

    const expected = Object.fromEntries([...others, 6, 7].map((node) => [node, 'voter']))
    await expect.poll(() => rolesIn(cluster)).toEqual(expected)
    expect(load.errors).toEqual([])

    // The id of a removed node can never be reused, neither by a new member nor from its old directory.
    const again = await cluster.run('member', 'add', String(dead))
    expect(again).toMatchObject({ code: 64, stderr: expect.stringContaining('never used again') })

    // After a restart, the cluster has the same members and all its data.
    await cluster.stop()
    await cluster.up()
    await expect.poll(() => rolesIn(cluster)).toEqual(expected)
    expect(await load.verdict()).toBeUndefined()
  })

  test('restarts node by node, and no request of a client that retries fails', async () => {
    const cluster = await upWith(3)
    const load = new RecordedLoad(await connect(cluster, 3), { timeoutMs: 5_000 })
    const web = new WebClient(cluster, 3)
    await load.progress(WRITES)
    await fine(cluster, 'restart', '--rolling')
    await load.progress(WRITES)
    await load.stop()
    await web.stop()
    expect(load.errors).toEqual([])
    expect(await load.verdict()).toBeUndefined()
    expect(web.answers).toBeGreaterThan(0)
    expect(web.bad).toEqual([])
    const { nodes } = await cluster.json('status')
    expect(nodes).toHaveLength(3)
    await expect.poll(() => cluster.messages.match(/started/g)).toHaveLength(3)
  })

  test('takes the changes of two operators one after the other', async () => {
    const cluster = await upWith(3)
    await Promise.all(['4', '5'].map((node) => fine(cluster, 'member', 'add', node)))
    await Promise.all(
      ['4', '5'].map((node) => fine(cluster, 'member', 'promote', node, '--timeout-ms', '20000')),
    )
    await Promise.all(['1', '2'].map((node) => fine(cluster, 'member', 'remove', node)))
    await expect.poll(() => rolesIn(cluster)).toEqual({ 3: 'voter', 4: 'voter', 5: 'voter' })
    await fine(cluster, 'put', 'a', '1')
  })

  test('refuses a removal that would leave it without a live majority, and a removed node cannot return', async () => {
    const cluster = await upWith(3)
    await fine(cluster, 'kill', '1')
    const leader = await waitFor('a leader', WAIT_MS_MAX, async () => {
      const { leader_id } = (await cluster.json('member', 'list')) as Listed
      return leader_id === 1 || leader_id === null ? undefined : leader_id
    })
    const other = leader === 2 ? 3 : 2
    const refused = await cluster.run('member', 'remove', String(other), '--timeout-ms', '2000')
    expect(refused).toMatchObject({ code: 64, stderr: expect.stringContaining('2 are needed') })
    expect(refused.stderr).toContain('start node 1 first')
    // The dead node can be removed.
    await fine(cluster, 'member', 'remove', '1')
    await fine(cluster, 'put', 'a', '1')
    expect(await cluster.run('start', '1')).toMatchObject({ code: 64 })

    // Started manually on its old directory, the node learns that it was removed, and exits.
    const late = await started(cluster, 1)
    expect(late.stdout).toContain('"event":"removed"')
    expect(late.stdout).toContain('node 1 was removed from this cluster')
    expect(late.code).toBe(0)
    // A node that learned of its removal while it was running refuses to start.
    await fine(cluster, 'member', 'add', '4')
    await fine(cluster, 'member', 'remove', '4')
    const refusedStart = await started(cluster, 4)
    expect(refusedStart.stdout).toMatch(/"event":"(failed|removed)"/)
    expect(refusedStart.stdout).toContain('node 4 was removed from')
    await fine(cluster, 'put', 'a', '2')
  })
})

describe('a cluster that has permanently lost its majority', () => {
  test('recovers from the most complete survivor, with all data of that node', async () => {
    const cluster = await upWith(5)
    const store = await connect(cluster, 5)
    const keys = Array.from({ length: 200 }, (_, i) => `k${i}`)
    await Promise.all(keys.map((key) => store.put(utf8(key), utf8(`of ${key}`))))
    // Every node has all the data, so checking any two of them shows that nothing is lost.
    await waitFor('all nodes to hold the same', WAIT_MS_MAX, async () => {
      const { nodes } = await cluster.json('status')
      return nodes.every(({ lag }: { lag: number | null }) => lag === 0) ? true : undefined
    })
    await cluster.stop()
    await store.close({ timeoutMs: 0 })
    for (const node of [1, 2, 3]) rmSync(join(cluster.directory, `node-${node}`), { recursive: true })

    const { nodes } = await cluster.json('recover', '--inspect')
    expect(nodes.map(({ nodeId }: { nodeId: number }) => nodeId).toSorted()).toEqual([4, 5])
    const best: number = nodes[0].nodeId
    const meant = ['recover', '--node', String(best)]
    expect(await cluster.run(...meant)).toMatchObject({
      code: 64,
      stderr: expect.stringContaining('nothing was done'),
    })
    await fine(cluster, ...meant, '--yes-lose-unconfirmed-writes')

    await cluster.up()
    const alone = await connectRemote({ addresses: [addressOf(cluster, best)] })
    onTestFinished(() => alone.close({ timeoutMs: 0 }))
    for (const key of keys) {
      const found = await alone.get(utf8(key))
      expect(found.exists && text(found.value), key).toBe(`of ${key}`)
    }
    for (const node of ['6', '7']) {
      await fine(cluster, 'member', 'add', node)
      await fine(cluster, 'member', 'promote', node, '--timeout-ms', '20000')
    }
    await alone.put(utf8('after'), utf8('recovery'))
    // The other surviving node still belongs to the old cluster, which no longer exists.
    const [, other] = nodes
    expect(await cluster.run('start', String(other.nodeId))).toMatchObject({ code: 64 })
    const report = await cluster.run('recover', '--inspect')
    expect(report, 'not while a cluster runs').toMatchObject({
      code: 3,
      stderr: expect.stringContaining('stop it first'),
    })
  })
})

/** Runs a node's process without the supervisor, until it exits. */
function started(cluster: TestCluster, node: number): Promise<Ran> {
  const { clusterId } = JSON.parse(readFileSync(join(cluster.directory, 'cluster.json'), 'utf8'))
  const members = addressesOf({ ...layoutOf(3, cluster.basePort), members: [1, 2, 3, 4] })
  const args = [
    fileURLToPath(new URL('../../src/cli/node/main.ts', import.meta.url)),
    '--node-id',
    String(node),
    '--cluster-id',
    clusterId,
    '--directory',
    join(cluster.directory, `node-${node}`),
    '--members',
    members.map(({ node, peer }) => `${node}=${peer}`).join(','),
    '--http',
    members[node - 1]!.http,
  ]
  return new Promise((resolve) => {
    execFile(
      process.execPath,
      args,
      { timeout: WAIT_MS_MAX, killSignal: 'SIGKILL' },
      (error, stdout, stderr) => resolve({ code: error === null ? 0 : Number(error.code), stdout, stderr }),
    )
  })
}

const addressOf = (cluster: TestCluster, node: number): string =>
  addressesOf({ ...layoutOf(5, cluster.basePort), members: [node] })[0]!.peer

/** Writes over HTTP, rotating through the nodes like a client that retries. */
class WebClient {
  readonly bad: string[] = []
  answers = 0
  #isStopped = false
  readonly #running: Promise<void>

  constructor(cluster: TestCluster, nodes: number) {
    const addresses = addressesOf(layoutOf(nodes, cluster.basePort)).map(({ http }) => http)
    this.#running = this.#run(addresses)
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#running
  }

  async #run(addresses: readonly string[]): Promise<void> {
    for (let i = 0; !this.#isStopped; i++) {
      await pause(THINK_MS)
      const url = `http://${addresses[i % addresses.length]}/v1/keys/web`
      const response = await fetch(url, { method: 'PUT', body: String(i) }).catch(() => undefined)
      // A node that is starting refuses connections, so try the next one.
      if (response === undefined) continue
      this.answers++
      const retryAfter = response.headers.get('retry-after')
      const body = await response.text()
      const isRefused = response.status === 503 && retryAfter !== null
      if (response.status !== 200 && !isRefused) this.bad.push(`${response.status} ${body}`)
    }
  }
}
