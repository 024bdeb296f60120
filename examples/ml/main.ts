/** Trains and serves a model through crashes and network partitions: `npm run example:ml -- --language en`. */
import { type TestCluster, testCluster } from 'dure/testing'
import { readEarlyMetric } from './lessons/early-metric.ts'
import { DELAY_MS, measureQuorums, ROUNDS, withDelay } from './lessons/feature-latency.ts'
import { EPOCHS, FATAL_EPOCH, killTrainer } from './lessons/killed-trainer.ts'
import { LAST_EPOCH, loseNode, STALL_MS } from './lessons/lost-node.ts'
import { isolateServer, shareCache } from './lessons/serving.ts'
import { chooseText } from './narration/language.ts'
import { heading, paragraph } from './narration/layout.ts'
import {
  reportCache,
  reportEarlyMetric,
  reportFeatureStore,
  reportLostNode,
  reportPartition,
  reportTrainer,
} from './narration/reports.ts'
import type { Text } from './narration/text-en.ts'
import { FEATURE_QUORUMS } from './predictor.ts'

const text = textOrExit()
print([paragraph(text.welcome)])
await using cluster = await testCluster({ nodes: 3 })

announce(text.trainer.title, text.trainer.plan(EPOCHS, FATAL_EPOCH))
const run = await killTrainer(cluster)
print(reportTrainer(text, run))

announce(text.lostNode.title, text.lostNode.plan(LAST_EPOCH, STALL_MS))
const semiSynchronous = await simulate((simulated) => loseNode(simulated, 2))
const asynchronous = await simulate((simulated) => loseNode(simulated, 1))
print(reportLostNode(text, semiSynchronous, asynchronous))

announce(text.earlyMetric.title, text.earlyMetric.plan)
const eventual = await simulate((simulated) => readEarlyMetric(simulated, 'eventual'))
const causal = await simulate((simulated) => readEarlyMetric(simulated, 'causal'))
print(reportEarlyMetric(text, eventual, causal))

announce(text.featureStore.title, text.featureStore.plan(ROUNDS, DELAY_MS))
const features = await withDelay(cluster, () => measureQuorums(cluster, FEATURE_QUORUMS))
const majority = await withDelay(cluster, () => measureQuorums(cluster, { copies: 3, write: 2, read: 2 }))
print(reportFeatureStore(text, features, majority))

announce(text.cache.title, text.cache.plan(run.version))
print(reportCache(text, await shareCache(cluster, run.version)))

announce(text.partition.title, text.partition.plan)
print(reportPartition(text, await isolateServer(cluster)))

/** Runs a lesson on a new cluster in virtual time. The seed makes every run the same. */
async function simulate<Result>(lesson: (cluster: TestCluster) => Promise<Result>): Promise<Result> {
  await using simulated = await testCluster({ nodes: 3, simulated: true, seed: 1 })
  return await lesson(simulated)
}

function announce(title: string, plan: string): void {
  print([heading(title), paragraph(plan)])
}

function print(blocks: readonly string[]): void {
  for (const block of blocks) console.log(`${block}\n`)
}

function textOrExit(): Text {
  try {
    return chooseText(process.argv.slice(2), Intl.DateTimeFormat().resolvedOptions().locale)
  } catch (error) {
    const [reason] = (error as Error).message.split(/\.\s/)
    console.error(`${reason}. Use --language en or --language ko.`)
    process.exit(64)
  }
}
