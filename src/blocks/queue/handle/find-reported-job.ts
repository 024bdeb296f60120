import { equalBytes } from '../../../foundation/bytes.ts'
import type { CallOptions, StoredRow } from '../../../ports/key-value/key-value-store.ts'
import { isClaimedAhead, SurplusClaims } from '../ahead-claims.ts'
import { findJob, type JobRows } from '../find-job.ts'
import { kindOf, LABEL_BYTES_MAX, partRange, type QueueRef, withoutLabel } from '../job-rows.ts'

/** Like `findJob`, but also applies `SurplusClaims`, as counts and lists do. Only a job that was claimed ahead needs a scan. */
export async function findReportedJob(
  ref: QueueRef,
  id: string,
  options?: CallOptions,
): Promise<JobRows & { readonly isSurplus?: boolean }> {
  for (;;) {
    const rows = await findJob(ref.context, ref.queue, id, options)
    const { live } = rows
    if (live === undefined || kindOf(live.key) !== 'run' || !isClaimedAhead(withoutLabel(live).holder))
      return rows
    const isSurplus = await isSurplusClaim(ref, live, options)
    if (isSurplus !== undefined) return { ...rows, isSurplus }
  }
}

/** Returns undefined if the claim has ended since its row was read. */
async function isSurplusClaim(
  { context, queue }: QueueRef,
  claim: StoredRow,
  options?: CallOptions,
): Promise<boolean | undefined> {
  const surplus = new SurplusClaims()
  const labels = { ...options, valueBytesMax: LABEL_BYTES_MAX }
  for await (const row of context.store.range(partRange(queue, 'run'), labels)) {
    const isSurplus = surplus.includes(withoutLabel(row).holder)
    if (equalBytes(row.key, claim.key)) return row.version === claim.version ? isSurplus : undefined
  }
  return undefined
}
