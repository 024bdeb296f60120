import { codeOf } from '../../foundation/error-details.ts'

/**
 * Matches the transient error codes of Node and the server: unreachable, starting, shutting down, read-only, and lock
 * conflicts.
 */
const TRANSIENT_CODES =
  /^(ECONN|EPIPE|ETIMEDOUT|EHOSTUNREACH|ENETUNREACH|EAI_AGAIN|ENOENT|08|53300|57P0|25006|40001|40P01|55P03)/
const TRANSIENT_MESSAGES =
  /Connection terminated|timeout|Client has encountered a connection error|not queryable/i
/** Matches the SQLSTATE classes for wrong credentials, privileges or database names, and for invalid SQL or data. */
const USER_ERROR_CODES = /^(28|3D|42|22|0A)/
/**
 * Matches the error codes for an unknown host, a bad certificate, and a rejected user or database name. Another server
 * may still accept the connection.
 */
const REJECTED_CONNECTION_CODES = /^(ENOTFOUND|28|3D)|CERT|UNABLE_TO_VERIFY/

/**
 * Matches the SQLSTATEs with which a server refuses a statement because of its data or the schema: a constraint, a
 * missing schema, a size limit, an object that is not ready, and an exception of a trigger or of Dure's functions.
 */
const REFUSAL_CODES = /^(23|3F|54|55000|P0|DU)/

/** A replica refuses to plan a statement on an unlogged table. The routine's name, unlike the message, is not translated. */
const isUnloggedOnReplica = (error: unknown): boolean =>
  codeOf(error) === '0A000' && (error as { readonly routine?: string }).routine === 'get_relation_info'

/** Whether the error ended its connection. Poolers report a lost server in this way, with any code. */
const isFatal = (error: unknown): boolean =>
  /^(FATAL|PANIC)$/.test(String((error as { readonly severity?: unknown } | undefined)?.severity))

/** Whether the same query may succeed a little later. */
export const isTransientServerError = (error: unknown): boolean =>
  TRANSIENT_CODES.test(codeOf(error)) ||
  isUnloggedOnReplica(error) ||
  (isFatal(error) && !isRefusal(error)) ||
  (codeOf(error) === '' && TRANSIENT_MESSAGES.test(String((error as Error | undefined)?.message)))

/** Whether a working server rolled the statement back: after a conflict, a deadlock, a lock timeout or a statement timeout. */
export const isStatementAborted = (error: unknown): boolean =>
  /^(40001|40P01|55P03|57014)$/.test(codeOf(error))

export const isUserError = (error: unknown): boolean => USER_ERROR_CODES.test(codeOf(error))

/** Whether an error proves that its statement did not commit. After any other error, the outcome is unknown. */
export const isRefusal = (error: unknown): boolean =>
  isUserError(error) || isConnectionRejected(error) || REFUSAL_CODES.test(codeOf(error))

/**
 * Whether an error proves that its open transaction has not committed, and never will. A driver's own timeout does not,
 * because the statement keeps running on the server.
 */
export const isTransactionAborted = (error: unknown): boolean =>
  isRefusal(error) || isStatementAborted(error) || /^25/.test(codeOf(error))

export const isConnectionRejected = (error: unknown): boolean => REJECTED_CONNECTION_CODES.test(codeOf(error))

/** Whether a socket could not be opened, so that nothing was sent. A host with several addresses fails with an error for each. */
export const isConnectFailure = (error: unknown): boolean =>
  error instanceof AggregateError
    ? error.errors.every(isConnectFailure)
    : (error as { readonly syscall?: unknown } | undefined)?.syscall === 'connect'
