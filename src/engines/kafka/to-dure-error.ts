import { DureError, type Outcome } from '../../foundation/errors.ts'
import { CredentialsError } from '../../ports/event-log/credentials-error.ts'
import { PartitionUnavailableError } from '../../ports/event-log/partition-unavailable-error.ts'

const CREDENTIALS = 'check the mechanism, the username and the password'
/** The protocol's errors that only an operator can resolve, each with its remedy. */
const DENIALS: Readonly<Record<string, string>> = {
  SASL_AUTHENTICATION_FAILED: CREDENTIALS,
  UNSUPPORTED_SASL_MECHANISM: CREDENTIALS,
  ILLEGAL_SASL_STATE: 'check that this listener uses SASL',
  TOPIC_AUTHORIZATION_FAILED: 'add an ACL for this Kafka user and the topic',
  CLUSTER_AUTHORIZATION_FAILED: 'add an ACL that lets this Kafka user write to the topic',
}

/** A new leader does not know where its partition ends until `min.insync.replicas` replicas have caught up with it. */
export const END_UNKNOWN = 'OFFSET_NOT_AVAILABLE'

export class NoLeaderError extends Error {}

/** Translates an error of the driver. `asked` is a verb phrase, such as `read orders`. */
export function toDureError(error: unknown, asked: string, outcome: Outcome = 'failed'): DureError {
  if (error instanceof DureError) {
    if (outcome === 'failed') return error
    return new DureError(error.code, error.message, { cause: error, outcome, retryable: error.retryable })
  }
  const { message, apiId = '', serverErrorMessage } = rootCause(error)
  const found = `Kafka did not ${asked}: ${(serverErrorMessage ?? message).replace(/\.$/, '')}`
  const remedy = DENIALS[apiId]
  const Denial = apiId.includes('SASL') ? CredentialsError : DureError
  if (remedy !== undefined) return new Denial('forbidden', `${found}: ${remedy}`, { cause: error, outcome })
  // This is all that a client sees if it uses a secured listener without credentials.
  const hint =
    message === 'Connection closed' ? ' (if this persists, check whether the listener needs TLS or SASL)' : ''
  const isPartitionDown =
    error instanceof NoLeaderError || apiId === END_UNKNOWN || apiId.startsWith('NOT_ENOUGH_REPLICAS')
  const Outage = isPartitionDown ? PartitionUnavailableError : DureError
  return new Outage('unavailable', found + hint, { cause: error, outcome, retryable: true })
}

/** The name of an error in Kafka's protocol, such as `NOT_LEADER_OR_FOLLOWER`, or `''` if no broker sent the error. */
export const protocolErrorOf = (error: unknown): string => rootCause(error).apiId ?? ''

/** Whether to repeat a request at once: after a network error, or an error that the protocol calls retriable. */
export function isRetriable(error: unknown): boolean {
  if (error instanceof DureError) return error.retryable
  const { apiId, canRetry } = rootCause(error)
  return apiId === undefined || canRetry === true
}

interface DriverError extends Error {
  readonly errors?: readonly unknown[]
  readonly apiId?: string
  readonly canRetry?: boolean
  readonly serverErrorMessage?: string | null
}

function rootCause(error: unknown): DriverError {
  const { errors, cause } = error as DriverError
  const inner = errors?.at(-1) ?? cause
  return inner instanceof Error ? rootCause(inner) : (error as DriverError)
}
