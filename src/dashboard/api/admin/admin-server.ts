import { type Context, Hono } from 'hono'
import type { ContentfulStatusCode } from 'hono/utils/http-status'
import type { Dure } from '../../../app/dure.ts'
import { callHook, logOf, monitorOf } from '../../../blocks/core/monitor.ts'
import { DureError } from '../../../foundation/errors.ts'
import { internal } from '../../../foundation/internal.ts'
import type { Capabilities } from '../../../server/api/console/capabilities-route.ts'
import { describeChange, type Operation } from '../../../server/api/operation.ts'
import { crossSiteRefusal } from '../../../server/transport/cross-site-requests.ts'
import type { NodeEnv } from '../../../server/transport/environment.ts'
import {
  respondForbidden,
  respondMethodNotAllowed,
  respondNotFound,
} from '../../../server/transport/error-responses.ts'
import { toProblem } from '../../../server/transport/problem.ts'
import { dataRoutes } from '../data-routes.ts'
import { type Change, type OperationGuard, operationGuard } from '../operation-guard.ts'
import { consolePage } from '../page-html.ts'
import type { AdminOptions } from './admin-options.ts'
import { type AdminHandler, type AdminRequest, urlOfTarget } from './admin-request.ts'

/** The state of one request. */
interface Exchange<Native> extends Pick<AdminRequest<Native>, 'native' | 'wasBodyRead'> {
  /** A stub for Node.js's `IncomingMessage`, which the key-value routes expect. They read only its `url`. */
  readonly incoming: { readonly url: string }
  thrownByAuthorize?: { readonly error: unknown }
}

const WHERE = 'adminApp'

/** Serves the console and the API of a store below a mount point. `store` is its number if it is one of several. */
export function adminServer<Native>(
  dure: Dure,
  options: AdminOptions<Native>,
  store?: number,
): AdminHandler<Native> {
  const stopping = new AbortController()
  monitorOf(dure[internal].context).closables.add({
    close: async () =>
      stopping.abort(new DureError('closed', 'the application is stopping', { retryable: true })),
  })
  return guardedServer(dure, options, {
    store,
    routes: (guard, capabilities) =>
      dataRoutes({ dure: async () => dure, capabilities, guard, stopping: stopping.signal }),
    notFoundHint: `${store === undefined ? '' : `/stores/${store}`}/v1/openapi.json lists the routes`,
  })
}

interface Site {
  /** Which of the stores of `openStores` the page shows. */
  readonly store: number | 'all' | undefined
  readonly routes: (guard: OperationGuard, capabilities: () => Capabilities) => Hono<NodeEnv>
  readonly notFoundHint: string
}

/** Serves the page and some routes behind the cross-site check, `authorize` and the audit. It uses the logger of `dure`. */
export function guardedServer<Native>(
  dure: Dure,
  options: AdminOptions<Native>,
  { store, routes, notFoundHint }: Site,
): AdminHandler<Native> {
  const { readOnly = false, onAudit, origins = [] } = options
  const { context } = dure[internal]
  const log = logOf(context)

  async function authorize(operation: Operation, c: Context): Promise<string | undefined> {
    const exchange = c.env as Exchange<Native>
    let decision: unknown
    try {
      decision = await options.authorize(exchange.native, operation)
    } catch (error) {
      exchange.thrownByAuthorize = { error }
    }
    if (decision === true) return undefined
    if (namesUser(decision)) return decision.user
    if (decision) {
      // The message omits the returned value, which could be a credential.
      const message = `${WHERE}: authorize returned a value of type ${typeof decision}, which refuses the request: return true or { user: name } to allow it`
      log.warnOnce({ event: 'unclear-authorization', where: WHERE }, message)
    }
    throw new DureError(
      'forbidden',
      `the application does not allow you to call ${operation.id}: sign in as a user who may`,
    )
  }

  async function audit(change: Change, c: Context): Promise<void> {
    const { native } = c.env as Exchange<Native>
    const record = async (): Promise<boolean> => {
      await onAudit?.(change, native)
      return true
    }
    // Pass the audit record to `onAudit`. If there is no such hook or it fails, log the record instead.
    if (onAudit !== undefined && (await callHook(context, { hook: 'onAudit', where: WHERE }, record))) return
    const { operation, details, status, user } = change
    const who = user === undefined ? 'an unnamed user' : JSON.stringify(user)
    const message = `${WHERE}: ${who} called ${describeChange(operation, details)}: status ${status}`
    // Log workers' writes at debug level, because they would flood the audit log. A write with an `Origin` header comes
    // from an operator's browser, and is always audited.
    const isRoutine =
      operation.access === 'write' && c.req.header('origin') === undefined && onAudit === undefined
    if (isRoutine) log.debug({ event: 'audit', where: WHERE, ...change }, message)
    else log.audit({ where: WHERE, ...change }, message)
  }

  const guardOperation = operationGuard({
    readOnlyReason: readOnly ? 'this console is read-only' : undefined,
    authorize,
    audit,
  })
  const guard: OperationGuard = (describe) => guardOperation((c) => inStore(describe(c), store))
  const { engine } = dure.store.guarantees
  const capabilities = () => ({ engine, read_only: readOnly, has_cluster: false, has_traces: false })
  const application = new Hono()
  application.use(async (c, next) => {
    const reason = crossSiteRefusal(c, origins)
    if (reason !== undefined) return respondForbidden(c, reason)
    await next()
    // A shared cache in front of the application must not serve one user's response to another.
    c.header('cache-control', 'private, no-store')
    return c.header('x-content-type-options', 'nosniff')
  })
  const guardPage = guard(() => ({ id: 'getPage', access: 'view', params: {} }))
  // Avoid `no-referrer`. With it, browsers may send `Origin: null`, which the cross-site request check refuses.
  const page = consolePage({ referrerPolicy: 'same-origin', store })
  application.get('/', guardPage, (c) => page(c))
  application.all('/', (c) => respondMethodNotAllowed(c, 'GET, HEAD'))
  application.route('/', routes(guard, capabilities))
  application.notFound((c) => respondNotFound(c, `nothing is served at ${c.req.path}: ${notFoundHint}`))
  application.onError((error, c) => {
    const { status, problem, headers } = toProblem(error)
    if (problem.code === 'internal')
      log.error(
        { event: 'http-bug', where: WHERE, err: error },
        `${WHERE}: ${c.req.method} ${c.req.path} failed`,
      )
    return c.json(problem, status as ContentfulStatusCode, headers)
  })

  return async (request) => {
    const url = urlOfTarget(request.target)
    const exchange: Exchange<Native> = {
      native: request.native,
      wasBodyRead: request.wasBodyRead,
      incoming: { url: url.pathname + url.search },
    }
    const response = await application.fetch(webRequest(url, request), exchange)
    if (exchange.thrownByAuthorize !== undefined) throw exchange.thrownByAuthorize.error
    return response
  }
}

/** Adds the store's number, which replaces a parameter of that name. `store` is taken: it is the name of a blob store. */
const inStore = (operation: Operation, store: Site['store']): Operation =>
  typeof store === 'number'
    ? { ...operation, params: { ...operation.params, store_number: String(store) } }
    : operation

/** Whether `authorize` returned exactly `{ user }`. An object with more fields, such as a session, is not accepted. */
function namesUser(decision: unknown): decision is { readonly user: string } {
  if (typeof decision !== 'object' || decision === null || Object.keys(decision).length !== 1) return false
  const { user } = decision as { readonly user?: unknown }
  return typeof user === 'string' && user !== ''
}

/**
 * Headers that are dropped from the request. The framework may have parsed or decompressed the body, so they no longer
 * describe it.
 */
const FRAMING_HEADERS = ['content-length', 'transfer-encoding']
/**
 * HTTP methods that the `Request` constructor rejects. They are replaced with PATCH, which gets the same response,
 * because no route handles PATCH either.
 */
const UNSUPPORTED_METHODS = ['CONNECT', 'TRACE', 'TRACK']

function webRequest(url: URL, { method, headers, body, signal }: AdminRequest<unknown>): Request {
  let chunks: AsyncIterator<Uint8Array> | undefined
  const pull = async (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
    chunks ??= body()[Symbol.asyncIterator]()
    const { done, value } = await chunks.next().catch((cause: unknown) => {
      if (cause instanceof DureError) throw cause
      throw new DureError('aborted', 'the request ended before its body was complete: nothing was done', {
        cause,
      })
    })
    if (done) controller.close()
    else controller.enqueue(value)
  }
  return new Request(url, {
    method: UNSUPPORTED_METHODS.includes(method) ? 'PATCH' : method,
    headers: [...headers].filter(([name]) => !FRAMING_HEADERS.includes(name)) as [string, string][],
    signal,
    ...(method !== 'GET' &&
      method !== 'HEAD' && { body: new ReadableStream({ pull }, { highWaterMark: 0 }), duplex: 'half' }),
  })
}
