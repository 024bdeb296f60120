/** Two servers share a cache. Then one of them is isolated: it still predicts, but cannot change the registry. */
import { Dure, DureError, type Logger } from 'dure'
import type { TestCluster } from 'dure/testing'
import { currentCustomers } from '../dataset.ts'
import { Predictor } from '../predictor.ts'
import { Registry } from '../registry.ts'
import { MODEL, openTraining } from '../training.ts'

export interface Batch {
  readonly node: number
  readonly version: number
  readonly requested: number
  /** The customers whose features the feature store returned. */
  readonly answered: number
  readonly atRisk: number
  readonly computed: number
}

export interface Isolation {
  readonly nextVersion: number
  readonly isPromotionRefused: boolean
  readonly isolatedBatches: readonly [Batch, Batch]
  /** The version in production after the partition has healed, before the promotion is repeated. */
  readonly liveVersion: number
  readonly healedBatch: Batch
}

interface Server {
  readonly node: number
  readonly version: number
  readonly predictor: Predictor
}

/** The lesson causes the cache's outage, and reports it itself. An application should log these two events. */
const withoutCacheOutage: Logger = {
  warn({ event }, message) {
    if (event !== 'cache-bypassed' && event !== 'recovered') console.warn(message)
  },
  error: (_fields, message) => console.error(message),
}

/** Promotes `version`, and asks two servers about the same customers. */
export async function shareCache(cluster: TestCluster, version: number): Promise<readonly [Batch, Batch]> {
  await new Registry(await cluster.open()).promote(MODEL, version)
  const [first, second] = [
    await startServer(await cluster.open({ node: 2 }), 2),
    await startServer(await cluster.open({ node: 3 }), 3),
  ]
  await first.predictor.putFeatures(currentCustomers, { acknowledge: 3 })
  return [await predict(first, 20), await predict(second, 20)]
}

/** Runs after `shareCache`, which promotes a model and fills the feature store. */
export async function isolateServer(cluster: TestCluster): Promise<Isolation> {
  const nextVersion = await trainNextVersion(cluster)
  const { store } = await cluster.open({ node: 1 })
  await using dure = new Dure(store, undefined, { logger: withoutCacheOutage })
  const server = await startServer(dure, 1)
  const registry = new Registry(await cluster.open({ node: 1 }))

  await cluster.partition([[1], [2, 3]])
  await cluster.leader({ among: [2, 3] })
  const isPromotionRefused = await fails(registry.promote(MODEL, nextVersion))
  const isolatedBatches = [await predict(server, 50), await predict(server, 50)] as const

  await cluster.heal()
  const { version: liveVersion } = await registry.live(MODEL)
  await registry.promote(MODEL, nextVersion)
  const healedBatch = await predict({ ...server, version: await server.predictor.reload() }, 50)
  return { nextVersion, isPromotionRefused, isolatedBatches, liveVersion, healedBatch }
}

async function startServer(dure: Dure, node: number): Promise<Server> {
  const predictor = await Predictor.open(dure)
  return { node, version: await predictor.reload(), predictor }
}

async function predict({ node, version, predictor }: Server, requested: number): Promise<Batch> {
  const before = predictor.computations
  const found = await predictor.predict(currentCustomers.slice(0, requested).map(({ id }) => id))
  const risks = found.filter((risk) => risk !== null)
  const atRisk = risks.filter((risk) => risk > 0.5).length
  return {
    node,
    version,
    requested,
    answered: risks.length,
    atRisk,
    computed: predictor.computations - before,
  }
}

async function trainNextVersion(cluster: TestCluster): Promise<number> {
  const training = await openTraining(await cluster.open())
  await using _worker = await training.work()
  const run = await training.start({ name: 'run-2', epochs: 10 }, { id: 'run-2' })
  return await run.result()
}

async function fails(call: Promise<void>): Promise<boolean> {
  try {
    await call
    return false
  } catch (error) {
    if (error instanceof DureError) return true
    throw error
  }
}
