import type { Context, MiddlewareHandler } from 'hono'
import { DureError } from '../../foundation/errors.ts'
import { detailsOf, isChange, noteUser, type Operation } from '../../server/api/operation.ts'

/** An authorized request that changes data, as reported to the audit log after it has finished. */
export interface Change {
  readonly operation: Operation
  /** The fields of the body that say what an operator changed, such as `action` and `ids`. */
  readonly details: Readonly<Record<string, unknown>>
  /** The HTTP status of the response. */
  readonly status: number
  readonly user: string | undefined
}

export interface GuardOptions {
  /** Why every change is refused. Undefined if changes are allowed. */
  readonly readOnlyReason: string | undefined
  /** Throws `forbidden`, or resolves to the user's name if there is one. */
  readonly authorize?: (operation: Operation, c: Context) => Promise<string | undefined>
  readonly audit: (change: Change, c: Context) => unknown
}

/** Creates the middleware of one route from a function that describes its requests. */
export type OperationGuard = (describe: (c: Context) => Operation) => MiddlewareHandler

/** Authorizes each request, enforces the read-only mode, and audits changes. */
export function operationGuard({ readOnlyReason, authorize, audit }: GuardOptions): OperationGuard {
  return (describe) => async (c, next) => {
    const operation = describe(c)
    const user = await authorize?.(operation, c)
    noteUser(c, user)
    if (!isChange(operation.access)) return next()
    if (readOnlyReason !== undefined)
      throw new DureError('forbidden', `${operation.id} makes a change, but ${readOnlyReason}`)
    // By the time this returns, `onError` has converted any error to a response.
    await next()
    await audit({ operation, details: detailsOf(c), status: c.res.status, user }, c)
  }
}
