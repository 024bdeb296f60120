import { checkNames, type Names } from '../../foundation/check-names.ts'
import { suggest } from '../../foundation/text/suggest.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import type { ServiceRequest } from './request.ts'

const WHAT = 'the options of service.fetch'
const ownNames: Names<Omit<ServiceRequest, keyof RequestInit>> = {
  timeoutMs: 'number',
  idempotencyKey: 'string',
}
const OWN_NAMES = Object.keys(ownNames)

/**
 * Checks Dure's own options, and returns the call's timeout. Other properties are allowed, as they are by `fetch`,
 * because clients such as ofetch pass theirs along.
 */
export function checkRequestOptions(options: ServiceRequest): number | undefined {
  const { timeoutMs, idempotencyKey, ...others } = options
  checkNames(WHAT, { timeoutMs, idempotencyKey } as object, ownNames)
  // A client that enforces its `timeout` passes a signal with it. The default must not end such a call earlier.
  const { timeout } = others as { readonly timeout?: unknown }
  const isClientTimeout = typeof timeout === 'number' && timeout > 0 && options.signal instanceof AbortSignal
  for (const [name, value] of Object.entries(others)) {
    if (value === undefined || (name === 'timeout' && (isClientTimeout || !value))) continue
    const meant = meantBy(name)
    if (meant !== undefined)
      refuseArgument(`unknown property "${name}" in ${WHAT}`, `did you mean "${meant}"?`)
  }
  return timeoutMs ?? (isClientTimeout ? timeout : undefined)
}

function meantBy(name: string): string | undefined {
  if (/timeout|deadline/i.test(name)) return 'timeoutMs'
  return /idempoten/i.test(name) ? 'idempotencyKey' : suggest(name, OWN_NAMES)
}
