import { utf8 } from '../../../foundation/bytes.ts'
import type { BulkCancellation, BulkCancelled } from '../../../ports/key-value/bulk-cancellation.ts'
import { bytesOfHex } from '../entry-row.ts'
import { base64 } from '../requests.ts'
import type { CommitResponse } from './commit-response.ts'

/** Encodes a request for `schema/cancel-jobs.ts`. */
export function encodeBulkCancellation({
  range,
  limit,
  idOffset,
  outcomePrefix,
  templates,
}: BulkCancellation): string {
  const cancel = {
    from: base64(range.from),
    to: range.to && base64(range.to),
    limit,
    idOffset,
    outcomePrefix: base64(outcomePrefix),
    templates: templates.map(({ metadata, outcome }) => [
      base64(utf8(metadata)),
      outcome && base64(utf8(outcome.rest)),
      outcome?.ttlMs,
      outcome?.isPageable,
    ]),
  }
  return JSON.stringify({ cancel })
}

export const decodeBulkCancelled = ({ cancelled = 0, lastKey }: CommitResponse): BulkCancelled => ({
  count: cancelled,
  ...(lastKey && { lastKey: bytesOfHex(lastKey) }),
})
