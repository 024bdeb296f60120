/** What small quorums gain in latency, and what they cost in stale reads. */
import type { Keyspace } from 'dure'
import type { TestCluster } from 'dure/testing'
import type { Features } from '../dataset.ts'

export const ROUNDS = 25
/** All nodes are on this machine, so without a delay another replica would be almost as near as the local one. */
export const DELAY_MS = 20

export interface Quorums {
  readonly copies: number
  readonly write: number
  readonly read: number
}

export interface QuorumCost extends Quorums {
  readonly medianWriteMs: number
  readonly medianReadMs: number
  readonly staleReads: number
}

/** Updates a customer's features on node 1, and reads them on node 2 as soon as the write is acknowledged. */
export async function measureQuorums(cluster: TestCluster, quorums: Quorums): Promise<QuorumCost> {
  const writer = await featuresOn(cluster, 1, quorums)
  const reader = await featuresOn(cluster, 2, quorums)
  const writesMs: number[] = []
  const readsMs: number[] = []
  let staleReads = 0
  for (let round = 1; round <= ROUNDS; round++) {
    const visits = round / ROUNDS
    const startMs = performance.now()
    await writer.put('ann', [visits, 0, 0])
    const writtenMs = performance.now()
    const { value } = await reader.get('ann')
    readsMs.push(performance.now() - writtenMs)
    writesMs.push(writtenMs - startMs)
    if (value?.[0] !== visits) staleReads++
  }
  return { ...quorums, medianWriteMs: median(writesMs), medianReadMs: median(readsMs), staleReads }
}

/** Runs `measure` while every message between two nodes is delayed. */
export async function withDelay<Result>(
  cluster: TestCluster,
  measure: () => Promise<Result>,
): Promise<Result> {
  await cluster.underTest.disturb!({ delayMs: DELAY_MS })
  try {
    return await measure()
  } finally {
    await cluster.underTest.disturb!(undefined)
  }
}

async function featuresOn(cluster: TestCluster, node: number, quorums: Quorums): Promise<Keyspace<Features>> {
  const dure = await cluster.open({ node })
  const name = `features-w${quorums.write}-r${quorums.read}`
  await dure.createKeyspace(name, quorums)
  return dure.keyspace(name)
}

const median = (values: readonly number[]): number =>
  values.toSorted((a, b) => a - b)[Math.floor(values.length / 2)]!
