/** Turns the measurements of each lesson into blocks of text. A conclusion appears only if the measurements support it. */
import type { LogRead } from '../lessons/early-metric.ts'
import { type QuorumCost, ROUNDS } from '../lessons/feature-latency.ts'
import { FATAL_EPOCH, type ResumedRun } from '../lessons/killed-trainer.ts'
import { LAST_EPOCH, type NodeLoss } from '../lessons/lost-node.ts'
import type { Batch, Isolation } from '../lessons/serving.ts'
import { paragraph, table } from './layout.ts'
import type { Text } from './text-en.ts'

const conclude = (text: Text, hasOccurred: boolean, explanation: string): string =>
  paragraph(hasOccurred ? explanation : text.unexpected)

export function reportTrainer(text: Text, run: ResumedRun): string[] {
  const { header, legend, randomWeights, why, kept, logged } = text.trainer
  const rows = run.epochs.map(({ trainer, epoch, loss, from }) => [
    trainer,
    epoch,
    loss.toFixed(3),
    from ?? randomWeights,
  ])
  const isResumed = run.epochs.find(({ trainer }) => trainer === 'B')?.epoch === FATAL_EPOCH
  return [
    table(header, rows, legend),
    conclude(text, isResumed && run.isIdentical, why(FATAL_EPOCH)),
    [kept(run.checkpoints.join(', ')), logged(run.lineage.join(' → '))].map(paragraph).join('\n'),
  ]
}

export function reportLostNode(text: Text, semiSynchronous: NodeLoss, asynchronous: NodeLoss): string[] {
  const { header, legend, modes, inStall, afterStall, node, epoch, whyKept, whyLost } = text.lostNode
  const rows = [semiSynchronous, asynchronous].map((loss) => [
    modes[loss.acknowledge],
    loss.isAcknowledgedInStall ? inStall : afterStall,
    node(loss.killedNode),
    epoch(loss.survivingEpoch),
  ])
  const isKept = !semiSynchronous.isAcknowledgedInStall && semiSynchronous.survivingEpoch === LAST_EPOCH
  const isLost = asynchronous.isAcknowledgedInStall && asynchronous.survivingEpoch < LAST_EPOCH
  return [
    table(header, rows, legend),
    conclude(text, isKept, whyKept(LAST_EPOCH)),
    conclude(text, isLost, whyLost(LAST_EPOCH, asynchronous.survivingEpoch)),
  ]
}

export function reportEarlyMetric(text: Text, eventual: LogRead, causal: LogRead): string[] {
  const { header, legend, levels, found, missing, whyAnomaly, whyPrevented } = text.earlyMetric
  const rows = [eventual, causal].map(({ consistency, seesMetric, seesExperiment }) => [
    levels[consistency],
    seesMetric ? found : missing,
    seesExperiment ? found : missing,
  ])
  return [
    table(header, rows, legend),
    conclude(text, eventual.seesMetric && !eventual.seesExperiment, whyAnomaly),
    conclude(text, causal.seesMetric && causal.seesExperiment, whyPrevented),
  ]
}

export function reportFeatureStore(text: Text, features: QuorumCost, majority: QuorumCost): string[] {
  const { header, legend, names, share, whyFast, whyStale } = text.featureStore
  const time = (durationMs: number): string => `${durationMs.toFixed(1)} ms`
  const rows = [features, majority].map((cost, i) => [
    names[i]!,
    cost.copies,
    cost.write,
    cost.read,
    time(cost.medianWriteMs),
    time(cost.medianReadMs),
    share(cost.staleReads, ROUNDS),
  ])
  const isFaster = features.medianReadMs < majority.medianReadMs
  return [
    table(header, rows, legend),
    conclude(text, isFaster, whyFast(time(features.medianReadMs), time(majority.medianReadMs))),
    conclude(
      text,
      features.staleReads > 0 && majority.staleReads === 0,
      whyStale(features.staleReads, ROUNDS),
    ),
  ]
}

export function reportCache(text: Text, [first, second]: readonly [Batch, Batch]): string[] {
  return [
    table(text.batches.header, [first, second].map(batchRow), text.batches.legend),
    conclude(text, first.computed > 0 && second.computed === 0, text.cache.why(first.computed)),
  ]
}

export function reportPartition(text: Text, isolation: Isolation): string[] {
  const { network, isolated, healed, whyRefused, whyAvailable, whyCached, whyRecomputed } = text.partition
  const { nextVersion, liveVersion, isPromotionRefused, isolatedBatches, healedBatch } = isolation
  const [first, second] = isolatedBatches
  const rows = [
    ...isolatedBatches.map((batch) => [isolated, ...batchRow(batch)]),
    [healed, ...batchRow(healedBatch)],
  ]
  const isRecomputed = healedBatch.version === nextVersion && healedBatch.computed === healedBatch.answered
  return [
    table([network, ...text.batches.header], rows, text.batches.legend),
    conclude(text, isPromotionRefused && liveVersion !== nextVersion, whyRefused(nextVersion, liveVersion)),
    conclude(text, first.answered === first.requested, whyAvailable(first.answered)),
    conclude(text, first.computed === first.answered && second.computed === 0, whyCached),
    conclude(text, isRecomputed, whyRecomputed(nextVersion)),
  ]
}

const batchRow = ({ node, version, answered, atRisk, computed }: Batch): number[] => [
  node,
  version,
  answered,
  atRisk,
  computed,
  answered - computed,
]
