import { z } from 'zod'
import { retryAfterMs } from '../../foundation/retry-after.ts'

/** OTLP specification, "Retryable Response Codes": no other status may be retried. */
const OTLP_RETRYABLE: ReadonlySet<number> = new Set([429, 502, 503, 504])
/** The longest `Retry-After` that is honored, so that a mistaken one cannot stop the export for hours. */
const RETRY_AFTER_MS_MAX = 300_000
const MESSAGE_LENGTH_MAX = 200

/** The result of one request to a collector. */
export type ExportResult =
  | { readonly kind: 'retry'; readonly problem: string; readonly afterMs?: number | undefined }
  /**
   * The request is finished, and its spans must not be sent again. `lost` counts those that were not accepted. A
   * `problem` with no lost spans is a warning from the collector.
   */
  | { readonly kind: 'done'; readonly lost: number; readonly problem?: string }

/** The schema of an OTLP partial success response. JSON encodes its 64-bit count as either a string or a number. */
const partialSuccess = z.object({
  partialSuccess: z.object({
    rejectedSpans: z.coerce.number().int().nonnegative().catch(0),
    errorMessage: z.string().catch(''),
  }),
})

/** Interprets a collector's response to a request with `count` spans. */
export async function readExportResponse(
  response: Response,
  count: number,
  format: 'otlp' | 'zipkin',
): Promise<ExportResult> {
  const { ok, status, headers } = response
  // Ignore a failure to read the body, because the status code alone decides whether to retry.
  const text = await response.text().catch(() => '')
  if (ok) return readSuccess(text, count)
  const problem = `${status} ${text.slice(0, MESSAGE_LENGTH_MAX)}`
  // Zipkin does not specify which status codes are retryable, so every server error is treated as transient.
  const isRetryable = OTLP_RETRYABLE.has(status) || (format === 'zipkin' && (status >= 500 || status === 408))
  if (!isRetryable) return { kind: 'done', lost: count, problem }
  const afterMs = retryAfterMs(headers.get('retry-after'), Date.now())
  return { kind: 'retry', problem, afterMs: afterMs && Math.min(afterMs, RETRY_AFTER_MS_MAX) }
}

/**
 * Reads a successful response, which may report rejected spans. These are not retried (OTLP specification, "Partial
 * Success").
 */
function readSuccess(text: string, count: number): ExportResult {
  let body: unknown
  try {
    body = JSON.parse(text)
  } catch {
    // Zipkin and some collectors respond without a JSON body.
    return { kind: 'done', lost: 0 }
  }
  const { rejectedSpans = 0, errorMessage = '' } = partialSuccess.safeParse(body).data?.partialSuccess ?? {}
  if (rejectedSpans === 0 && errorMessage === '') return { kind: 'done', lost: 0 }
  const lost = Math.min(rejectedSpans, count)
  const reason = errorMessage.slice(0, MESSAGE_LENGTH_MAX) || 'no reason was given'
  return {
    kind: 'done',
    lost,
    problem: lost === 0 ? reason : `${lost} of ${count} spans were rejected: ${reason}`,
  }
}
