import type { Context } from 'hono'
import type * as z from 'zod'
import type { ClusterOperation } from '../../ports/access/role.ts'
import type { NodeEnv } from '../transport/environment.ts'
import type { JsonOf } from '../transport/json-of.ts'
import type { ProblemStatus } from '../transport/problem.ts'
import type { Rows } from './require-reader.ts'

/**
 * What a route does, for an application's `authorize` callback, the read-only mode and the audit log.
 *
 * - `view`: reads names, counts and statistics, but no application data.
 * - `read`: reads application data, such as the data of a job.
 * - `write`: a change that applications and workers make, such as adding or completing a job.
 * - `operate`: a change that an operator makes, such as pausing a queue or discarding a job.
 */
export type Access = 'view' | 'read' | 'write' | 'operate'

/** A request that has passed validation. */
export interface ValidRequest<Params = unknown, Query = unknown, Body = unknown> {
  readonly c: Context<NodeEnv>
  readonly params: Params
  readonly query: Query
  readonly body: Body
  /** The unparsed body. Empty if the route has neither `body` nor `rawBody`. */
  readonly bytes: Uint8Array
}

/** Describes a response that the handler builds itself. */
export interface Reply {
  readonly description: string
  /** The schema of a JSON body, or the media type of any other body. */
  readonly body?: z.ZodType | string
  readonly headers?: Readonly<Record<string, z.ZodType>>
}

/**
 * One operation of the HTTP API. The router, the permission check, the metrics and the OpenAPI document all derive from
 * it. A part of the request that has no schema is ignored.
 */
export interface RouteDefinition<
  Dependencies,
  Params extends z.ZodObject = z.ZodObject,
  Query extends z.ZodObject = z.ZodObject,
  Body extends z.ZodType = z.ZodType,
  Result extends z.ZodType = z.ZodType,
> {
  readonly operationId: string
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE'
  /** In OpenAPI's notation, such as `/v1/queues/{queue}`. A final `{key}` matches the rest of the path. */
  readonly path: string
  readonly tag: string
  readonly summary: string
  readonly description?: string
  readonly access: Access
  /**
   * What a node requires of the user's roles: a cluster operation, `store` if the user's store checks each call that
   * the handler makes, or `none`.
   */
  readonly permission: ClusterOperation | 'store' | 'none'
  /** Rows that the user must be allowed to read, in addition to `permission`. */
  readonly reads?: Rows
  readonly params?: Params
  readonly query?: Query
  /** Set for released routes that take the first value of a repeated query parameter. Others respond with 400. */
  readonly takesFirstValue?: true
  /** The optional request headers, for the document. The handler validates them. */
  readonly headers?: Readonly<Record<string, z.ZodType>>
  /** The schema of a JSON body. A request without a body is validated as `{}`, unless `requiresBody` is set. */
  readonly body?: Body
  /** Describes a body that the handler receives as `bytes`, without validation. */
  readonly rawBody?: {
    readonly description?: string
    /** The accepted media types, with their schema if they have one. */
    readonly content: Readonly<Record<string, z.ZodType | undefined>>
    /** What to do about a body that is too large. */
    readonly advice?: string
    /** Set if the handler reads the body itself, as a stream of any size. */
    readonly isStreamed?: true
  }
  readonly requiresBody?: true
  /** The maximum size of the body (default `BODY_BYTES_MAX`). */
  readonly bodyBytesMax?: number
  /** The schema of the handler's result, which is sent as JSON with status 200. It is not checked at run time. */
  readonly response?: Result
  /** The responses that the handler builds itself, by status. */
  readonly responses?: Readonly<Record<number, Reply>>
  /** The error statuses beside those that follow from the rest of the definition. */
  readonly problems?: readonly ProblemStatus[]
  /** Set if the route needs no other node, and so never responds with 503 or 504. */
  readonly isLocal?: true
  /** Set if a GET route must not serve HEAD. */
  readonly refusesHead?: true
  handle(
    request: ValidRequest<z.output<Params>, z.output<Query>, z.output<Body>>,
    dependencies: Dependencies,
  ): NoInfer<JsonOf<Result> | Response | Promise<JsonOf<Result> | Response>>
}

/** A route without its handler. */
export type RouteDescription = Omit<RouteDefinition<never>, 'handle'>

/**
 * Returns a function that defines a route with the given dependencies. That function returns its argument, and exists
 * so that the handler's types are inferred from the schemas.
 */
export const routeWith =
  <Dependencies>() =>
  <
    Params extends z.ZodObject,
    Query extends z.ZodObject,
    Body extends z.ZodType,
    Result extends z.ZodType = z.ZodNever,
  >(
    definition: RouteDefinition<Dependencies, Params, Query, Body, Result>,
  ): RouteDefinition<Dependencies> =>
    definition as RouteDefinition<Dependencies>

export const takingFirstValue = <Dependencies>(
  route: RouteDefinition<Dependencies>,
): RouteDefinition<Dependencies> => ({ ...route, takesFirstValue: true })

/** A handler throws this to respond with 404. */
export class NotFound extends Error {
  override readonly name = 'NotFound'
}
