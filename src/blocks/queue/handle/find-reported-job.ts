import { equalBytes } from '../../../foundation/bytes.ts'
import type { CallOptions, StoredRow } from '../../../ports/key-value/key-value-store.ts'
import { isClaimedAhead, SurplusClaims } from '../ahead-claims.ts'
import { findJob, type JobRows } from '../find-job.ts'
import { kindOf, LABEL_BYTES_MAX, partRange, type QueueRef, withoutLabel } from '../job-rows.ts'

/** Like `findJob`, but also applies `SurplusClaims`, as counts and lists do. */
export async function findReportedJob(
  ref: QueueRef,
  id: string,
  options?: CallOptions,
): Promise<JobRows & { readonly isSurplus?: boolean }> {
  for (;;) {
    const rows = await findJob(ref.context, ref.queue, id, options)
    if (rows.live === undefined) return rows
    const isSurplus = await isSurplusClaim(ref, rows.live, options)
    if (isSurplus !== undefined) return { ...rows, isSurplus }
  }
}

/** Only a job that was claimed ahead needs a scan. Returns undefined if its claim has ended since `live` was read. */
export async function isSurplusClaim(
  { context, queue }: QueueRef,
  live: StoredRow,
  options?: CallOptions,
): Promise<boolean | undefined> {
  if (kindOf(live.key) !== 'run' || !isClaimedAhead(withoutLabel(live).holder)) return false
  const surplus = new SurplusClaims()
  const labels = { ...options, valueBytesMax: LABEL_BYTES_MAX }
  for await (const row of context.store.range(partRange(queue, 'run'), labels)) {
    const isSurplus = surplus.includes(withoutLabel(row).holder)
    if (equalBytes(row.key, live.key)) return row.version === live.version ? isSurplus : undefined
  }
  return undefined
}

/** Returns the `SurplusClaims` for a list that resumes at the key `from`, which knows the claims before that key. */
export async function surplusBefore(
  { context, queue }: QueueRef,
  from: Uint8Array | undefined,
  options?: CallOptions,
): Promise<SurplusClaims> {
  const surplus = new SurplusClaims()
  if (from === undefined || kindOf(from) !== 'run') return surplus
  const labels = { ...options, valueBytesMax: LABEL_BYTES_MAX }
  for await (const row of context.store.range({ ...partRange(queue, 'run'), to: from }, labels))
    surplus.includes(withoutLabel(row).holder)
  return surplus
}
