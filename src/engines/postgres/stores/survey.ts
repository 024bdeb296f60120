import { messageOf } from '../../../foundation/error-details.ts'
import { catalogNameOf, schemasOf } from '../schema/store-schemas.ts'
import type { Catalog, Copy, Place } from './catalog.ts'
import type { Host } from './host.ts'
import { keptSchemaOf } from './kept-copy.ts'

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
  /** Names a copy that `prune` keeps for lack of a proof, although nothing suggests that it has rows of its own. */
  readonly notice?: string
  /** The sealed copies that moves have kept, if there are any. Each has all commits until `sealedAt`, an ISO 8601 time. */
  readonly keptCopies?: readonly { readonly server: string; readonly sealedAt?: string }[]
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
  readonly prefix: string

  constructor(servers: readonly string[], prefix: string) {
    this.prefix = prefix
    this.servers = servers
  }

  get silentServers(): readonly string[] {
    return this.servers.filter((server) => !this.answers.has(server))
  }

  /**
   * Newest first. A server that was restored from a backup may claim a store that has since moved. Two servers that could
   * not reach each other may have issued the same generation, and then all processes must prefer the same one.
   */
  placesOf(store: number): readonly PlaceOn[] {
    const order = { open: 0, sealed: 1, arriving: 2, left: 3 }
    return [...this.answers]
      .flatMap(([server, { catalog }]) => {
        const place = catalog.places.find((each) => each.store === store)
        return place === undefined ? [] : [{ ...place, server }]
      })
      .sort(
        (a, b) =>
          b.generation - a.generation || order[a.state] - order[b.state] || (a.server < b.server ? -1 : 1),
      )
  }

  hostOf(store: number): Host | undefined {
    const [newest] = this.placesOf(store)
    if (newest?.state !== 'open' || (newest.peer !== null && !this.rulesOutNewerCopy(newest.peer)))
      return undefined
    return this.answers.get(newest.server)!.host
  }

  /** Whether a copy that `server` once had, and that this survey lacks, is lost. An empty server may be waiting for its restore. */
  rulesOutNewerCopy(server: string): boolean {
    return this.silentServers.length === 0 && this.answers.get(server)?.catalog.layout !== undefined
  }

  copyOn(server: string, store: number): Copy | undefined {
    return this.answers.get(server)?.catalog.copies.find((copy) => copy.store === store)
  }

  keptPlacesOf(store: number): PlaceOn[] {
    return this.placesOf(store).filter(
      ({ state, server }) => state === 'left' && this.copyOn(server, store)?.isKept,
    )
  }

  /** The places that a restore, a failover or the end of an outage has brought back as `open`, although the store has left them. */
  outdatedPlacesOf(store: number): PlaceOn[] {
    return this.placesOf(store)
      .slice(1)
      .filter(({ state }) => state === 'open')
  }

  /** The server whose copy has the most commits. */
  newestCopyOf(store: number): string | undefined {
    const copies = this.placesOf(store).flatMap(({ server }) => {
      const copy = this.copyOn(server, store)
      return copy === undefined ? [] : [{ server, ...copy }]
    })
    // A move that was undone gives its target a new generation, and leaves an older kept copy there.
    const isSuperseded = ({ sealedAt }: Copy): boolean =>
      sealedAt !== null && copies.some((other) => other.sealedAt !== null && other.sealedAt > sealedAt)
    return copies.find((copy) => !isSuperseded(copy))?.server
  }

  adviceOnOutdated(place: PlaceOn): string {
    return `it is outdated, but may have rows that the open store lacks. Save those, and ${this.removalOf(place)}`
  }

  /** Tells an operator how to drop a copy. */
  removalOf({ store, server }: PlaceOn): string {
    const { schema, applicationSchema } = schemasOf(this.prefix, store)
    const kept = this.copyOn(server, store)?.isKept ? [keptSchemaOf(schema)] : []
    return `run on ${server}: drop schema ${[schema, applicationSchema, ...kept].join(', ')} cascade; delete from ${catalogNameOf(this.prefix)}.place where store = ${store}`
  }

  problemOf(server: string): string {
    if (!this.servers.includes(server))
      return `the server ${server} is not among the servers of this process: add it`
    const error = this.errors.get(server)
    return `the server ${server} does not respond${error === undefined ? '' : ` (${messageOf(error)})`}`
  }

  statusOf(number: number): StoreStatus {
    const keptCopies = this.keptPlacesOf(number).map(({ server }) => {
      const { sealedAt } = this.copyOn(server, number)!
      return sealedAt === null ? { server } : { server, sealedAt }
    })
    return { ...this.#stateOf(number), ...(keptCopies.length > 0 && { keptCopies }) }
  }

  #stateOf(number: number): StoreStatus {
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
    if (this.hostOf(number) !== undefined) {
      if (peer !== null && this.copyOn(server, number)?.isSealed) {
        const problem = `store ${number} is sealed on ${server}, because ${peer} had a newer copy, which is lost. A rebalance opens it`
        return { ...unavailable(problem), server }
      }
      const problem = problemOfOpen(newest, older)
      return { number, state: 'open', server, ...(problem !== undefined && { problem }) }
    }
    if (state === 'sealed') return moving(server, peer)
    const lastSeen =
      state === 'open'
        ? `the copy of store ${number} on ${server} is outdated. The store was last seen on ${peer}`
        : `store ${number} was last seen on ${peer}`
    if (!this.answers.has(peer!))
      return { ...unavailable(`${lastSeen}, and ${this.problemOf(peer!)}`), server: peer! }
    if (move !== null && older.some((place) => place.move === move)) return moving(server, peer)
    const copy = this.newestCopyOf(number)
    const alternative =
      copy === undefined ? '' : `, or open an older copy with dure stores reopen ${number} ${copy}`
    return unavailable(`${lastSeen}, which no longer has it: restore that server${alternative}`)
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

function problemOfOpen({ store, server, peer }: PlaceOn, older: readonly PlaceOn[]): string | undefined {
  if (peer !== null)
    return `store ${store} is marked as outdated on ${server}, because ${peer} had a newer copy, which is lost. A rebalance removes the mark`
  const outdated = older.find(({ state }) => state === 'open')
  if (outdated === undefined) return undefined
  return `store ${store} has an outdated copy on ${outdated.server}, as after a restore. After a rebalance it is sealed, and dure stores prune removes it`
}
