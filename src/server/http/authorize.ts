import type { Context } from 'hono'
import { DureError } from '../../foundation/errors.ts'
import type { RouteDescription } from '../api/definition.ts'
import type { RouteDependencies } from '../api/dependencies.ts'
import { requireReader } from '../api/require-reader.ts'

/** Throws unless the caller has the permission that a node's route requires, and audits administrative requests. */
export function authorize(
  { permission, access, reads }: RouteDescription,
  c: Context,
  dependencies: RouteDependencies,
): void {
  const { refusal, noted, faults } = dependencies
  const reason = permission === 'store' || permission === 'none' ? undefined : refusal?.(permission)
  if (reason !== undefined) throw reason
  if (reads !== undefined) requireReader(dependencies, [reads])
  // The store of a restricted user audits its own calls, with their outcome.
  const isAuditedByStore = refusal !== undefined && permission === 'store'
  if ((access === 'operate' || permission === 'backup') && !isAuditedByStore)
    noted?.(`${c.req.method} ${c.req.path}`)
  if (permission === 'faults' && faults === undefined) {
    const message = 'fault injection is off: start the node with --allow-faults, but never in production'
    throw new DureError('forbidden', message)
  }
}
