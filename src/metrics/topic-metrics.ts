import type { BlockContext } from '../blocks/core/block-context.ts'
import { type GroupSample, sampleGroups, sampleOutbox } from '../blocks/topic/inspect.ts'
import { StoredEventLog } from '../blocks/topic/stored-log/stored-event-log.ts'
import type { ReadOptions } from '../ports/key-value/key-value-store.ts'
import { gauge, type Metric } from './metric.ts'

const MEMBERS = 'Processes in a consumer group.'
const SHARE = 'The share of the keys assigned to each member, out of 16.'
const LAG = 'Events that a consumer group has not processed.'
const AGE = 'Age of the oldest unprocessed event. It also grows while the group has no members.'
const DEAD_LETTERS = 'Events that a consumer group has dead-lettered.'
const OUTBOX_DEAD_LETTERS = 'Events of transactions that Kafka has refused.'

export async function topicMetrics(
  { store, runtime }: BlockContext,
  options: ReadOptions,
): Promise<Metric[]> {
  const metrics: Metric[] = []
  for await (const group of sampleGroups(store, new StoredEventLog(store, options), options))
    metrics.push(...toMetrics(group, runtime.clock.wallMs()))
  return metrics
}

export async function outboxMetrics({ store }: BlockContext, options: ReadOptions): Promise<Metric[]> {
  const metrics: Metric[] = []
  for await (const { topic, deadLetters } of sampleOutbox(store, options))
    metrics.push(gauge('dure_outbox_dead_letters', OUTBOX_DEAD_LETTERS, deadLetters, { topic }))
  return metrics
}

function toMetrics(sample: GroupSample, nowMs: number): Metric[] {
  const { topic, name: group, members, processes, events, oldestAtMs = nowMs, deadLetters } = sample
  const labels = { topic, group }
  const lag = [
    gauge('dure_group_lag_events', LAG, events, labels),
    gauge('dure_group_lag_seconds', AGE, Math.max(0, nowMs - oldestAtMs) / 1_000, labels),
  ]
  // Two members in one process have the same name, and a scrape must not repeat a series.
  const shares = new Map<string, number>()
  for (const { name, share } of processes) shares.set(name, (shares.get(name) ?? 0) + share)
  return [
    // Omit the consumer lag of a topic in Kafka. The store does not have it, and reporting 0 would hide a backlog.
    ...(sample.isExternal ? [] : lag),
    gauge('dure_group_dead_letters', DEAD_LETTERS, deadLetters, labels),
    gauge('dure_group_members', MEMBERS, members, labels),
    ...[...shares].map(([name, share]) =>
      gauge('dure_group_member_share', SHARE, share, { ...labels, member: name }),
    ),
  ]
}
