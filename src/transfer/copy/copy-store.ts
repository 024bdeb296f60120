import { setTimeout as sleep } from 'node:timers/promises'
import { DureError } from '../../foundation/errors.ts'
import { formatError, isCurrentFormat } from '../../ports/key-value/store-format.ts'
import type { Sink, Transferred } from './sink.ts'
import type { Snapshot, Source } from './sources.ts'
import { Survey } from './survey.ts'

/**
 * The pause between checks that the source store is idle, meaning that its data is unchanged and no program uses it.
 */
const QUIET_MS = 500

export interface CopyOptions {
  /** The name of the source store in messages. */
  readonly name: string
  /** Advice for the error message if the source has no rows. */
  readonly emptyAdvice: string
  /** How long to wait for the leases of stopped programs to expire. */
  readonly waitMs: number
  readonly allowConnected: boolean
  readonly signal: AbortSignal
  readonly onWaiting: (activity: string) => void
  readonly onProgress: (step: string, rows: number, total?: number) => void
  /** Runs last before the target is marked as usable. */
  readonly beforeFinish?: () => Promise<void>
}

/**
 * Copies a store that is not being written.
 *
 * 1. Waits until no program is connected to the source.
 * 2. Computes statistics and checksums of a snapshot, and lets the target (`sink`) refuse data that it cannot hold.
 * 3. Checks that a later snapshot is equal, writes it to the target, and reads it back.
 * 4. Checks that a final snapshot is still equal. Only then is the target marked as usable.
 *
 * Errors: `comparison-failed` if the source is in use; `invalid` if it has no rows; `data-directory` if it has another format; those of the source and the sink.
 */
export async function copyStore(source: Source, sink: Sink, options: CopyOptions): Promise<Transferred> {
  const { name, signal, onProgress } = options
  let snapshot = await idleSnapshot(source, options)
  let survey = await surveyAccepted(snapshot, sink, options)

  const requireUnchanged = async (when: string): Promise<void> => {
    if (source.isLocked) return
    const earlier = snapshot
    snapshot = await idleSnapshot(source, options)
    // If the source is another engine (`isConverted`), an unchanged commit counter proves that nothing was written. A
    // Dure cluster needs the row comparison below: its counter advances even when idle, and does not cover leaderless
    // keyspaces.
    if (snapshot.isConverted && snapshot.header.index === earlier.header.index) return
    const later = await surveyOf(snapshot, 'checking the source', options)
    const written = later.writtenSince(survey)
    if (written.length > 0) {
      const where = written
        .slice(0, 5)
        .map((keyspace) => JSON.stringify(keyspace))
        .join(', ')
      const advice = 'stop every program that uses it, and run the command again. Nothing was copied'
      throw new DureError('comparison-failed', `${name} ${when} (in ${where}): ${advice}`)
    }
    survey = later
  }
  if (!source.isLocked) await pause(signal)
  await requireUnchanged('is still being written')

  const { leftBehind } = snapshot
  const total = survey.rows
  const transferred = await sink.fill({
    purpose: 'copy',
    snapshot,
    survey,
    signal,
    onProgress: (step, rows) => onProgress(step, rows, total),
    async beforeFinish() {
      await requireUnchanged('was written during the copy')
      await options.beforeFinish?.()
    },
  })
  return { ...transferred, leftBehind: [...transferred.leftBehind, ...leftBehind] }
}

/** Reads a snapshot, and refuses one that has another format, is empty, or that the target cannot hold. */
export async function surveyAccepted(snapshot: Snapshot, sink: Sink, options: CopyOptions): Promise<Survey> {
  const survey = await surveyOf(snapshot, 'reading', options)
  if (!isCurrentFormat(survey.storeFormat)) throw formatError(options.name, survey.storeFormat)
  if (survey.rows === 0)
    throw new DureError('invalid', `${options.name} has no data: ${options.emptyAdvice}. Nothing was copied`)
  sink.check(survey)
  return survey
}

const surveyOf = (snapshot: Snapshot, step: string, { signal, onProgress }: CopyOptions): Promise<Survey> =>
  Survey.of(snapshot.chunks(), (rows) => {
    signal.throwIfAborted()
    onProgress(step, rows)
  })

/**
 * Waits until no program is connected to the source (unless `allowConnected` is set), and takes a snapshot. Even an
 * idle worker must disconnect, or it would later run jobs that the target's workers also run.
 */
export async function idleSnapshot(source: Source, options: CopyOptions): Promise<Snapshot> {
  const deadlineMs = performance.now() + options.waitMs
  for (let isFirst = true; ; isFirst = false) {
    const snapshot = await source.snapshot()
    if (snapshot.activity.length === 0 || options.allowConnected) return snapshot
    const activity = snapshot.activity.join('; ')
    if (performance.now() >= deadlineMs) {
      const advice =
        'stop every program that uses it, and run the command again. If they only read, add --allow-connected. Nothing was copied'
      throw new DureError('comparison-failed', `${options.name} is still in use (${activity}): ${advice}`)
    }
    if (isFirst) options.onWaiting(activity)
    await pause(options.signal)
  }
}

async function pause(signal: AbortSignal): Promise<void> {
  await sleep(QUIET_MS)
  signal.throwIfAborted()
}
