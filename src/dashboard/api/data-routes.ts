import { Hono } from 'hono'
import type { ContentfulStatusCode } from 'hono/utils/http-status'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { contentsRoute } from '../../server/http/contents-route.ts'
import type { NodeEnv, ServedLeases } from '../../server/http/environment.ts'
import { keyRoutes } from '../../server/http/key-routes.ts'
import { toProblem } from '../../server/http/problem.ts'
import { rangeRoute } from '../../server/http/range-route.ts'

/** A store as a cluster client provides it. */
export type DataStore = KeyValueStore & { readonly manualLeases: ServedLeases }

/** A node's data routes, backed by a connection to the whole cluster, so that they keep working when any node dies. */
export class DataRoutes {
  readonly #connect: () => Promise<DataStore>
  #store: Promise<DataStore> | undefined
  #routes: Hono<NodeEnv> | undefined

  constructor(connect: () => Promise<DataStore>) {
    this.#connect = connect
  }

  store(): Promise<DataStore> {
    return (this.#store ??= this.#connect().catch((error: unknown) => {
      this.#store = undefined
      throw error
    }))
  }

  async routes(): Promise<Hono<NodeEnv>> {
    const store = await this.store()
    return (this.#routes ??= this.#make(store))
  }

  async close(): Promise<void> {
    const store = await this.#store?.catch(() => undefined)
    await store?.close({ timeoutMs: 0 })
  }

  #make(store: DataStore): Hono<NodeEnv> {
    const routes = new Hono<NodeEnv>()
    const dependencies = { store, leases: store.manualLeases }
    for (const part of [keyRoutes(dependencies), rangeRoute(dependencies), contentsRoute(dependencies)]) {
      routes.route('/', part)
    }
    routes.onError((error, c) => {
      const { status, problem, headers } = toProblem(error)
      return c.json(problem, status as ContentfulStatusCode, headers)
    })
    return routes
  }
}
