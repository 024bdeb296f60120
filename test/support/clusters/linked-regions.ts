import { expect } from 'vitest'
import { listLinks } from '../../../src/blocks/link/inspect.ts'
import { runInProcess } from '../../../src/cli/testing/run-in-process.ts'
import { connectRemote } from '../../../src/cluster/client/remote/connect-remote.ts'
import { open } from '../../../src/entries/index.ts'
import { ProcessCluster } from '../../../src/proof/clusters/processes/process-cluster.ts'

const KEYSPACE = 'items'
const BATCH_KEYS = 100

export type Region = Awaited<ReturnType<typeof startRegion>>

/** Starts a cluster, of one node by default, and a client of the keyspace that `link` replicates. */
export async function startRegion(
  name: string,
  options: Parameters<typeof ProcessCluster.start>[0] = {},
  openClient = open,
) {
  const cluster = await ProcessCluster.start({ nodeCount: 1, clusterId: name, ...options })
  const dure = await openClient({ connect: cluster.addresses })
  return {
    name,
    cluster,
    dure,
    items: dure.keyspace<string>(KEYSPACE),
    problem: async () => (await listLinks(dure.store, {}))[0]?.state?.problem,
    async [Symbol.asyncDispose]() {
      await dure.close()
      await cluster[Symbol.asyncDispose]()
    },
  }
}

/** Runs `dure link ACTION`, and returns its messages. */
export async function link(
  action: string,
  one: Region,
  other: Region,
  ...options: string[]
): Promise<string> {
  const pair = [one, other].map(({ name, cluster }) => `${name}=${cluster.addresses}`)
  const args = ['link', action, ...pair, '--keyspace', KEYSPACE, ...options]
  const { code, stderr } = await runInProcess(args, { connect: connectRemote })
  expect(code, stderr).toBe(0)
  return stderr
}

export async function fill({ dure, items }: Region, keys: readonly string[], value: string): Promise<void> {
  for (let at = 0; at < keys.length; at += BATCH_KEYS)
    await dure.transact(async (tx) => {
      for (const key of keys.slice(at, at + BATCH_KEYS)) tx.put(items, key, value)
    })
}

export async function valuesOf({ items }: Region, keys: readonly string[]): Promise<(string | undefined)[]> {
  const found = new Map<string, string>()
  for await (const { key, value } of items.list()) found.set(key, value)
  return keys.map((key) => found.get(key))
}
