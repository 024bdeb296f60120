import type * as z from 'zod'
import type { Dure } from '../../app/dure.ts'
import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import type { ProblemStatus } from '../http/openapi/builders.ts'

/**
 * What a route does, for authorization, the read-only mode and the audit log.
 *
 * - `view`: reads names, counts and statistics, but no application data.
 * - `read`: reads application data, such as the data of a job.
 * - `write`: a change that applications and workers make, such as adding or completing a job.
 * - `operate`: a change that an operator makes, such as pausing a queue or discarding a job.
 */
export type Access = 'view' | 'read' | 'write' | 'operate'

/** A request that has passed validation. */
export interface RouteRequest<Params, Query, Body> {
  readonly dure: Dure
  /**
   * A client for the server's own checks, which may read rows that the caller's role does not cover. Never
   * return data that it reads.
   */
  readonly overview: Dure
  /**
   * The caller's user name, as returned by the application's `authorize` callback. Undefined on a cluster node, where
   * the `dure` client itself is restricted to the user.
   */
  readonly user: string | undefined
  readonly params: Params
  readonly query: Query
  readonly body: Body
  /** The query's `timeout_ms`, and a signal that aborts when the client disconnects or the server stops. */
  readonly call: CallOptions & { readonly signal: AbortSignal }
  /** The `Idempotency-Key` header, if the route accepts one. */
  readonly idempotencyKey: string | undefined
}

/** One operation of the API. The router, the OpenAPI document and the console's types all derive from it. */
export interface Route<
  Params extends z.ZodObject = z.ZodObject,
  Query extends z.ZodObject = z.ZodObject,
  Body extends z.ZodType = z.ZodType,
  Result extends z.ZodType = z.ZodType,
> {
  readonly operationId: string
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE'
  /** In OpenAPI's notation, such as `/v1/queues/{queue}`. */
  readonly path: string
  readonly tag: string
  readonly summary: string
  readonly description?: string
  readonly access: Access
  readonly params?: Params
  /** The schema of the query parameters. Every route also accepts `timeout_ms`. */
  readonly query?: Query
  /** The schema of the request body. A request without a body is validated as `{}`. */
  readonly body?: Body
  /**
   * Whether the route accepts `Idempotency-Key`. Other routes refuse the header, because ignoring it would
   * apply a retried request twice.
   */
  readonly acceptsIdempotencyKey?: true
  readonly response: Result
  /** The error statuses beside those that every route can return. */
  readonly problems?: readonly ProblemStatus[]
  handle(request: RouteRequest<z.output<Params>, z.output<Query>, z.output<Body>>): Promise<z.output<Result>>
}

/** Defines a route. It returns its argument, and exists so that the handler's types are inferred from the schemas. */
export const route = <
  Params extends z.ZodObject,
  Query extends z.ZodObject,
  Body extends z.ZodType,
  Result extends z.ZodType,
>(
  definition: Route<Params, Query, Body, Result>,
): Route<Params, Query, Body, Result> => definition

/** A handler throws this to respond with 404. */
export class NotFound extends Error {
  override readonly name = 'NotFound'
}
