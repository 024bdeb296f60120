import { DureError } from '../../../foundation/errors.ts'

/** Of Node, of mysql2 and of the server: it is away, has too many connections, ends, reads only, or somebody else holds a row. */
const TRANSIENT_CODES =
  /^(ECONN|EPIPE|ETIMEDOUT|EHOSTUNREACH|ENETUNREACH|EAI_AGAIN|ENOENT|PROTOCOL_|ER_CON_COUNT_ERROR|ER_SERVER_SHUTDOWN|ER_CONNECTION_KILLED|ER_OPTION_PREVENTS_STATEMENT|ER_LOCK_DEADLOCK|ER_LOCK_WAIT_TIMEOUT|ER_XA_RB)/

export const codeOf = (error: unknown): string =>
  String((error as { readonly code?: unknown } | undefined)?.code ?? '')

/** Passes on an error of mysql2; one that may be over a little later as `unavailable`. */
export function rethrowTranslated(error: unknown): never {
  if (!TRANSIENT_CODES.test(codeOf(error))) throw error
  throw new DureError('unavailable', `MariaDB: ${(error as Error).message || codeOf(error)}`, {
    retryable: true,
    cause: error,
  })
}
