import type { BlockContext } from '../../core/block-context.ts'
import { hasCode, isTransient } from '../../core/classify-error.ts'
import { errorText } from '../../core/error-text.ts'
import { logOf } from '../../core/monitor.ts'

/**
 * Converts an error to the status and generic text that an external caller gets. The real message is hidden, because it
 * may name users, roles, keys and addresses. The status is 503 if a retry may succeed, in this process or another one.
 */
export const hiddenError = (error: unknown): { readonly status: number; readonly text: string } =>
  isTransient(error) || hasCode(error, 'closed')
    ? { status: 503, text: 'Service Unavailable' }
    : { status: 500, text: 'Internal Server Error' }

export function logFailedRequest(context: BlockContext, where: string, status: number, err: unknown): void {
  logOf(context)[status === 500 ? 'error' : 'warn'](
    { event: 'request-failed', where, status, err },
    `${where}: responded with ${status}: ${errorText(err)}`,
  )
}
