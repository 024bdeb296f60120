import type { Socket } from 'node:net'
import type { HttpBindings } from '@hono/node-server'
import type { Hono } from 'hono'
import { type Caller, userOfToken } from '../../foundation/caller.ts'
import { identifyCaller } from '../../runtime/node/network/identify-caller.ts'
import type { AuthenticateUser, RouteDependencies, UserDependencies } from '../api/dependencies.ts'
import { HttpMetrics } from '../metrics/http-metrics.ts'
import type { NodeEnv } from '../transport/environment.ts'
import { type Problem, toProblem } from '../transport/problem.ts'
import { createApplication } from './application.ts'
import { NodeClients } from './node-clients.ts'

interface UserRoutes extends Pick<UserDependencies, 'store' | 'isKnown' | 'refusalToConnect'> {
  readonly routes: Hono<NodeEnv>
}

/** What a loopback address serves without a credential. These routes change nothing, and return no application data. */
const OPEN_PATHS: ReadonlySet<string> = new Set(['/healthz', '/readyz', '/metrics'])

/** The refusal of a request without a credential. */
const SIGN_IN =
  'this node has certificates, so the request needs a token or a client certificate: send "Authorization: Bearer TOKEN" (dure user add creates one), or give a dure command --certificates'

/**
 * Dispatches each request to a set of routes for its caller: one set for callers with full access, and one per
 * restricted user. A user's routes use a store that enforces the user's roles, so no route has to check them.
 */
export class AuthenticatingApplication {
  readonly #served: RouteDependencies
  readonly #serveUser: AuthenticateUser
  readonly #isOnLoopback: boolean
  readonly #metrics = new HttpMetrics()
  readonly #forAll: Hono<NodeEnv>
  readonly #clients: NodeClients
  /**
   * The routes of each restricted user, keyed by name and credential, because one user can connect with both a
   * certificate and a token.
   */
  readonly #users = new Map<string, UserRoutes>()
  /**
   * The caller's identity for requests without a token. It is cached per connection, because parsing a certificate
   * takes longer than most requests and a connection's certificate never changes.
   */
  readonly #withoutToken = new WeakMap<Socket, ReturnType<typeof identifyCaller>>()

  constructor(
    dependencies: RouteDependencies,
    serveUser: AuthenticateUser,
    { isOnLoopback }: { readonly isOnLoopback: boolean },
  ) {
    this.#served = dependencies
    this.#serveUser = serveUser
    this.#isOnLoopback = isOnLoopback
    this.#clients = new NodeClients(dependencies)
    this.#forAll = createApplication(dependencies, this.#metrics, this.#clients)
  }

  /** Stops the workers that serve long polls, and closes the users' clients. */
  close(timeoutMs: number): Promise<void> {
    return this.#clients.close(timeoutMs)
  }

  fetch(request: Request, env: HttpBindings): Response | Promise<Response> {
    const token = parseToken(request)
    const caller = this.#callerAt(env.incoming.socket, token)
    if (caller === 'everybody') return this.#forAll.fetch(request, env)
    if (!('refusal' in caller)) return this.#serveAs(caller, request, env)
    if (token !== undefined) return refuse(request, caller.refusal)
    // Ask the router for the path, so that no spelling of a URL passes this check and then selects another route.
    const isOpen = this.#isOnLoopback && OPEN_PATHS.has(this.#forAll.getPath(request))
    return isOpen ? this.#forAll.fetch(request, env) : refuse(request, SIGN_IN)
  }

  #callerAt(socket: Socket, token: string | undefined): ReturnType<typeof identifyCaller> {
    const identify = () => identifyCaller(socket, token, { hasCertificates: this.#served.tls !== undefined })
    return token === undefined ? this.#withoutToken.getOrInsertComputed(socket, identify) : identify()
  }

  #serveAs(caller: Caller, request: Request, env: HttpBindings): Response | Promise<Response> {
    const found = this.#routesFor(caller)
    if (typeof found === 'string') return refuse(request, found)
    const reason = found.refusalToConnect(env.incoming.socket)
    if (reason === undefined) {
      const result = found.routes.fetch(request, env)
      return isOpenedInBrowser(request) ? withAuthChallenge(request, result) : result
    }
    const { status, problem, headers } = toProblem(reason)
    return Response.json(problem, { status, headers: { ...headers, connection: 'close' } })
  }

  /** Returns the caller's routes, creating them on first use. If the caller is not a valid user, returns the reason. */
  #routesFor(caller: Caller): UserRoutes | string {
    const key = `${caller.name} ${caller.fingerprint ?? ''}`
    const found = this.#users.get(key)
    if (found?.isKnown()) return found
    const user = this.#serveUser(caller)
    // Do not cache the result for an invalid user, because anyone could fill the cache with invented tokens.
    if (typeof user === 'string') return user
    this.#forgetUnknownUsers()
    const dependencies = { ...this.#served, overview: this.#served.store, ...user }
    const routes = createApplication(dependencies, this.#metrics, this.#clients)
    const made = {
      store: user.store,
      routes,
      isKnown: () => user.isKnown(),
      refusalToConnect: (connection: Socket) => user.refusalToConnect(connection),
    }
    this.#users.set(key, made)
    return made
  }

  #forgetUnknownUsers(): void {
    for (const [key, { store, isKnown }] of this.#users) {
      if (isKnown()) continue
      this.#users.delete(key)
      // Close the user's client without waiting for pending work. The credential is no longer valid, so the store would
      // refuse that work anyway.
      void this.#clients.release(store, 0)
    }
  }
}

const AUTHORIZATION = /^(Bearer|Basic) +(\S+) *$/i

/**
 * Extracts the access token from the `Authorization` header. Browsers send it as the password or user name of Basic
 * authentication. Other passwords and schemes are ignored, because they are meant for a proxy.
 */
function parseToken(request: Request): string | undefined {
  const [, scheme, shown] = AUTHORIZATION.exec(request.headers.get('authorization') ?? '') ?? []
  if (scheme?.toLowerCase() !== 'basic') return shown
  return Buffer.from(shown!, 'base64')
    .toString()
    .split(':')
    .map((part) => part.trim())
    .findLast((part) => userOfToken(part) !== undefined)
}

const isOpenedInBrowser = ({ method, headers }: Request): boolean =>
  method === 'GET' && headers.get('sec-fetch-dest') === 'document'

/** Turns a 403 into a 401, because after a 403 a browser keeps sending the same token and never prompts for another. */
async function withAuthChallenge(request: Request, answer: Response | Promise<Response>): Promise<Response> {
  const response = await answer
  return response.status === 403 ? refuse(request, ((await response.json()) as Problem).message) : response
}

function refuse(request: Request, message: string): Response {
  const problem: Problem = { code: 'forbidden', outcome: 'failed', message, retryable: false }
  // `Basic` makes a browser prompt for a password.
  const scheme = request.headers.get('accept')?.includes('text/html') ? 'Basic' : 'Bearer'
  return Response.json(problem, { status: 401, headers: { 'www-authenticate': `${scheme} realm="dure"` } })
}
