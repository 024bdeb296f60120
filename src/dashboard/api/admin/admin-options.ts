import { checkOptions, type Names } from '../../../foundation/check-names.ts'
import { DureError } from '../../../foundation/errors.ts'
import { described } from '../../../foundation/text/described.ts'

/** Describes the operation that a request to `adminApp` performs. */
export interface AdminOperation {
  /** The `operationId` of the OpenAPI document, such as `pauseQueue`. The console's page is `getPage`. */
  readonly id: string
  /**
   * - `view`: reads names, counts and statistics, but no application data.
   * - `read`: reads application data, such as the data of a job.
   * - `write`: a change that applications and workers make, such as adding or completing a job.
   * - `operate`: a change that an operator makes, such as pausing a queue or discarding a job.
   */
  readonly access: 'view' | 'read' | 'write' | 'operate'
  /**
   * The parameters of the path and the query, such as `queue`. They are not yet validated. With `openStores`, `store_number`
   * is the store, such as `'3'`, and is absent for the operations that cover all stores.
   */
  readonly params: Readonly<Record<string, string>>
}

/**
 * The result of the `authorize` callback. Only `true` and `{ user }` allow the request. `user` is the name to put in
 * the audit record.
 */
export type AdminDecision = boolean | { readonly user: string } | null | undefined

/** The audit record of an authorized request that changes data. It is produced after the request has finished. */
export interface AdminAuditRecord {
  readonly operation: AdminOperation
  /** The name that `authorize` returned. */
  readonly user: string | undefined
  /** The fields of the body that say what an operator changed, such as `action` and `ids`. Never application data. */
  readonly details: Readonly<Record<string, unknown>>
  /** The HTTP status of the response. After 500 or 504 the change may or may not have been applied. */
  readonly status: number
}

export interface AdminOptions<Request> {
  /**
   * Receives the request and an `AdminOperation` (`id`, `access`, `params`), and returns an `AdminDecision`: `true` or
   * `{ user }` allows the request. It is called for every request, before the body is read. If it throws, the request
   * is not served and the error goes to the framework's error handler.
   */
  readonly authorize: (request: Request, operation: AdminOperation) => AdminDecision | Promise<AdminDecision>
  /** Refuses every change, whatever `authorize` returns (default false). */
  readonly readOnly?: boolean | undefined
  /**
   * Receives an `AdminAuditRecord` (`operation`, `user`, `details`, `status`) and the request, after each request that
   * changes data. By default, the records go to the Dure client's logger.
   */
  readonly onAudit?: ((record: AdminAuditRecord, request: Request) => unknown) | undefined
  /**
   * The origins that browsers see, such as `http://admin.internal:8000`. Needed only for plain HTTP behind a proxy that
   * replaces the `Host` header.
   */
  readonly origins?: readonly string[] | undefined
}

const names: Names<AdminOptions<unknown>> = {
  authorize: true,
  readOnly: 'boolean',
  onAudit: 'function',
  origins: true,
}

/**
 * Validates the options of `adminApp`, and throws `invalid`. Unknown options are refused, because a typo such as
 * `readonly` for `readOnly` would otherwise leave changes enabled.
 */
export function checkAdminOptions<Request>(options: AdminOptions<Request>): void {
  const refuse = (message: string): never => {
    throw new DureError('invalid', `adminApp ${message}`)
  }
  if (typeof options?.authorize !== 'function') {
    refuse(
      `needs an authorize function, because it exposes all data of the store; got ${described(options?.authorize)}: pass { authorize: (request) => isAdministrator(request) }`,
    )
  }
  checkOptions('adminApp', options, names)
  const { origins = [] } = options
  if (
    !Array.isArray(origins) ||
    !origins.every((each) => URL.canParse(each) && new URL(each).origin === each)
  )
    refuse(
      `needs origins such as ['http://admin.internal:8000'], without a path; got ${JSON.stringify(origins)}`,
    )
}
