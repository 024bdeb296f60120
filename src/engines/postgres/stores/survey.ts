import { messageOf } from '../../../foundation/error-details.ts'
import type { Catalog, Place } from './catalog.ts'
import type { Host } from './host.ts'

/** The result of `stores.status()`. It is plain JSON. */
export interface StoresStatus {
  readonly servers: readonly ServerStatus[]
  readonly stores: readonly StoreStatus[]
}

export interface ServerStatus {
  readonly name: string
  /** Present if the server did not respond. */
  readonly error?: string
}

export interface StoreStatus {
  readonly number: number
  /** A store is `moving` from its seal until it opens again, also if the mover has died. */
  readonly state: 'open' | 'moving' | 'unavailable'
  /** Absent if no server that responded knows the store. */
  readonly server?: string
  /** Why the store is not open, or what else needs an operator. */
  readonly problem?: string
}

export interface Answer {
  readonly host: Host
  readonly catalog: Catalog
}

export type PlaceOn = Place & { readonly server: string }

const RESUME = 'If the mover has stopped, repeat its command, which finishes or undoes the move'

/** What the servers have answered when they were asked for their catalogs. */
export class Survey {
  readonly servers: readonly string[]
  readonly answers = new Map<string, Answer>()
  readonly errors = new Map<string, unknown>()

  constructor(servers: readonly string[]) {
    this.servers = servers
  }

  get silentServers(): readonly string[] {
    return this.servers.filter((server) => !this.answers.has(server))
  }

  /** Newest first. A server that was restored from a backup may claim a store that has since moved. */
  placesOf(store: number): readonly PlaceOn[] {
    const order = { open: 0, sealed: 1, arriving: 2, left: 3 }
    return [...this.answers]
      .flatMap(([server, { catalog }]) =>
        catalog.places.flatMap((place) => (place.store === store ? [{ ...place, server }] : [])),
      )
      .sort((a, b) => b.generation - a.generation || order[a.state] - order[b.state])
  }

  hostOf(store: number): Host | undefined {
    const [newest] = this.placesOf(store)
    return newest?.state === 'open' ? this.answers.get(newest.server)!.host : undefined
  }

  problemOf(server: string): string {
    if (!this.servers.includes(server))
      return `the server ${server} is not among the servers of this process: add it`
    const error = this.errors.get(server)
    return `the server ${server} does not respond${error === undefined ? '' : ` (${messageOf(error)})`}`
  }

  statusOf(number: number): StoreStatus {
    const [newest, ...older] = this.placesOf(number)
    const unavailable = (problem: string) => ({ number, state: 'unavailable' as const, problem })
    if (newest === undefined) {
      const problems = this.silentServers.map((server) => this.problemOf(server)).join('; ')
      return unavailable(
        `store ${number} was not found: ${problems || 'add its server to the servers of this process, or restore that server'}`,
      )
    }
    const { server, state, peer, move } = newest
    const moving = (from: string | null, to: string | null): StoreStatus => {
      const problem = `store ${number} is moving from ${from} to ${to}. ${RESUME}`
      return { number, state: 'moving', server: from!, problem }
    }
    if (state === 'open') {
      const stale = older.find((place) => place.state === 'open')
      if (stale === undefined) return { number, state, server }
      const advice = `A rebalance seals it. Then save what was written there, drop the store's two schemas there, and delete its row of the table place`
      return {
        number,
        state,
        server,
        problem: `store ${number} has an outdated copy on ${stale.server}, as after a restore. ${advice}`,
      }
    }
    if (state === 'sealed') return moving(server, peer)
    if (!this.answers.has(peer!))
      return {
        ...unavailable(`store ${number} was last seen on ${peer}, and ${this.problemOf(peer!)}`),
        server: peer!,
      }
    if (move !== null && older.some((place) => place.move === move)) return moving(server, peer)
    return unavailable(
      `store ${number} was last seen on ${peer}, which no longer has it: restore that server`,
    )
  }

  status(count: number): StoresStatus {
    return {
      servers: this.servers.map((name) =>
        this.answers.has(name) ? { name } : { name, error: messageOf(this.errors.get(name)) },
      ),
      stores: Array.from({ length: count }, (_, store) => this.statusOf(store)),
    }
  }
}
