import { expect, test } from 'vitest'
import { text, utf8 } from '../../src/foundation/bytes.ts'
import type { KeyValueStore } from '../../src/ports/key-value/key-value-store.ts'
import { prefixRange } from '../../src/ports/key-value/prefix-range.ts'
import { ProcessCluster } from '../../src/proof/clusters/processes/process-cluster.ts'
import { waitFor } from '../../src/proof/clusters/wait-for.ts'
import { until } from '../support/waiting.ts'

const ROUNDS = 3
const WRITES = 60
const WAIT_MS_MAX = 30_000

/** Writes 1, 2, 3 … sequentially, each exactly once, retrying for as long as necessary. */
class Counter {
  written = 0
  readonly #store: KeyValueStore

  constructor(store: KeyValueStore) {
    this.#store = store
  }

  async count(by: number): Promise<void> {
    for (let i = 0; i < by; i++) {
      const next = this.written + 1
      await this.#store.put(utf8('counter/now'), utf8(String(next)), { timeoutMs: 30_000 })
      this.written = next
    }
  }
}

/** The node that serves watches now. */
async function watchedNode(cluster: ProcessCluster): Promise<number> {
  return waitFor('a node that serves a watch', WAIT_MS_MAX, async () => {
    for (const node of cluster.nodes.filter((each) => cluster.isRunning(each))) {
      const metrics = await (await fetch(`http://${cluster.httpAddresses[node - 1]}/metrics`)).text()
      if (/^dure_watchers [1-9]/m.test(metrics)) return node
    }
    return undefined
  })
}

test('a watch loses and repeats no change when its node is killed with kill -9', {
  timeout: 120_000,
}, async () => {
  await using cluster = await ProcessCluster.start({ nodeCount: 3 })
  await using writer = await cluster.connect()
  await using reader = await cluster.connect()
  const counter = new Counter(writer)
  await counter.count(10)
  const watch = reader.watch(prefixRange(utf8('counter/')))
  await watch.ready
  const seen: number[] = []
  const watching = (async () => {
    for await (const change of watch) if (change.kind === 'put') seen.push(Number(text(change.value)))
  })()
  for (let round = 0; round < ROUNDS; round++) {
    const counting = counter.count(WRITES)
    await until(() => seen.length >= round * WRITES + WRITES / 4, 'the watch continues')
    const node = await watchedNode(cluster)
    await cluster.kill(node)
    await counting
    await cluster.start(node)
  }
  await until(() => seen.length >= ROUNDS * WRITES, 'the watch has seen everything')
  await watch.close()
  await watching
  expect(seen).toEqual(Array.from({ length: ROUNDS * WRITES }, (_, i) => 11 + i))
})

test('a cursor stays valid on any node after all nodes were repeatedly stopped or killed', {
  timeout: 120_000,
}, async () => {
  await using cluster = await ProcessCluster.start({ nodeCount: 3 })
  await using writer = await cluster.connect()
  const counter = new Counter(writer)
  const from = await writer.cursor()
  // A clean stop flushes the tables, but a kill does not. So each restart finds older tables, and recovers from the
  // state of the previous recovery.
  for (const end of ['kill', 'stop', 'kill'] as const) {
    await counter.count(10)
    await Promise.all(cluster.nodes.map((node) => cluster[end](node)))
    await Promise.all(cluster.nodes.map((node) => cluster.start(node)))
  }
  await using reader = await cluster.connect()
  const seen: number[] = []
  for await (const change of reader.watch(prefixRange(utf8('counter/')), { from })) {
    if (change.kind === 'put') seen.push(Number(text(change.value)))
    if (seen.length === 30) break
  }
  expect(seen).toEqual(Array.from({ length: 30 }, (_, i) => 1 + i))
})
