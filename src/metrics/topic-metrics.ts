import { type BlockContext, unlessAborted } from '../blocks/core/block-context.ts'
import { hasCode } from '../blocks/core/classify-error.ts'
import { readConcurrently } from '../blocks/core/rows/read-concurrently.ts'
import { sampleOutbox } from '../blocks/outbox/inspect.ts'
import {
  externalGroups,
  type GroupSample,
  type GroupState,
  groupState,
  sampleGroups,
} from '../blocks/topic/inspect.ts'
import { StoredEventLog } from '../blocks/topic/stored-log/stored-event-log.ts'
import type { EventLog } from '../ports/event-log/event-log.ts'
import { leaderless, readableEnd } from '../ports/event-log/position.ts'
import type { ReadOptions } from '../ports/key-value/key-value-store.ts'
import { gauge, type Metric } from './metric.ts'

const MEMBERS = 'Processes in a consumer group.'
const SHARE = 'The share of the keys assigned to each member, out of 16.'
const LAG = 'Events that a consumer group has not processed.'
const AGE = 'Age of the oldest unprocessed event. It also grows while the group has no members.'
const DEAD_LETTERS = 'Events that a consumer group has dead-lettered.'
const OUTBOX_DEAD_LETTERS = 'Events of transactions that Kafka has refused.'
const OUTBOX_EVENTS = 'Events of transactions that wait to be relayed to Kafka.'
const OUTBOX_AGE = 'Age of the oldest event that waits to be relayed to Kafka.'

export async function topicMetrics(
  { store, runtime }: BlockContext,
  options: ReadOptions,
): Promise<Metric[]> {
  const metrics: Metric[] = []
  for await (const group of sampleGroups(store, new StoredEventLog(store, options), options))
    metrics.push(...toMetrics(group, runtime.clock.wallMs()))
  return metrics
}

/** The lag of the groups whose events are in Kafka. A topic that this process may not read is left to the others. */
export async function externalLagMetrics(
  { store, runtime }: BlockContext,
  log: EventLog,
  options: ReadOptions,
  onError: (error: unknown) => void,
): Promise<Metric[]> {
  const samples = readConcurrently(externalGroups(store, options), async (rows) => {
    try {
      const { start, end, withheld } = await unlessAborted(
        log.extent(rows.topic, { allowPartial: true, findWithheld: true }),
        options.signal,
      )
      const [partition] = leaderless(end)
      if (partition !== undefined)
        onError(
          new Error(
            `the lag omits partition ${partition} of ${rows.topic}, which has no leader or too few replicas`,
          ),
        )
      const reading = groupState(store, log, rows, { start, end: readableEnd(end), withheld }, options)
      const lag = await unlessAborted(reading, options.signal)
      return lagMetrics(lag, { topic: rows.topic, group: rows.group }, runtime.clock.wallMs())
    } catch (error) {
      if (!hasCode(error, 'forbidden')) onError(error)
      return []
    }
  })
  const metrics: Metric[] = []
  for await (const found of samples) metrics.push(...found)
  return metrics
}

export async function outboxMetrics(
  { store, runtime }: BlockContext,
  options: ReadOptions,
): Promise<Metric[]> {
  const metrics: Metric[] = []
  for await (const { topic, events, oldestAtMs, deadLetters } of sampleOutbox(store, options))
    metrics.push(
      gauge('dure_outbox_events', OUTBOX_EVENTS, events, { topic }),
      gauge('dure_outbox_oldest_wait_seconds', OUTBOX_AGE, ageSeconds(oldestAtMs, runtime.clock.wallMs()), {
        topic,
      }),
      gauge('dure_outbox_dead_letters', OUTBOX_DEAD_LETTERS, deadLetters, { topic }),
    )
  return metrics
}

const ageSeconds = (atMs: number | undefined, nowMs: number): number =>
  Math.max(0, nowMs - (atMs ?? nowMs)) / 1_000

const lagMetrics = (
  { events, oldestAtMs }: GroupState,
  labels: Record<string, string>,
  nowMs: number,
): Metric[] => [
  gauge('dure_group_lag_events', LAG, events, labels),
  gauge('dure_group_lag_seconds', AGE, ageSeconds(oldestAtMs, nowMs), labels),
]

function toMetrics(sample: GroupSample, nowMs: number): Metric[] {
  const { topic, name: group, members, processes, deadLetters } = sample
  const labels = { topic, group }
  // Two members in one process have the same name, and a scrape must not repeat a series.
  const shares = new Map<string, number>()
  for (const { name, share } of processes) shares.set(name, (shares.get(name) ?? 0) + share)
  return [
    // The store does not have the lag of a topic in Kafka; see `externalLagMetrics`.
    ...(sample.isExternal ? [] : lagMetrics(sample, labels, nowMs)),
    gauge('dure_group_dead_letters', DEAD_LETTERS, deadLetters, labels),
    gauge('dure_group_members', MEMBERS, members, labels),
    ...[...shares].map(([name, share]) =>
      gauge('dure_group_member_share', SHARE, share, { ...labels, member: name }),
    ),
  ]
}
