import { join } from 'node:path'
import { expect, test } from 'vitest'
import { utf8 } from '../../src/foundation/bytes.ts'
import { syncCallSites } from '../../src/proof/chaos/testing/sync-call-sites.ts'
import { ProcessCluster } from '../../src/proof/clusters/processes/process-cluster.ts'
import { MutatedProgram } from './mutated-program.ts'

const SITES = syncCallSites(join(import.meta.dirname, '../../src'))
const KEYS = 30

/** When a node marks its directory with the protocol version it syncs its directory once more, sometimes before it is killed. */
const RAISES_NO_VERSION = {
  file: 'cluster/node/host/node.ts',
  from: /> UNRECORDED_VERSION/,
  to: '> Infinity',
}

/**
 * Lets a node write, kills it on a disk that loses unsynced data, and restarts it. Resolves with the problem found, if
 * any. `src/proof/chaos/removed-syncs.sim.test.ts` covers, for every sync, the failures that only a power loss reveals.
 */
async function afterKill(program?: string): Promise<string | undefined> {
  await using cluster = await ProcessCluster.start({
    nodeCount: 1,
    args: ['--fault-disk', 'unsynced'],
    ...(program !== undefined && { program }),
  })
  {
    await using store = await cluster.connect()
    const writes = Array.from({ length: KEYS }, (_, i) => store.put(utf8(`k${i}`), utf8(String(i))))
    await Promise.all(writes)
    await cluster.kill(1)
  }
  try {
    await cluster.start(1)
  } catch (error) {
    return (error as Error).message
  }
  await using store = await cluster.connect()
  for (let i = 0; i < KEYS; i++) {
    const found = await store.get(utf8(`k${i}`))
    if (!found.exists) return `k${i} was acknowledged and is gone`
  }
  return undefined
}

test('a killed node keeps every acknowledged write when no sync is removed', async () => {
  expect(await afterKill()).toBeUndefined()
})

test.for([
  ['the write of a batch', /segmented-log\.ts:/, '.writeSynced(', '.write('],
  ["a new segment's name", /spare-segment\.ts:/, '.syncDirectory(', '.list('],
  ["the log's name", /open-log\.ts:/, '.syncDirectory(', '.list('],
  ["the identity's bytes", /identity-file\.ts:/, '.writeSynced(', '.write('],
] as const)('a killed node loses data when the sync of %s is removed', async ([, file, synced, unsynced]) => {
  const problems: (string | undefined)[] = []
  for (const site of SITES.filter((place) => file.test(place))) {
    using program = MutatedProgram.make(site, synced, unsynced, RAISES_NO_VERSION)
    if (program !== undefined) problems.push(await afterKill(program.path))
  }
  expect(problems).toEqual([expect.any(String)])
})
