/** The primary is killed as soon as it has acknowledged a checkpoint. Is the checkpoint on another node by then? */
import { bytesCodec, DureError, type Keyspace } from 'dure'
import type { TestCluster } from 'dure/testing'
import { trainingSet } from '../dataset.ts'
import { Model } from '../model.ts'

export const LAST_EPOCH = 3
/** Shorter than the election timeout, so that the stall alone causes no failover. */
export const STALL_MS = 200

/** The nodes that must have a write: 1 is asynchronous replication, and 2 is semi-synchronous. */
export type Acknowledge = 1 | 2

export interface NodeLoss {
  readonly acknowledge: Acknowledge
  /** Whether the last checkpoint was acknowledged while the primary could not reach its replicas. */
  readonly isAcknowledgedInStall: boolean
  readonly killedNode: number
  /** The newest checkpoint that the surviving nodes have. */
  readonly survivingEpoch: number
}

/** Needs a simulated cluster of its own: only on virtual time is the stall sure to end before an election. */
export async function loseNode(cluster: TestCluster, acknowledge: Acknowledge): Promise<NodeLoss> {
  // Blobs refuse asynchronous replication, so these small checkpoints are plain values.
  await (await cluster.open()).createKeyspace('checkpoints', { copy: 'primary', copies: 3, acknowledge })
  const primary = await findPrimary(cluster)
  const checkpoints = await checkpointsOn(cluster, primary)
  const model = new Model()
  const trainAndSave = async (epoch: number): Promise<void> => {
    model.train(trainingSet)
    await checkpoints.put(`epoch-${epoch}`, model.toBytes())
  }

  for (let epoch = 1; epoch < LAST_EPOCH; epoch++) await trainAndSave(epoch)
  // Even asynchronous replication delivers these checkpoints, given time.
  await cluster.sleep(1_000)

  const replicas = othersThan(cluster, primary)
  await cluster.partition([[primary], replicas])
  const saved = trainAndSave(LAST_EPOCH)
  const isAcknowledgedInStall = await Promise.race([
    saved.then(() => true),
    cluster.sleep(STALL_MS).then(() => false),
  ])
  if (!isAcknowledgedInStall) await cluster.heal()
  await saved
  await cluster.kill(primary)

  // These reads wait until a replica has been promoted.
  const survivor = await checkpointsOn(cluster, replicas[0]!)
  let survivingEpoch = LAST_EPOCH
  while (survivingEpoch > 0 && !(await survivor.get(`epoch-${survivingEpoch}`)).exists) survivingEpoch--
  return { acknowledge, isAcknowledgedInStall, killedNode: primary, survivingEpoch }
}

/** Reads go to the primary, so it is the node without which the others cannot respond. */
async function findPrimary(cluster: TestCluster): Promise<number> {
  for (const node of cluster.nodes) {
    const others = othersThan(cluster, node)
    const checkpoints = await checkpointsOn(cluster, others[0]!)
    await checkpoints.get('epoch-1')
    await cluster.partition([[node], others])
    try {
      await checkpoints.get('epoch-1', { timeoutMs: 100 })
    } catch (error) {
      if (error instanceof DureError && error.code === 'timeout') return node
      throw error
    } finally {
      await cluster.heal()
      await cluster.sleep(1_000)
    }
  }
  throw new Error('found no primary: reads succeeded whichever node was isolated')
}

const othersThan = (cluster: TestCluster, node: number): number[] =>
  cluster.nodes.filter((other) => other !== node)

const checkpointsOn = async (cluster: TestCluster, node: number): Promise<Keyspace<Uint8Array>> =>
  (await cluster.open({ node })).keyspace('checkpoints', { codec: bytesCodec })
