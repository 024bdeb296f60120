import { DureError } from '../foundation/errors.ts'

type Hook<Request, Reply> = (request: Request, reply: Reply, done: (error?: Error) => void) => void

/**
 * Returns a function that schedules `hook` for one request, to run after all other `preHandler` hooks of the route.
 * Call the returned function from a `preHandler` hook.
 *
 * This appends to the route's list of hooks, which is private to Fastify. The public `onRoute` hook would not work: it
 * misses routes that are declared before the plugin has loaded, such as all routes after a `register` that is not
 * awaited.
 */
export function lastPreHandler<Request extends object, Reply>(
  plugin: string,
  hook: Hook<Request, Reply>,
): (request: Request) => void {
  const waiting = new WeakSet<Request>()
  const last: Hook<Request, Reply> = (request, reply, done) => {
    if (waiting.delete(request)) hook(request, reply, done)
    else done()
  }
  return (request) => {
    const hooks = preHandlersOf(request)
    if (!Array.isArray(hooks)) {
      throw new DureError(
        'unsupported',
        `${plugin} must run after a route's preHandler hooks, but cannot find them in this version of Fastify: use Fastify 4 or 5, or upgrade Dure`,
      )
    }
    if (!hooks.includes(last)) hooks.push(last)
    waiting.add(request)
  }
}

function preHandlersOf(request: object): unknown {
  const key = Object.getOwnPropertySymbols(request).find(
    ({ description }) => description === 'fastify.context',
  )
  // Fastify keeps the route's context under a symbol, except in early releases of Fastify 4, which use
  // `request.context`.
  return Reflect.get(request, key ?? 'context')?.preHandler
}
