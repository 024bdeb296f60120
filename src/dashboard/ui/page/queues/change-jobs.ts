import type { BulkRequest, BulkResult } from '../../../../server/api/blocks/job-routes.ts'
import { RequestError } from '../polling/server.ts'
import { apiPath, send } from '../shell/api.ts'
import { queueText } from './job-state.tsx'

interface BulkChange {
  readonly queue: string
  readonly request: BulkRequest
  /** The sentence that reports the changed jobs, such as "Retried 3 jobs.". */
  readonly done: (jobs: string) => string
  /** Receives the number of jobs processed, and returns false to stop before the next request. */
  readonly onProgress: (jobs: number) => boolean
}

/**
 * Runs a bulk action on jobs, one page per request, and resolves to a summary of the outcomes. If any job or request
 * failed, it rejects with that summary instead, because errors stay on the screen.
 */
export async function changeJobs({ queue, request, done, onProgress }: BulkChange): Promise<string> {
  const text = queueText.value.changes
  const counts = { changed: 0, skipped: 0, keyTaken: 0, refused: 0, unknown: 0 }
  let processed = 0
  let firstError: string | undefined
  const report = (ending?: string): string =>
    [
      done(text.jobs(counts.changed)),
      ...(['skipped', 'keyTaken', 'refused', 'unknown'] as const).map(
        (kind) => counts[kind] > 0 && text[kind](counts[kind]),
      ),
      firstError,
      ending,
    ]
      .filter(Boolean)
      .join(' ')

  let cursor: string | undefined
  do {
    const { results, next } = await send<BulkResult>('POST', apiPath`/v1/queues/${queue}/bulk`, {
      ...request,
      cursor,
    }).catch((error: Error) => {
      if (processed === 0) throw error
      throw new RequestError(
        report(text.interrupted(error.message)),
        !(error instanceof RequestError) || error.isOutcomeUnknown,
      )
    })
    for (const { id, changed, error } of results) {
      if (error === undefined) counts[changed ? 'changed' : 'skipped']++
      else if (error.code === 'not-unique') counts.keyTaken++
      else {
        counts[error.outcome === 'unknown' ? 'unknown' : 'refused']++
        firstError ??= text.firstError(id, error.message)
      }
    }
    processed += results.length
    cursor = next ?? undefined
  } while (cursor !== undefined && onProgress(processed))

  const summary = report(cursor === undefined ? undefined : text.stopped)
  if (firstError !== undefined || counts.keyTaken > 0) throw new Error(summary)
  return summary
}
