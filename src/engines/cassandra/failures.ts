import { DureError } from '../../foundation/errors.ts'
import type { Call } from '../core/call.ts'
import type { Driver } from './connect.ts'
import type { Settings } from './options.ts'

/**
 * Records an attempt's error as the call's latest problem, or throws if the error is permanent, such as a wrong
 * password.
 */
export function recordFailure(driver: Driver, call: Call, error: unknown): void {
  if (error instanceof DureError) throw error
  const { errors, types } = driver
  const ofHosts = error instanceof errors.NoHostAvailableError ? Object.values(error.innerErrors ?? {}) : []
  if (ofHosts.length > 0 && ofHosts.every(isWrongHostName)) {
    const advice = 'use the name on the certificate in `endpoints`, or set `tls.servername`'
    throw call.error('invalid', `${(ofHosts[0] as Error).message}: ${advice}`, { cause: error })
  }
  const isWrongOption = (each: unknown): boolean =>
    each instanceof errors.AuthenticationError || each instanceof errors.ArgumentError
  const cause = (ofHosts.find(isWrongOption) ?? error) as Error
  const { syntaxError, unauthorized, invalid, configError } = types.responseErrorCodes
  const isFinal =
    isWrongOption(cause) ||
    (cause instanceof errors.ResponseError &&
      [syntaxError, unauthorized, invalid, configError].includes(cause.code) &&
      !isSchemaMissing(driver, cause))
  if (isFinal) throw call.error('invalid', `Cassandra rejected the request: ${cause.message}`, { cause })
  call.problem = cause.message
}

const isWrongHostName = (error: unknown): boolean => codeOf(error) === 'ERR_TLS_CERT_ALTNAME_INVALID'

/** Whether a node does not know the keyspace or the table, as happens for a moment after their creation. */
const isSchemaMissing = ({ errors, types }: Driver, error: unknown): boolean =>
  error instanceof errors.ResponseError &&
  error.code === types.responseErrorCodes.invalid &&
  /^(keyspace|table) \S+ does(n't| not) exist|^unconfigured table/i.test(error.message)

/** If a statement that was prepared earlier cannot be prepared again, the driver reports only that it is unprepared. */
export function mayLackTable(driver: Driver, error: unknown): boolean {
  if (!(error instanceof driver.errors.NoHostAvailableError)) return isSchemaMissing(driver, error)
  const ofHosts: unknown[] = Object.values(error.innerErrors ?? {})
  return ofHosts.some((each) => codeOf(each) === driver.types.responseErrorCodes.unprepared)
}

export const codeOf = (error: unknown): unknown => (error as { readonly code?: unknown } | null)?.code

export const TOMBSTONE_ADVICE =
  "list a narrower range, clear the keyspace, or lower the table's gc_grace_seconds so that compaction removes the tombstones"

export const tooManyTombstones = ({ table }: Settings, bucket: number | Buffer): string =>
  `Cassandra serves single keys of ${typeof bucket === 'number' ? `bucket ${bucket}` : 'this entity'} of ${table}, but aborts the scan of a range. It does so when a scan passes more than tombstone_failure_threshold deleted or expired keys, and then logs "Scanned over … tombstones": ${TOMBSTONE_ADVICE}`
