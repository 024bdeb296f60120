import type { Dure } from '../../app/dure.ts'
import { utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { ClusterObserver } from '../../server/observer/cluster-observer.ts'
import type { DashboardState, StoreState } from '../../server/observer/dashboard-state.ts'
import { ResponseCache } from '../../server/transport/response-cache.ts'
import type { RunningDashboard } from './serve-on-loopback.ts'
import { startDashboard } from './start-dashboard.ts'
import type { PlayStory } from './story-route.ts'

const RESPONSE_TIMEOUT_MS = 2_000
const SHARED_MS = 1_000

interface StoreDashboardOptions extends Pick<DashboardState, 'commands'> {
  /** The instance to serve. The dashboard closes it. */
  readonly dure: Dure
  readonly readOnly?: boolean | undefined
  readonly engine: string
  /** The store's address, without credentials. */
  readonly address: string
  readonly port: number
  readonly tokens: readonly string[]
  readonly playStory: PlayStory
}

/** Serves the dashboard for a store on PostgreSQL or etcd: its health and its contents. */
export function startStoreDashboard(options: StoreDashboardOptions): Promise<RunningDashboard> {
  const { dure, engine, port, tokens, commands, playStory, readOnly } = options
  const refuse = (): never => {
    throw new DureError('unsupported', `this needs a Dure cluster, but the store is on ${engine}`)
  }
  const store = { connect: async () => dure, engine: dure.store.guarantees.engine }
  return startDashboard(
    { ...store, port, tokens, commands, nodes: () => [], act: refuse, keyspace: refuse, playStory, readOnly },
    new StoreObserver(options),
  )
}

class StoreObserver extends ClusterObserver {
  readonly #options: StoreDashboardOptions
  readonly #cache = new ResponseCache(SHARED_MS)

  constructor(options: StoreDashboardOptions) {
    super({ nodes: () => [], commands: options.commands })
    this.#options = options
  }

  override async readState(after: number): Promise<DashboardState> {
    const store = await this.#cache.get('store', () => this.#probe())
    return { ...(await super.readState(after)), cluster_id: this.#options.address, store }
  }

  async #probe(): Promise<StoreState> {
    const {
      dure: { store },
      engine,
    } = this.#options
    const found = await store.get(utf8('+dashboard'), { timeoutMs: RESPONSE_TIMEOUT_MS }).then(
      () => ({}),
      ({ message }: Error) => ({ problem: message }),
    )
    return { engine, durability: store.guarantees.durability, ...found }
  }
}
