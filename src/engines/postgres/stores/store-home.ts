import type { Client } from 'pg'
import { type CheckedOutClient, withRelease } from '../../../drivers/postgres/check-out.ts'
import { isConnectionRejected } from '../../../drivers/postgres/server-errors.ts'
import { messageOf } from '../../../foundation/error-details.ts'
import { type ExpiryPoll, NoServerError, type Server } from '../server.ts'
import type { Host } from './host.ts'
import type { StoreDirectory } from './store-directory.ts'
import type { Survey } from './survey.ts'

interface Location {
  readonly host: Host
  /** See `Catalog`. The location holds only for this instance of the host's database. */
  readonly instance: string
  readonly generation: number
}

/** Presents whichever host has a store as the engine's one server, so that a move looks like a failover. */
export class StoreHome implements Server {
  readonly directory: StoreDirectory
  readonly #store: number
  #locating: Promise<Location> | undefined
  #last: Location | undefined
  /** How often this process has found the store in another place. */
  relocations = 0

  constructor(directory: StoreDirectory, store: number, first: Survey | undefined) {
    this.directory = directory
    this.#store = store
    if (first?.hostOf(store) !== undefined) this.#locating = Promise.resolve(this.#adopt(first))
  }

  /** Where the store was last found. */
  get last(): Host | undefined {
    return this.#last?.host
  }

  relocate(): void {
    this.#locating = undefined
  }

  /** Gets a connection from the store's host, and verifies that it leads to the database in which the store was found. */
  async reach<Connection extends { readonly client: Client }>(
    open: (host: Host) => Promise<Connection>,
    discard: (connection: Connection) => unknown,
  ): Promise<Connection> {
    const { host, instance, generation } = await this.#locate()
    if (this.directory.generationOf(this.#store) > generation) throw this.#lost('has a newer copy elsewhere')
    let connection: Connection | undefined
    try {
      connection = await open(host)
      if ((await host.instanceOf(connection.client)) === instance) return connection
      throw this.#lost(`was on ${host.server}, which has been restarted or restored`)
    } catch (error) {
      if (connection !== undefined) await discard(connection)
      // Whatever keeps this process from the server, the store may have been reopened on another one.
      this.relocate()
      // The database or the role may have been dropped, because all stores have left.
      throw isConnectionRejected(error) ? this.#lost(`was on ${host.server}: ${messageOf(error)}`) : error
    }
  }

  checkOut(): Promise<CheckedOutClient> {
    return this.reach(
      (host) => withRelease(host.checkOut(), host.starts.track(this.#store)),
      ({ release }) => release(true),
    )
  }

  async connect(): Promise<Client> {
    const { client } = await this.reach(
      async (host) => ({ client: await host.connect() }),
      (wrong) => wrong.client.connection.stream.destroy(),
    )
    return client
  }

  /** It is not verified, because a notification only prompts a statement on another connection. */
  async connectShared(): Promise<Client> {
    return (await this.#locate()).host.connectShared()
  }

  get sharedBy(): object {
    return this.directory
  }

  async pollShared(schemaName: string, client: string): Promise<ExpiryPoll | undefined> {
    if (this.#locating === undefined || this.#last === undefined) return undefined
    const { host, instance, generation } = this.#last
    if (this.directory.generationOf(this.#store) > generation) return undefined
    return host.polls.poll({ schemaName, client, instance })
  }

  missingSchemaError(): Error {
    return this.#lost(`has lost its schema on ${this.last?.server}: restore that server`)
  }

  /** The directory owns the connections. */
  async close(): Promise<void> {}

  #lost(problem: string): NoServerError {
    this.relocate()
    return new NoServerError(`store ${this.#store} ${problem}`)
  }

  #locate(): Promise<Location> {
    this.#locating ??= this.directory
      .survey((partial) => this.#isCertainFrom(partial))
      .then((survey) => this.#adopt(survey))
      .catch((error: unknown) => {
        this.#locating = undefined
        throw error
      })
    return this.#locating
  }

  #locationIn(survey: Survey): Location | undefined {
    const host = survey.hostOf(this.#store)
    if (host === undefined) return undefined
    const { instance } = survey.answers.get(host.server)!.catalog
    return { host, instance, generation: survey.placesOf(this.#store)[0]!.generation }
  }

  /** A server that was restored may claim a store that has left it, so then even slow servers must be heard. */
  #isCertainFrom(partial: Survey): boolean {
    const [found, last] = [this.#locationIn(partial), this.#last]
    if (found === undefined || last === undefined) return false
    return found.instance === last.instance || found.generation > last.generation
  }

  #adopt(survey: Survey): Location {
    const [store, found, last] = [this.#store, this.#locationIn(survey), this.#last]
    if (found === undefined) throw new NoServerError(survey.statusOf(store).problem)
    if (found.generation < this.directory.generationOf(store)) {
      const { server } = found.host
      const outages = survey.silentServers.map((silent) => survey.problemOf(silent)).join('; ')
      const advice = `restore the server of the newer copy. If that is lost, run dure stores reopen ${store} ${server}`
      throw new NoServerError(`the copy of store ${store} on ${server} is outdated: ${outages || advice}`)
    }
    if (found.host !== last?.host) last?.host.endShared()
    if (found.instance !== last?.instance || found.generation !== last.generation) this.relocations++
    this.#last = found
    return found
  }
}
