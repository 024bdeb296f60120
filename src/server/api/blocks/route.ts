import * as z from 'zod'
import type { Dure } from '../../../app/dure.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { CallOptions } from '../../../ports/key-value/key-value-store.ts'
import type { RouteDefinition, ValidRequest } from '../definition.ts'
import { eitherSignal } from '../either-signal.ts'
import { noteBody, userOf } from '../operation.ts'
import { callQuery, idempotencyKeyHeader, noFields } from '../schemas.ts'
import { idempotencyKeyOf } from './idempotency.ts'

/** What the handler of a building block's route receives. */
export interface RouteRequest<Params, Query, Body> extends Pick<ValidRequest, 'c'> {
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

interface BlockDependencies {
  readonly dure: Dure
  readonly overview: Dure
  readonly stopping: AbortSignal | undefined
  /** The long polls that are waiting in this router. */
  readonly longPolls: { count: number }
}

/** A route of a queue, topic or other building block. */
export type Route = RouteDefinition<BlockDependencies>

interface BlockRoute<
  Params extends z.ZodObject = z.ZodObject,
  Query extends z.ZodObject = z.ZodObject,
  Body extends z.ZodType = z.ZodType,
  Result extends z.ZodType = z.ZodType,
> extends Omit<RouteDefinition<never, Params, Query, Body, Result>, 'permission' | 'handle'> {
  /**
   * Whether the route accepts `Idempotency-Key`. Other routes refuse the header, because ignoring it would
   * apply a retried request twice.
   */
  readonly acceptsIdempotencyKey?: true
  handle(
    request: RouteRequest<z.output<Params>, z.output<Query>, z.output<Body>>,
  ): Promise<z.output<Result> | Response>
}

/**
 * Defines a route of a building block. Such a route runs on a `Dure` client, accepts `timeout_ms`, and refuses a query
 * or body that it does not declare.
 */
export const route = <
  Params extends z.ZodObject,
  Query extends z.ZodObject,
  Body extends z.ZodType,
  Result extends z.ZodType = z.ZodNever,
>(
  definition: BlockRoute<Params, Query, Body, Result>,
): Route => ({
  ...definition,
  permission: 'store',
  query: z.strictObject({ ...definition.query?.shape, ...callQuery.shape }),
  ...(definition.acceptsIdempotencyKey && {
    headers: definition.headers ?? idempotencyKeyHeader('A request with the same key is applied only once.'),
  }),
  body: definition.method === 'GET' || definition.rawBody ? undefined : (definition.body ?? noFields),
  handle: (request, dependencies) => handle(definition, request, dependencies),
})

/**
 * The maximum number of concurrent long polls per router. A node has one router for each user. Each long poll holds a
 * connection, and a watch or a timer.
 */
export const LONG_POLLS_MAX = 512

async function handle(
  definition: BlockRoute,
  { c, params, query: { timeout_ms, ...query }, body }: ValidRequest<Fields, Fields>,
  { dure, overview, stopping, longPolls }: BlockDependencies,
): Promise<unknown> {
  const idempotencyKey = idempotencyKeyOf(c, definition)
  if (definition.access === 'operate') noteBody(c, body)
  const isLongPoll = waits(query) || waits(body)
  if (isLongPoll && longPolls.count >= LONG_POLLS_MAX) {
    const message = `${LONG_POLLS_MAX} long polls are already waiting: retry later, or request more items with fewer polls`
    throw new DureError('overloaded', message, { retryable: true })
  }
  if (isLongPoll) longPolls.count++
  // A stopping server ends only long polls. Aborting a write would leave its outcome unknown.
  const { signal, release } = eitherSignal(c.req.raw.signal, isLongPoll ? stopping : undefined)
  try {
    const call = { signal, timeoutMs: timeout_ms as number | undefined }
    return await definition.handle({
      c,
      dure,
      overview,
      params,
      query,
      body,
      call,
      idempotencyKey,
      user: userOf(c),
    })
  } catch (error) {
    // If the request was aborted because the server is stopping, throw the stop reason instead. It tells the client
    // that it can retry on another server.
    const isAborted = error instanceof DureError && error.code === 'aborted' && error.outcome === 'failed'
    throw isAborted && stopping?.aborted ? stopping.reason : error
  } finally {
    if (isLongPoll) longPolls.count--
    release()
  }
}

type Fields = Record<string, unknown>

const waits = (input: unknown): boolean => ((input as { wait_ms?: number } | null)?.wait_ms ?? 0) > 0
