import { type BlockContext, unlessAborted } from '../blocks/core/block-context.ts'
import { hasCode } from '../blocks/core/classify-error.ts'
import { readConcurrently } from '../blocks/core/rows/read-concurrently.ts'
import { lagOfVersion, listVersions, type ProjectionVersion } from '../blocks/projection/inspect.ts'
import { StoredEventLog } from '../blocks/topic/stored-log/stored-event-log.ts'
import type { EventLog } from '../ports/event-log/event-log.ts'
import type { ReadOptions } from '../ports/key-value/key-value-store.ts'
import { gauge, type Metric } from './metric.ts'

const LAG = 'Events that a version of a projection has not applied.'
const AGE = 'Age of the oldest event that it has not applied. It also grows while no process runs it.'
const LIVE = '1 if readers see this version of the projection, and 0 while it is being built.'
const STUCK = '1 if this version of the projection cannot continue without intervention.'
const PROCESSES = 'Processes that run this version of the projection, including those on standby.'

/** A source that cannot be read omits only the lag of its own projections, and is reported to `onError`. */
export async function projectionMetrics(
  { store, runtime }: BlockContext,
  options: ReadOptions,
  { externalLog, onError }: { readonly externalLog: EventLog | undefined; onError(error: unknown): void },
): Promise<Metric[]> {
  const log = externalLog ?? new StoredEventLog(store, options)
  const lagMetrics = async (found: ProjectionVersion, labels: Record<string, string>): Promise<Metric[]> => {
    try {
      const lag = await unlessAborted(lagOfVersion(store, log, found, options), options.signal)
      if (lag.isExternal) return []
      if (lag.unavailablePartitions)
        onError(new Error(`the lag omits partition ${lag.unavailablePartitions[0]} of ${found.topic}`))
      const nowMs = runtime.clock.wallMs()
      const ageMs = Math.max(0, nowMs - (lag.oldestAtMs ?? nowMs))
      return [
        gauge('dure_projection_lag_events', LAG, lag.behind, labels),
        gauge('dure_projection_lag_seconds', AGE, ageMs / 1_000, labels),
      ]
    } catch (error) {
      // A topic that this process may not read is left to the others.
      if (!hasCode(error, 'forbidden')) onError(error)
      return []
    }
  }
  const samples = readConcurrently(listVersions(store, options), async (found) => {
    const { name, version, topic, state, isLive, processes } = found
    if (state === 'replaced') return []
    const labels = { projection: name, version: String(version), topic }
    return [
      ...(await lagMetrics(found, labels)),
      gauge('dure_projection_live', LIVE, Number(isLive), labels),
      gauge('dure_projection_stuck', STUCK, Number(state === 'stuck'), labels),
      gauge('dure_projection_processes', PROCESSES, processes, labels),
    ]
  })
  const metrics: Metric[] = []
  for await (const found of samples) metrics.push(...found)
  return metrics
}
